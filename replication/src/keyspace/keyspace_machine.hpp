// One keyspace on one node. It passes input to the shards, ticks those that are due, and
// announces this node's copies to the peers. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include "base/change_signal.hpp"
#include "cluster/departure_rules.hpp"
#include "keyspace/rendezvous.hpp"
#include "keyspace/request_server.hpp"
#include "keyspace/service_state.hpp"
#include "keyspace/shard_replica.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

class keyspace_machine {
public:
    /// `shared` must outlive the machine.
    keyspace_machine(service_state& shared, const keyspace_options& options);

    keyspace_machine(const keyspace_machine&) = delete;
    keyspace_machine& operator=(const keyspace_machine&) = delete;

    /// Must be called when the node's condition in service_state has changed.
    void reassign(net::monotonic_time now);

    void for_each_copy(const std::function<void(replication::detail::shard&)>& visit) const;

    void set_companions(companion_factory factory) { space_.make_companion = std::move(factory); }

    void link_up(link_id link);
    void link_down(net::monotonic_time now, link_id link) noexcept;
    void receive(net::monotonic_time now, link_id link, const codec::keyspace_copies& message);
    void receive(net::monotonic_time now, link_id link, const codec::channel_frames& part);
    void accept(net::monotonic_time now, const rpc_call& call, codec::keyspace_request request);

    /// Returns the server for this node's own requests to a shard.
    [[nodiscard]] request_server& requests(std::uint32_t shard) { return slots_.at(shard).requests; }

    /// Is notified after each tick of a shard. Unlike the shard's copy, it lives as long as the machine.
    [[nodiscard]] change_signal& ticked(std::uint32_t shard) { return slots_.at(shard).ticked; }

    /// Must be called when no further tick will come.
    void abandon_own_requests() noexcept;

    /// Destroys the copies, since their node is about to be destroyed.
    void detach() noexcept;
    /// Calls shard_log::add_keyspace(). Does nothing without a node. If the node has no directory, throws
    /// errc::invalid_options for a keyspace that needs one.
    void attach_disk();

    /// Appends announcements to `out`. All other output goes to service_state::out.
    void tick(net::monotonic_time now, protocol_output& out);

    [[nodiscard]] net::monotonic_time next_tick() const noexcept;

    [[nodiscard]] bool delays_stop() const noexcept;

    /// Names a shard that this node holds, or whose replicas still need its copy. Returns an empty string if there is
    /// none.
    [[nodiscard]] std::string leaving_obstacle() const;

    /// Describes the shards, except for their sizes.
    [[nodiscard]] keyspace_inventory take_inventory(const inventory_query& query) const;

    /// Throws errc::invalid_options unless the service was added to a node.
    void expect_node() const;

    /// Returns the reason why no node has accepted a request for a shard.
    [[nodiscard]] std::string describe_unserved(std::uint32_t number) const;

    [[nodiscard]] const service_state& shared() const noexcept { return space_.shared; }

    [[nodiscard]] const keyspace_options& options() const noexcept { return space_.options; }

    [[nodiscard]] std::uint64_t id() const noexcept { return space_.id; }

    [[nodiscard]] keyspace_counters& counters() noexcept { return space_.counters; }

    [[nodiscard]] const shard_replica& shard(std::uint32_t number) const { return slots_.at(number).shard; }

    [[nodiscard]] keyspace_status status() const;
    /// Leaves shard_status::holders empty.
    [[nodiscard]] shard_status status(std::uint32_t number) const;
    /// Adds all shards to the rows, objects and shards in the status of the node.
    void add_convergence(convergence_status& sum) const;

private:
    struct slot {
        slot(keyspace_state& space, std::uint32_t number) : shard(space, number), requests(space, shard) {}

        shard_replica shard;
        request_server requests;
        change_signal ticked;
        /// The time of the shard's timer.
        net::monotonic_time due = net::no_deadline;
        bool is_woken = false;
        /// The news for the replica. Its copy has news of its own.
        news found = news::none;
        bool is_throttled = false;
    };

    /// Makes the next tick include a shard.
    void wake(std::uint32_t shard);
    void wake_copy(std::uint32_t shard);
    /// Sets the shard's timer.
    void schedule(std::uint32_t shard, net::monotonic_time due);
    [[nodiscard]] std::vector<node_id> find_candidates() const;
    [[nodiscard]] std::vector<std::uint64_t> find_zones() const;
    /// Returns 0 if the node has no zone, or if it is unknown.
    [[nodiscard]] std::uint64_t zone_of(node_id node) const;
    /// Returns the replicas of a shard and the awaited members, as the end of an error message.
    [[nodiscard]] std::string describe_replicas(std::uint32_t number) const;
    /// Gives each shard of a cache whose replicas are all unreachable to other members, where it starts empty.
    void replace_unreachable_shards();
    /// `absent` is ascending.
    [[nodiscard]] shard_map assign_without(const std::vector<node_id>& absent,
                                           std::vector<node_id> added = {}) const;
    /// Recounts the awaited members, and wakes all shards.
    void take_census();
    void tick_shard(net::monotonic_time now, std::uint32_t shard);
    void send_announcements(protocol_output& out);

    keyspace_state space_;
    std::deque<slot> slots_;
    /// An entry for each slot whose `due` is not net::no_deadline.
    std::set<std::pair<net::monotonic_time, std::uint32_t>> timers_;
    /// The shards that wait for the next tick. Their timers stay, since most ticks do not change them.
    std::deque<std::uint32_t> woken_;
    std::map<link_id, keyspace_link>& links_ = space_.links;
    /// Leaving members whose link has closed after they had freed all copies, and the time until which they do not
    /// count as candidates. Such a node closes its links a moment before this node adopts the list without it.
    std::map<node_id, net::monotonic_time> departed_;
    /// The members at the last reassign().
    std::vector<node_id> members_;
    /// New members of a cluster with zones, and the time until which they are no candidates unless their zone is known.
    /// A node enters the list a moment before its zone arrives, and would displace replicas of all zones meanwhile.
    std::map<node_id, net::monotonic_time> newcomers_;
    announcements outgoing_;
    /// True if a link, a view or the member list has changed since the last tick.
    bool is_census_due_ = false;
    /// True if a peer has asked a question since the last tick, or waits for this node's disk.
    bool is_answer_due_ = false;
};

} // namespace phoenix::replication::detail
