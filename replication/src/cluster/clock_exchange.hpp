// The protocol that keeps the cluster time: it reads the clocks of the members, and adjusts the clock of this node.
//
//   clock_exchange clocks(frames, now, {wall_us, named_nodes});
//   clocks.connect(cluster);
//   clocks.restore(now, saved);                       // if the disk has a record
//   clocks.at(now);                                   // microseconds since 1970
//
// A node asks each peer for its time. Half of the round trip bounds the error of the answer (F. Cristian, Probabilistic
// Clock Synchronization, 1989). Only linked peers have a vote. clock_rules.hpp turns the votes into a verdict.
// Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/clock.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/cluster_clock.hpp>
#include <phoenix/replication/protocol.hpp>

#include "cluster/clock_rules.hpp"
#include "cluster/membership.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

namespace phoenix::replication {

/// One moment in cluster time and on the machine's wall clock, both in microseconds since 1970.
struct saved_clock {
    std::uint64_t time_us = 0;
    std::uint64_t wall_us = 0;

    [[nodiscard]] std::chrono::microseconds offset() const noexcept {
        return std::chrono::microseconds(static_cast<std::int64_t>(time_us - wall_us));
    }

    friend bool operator==(const saved_clock&, const saved_clock&) = default;
};

/// The data that depends on the cluster time.
class clock_listener {
public:
    virtual ~clock_listener() = default;
    virtual void time_stepped(std::chrono::microseconds amount) = 0;
    /// Called after each verdict. While the time is provisional, `floor_us` is the time that the disk vouches for, if
    /// any. Returns true to be called again at once.
    [[nodiscard]] virtual bool time_judged(time_trust trust, std::optional<std::uint64_t> floor_us) = 0;
};

class clock_exchange final : public protocol {
public:
    struct surroundings {
        /// Returns the machine's wall time, in microseconds since 1970.
        std::function<std::uint64_t()> wall_us;
        /// Returns the number of other nodes that the configured peers may stand for.
        std::function<std::size_t()> named_nodes;
        /// Optional. Returns clock_poll::is_urgent.
        std::function<bool()> is_urgent = {};
    };

    clock_exchange(const codec::limits& frames, net::monotonic_time now, surroundings around);

    /// Must be called first. `cluster` must exist for as long as the exchange is used.
    void connect(const membership& cluster) noexcept { cluster_ = &cluster; }

    /// Tells the listener the last verdict, if there is one, and all later ones.
    void add_listener(clock_listener& listener);

    void remove_listener(clock_listener& listener) noexcept { std::erase(listeners_, &listener); }

    /// Returns the cluster time, in microseconds since 1970.
    [[nodiscard]] std::uint64_t at(net::monotonic_time now) const noexcept { return clock_.at(now); }

    /// Continues the time of an earlier process. Call it before the first link; the last call counts.
    void restore(net::monotonic_time now, const saved_clock& saved);

    /// The record that belongs on disk. It changes every few seconds, but not while the time is provisional.
    [[nodiscard]] const std::optional<saved_clock>& record() const noexcept { return record_; }

    /// Brings record() up to date, for example before the process ends.
    void renew_record(net::monotonic_time now);

    /// Applies the rules now. Call it when the node has finished loading.
    void judge(net::monotonic_time now);

    /// Carries out an operator's correction of the time `from_us`, which the cluster had a few seconds ago. The time
    /// steps forward, or runs slower until it has lost a negative amount. Does nothing if the time is provisional, or
    /// has made that step already.
    void correct(net::monotonic_time now, std::uint64_t from_us, std::chrono::microseconds amount);

    /// True if the time is provisional, and a linked peer has yet to answer for the first time.
    [[nodiscard]] bool awaits_answer() const noexcept { return is_provisional() && unanswered_ > 0; }

    /// Returns the time at which this process started, if the wall clock has since proved to be far behind then.
    [[nodiscard]] std::optional<std::uint64_t> corrected_start(net::monotonic_time now) const;

    // --- protocol
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;

    [[nodiscard]] std::string_view name() const noexcept override { return "clocks"; }

    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override {
        return std::min(judge_due_, send_due_);
    }

private:
    using microseconds = std::chrono::microseconds;
    using vote_map = std::map<std::uint64_t, clock_vote>;

