// Decides how a process reacts when peers contradict its identity.
//
//   watch.hear_of(now, later);                      // a peer has named a later incarnation of this node
//   if (watch.is_fenced()) { ... }               // refuse writes
//   if (watch.renewal_due() <= now) {
//       ... take an incarnation above watch.rival() ...
//       watch.renewed(now);
//   }
//
// A later incarnation of this node, a rival, may be a running process, one that has ended, or a peer's mistake. This
// process yields only while the rival shows signs of life. Otherwise it takes a new incarnation, which loses nothing.
//
// A peer that reports batches which this process has not made loses its link. But the peer may be right, if this
// machine was reverted to a snapshot, and this process would then use numbers twice. So a repeated claim leads to a new
// incarnation, too. A new incarnation closes all links, so both reactions are rate-limited. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstdint>

namespace phoenix::replication {

class identity_watch {
public:
    /// `repeat_interval` is the time between two signs of life of a running process (ack_options).
    explicit identity_watch(net::nanoseconds repeat_interval) noexcept : repeat_interval_(repeat_interval) {}

    /// Records a claim that this node has a later incarnation.
    void hear_of(net::monotonic_time now, std::uint64_t incarnation) noexcept;

    /// Records a sign of life of rival().
    void see_rival(net::monotonic_time now) noexcept;

    /// Records that the node `peer` has reported batches that this process has not made.
    void dispute(net::monotonic_time now, node_id peer) noexcept;

    /// Records whether this node has links. Without any, the silence of a rival that was running means nothing.
    void set_linked(net::monotonic_time now, bool is_linked) noexcept;

    /// Must be called after this node has taken a new incarnation, for any reason.
    void renewed(net::monotonic_time now) noexcept;

    /// The highest incarnation passed to hear_of() since the last renewal; 0 if none.
    [[nodiscard]] std::uint64_t rival() const noexcept { return rival_; }

    /// True from the first sign of life of a rival until the next renewal.
    [[nodiscard]] bool is_fenced() const noexcept { return is_fenced_; }

    /// Returns the time at which to take a new incarnation; net::no_deadline if there is no reason.
    [[nodiscard]] net::monotonic_time renewal_due() const noexcept;

private:
    static constexpr net::nanoseconds patience_min = std::chrono::seconds(2);

    net::nanoseconds repeat_interval_;
    std::uint64_t rival_ = 0;
    bool is_fenced_ = false;
    bool is_linked_ = false;
    net::monotonic_time silent_since_{};
    /// The wait for a first sign of life. It doubles while renewals follow each other, since a rival shows
    /// none until it has loaded, and each renewal interrupts its loading.
    net::nanoseconds patience_ = patience_min;
    /// The number of disputes of this incarnation, and the peer of the last one of any incarnation.
    std::uint64_t disputes_ = 0;
    node_id disputer_ = 0;
    /// The end of the rate limits that the last renewal has started.
    net::monotonic_time wary_until_{};
};

} // namespace phoenix::replication
