// The administration of all agents of a node.
//
//   const std::vector<field_conflict> open = co_await node.agents().conflicts();
//   const auto resolved = co_await node.agents().resolve(open.front(), 0);
//
// The service belongs to its node. Use it only on the loop's thread.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/admin/field_conflict.hpp>
#include <phoenix/replication/agents/cache/cache_status.hpp>
#include <phoenix/replication/raft/group/group.hpp>
#include <phoenix/replication/result.hpp>

#include <cstddef>
#include <memory>
#include <string_view>
#include <typeindex>
#include <vector>

namespace phoenix::replication::agents {

namespace detail {
class field_slot;
}

class agent_service {
public:
    virtual ~agent_service() = default;

    /// Returns the unresolved conflicts of all agents, open or not, sorted by field and agent. Throws like
    /// field::read().
    [[nodiscard]] virtual net::task<std::vector<field_conflict>> conflicts() = 0;

    /// Resolves a conflict in favour of `found.writes[write]`. field::resolve() takes any value instead.
    [[nodiscard]] virtual net::task<result<>> resolve(const field_conflict& found, std::size_t write) = 0;

    /// Returns the fields that a member declares differently.
    [[nodiscard]] virtual std::vector<dispute> disputes() const = 0;

    [[nodiscard]] virtual agents::cache_status cache_status() const = 0;

    /// The fields' Raft group, for its status, leader, backups and recovery.
    [[nodiscard]] virtual raft::group group() noexcept = 0;

private:
    template <class State>
    friend class agent;

    /// Both throw like node::open_agent(). `index` is the position of a field in the struct.
    [[nodiscard]] virtual std::shared_ptr<const void> layout_of(std::type_index state) const = 0;
    [[nodiscard]] virtual std::shared_ptr<detail::field_slot>
    open_slot(std::type_index state, std::size_t index, std::string_view id) = 0;
};

} // namespace phoenix::replication::agents
