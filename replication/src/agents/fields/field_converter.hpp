// Rewrites the values of fields in their new version, once an upgrade is finalized.
//
// The store converts the cells of CRDTs by itself. Plain values and the states in the Raft group are opaque bytes, so
// each of them is replaced by a write. Any replica may do that, but nodes with higher ids wait longer.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>

#include "agents/fields/cell_home.hpp"
#include "agents/fields/field_context.hpp"
#include "cluster/format_catalog.hpp"

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

class field_converter {
public:
    explicit field_converter(field_context& context) noexcept : context_(context) {}

    /// Declares the formats of all fields. `fields` must outlive this object.
    void declare(const schema& fields, format_catalog& formats);

    /// Runs until it is cancelled. Ends at once if no field has a conversion.
    [[nodiscard]] net::task<> run();

private:
    using key_set = std::set<std::string>;

    /// Throws std::system_error if it must be repeated.
    [[nodiscard]] net::task<> convert_all();
    /// Returns true if this node's copy of the shard has nothing to convert. Advances `checked` in that case.
    [[nodiscard]] net::task<bool> convert_shard(cell_home home, cell_version* checked);
    [[nodiscard]] net::task<> convert_keys(key_set keys, cell_version stable);
    [[nodiscard]] net::task<> find_in_store(cell_home home, cell_version since, key_set* keys);
    [[nodiscard]] net::task<> find_in_group(key_set* keys);
    [[nodiscard]] bool is_outdated(std::string_view key) const;
    /// Skips a cell that has changed after `stable`, or that is in another copy.
    [[nodiscard]] net::task<> convert(std::string key, cell_version stable);

    field_context& context_;
    /// The fields with conversions, and those of them whose upgrades were finalized when the last search began.
    std::vector<const field_definition*> fields_;
    std::vector<const field_definition*> finalized_;
    /// True once a search has found nothing in `finalized_`. Only cells that change after `checked_` are then searched.
    bool is_converted_ = false;
    /// In the order of cell_home::all_of().
    std::vector<cell_version> checked_;
};

} // namespace phoenix::replication::agents::detail
