// A node for agents whose fields each have a policy: start here, and read agents/README.md.
//
//   struct worker_state {
//       agents::field<agents::counter> request_count{agents::policy::request_count};
//       agents::field<std::string> region{agents::policy::configuration};
//   };
//   state_node self(loop, agents::schema().add<worker_state>("worker"), options);       // `options`: see node.hpp
//   agents::agent<worker_state> worker = self.open<worker_state>("7");
//   loop.run(net::when_any(self.run(), work(worker)));
//
// A state_node consists of a node, a Raft service and a cache. Give all nodes of a cluster the same schema. Before
// fields can use the tier `consensus` or move between tiers, their Raft group must exist: set
// `state_options::raft.bootstrap_expect`, or call found().
//
// Use the node only on its loop's thread. Destroy it after its agents and after run() has ended, but before the loop.
#pragma once

#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/agents/cache/cache_options.hpp>
#include <phoenix/replication/agents/conflict.hpp>
#include <phoenix/replication/agents/schema.hpp>
#include <phoenix/replication/agents/types.hpp>
#include <phoenix/replication/member_service.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/group/service_options.hpp>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

namespace raft {
class group;
}

namespace agents {
struct cache_status;
struct dispute;
} // namespace agents

struct state_options {
    agents::cache_options cache = {};
    /// If `raft.directory` is empty and the node has a directory, the groups use its subfolder `raft`.
    raft::service_options raft = {};
    /// Set this for a member list on which the nodes agree (MEMBERS.md). An empty `directory` means that of the node.
    std::optional<member_options> members = {};
};

class state_node {
public:
    /// Throws like the constructor of `node`. Throws errc::invalid_options with the field's name if a policy needs a
    /// disk and `options` has no directory, or if it needs more nodes than `options.members` lists.
    state_node(net::loop& owner, agents::schema declared, const node_options& options,
               const state_options& more = {});

    state_node(const state_node&) = delete;
    state_node& operator=(const state_node&) = delete;
    ~state_node();

    /// Runs all parts until it is cancelled. Throws like node::run() and raft_service::run(). Call once.
    [[nodiscard]] net::task<> run();

    /// Opens the agent with this id, which may be any text of 1 to 256 bytes. Needs no other node. Throws
    /// errc::unknown_type if State is not in the schema, and errc::invalid_options for an invalid id.
    template <class State>
    [[nodiscard]] agents::agent<State> open(std::string_view id) {
        const agents::schema::kind& found = kind_of(typeid(State));
        return {std::static_pointer_cast<const State>(found.layout),
                open_slots(found, agents::detail::member_count<State>(), id)};
    }

    /// Founds the fields' Raft group, unless some node has it; its leader then adds the other members. Any number of nodes
    /// may call this, at any time. Throws errc::unavailable if run() is not active, or if a peer or a member does not
    /// confirm in time that it lacks the group.
    [[nodiscard]] net::task<> found(net::nanoseconds timeout = agents::default_timeout);

    /// Returns the unresolved conflicts of all agents, open or not, sorted by field and agent. Throws the errors of
    /// agents::field::read().
    [[nodiscard]] net::task<std::vector<agents::field_conflict>> conflicts();

    /// Resolves a conflict in favour of `found.writes[write]`. agents::field::resolve() takes any value instead.
    [[nodiscard]] net::task<result<>> resolve(const agents::field_conflict& found, std::size_t write);

    /// Returns the fields that a member declares differently. Include agents/exchange/schema_exchange.hpp.
    [[nodiscard]] std::vector<agents::dispute> disputes() const;

    /// Include agents/cache/cache_status.hpp.
    [[nodiscard]] agents::cache_status cache_status() const;

    /// The node that carries the fields, for its status, its metrics and further objects.
    [[nodiscard]] node& base() noexcept;

    /// The fields' Raft group, for its status, backups and recovery. Include raft/group/group.hpp.
    [[nodiscard]] raft::group group() noexcept;

    /// Null unless state_options::members is set. Its leave() also gives up this node's vote in the fields' group.
    [[nodiscard]] member_service* members() noexcept;

private:
    class parts;

    [[nodiscard]] const agents::schema::kind& kind_of(std::type_index type) const;
    [[nodiscard]] std::vector<std::shared_ptr<agents::detail::field_slot>>
    open_slots(const agents::schema::kind& kind, std::size_t count, std::string_view id);

    const std::unique_ptr<parts> parts_;
};

} // namespace phoenix::replication
