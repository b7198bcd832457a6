// Saves and restores the fields of all agents through ordinary reads and updates. So a backup does not depend on the
// tier or the replication factor of a field.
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

    /// `context` and `declared` must outlive all tasks.
    field_backup(field_context& context, const schema& declared, slot_opener open)
        : context_(context), declared_(declared), open_(std::move(open)) {}

    [[nodiscard]] net::task<> save(replication::detail::backup_writer& out,
                                   replication::detail::backup_run& run) override;
    void plan(const replication::detail::saved_object& saved, replication::detail::restore_run& run) override;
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
    [[nodiscard]] net::task<> restore_field(replication::detail::saved_object saved,
                                            replication::detail::restore_run& run);

    field_context& context_;
    const schema& declared_;
    slot_opener open_;
};

} // namespace phoenix::replication::agents::detail
