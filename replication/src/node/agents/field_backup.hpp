// Saves and restores the fields of all agents through ordinary reads and updates. So a backup does not depend on the
// tier or the replication factor of a field. The cell of a large collection is saved and restored in parts at its
// replicas instead (node/backup/object_parts.hpp), since a read or an update from another node copies all of it.
#pragma once

#include <phoenix/replication/agents/agent.hpp>

#include "agents/fields/field_context.hpp"
#include "node/backup/backup_catalog.hpp"
#include "node/backup/backup_file.hpp"

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

class field_backup final : public replication::detail::backup_section {
public:
    /// Returns null if the schema has no field for a key.
    using slot_opener = std::function<std::shared_ptr<field_slot>(std::string_view key)>;

    /// Lets the catalog write the parts of large cells. The references must outlive all tasks.
    field_backup(replication::detail::backup_catalog& catalog, field_context& context, const schema& declared,
                 slot_opener open);

    [[nodiscard]] net::task<> save(replication::detail::backup_writer& out,
                                   replication::detail::backup_run& run) override;
    void plan(const replication::detail::saved_object& saved, replication::detail::restore_run& run) override;
    [[nodiscard]] result<replication::detail::object_home>
    home_of(const replication::detail::saved_object& saved) override;
    [[nodiscard]] net::task<> restore(std::span<const std::byte> objects,
                                      replication::detail::restore_run& run) override;

private:
    struct saving;

    [[nodiscard]] net::task<> save_group(saving* work);
    /// Returns the keys of the fields in this node's copy of the Raft group.
    [[nodiscard]] net::task<std::vector<std::string>> keys_in_group();
    /// Saves the fields of all waiting keys, once these are enough.
    [[nodiscard]] net::task<> offer(std::string key, saving* work);
    [[nodiscard]] net::task<> save_waiting(saving* work);
    /// Appends a small field to `item`, and leaves a large one for save_large().
    [[nodiscard]] net::task<> save_or_defer(std::shared_ptr<field_slot> slot, saving* work,
                                            crdt::byte_writer* item);
    [[nodiscard]] net::task<> save_large(saving* work);
    [[nodiscard]] std::string write_part(const restore_target& target, const stored_object& saved,
                                         const restore_step& step);
    [[nodiscard]] net::task<> restore_field(replication::detail::saved_object saved,
                                            replication::detail::restore_run& run);

    replication::detail::backup_catalog& catalog_;
    field_context& context_;
    const schema& declared_;
    slot_opener open_;
};

} // namespace phoenix::replication::agents::detail
