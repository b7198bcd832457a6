// The state that all parts of a keyspace_service share, and the state that the shards of one keyspace share.
#pragma once

#include <phoenix/codec/detail/keyspace_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "keyspace/keyspace_service.hpp"
#include "keyspace/large_bodies.hpp"
#include "keyspace/shard_settings.hpp"
#include "keyspace/whole_copies.hpp"
#include "raft/group/apply_budget.hpp"
#include "transport/rpc_service.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

/// A read without a result after this time is repeated at another holder. The time doubles with each attempt.
inline constexpr net::nanoseconds read_retry_interval = std::chrono::milliseconds(250);

struct service_state {
    /// Returns the id of the previous version of the type until its upgrade is finalized; otherwise that of the latest.
    [[nodiscard]] std::uint64_t common_version(const object_type& type) const noexcept {
        return pending_types.contains(type.id()) ? type.previous_id() : type.id();
    }

    [[nodiscard]] wire_method method() const noexcept { return {"phoenix.keyspace", options.requests_max}; }

    keyspace_tuning options;
    std::size_t move_bytes_per_second_max = 0;
    shard_settings node;
    std::map<std::uint64_t, operation_body> operations;
    /// One for each type that can expire and has an operation.
    std::vector<deadline_setter> deadline_setters;
    large_bodies bodies;
    /// Null until the service is added to a node.
    std::shared_ptr<rpc_service> calls;
    std::function<void()> request_tick;
    /// True while the node runs, and so ticks the service.
    bool is_running = false;
    std::map<link_id, link_peer> links;
    /// Belongs to the node. The node exists as long as `links` is not empty.
    const failure_detector* detector = nullptr;
    /// The number of shards for which shard_replica::is_throttled() was true after their last tick.
    std::size_t throttled_shards = 0;
    /// No move begins before this time, to stay within `move_bytes_per_second_max`.
    net::monotonic_time next_move{};
    /// The time for the operations of all shards in one turn. A user's operation may be slow, whatever its size.
    raft::apply_budget operating{std::chrono::milliseconds(2)};

    // --- The node, as of the last tick.

    crdt::replica_id self;
    /// Ascending. This node is missing if it is not a member.
    std::vector<node_id> members;
    /// The ids of the types whose upgrades are not finalized.
    std::set<std::uint64_t> pending_types;
    /// The versions of types that at least one member knows.
    std::set<std::uint64_t> member_types;
    /// True once the node has caught up with its peers. Until then, its member list may be incomplete.
    bool has_started = false;
    /// True if the node is about to leave the member list. Its shards then move to other members.
    bool is_leaving = false;
    /// True if the node is stopping, was fenced, or has asked to be taken off the list.
    bool gives_up_shards = false;
    bool is_stopping = false;
    bool is_restoring = false;

    // --- Output, which the next tick passes on.

    protocol_output out;
    /// The frames of all shards for each link, which share envelopes.
    std::map<link_id, std::vector<codec::addressed_frame>> shard_frames;
    /// The output of one shard, and of one of its protocols. They are here only so that their memory is reused.
    protocol_output shard_out;
    protocol_output protocol_out;
    std::uint64_t last_offer = 0;
};

/// The exchange of one keyspace's announcements on one link.
struct keyspace_link {
    /// The last view that was announced in each direction; 0 before the first.
    std::uint64_t view = 0;
    std::uint64_t announced_view = 0;
    /// The last value of codec::keyspace_copies::is_leaving in each direction.
    bool is_leaving = false;
    bool announced_leaving = false;
    /// This node's last question on the link, the peer's answer, and the member list under which it has answered.
    std::uint64_t asked = 0;
    std::uint64_t answer = 0;
    std::uint64_t list = 0;
    /// The peer's last question, and this node's last answer.
    std::uint64_t question = 0;
    std::uint64_t answered = 0;
    /// The last value of codec::keyspace_copies::stored in each direction.
    std::uint64_t stored = 0;
    std::uint64_t announced_stored = 0;
    /// See whole_copies::take_changes().
    std::uint64_t record_sent = 0;
    /// True if the peer has other options for this keyspace. Its announcements are then ignored.
    bool is_mismatched = false;
    /// A peer ignores announcements until it opens the keyspace. So it gets only an empty one, the greeting, until it
    /// has sent one itself.
    bool has_keyspace = false;
    bool is_greeted = false;
};

struct keyspace_state {
    /// The number of replicas that consistency_level::majority needs.
    [[nodiscard]] std::size_t majority() const noexcept { return options.factor / 2 + 1; }

    /// Returns the number of a question that the end of this tick sends to all peers. Call it only during a tick.
    [[nodiscard]] std::uint64_t ask() noexcept {
        question += std::exchange(is_question_due, true) ? 0 : 1;
        return question;
    }

    /// Returns a text such as "shard 3 of 'carts'".
    [[nodiscard]] std::string name_of(std::uint32_t shard) const;
    /// Queues a log record about a shard. Transfers are routine here, so the level `info` becomes `debug`.
    void log(std::uint32_t shard, protocol_output::log_record record) const;

    service_state& shared;
    const keyspace_options options;
    const std::uint64_t id;
    /// Schedules a tick of a shard at the end of this turn.
    const std::function<void(std::uint32_t)> wake;
    /// The same if only the shard's copy has news (shard_copy::take_news).
    const std::function<void(std::uint32_t)> wake_copy;
    /// The nodes among which the replicas are chosen, ascending: the members, except those known to be leaving.
    std::vector<node_id> candidates = {};
    /// The zone of each candidate; empty if none of them has one.
    std::vector<std::uint64_t> zones = {};
    /// The result of assign_shards() for `candidates` and `zones`; empty before the first tick.
    std::vector<std::vector<node_id>> assigned = {};
    /// A hash of `candidates` and `zones`; 0 before the first tick.
    std::uint64_t view = 0;
    /// The other members that have not announced the same view as this node, ascending; and those of them that
    /// have announced no view at all.
    std::vector<node_id> awaited = {};
    std::vector<node_id> unreachable = {};
    whole_copies record{shared.node, id, options.shards};
    /// True if this node's own entries in `record` have changed in this tick.
    bool is_record_due = false;
    /// The number of shards that are receiving their first data; at most keyspace_tuning::moves_max.
    std::size_t moves = 0;
    /// The steps that listings may still take in this tick. The shards share them, since a listing asks many at once.
    std::size_t listing_steps = 0;
    std::map<link_id, keyspace_link> links = {};
    /// See codec::keyspace_copies::question.
    std::uint64_t question = 0;
    bool is_question_due = false;
    keyspace_counters counters = {};
    /// Empty if the copies have no companions.
    companion_factory make_companion = {};
};

} // namespace phoenix::replication::detail
