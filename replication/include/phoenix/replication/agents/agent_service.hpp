// The administration of all agents of a node.
//
//   const result<agent_page> page = co_await node.agents().list<worker_state>("eu-");
//   page.throw_if_failed();
//   const std::vector<field_conflict> open = co_await node.agents().conflicts();
//   const auto resolved = co_await node.agents().resolve(open.front(), 0);
//   resolved.throw_if_failed();
//
// The service belongs to its node. Use it only on the loop's thread.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/cache_status.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/reflection.hpp>
#include <phoenix/replication/field_conflict.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/subscription.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents {

namespace detail {
class field_slot;
}

/// One page of agent_service::list().
struct agent_page {
    static constexpr std::size_t ids_max = 100'000;

    /// Ascending.
    std::vector<std::string> ids = {};
    /// The cursor of the next page, valid on any node and at any time; empty after the last page.
    std::string next = {};
};

class agent_service {
public:
    virtual ~agent_service() = default;

    /// Returns the first `limit` ids that begin with `prefix` and come after `cursor`, of the agents of a struct that
    /// have a value in any field. Local fields count only on this node, and cached ones only if their owner answers.
    /// If a shard does not meet the level, the failure names all such shards. With the level `local`, any one copy of
    /// the other tiers is used, which may lack confirmed writes.
    ///
    /// No id appears twice, and none is missed if one of its fields has a value during the whole listing. Each page
    /// examines all objects of the node, some thousands in each turn, so prefer large pages. `timeout` limits each wait
    /// for other nodes. Fails like field::read(). Throws errc::unknown_type if State is not in the schema, and
    /// errc::invalid_options unless `limit` is from 1 to agent_page::ids_max.
    template <class State>
    [[nodiscard]] net::task<result<agent_page>>
    list(std::string_view prefix = {}, std::string_view cursor = {}, std::size_t limit = 10'000,
         const consistency_level& wanted = consistency_level::majority,
         net::nanoseconds timeout = raft::default_timeout) {
        return list_ids(replication::detail::cpp_type_of<State>(), std::string(prefix), std::string(cursor),
                        limit, wanted, timeout);
    }

    /// Returns the unresolved conflicts of all agents, open or not, sorted by field and agent. Needs a majority of each
    /// shard. Throws like field::read().
    [[nodiscard]] virtual net::task<std::vector<field_conflict>> conflicts() = 0;

    /// Calls `callback` for each conflict in the fields of which this node is a replica, whether their agents are open or
    /// not: for those that are open now, and then whenever one opens or gets other writes. Every replica reports a
    /// conflict, and may do so again after a restart or a shard's move. The callback runs on the loop, between updates.
    [[nodiscard]] virtual subscription on_conflict(std::function<void(const field_conflict&)> callback) = 0;

    /// Resolves a conflict in favour of `found.writes[write]`. field::resolve() takes any value instead.
    [[nodiscard]] virtual net::task<result<>> resolve(const field_conflict& found, std::size_t write) = 0;

    /// Returns the fields that a member declares differently.
    [[nodiscard]] virtual std::vector<dispute> disputes() const = 0;

    [[nodiscard]] virtual agents::cache_status cache_status() const = 0;

    /// The fields' Raft group, for its status, leader and recovery.
    [[nodiscard]] virtual raft::group group() noexcept = 0;

private:
    template <class State>
    friend class agent;

    [[nodiscard]] virtual net::task<result<agent_page>> list_ids(replication::detail::cpp_type state,
                                                                 std::string prefix, std::string cursor,
                                                                 std::size_t limit, consistency_level wanted,
                                                                 net::nanoseconds timeout) = 0;

    /// Both throw like node::open_agent(). `index` is the position of a field in the struct.
    [[nodiscard]] virtual std::shared_ptr<const void>
    layout_of(replication::detail::cpp_type state) const = 0;
    [[nodiscard]] virtual std::shared_ptr<detail::field_slot>
    open_slot(replication::detail::cpp_type state, std::size_t index, std::string_view id) = 0;
};

} // namespace phoenix::replication::agents
