// Chooses the one peer from which this node takes the batches of each origin.
//
//   sources.ack_received(now, peer);                // the peer may have batches that this node lacks
//   sources.data_received(now, peer);
//   const net::monotonic_time due = sources.serve(now);
//
// The source is the origin itself if it is linked. Otherwise, it is the first peer that reports a missing batch, so in a
// partial mesh the sources form a tree of fast paths. No other peer sends these batches, however late they are.
//
// A source is in doubt if it does not deliver a batch that a rival has reported. This node then sends both a probe. The
// rival's answer shows that this node has read its own input, and so is not the one that is late. The rival takes over
// if the source does not answer either, still lacks the batch, or keeps it back. A source that is working through a
// backlog is never replaced: the slow link may be this node's own. Each switch doubles the time until the next one.
// This node returns to a linked origin once that origin reports again, and nothing is outstanding.
//
// Source: J. Leitão, J. Pereira, L. Rodrigues, Epidemic Broadcast Trees (2007). Acks take the place of its IHAVE
// messages, and subscriptions that of GRAFT and PRUNE. Not thread-safe.
#pragma once

#include "shard/delta/delta_context.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

namespace phoenix::replication {

class source_selector {
public:
    explicit source_selector(delta_context& context) noexcept : context_(context) {}

    void link_up(net::monotonic_time now, peer_link& added);
    /// Must be called before ack_exchange::link_down().
    void link_down(net::monotonic_time now, const peer_link& gone);

    /// Examines peer_link::reported.
    void ack_received(net::monotonic_time now, peer_link& from);

    /// Records a frame of a batch or of a state transfer.
    void data_received(net::monotonic_time now, const peer_link& from) { peers_.at(from.id) = {now, false}; }

    /// Records that the peer offers a state transfer instead of some batches.
    void behind_received(const peer_link& from) { peers_.at(from.id).is_unable = true; }

    /// Forgets the origins that this node has retired.
    void erase_retired();

    /// Judges the sources that are in doubt, and sends the changed subscriptions. While `is_transferring`, no source is
    /// replaced, since the transfer probably brings the batches. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now, bool is_transferring);

private:
    struct peer_state {
        net::monotonic_time delivered{};
        /// True if the peer has offered a transfer instead of batches, and has delivered nothing since.
        bool is_unable = false;
    };

    /// The probes that were sent to a source and its rival.
    struct trial {
        peer_link* rival;
        std::uint64_t rival_probe;
        std::uint64_t source_probe;
        net::monotonic_time began;
        /// The time by which the source must answer. It is set once the rival has answered.
        net::monotonic_time deadline = net::no_deadline;
    };

    struct origin_state {
        /// Never null between calls.
        peer_link* source = nullptr;
        /// The highest number that any peer has reported.
        std::uint64_t reported = 0;
        /// Since the time `since`, this node has been waiting for the batches after `joined`, up to `wanted`.
        std::uint64_t joined = 0;
        std::uint64_t wanted = 0;
        net::monotonic_time since{};
        std::optional<trial> probes = {};
        /// The peers that have kept back batches of this origin, or the answer to a probe.
        std::set<link_id> failed = {};
        /// The number of recent switches, and the time of the last one.
        int switches = 0;
        net::monotonic_time switched{};
        /// Set once the origin has reported after the last switch: the batches to join before returning to it.
        std::optional<std::uint64_t> returns_after = {};
        /// The key in `timers_`, unless it is no_deadline.
        net::monotonic_time due = net::no_deadline;
    };

    using entry = std::pair<const crdt::replica_id, origin_state>;

    /// Begins to wait for the reported batches.
    void watch(net::monotonic_time now, entry& origin);
    void set_timer(entry& origin, net::monotonic_time due);
    void examine(net::monotonic_time now, entry& origin);
    /// Begins, continues or ends the trial of a source that has not delivered.
    void judge(net::monotonic_time now, entry& origin);
    /// Returns the best peer that has missing batches, apart from the source; null if there is none.
    [[nodiscard]] peer_link* find_rival(const entry& origin);
    [[nodiscard]] bool has_failed(const origin_state& origin, const peer_link& link) const;
    void set_source(entry& origin, peer_link* source);
    void send_subscriptions();
    /// Half of the delay before a switch.
    [[nodiscard]] net::nanoseconds patience(const origin_state& origin) const noexcept;

    delta_context& context_;
    std::map<link_id, peer_state> peers_;
    /// An origin without an entry is its own source, or has none.
    std::map<crdt::replica_id, origin_state> origins_;
    std::set<std::pair<net::monotonic_time, crdt::replica_id>> timers_;
    /// The unsent changes of subscriptions. True stands for a cancellation.
    std::map<link_id, std::map<crdt::replica_id, bool>> unsent_;
};

} // namespace phoenix::replication
