// Anti-entropy: compares this node's objects with those of its peers, and repairs differences.
//
//   anti_entropy repair(loop, objects, members, calls, options, frames, key);
//   node.add(repair);
//   children.spawn(repair.run());
//   repair.repair_now();                            // otherwise at intervals
//
// Delta synchronization keeps nodes equal unless a merge goes wrong or memory is damaged. This protocol checks their
// equality in rounds. To follow a difference from its cause to its repair, read these functions:
// 1. anti_entropy::run_rounds(): all nodes hash their changed objects at the same cluster time (state_index), and send
//    their Merkle roots to all peers.
// 2. peer_repair::run(), one for each peer: if the two roots differ, the node with the lower id searches for the
//    differing objects. It fetches and joins (merges) them, and names those that the peer should fetch in turn.
// 3. find_differences() is that search, and repair_server answers the calls of both steps.
// 4. anti_entropy::replace_damaged_copies(): if two copies still differ after each was joined into the other, this node
//    and its linked peers vote on the right one.
//
// Both nodes skip objects with changes in flight (ack_exchange::last_change_at). A large collection that is never quiet
// cannot be compared, so it is sent whole now and then.
//
// If the shard sleeps when it is idle (ack_exchange::sleeps_when_idle), regular rounds end once all roots are equal.
// A change, a new link, damaged memory or a peer's round resumes them.
//
// In the background, the memory of all objects is checked. If the hash of an unchanged object has changed, the copy is
// corrupt: it is not sent, and a peer's copy replaces it.
// Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "base/builtin_protocol.hpp"
#include "base/part_options.hpp"
#include "base/procedure.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/repair/peer_repair.hpp"
#include "shard/repair/repair_link.hpp"
#include "shard/repair/repair_server.hpp"
#include "shard/repair/state_index.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

class anti_entropy final : public builtin_protocol {
public:
    /// The first four arguments must outlive the protocol, and `calls` must have the same links. All nodes need the same
    /// `key`, which may change. `admin_bytes_max` is the state_budget of the objects that admin clients and clients
    /// request. Throws errc::invalid_options.
    anti_entropy(net::loop& owner, object_store& objects, ack_exchange& others, const change_history& history,
                 rpc_service& calls, const repair_options& options, const codec::limits& frames,
                 std::shared_ptr<const digest256> key, std::size_t admin_bytes_max = 0);

    /// Runs the rounds, the checks of memory, and the tasks of all links, until it is cancelled.
    [[nodiscard]] net::task<> run() override;

    // --- protocol
    [[nodiscard]] std::string_view name() const noexcept override { return "repair"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return next_tick_; }

    [[nodiscard]] bool serves_admin_clients() const noexcept override { return true; }

    /// Starts a comparison with all peers as soon as this node has loaded its state, without waiting for the interval.
    /// Each node first checks the memory of all its objects. Even large, recently changed objects are compared.
    void repair_now();

    /// Like repair_now(), but with a single peer. Returns false, without any effect, if this node has no link to the
    /// peer, or if the peer does not support repairs.
    bool repair_now(node_id peer);

    /// Checks the memory of the object at this index (detail/store/object_table.hpp). If the object is damaged, logs an
    /// error, schedules a repair, and returns true. Objects that have changed since the last round cannot be checked.
    [[nodiscard]] bool is_corrupt(std::size_t index);

    /// See state_index::prepare_check().
    [[nodiscard]] bool prepare_check(std::size_t index) { return full_index().prepare_check(index); }

    /// True while this node searches for differences, or waits for copies of objects.
    [[nodiscard]] bool is_busy() const noexcept {
        return std::ranges::any_of(members_, [](const auto& each) { return each.second->is_busy(); });
    }

    /// True if no regular round is planned.
    [[nodiscard]] bool is_asleep() const noexcept {
        return is_asleep_ || members_.empty() || regular_due_ == net::no_deadline;
    }

    [[nodiscard]] convergence_status status() const;

    /// True if the peer is linked, and was equal at its last comparison.
    [[nodiscard]] bool is_equal_to(const crdt::replica_id& peer) const noexcept {
        return std::ranges::any_of(members_, [&](const auto& each) {
            return each.second->peer() == peer && each.second->status().state == agreement::equal;
        });
    }

private:
    /// The parts that belong to one link. Its tasks keep them alive after the link has closed.
    struct linked_peer {
        linked_peer(anti_entropy& owner, link_id id, const link_peer& peer);

        const link_peer described;
        repair_link link;
        /// Null for a client or an admin client.
        const std::unique_ptr<peer_repair> member;
        repair_server server;
        /// The number of unfinished tasks. One of them is peer_repair::run().
        std::size_t tasks = 0;
    };

    struct round_plan {
        /// The only peer that takes part; nothing if all do.
        std::optional<node_id> partner = {};
        /// True if large objects are hashed even if they have changed recently.
        bool is_thorough = false;
        bool checks_memory = false;

        /// Widens this plan so that it also does the work of `other`.
        void include(const round_plan& other) noexcept {
            partner = partner == other.partner ? partner : std::nullopt;
            is_thorough = is_thorough || other.is_thorough;
            checks_memory = checks_memory || other.checks_memory;
        }
    };

    // --- Tasks.

    [[nodiscard]] static net::task<> host_tasks(net::scope& children, anti_entropy* self);
    /// Keeps `peer` alive until the task has ended.
    [[nodiscard]] static net::task<> run_for(std::shared_ptr<linked_peer> peer, net::task<> work);
    /// Starts a task of a link, at once or when run() begins.
    void spawn(std::shared_ptr<linked_peer> peer, net::task<> work);
    template <class Request>
    [[nodiscard]] subscription serve(const wire_method& method);
    [[nodiscard]] net::task<> run_rounds();
    /// Checks the memory of one object after another, and of all within repair_options::scrub_interval.
    [[nodiscard]] net::task<> scrub();