    struct link_state {
        crdt::replica_id peer;
        bool has_answered = false;
        /// The unanswered probe of this node, and that of the peer; 0 for none.
        std::uint64_t probe = 0;
        std::uint64_t peer_probe = 0;
        net::monotonic_time asked_at = {};
        /// The time of the next probe. Asking makes the peer ask in turn, so it also announces changes.
        net::monotonic_time due = {};
        /// The peer's last answer, which was sent within `error` of `read_at`.
        std::optional<codec::clock_probe> answer = {};
        net::monotonic_time read_at = {};
        microseconds error{0};

        [[nodiscard]] net::monotonic_time next_probe() const noexcept;
    };

    [[nodiscard]] bool is_provisional() const noexcept {
        return standing_ == codec::clock_standing::provisional;
    }

    void watch_wall_clock(net::monotonic_time now);
    void forget_readings() noexcept;
    [[nodiscard]] clock_vote own_vote(net::monotonic_time now) const;
    [[nodiscard]] vote_map collect_votes(net::monotonic_time now) const;
    [[nodiscard]] clock_poll make_poll(net::monotonic_time now, const vote_map& votes) const;
    void update_quorum();
    void apply(net::monotonic_time now, const clock_poll& poll, const clock_verdict& verdict);
    void step(net::monotonic_time now, microseconds amount);
    void update_trust(net::monotonic_time now, const clock_poll& poll);
    void warn_of_adoption(microseconds amount);
    void warn_if_provisional(net::monotonic_time now, const clock_poll& poll);
    /// Schedules an exchange with each peer.
    void announce(net::monotonic_time now) noexcept;
    [[nodiscard]] codec::clock_probe own_reading(net::monotonic_time now) const;
    /// True if the peer's last answer says that it has about the same time as this node.
    [[nodiscard]] bool agrees(net::monotonic_time now, const link_state& link) const noexcept;
    /// Sends the link's answer and probe, if they are due.
    void serve(net::monotonic_time now, link_id id, link_state& link, protocol_output& out);
    void send_due_frames(net::monotonic_time now, protocol_output& out);

    const membership* cluster_ = nullptr;
    std::vector<clock_listener*> listeners_;
    /// The last arguments of clock_listener::time_judged().
    std::optional<time_trust> trust_;
    std::optional<std::uint64_t> floor_us_;
    const codec::limits frames_;
    const surroundings around_;
    cluster_clock clock_;
    codec::clock_standing standing_ = codec::clock_standing::provisional;
    std::optional<saved_clock> record_;

    const net::monotonic_time started_;
    const std::uint64_t started_wall_us_;
    /// The sum of the steps that were made with a provisional time after the node had finished loading.
    microseconds late_steps_{0};
    bool was_open_ = false;

    /// The node's own clock is its wall clock plus this offset, but not less than `floor_`.
    microseconds offset_{0};
    /// The time from the disk, continued as if no time had passed between the two processes.
    std::optional<cluster_clock> floor_;
    /// The node's own clock, kept for as long as the time is borrowed.
    clock_vote dissent_;

    /// The last look at the wall clock.
    net::monotonic_time watched_at_;
    std::uint64_t watched_wall_us_;
    /// See clock_poll::gain. Reset once all members agree with this node.
    microseconds gain_{0};
    /// True from a forward jump of the wall clock until a majority agrees with this node.
    bool may_lag_ = false;
    /// The start of an unbroken series of the verdict clock_move::step_if_lasting.
    std::optional<net::monotonic_time> disputed_since_;
    /// Until this time, the clock runs as slowly as it can, because of correct().
    net::monotonic_time slows_until_ = {};

    /// The result of other_members(), which is slow if many nodes have passed through the cluster.
    std::vector<node_id> quorum_;
    std::optional<std::array<std::uint64_t, 3>> quorum_revision_;

    std::map<link_id, link_state> links_;
    /// The links in `links_` that have come up or received a frame since the last tick.
    std::set<link_id> ready_;
    /// The number of links without `has_answered`.
    std::size_t unanswered_ = 0;
    std::uint64_t probes_ = 0;
    net::monotonic_time judge_due_ = {};
    /// No link outside `ready_` needs a frame before this time.
    net::monotonic_time send_due_ = net::no_deadline;
    net::monotonic_time warning_due_;
    std::vector<protocol_output::log_record> warnings_;
};

} // namespace phoenix::replication
