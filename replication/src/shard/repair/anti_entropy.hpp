// Anti-entropy: compares this node's objects with those of its peers, and repairs differences.
//
//   anti_entropy repair(objects, members, options, frames, key);
//   node.add(repair);
//   repair.repair_now();                            // otherwise at intervals
//
// Delta synchronization keeps nodes equal unless a merge goes wrong or memory is damaged. This protocol checks their
// equality in rounds. In each round, all nodes hash their changed objects at the same cluster time (state_index), and
// send their Merkle roots to all peers. If two roots differ, the node with the lower id searches for the differing
// objects (difference_search). Both nodes skip objects with changes in flight (ack_exchange::last_change_at). The
// searching node requests the remaining differing objects, joins (merges) them, and offers its own copies to the peer
// (object_fetcher). A large collection that is never quiet cannot be compared, so it is sent whole now and then.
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
#include <phoenix/replication/detail/builtin_protocol.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "shard/progress/ack_exchange.hpp"
#include "shard/repair/admin_link.hpp"
#include "shard/repair/repair_link.hpp"
#include "shard/repair/state_index.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

class anti_entropy final : public builtin_protocol {
public:
    /// `objects` and `others` must outlive the protocol. All nodes need the same `key`. Throws errc::invalid_options.
    /// `admin_bytes_max` is the state_budget of the objects that admin clients and clients request.
    anti_entropy(object_store& objects, const ack_exchange& others, const repair_options& options,
                 const codec::limits& frames, std::span<const std::byte> key,
                 std::size_t admin_bytes_max = 0);

    // --- protocol
    [[nodiscard]] std::string_view name() const noexcept override { return "repair"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override {
        return has_work_ ? net::monotonic_time() : next_tick_;
    }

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
    [[nodiscard]] bool prepare_check(std::size_t index) { return index_.prepare_check(index); }

    /// True while this node searches for differences, or waits for copies of objects.
    [[nodiscard]] bool is_busy() const noexcept {
        return std::ranges::any_of(active_, [this](link_id id) { return links_.at(id).is_busy(); });
    }

    /// True if no regular round is planned.
    [[nodiscard]] bool is_asleep() const noexcept {
        return is_asleep_ || links_.empty() || regular_due_ == net::no_deadline;
    }

    [[nodiscard]] convergence_status status() const;

    /// True if the peer is linked, and was equal at its last comparison.
    [[nodiscard]] bool is_equal_to(const crdt::replica_id& peer) const noexcept {
        return std::ranges::any_of(links_, [&](const auto& each) {
            return each.second.peer() == peer && each.second.status().state == agreement::equal;
        });
    }

private:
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
    /// Hashes changed objects. Returns true if the index is up to date.
    bool hash(net::monotonic_time now, protocol_output& out);
    /// Offers the large collections that are too busy for this round to one peer.
    void offer_busy(protocol_output& out);
    /// Checks the memory of the next objects, if the round requires it. Returns true when all were checked.
    bool check_memory();
    /// Schedules another round if objects were repaired, or if differences remain after a call of repair_now().
    void follow_up(net::monotonic_time now, protocol_output& out);
    /// Answers the peers' requests, and sends this node's own requests.
    void serve_links(net::monotonic_time now, protocol_output& out);
    /// Checks the memory of the next object if a check is due. Returns the time of the next check.
    net::monotonic_time scrub(net::monotonic_time now);
    /// Finds the damaged copies among contradictory ones by majority vote (anti_entropy.cpp), and starts replacing
    /// them.
    void replace_damaged_copies(protocol_output& out);
    [[nodiscard]] std::string describe(field_element key_hash) const;
    /// Returns an index of only the types that a client reads. Returns null if it reads all, or if there are too many
    /// such indexes; in that case, the client finds that the scopes differ.
    [[nodiscard]] std::shared_ptr<state_index> partial_index_for(const link_peer& peer);

    void wake_at(net::monotonic_time when) noexcept { next_tick_ = std::min(next_tick_, when); }

    object_store& objects_;
    const ack_exchange& others_;
    repair_options options_;
    codec::limits frames_;
    state_index index_;
    repair_context context_;
    std::vector<std::byte> key_;
    state_budget admin_states_;
    /// The indexes for clients that lack some types, by the ids that they cover. The clients' links own them.
    std::map<std::vector<std::uint64_t>, std::weak_ptr<state_index>> partial_indexes_;
    std::map<link_id, repair_link> links_;
    /// The links in `links_` that may have work. All busy ones are among them.
    std::set<link_id> active_;
    std::map<link_id, admin_link> admin_links_;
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
    /// The index of the next object for check_memory().
    std::size_t checked_ = 0;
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
    /// True if the next tick() has work to do, even before next_tick_.
    bool has_work_ = false;
    net::monotonic_time scrub_due_{};
    /// The index of the next object for scrub().
    std::size_t scrubbed_ = 0;
    /// The value of `repaired_` when the last verification was scheduled.
    std::uint64_t verified_ = 0;
    /// Number of objects that were changed by repairs.
    std::uint64_t repaired_ = 0;
};

} // namespace phoenix::replication