    // --- The schedule of rounds.

    [[nodiscard]] bool is_open() const noexcept { return others_.phase() == codec::node_phase::open; }

    [[nodiscard]] std::uint64_t interval_us() const noexcept;
    /// Returns the period of a round. A period is a fixed number of intervals, and has one thorough round.
    [[nodiscard]] std::uint64_t period_of(std::uint64_t round) const noexcept;
    /// Returns the time of the first regular round after `now`.
    [[nodiscard]] net::monotonic_time next_interval(net::monotonic_time now) const;
    /// Increases when the objects change, or the members, on which the scope of the index depends.
    [[nodiscard]] std::uint64_t revision() const noexcept;
    /// True if a regular round would find nothing new.
    [[nodiscard]] bool is_idle() const noexcept;
    /// Stops or resumes the regular rounds.
    void update_sleep(net::monotonic_time now);
    void begin_due_rounds(net::monotonic_time now);
    void request_round(std::optional<node_id> partner);
    /// Schedules a round in addition to the regular ones.
    void schedule_round(net::monotonic_time due, const round_plan& plan);
    void begin_round(std::uint64_t round, const round_plan& plan);
    /// Schedules another round if objects were repaired, or if differences remain after a call of repair_now().
    void follow_up(net::monotonic_time now);

    void wake_at(net::monotonic_time when) noexcept { next_tick_ = std::min(next_tick_, when); }

    void wake_now() {
        wake_at({});
        request_tick();
    }

    // --- The steps of a round.

    void receive_digest(net::monotonic_time now, peer_repair& from, const codec::state_digest& digest);
    /// Checks the memory of the next objects, if the round requires it. Returns true when all were checked.
    [[nodiscard]] bool check_memory(std::size_t& next);
    /// Finds the damaged copies among contradictory ones by majority vote (anti_entropy.cpp), and starts replacing
    /// them.
    void replace_damaged_copies();
    void send_roots();
    /// Offers the large collections that are too busy for this round to one of the peers.
    void offer_busy(std::vector<peer_repair*> ring);
    void report_corrupt_objects(net::monotonic_time now);
    [[nodiscard]] std::string describe(field_element key_hash) const;
    /// Returns the index for a link. A client gets one of only the types that it reads, unless there are too many such
    /// indexes; in that case, the client finds that the scopes differ. A client with a client key never gets the
    /// members' index, whose hashes would help it to craft values that hide a difference.
    [[nodiscard]] std::shared_ptr<shared_index> index_for(const link_peer& peer);
    /// Begins a new index if the node's secret has changed, as soon as no comparison with a member is under way.
    void follow_key(net::monotonic_time now);

    [[nodiscard]] state_index& full_index() const noexcept { return full_index_->index; }

    object_store& objects_;
    ack_exchange& others_;
    repair_options options_;
    codec::limits frames_;
    const std::shared_ptr<const digest256> wanted_key_;
    /// The key of `full_index_`.
    digest256 key_;
    std::shared_ptr<shared_index> full_index_;
    /// The indexes for clients that lack some types or have another key, by their key and the ids that they cover. The
    /// clients' links own them.
    std::map<std::pair<digest256, std::vector<std::uint64_t>>, std::weak_ptr<shared_index>> partial_indexes_;
    repair_context context_;
    state_budget admin_states_;
    std::map<link_id, std::shared_ptr<linked_peer>> links_;
    /// The members among `links_`.
    std::map<link_id, peer_repair*> members_;
    subscription serving_merkle_;
    subscription serving_objects_;

    /// Notified when a round begins or has its digest. Unlike the shard's signal, it costs a write nothing.
    change_signal changed_;
    const procedure::host host_;
    procedure hashing_{host_};
    procedure scrubbing_{host_};
    /// An exception of a procedure, for the next tick() to throw.
    std::exception_ptr failure_;
    /// Null unless run() is active.
    net::scope* tasks_ = nullptr;
    std::vector<net::task<>> unstarted_;

    /// The id of the latest round, which is its cluster time in microseconds; 0 before the first round.
    std::uint64_t round_ = 0;
    /// The number of the last change before this round. Later changes may be missing from the digest.
    std::uint64_t round_changes_ = 0;
    /// The value of state_index::work() when this round began.
    std::uint64_t round_work_ = 0;
    /// The value of revision() when this round began.
    std::uint64_t round_revision_ = 0;
    round_plan plan_;
    /// The last period in which this node began a thorough round with all of its peers.
    std::uint64_t thorough_period_ = 0;
    bool is_hashing_ = false;
    /// True if this round calls offer_busy(); and the index of the object at which that call begins.
    bool offers_busy_ = false;
    std::size_t next_busy_ = 0;
    /// Number of extra rounds that follow_up() may still schedule for the last repair_now().
    int follow_ups_ = 0;
    /// The indices of corrupt objects. The next tick() logs these objects.
    std::vector<std::size_t> corrupt_;
    /// This node's digest in the last completed round.
    std::optional<codec::state_digest> digest_;
    /// While this is true, `regular_due_` is ignored.
    bool is_asleep_ = false;
    net::monotonic_time regular_due_ = net::no_deadline;
    net::monotonic_time extra_due_ = net::no_deadline;
    /// The plan of the round at extra_due_.
    round_plan extra_plan_;
    net::monotonic_time next_tick_{};
    /// The value of repair_context::repaired when the last verification was scheduled.
    std::uint64_t verified_ = 0;
};

} // namespace phoenix::replication
