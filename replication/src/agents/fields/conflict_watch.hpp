// The open conflicts in this node's copies of cells, whether or not their agents are open.
#pragma once

#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/inspection.hpp>

#include "agents/fields/cell_home.hpp"
#include "base/callback_list.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::agents::detail {

class conflict_watch {
public:
    explicit conflict_watch(field_context& context) noexcept : context_(context) {}

    /// Call this once, when the fields have their keyspaces.
    void declare(const schema& fields);

    /// Follows the copies of shards that this node serves now, and forgets the others.
    void follow_copies();

    /// See agent_service::on_conflict().
    [[nodiscard]] subscription subscribe(std::function<void(const field_conflict&)> callback);

    [[nodiscard]] std::size_t open_count() const noexcept;

private:
    /// The cells of one field in one shard.
    struct watched_cells {
        const field_definition& field;
        cell_home home;
        /// The incarnation of the copy that is followed; 0 if there is none.
        std::uint64_t copy = 0;
        subscription changes = {};
        /// By key.
        std::map<std::string, field_conflict> open = {};
    };

    void examine(watched_cells& cells, const std::string& key);

    field_context& context_;
    std::list<watched_cells> watched_;
    callback_list<field_conflict> subscribers_;
};

} // namespace phoenix::replication::agents::detail
