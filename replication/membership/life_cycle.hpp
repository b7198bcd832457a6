// The life cycle of a node (loading, open, stopping) and its copy of the cluster clock.
//
//   life_cycle life(reports, options, now, wall_us);
//   life.begin(now);
//   life.report_received(link, now, wall_us);         // after each report
//   life.advance(now, named);                         // after each tick, and at the time next()
//   life.stop(now);
//   if (life.is_over()) { ... }                       // the process may exit
//
// loading.hpp and handover.hpp define the transitions. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/membership/cluster_clock.hpp>
#include <phoenix/replication/membership/handover.hpp>
#include <phoenix/replication/membership/life_cycle_options.hpp>
#include <phoenix/replication/membership/loading.hpp>
#include <phoenix/replication/membership/named_peers.hpp>
#include <phoenix/replication/membership/report_exchange.hpp>

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>

namespace phoenix::replication {

class life_cycle {
public:
    /// `reports` must outlive this object. `wall_us` is the machine's clock, in microseconds since 1970.
    life_cycle(report_exchange& reports, const life_cycle_options& how, net::monotonic_time now,
               std::uint64_t wall_us);

    void begin(net::monotonic_time now);

    /// Enters the phase `loading` again, and restarts the loading timeouts. Precondition: the node is not stopping.
    void load_again(net::monotonic_time now);

    /// Returns to the phase `loading`, and stays there until load_again() is called.
    void suspend();

    /// Applies the cluster time from the last report on a link. `wall_us` is as in the constructor.
    void report_received(link_id link, net::monotonic_time now, std::uint64_t wall_us);

    void link_up(std::uint64_t node) { met_.insert(node); }

    /// Adopts the machine's clock again if that clock has jumped since construction. Call this before the first link.
    /// `wall_us` is as in the constructor.
    void correct_clock(net::monotonic_time now, std::uint64_t wall_us) noexcept {
        if (clock_.was_wrong(now, wall_us)) {
            clock_.correct(now, wall_us);
        }
    }

    /// Must be called before the link is removed from the reports.
    void link_down(link_id link);

    /// Makes the next transition if it is due. Returns true if there was one. For `needs_open_peer`, see loading.hpp.
    bool advance(net::monotonic_time now, const named_peers& named, bool needs_open_peer = false);

    /// Begins the handover. Precondition: all local writes are in batches. Set `has_leftovers` if other changes have
    /// yet to be put into batches (delta/uncovered_objects.hpp), and call leftovers_published() once they are.
    void stop(net::monotonic_time now, bool has_leftovers = false);

    [[nodiscard]] bool awaits_leftovers() const noexcept {
        return handover_ && !is_over_ && handover_->has_leftovers();
    }

    void leftovers_published();

    [[nodiscard]] codec::node_phase phase() const noexcept { return reports_.phase(); }

    /// Calls stall_watch::record_progress() if the node is loading.
    void record_progress(std::uint64_t node) noexcept {
        if (loading_) {
            loading_->stalls().record_progress(node);
        }
    }

    /// The linked peers without which the node last finished loading.
    [[nodiscard]] const stalled_peers& skipped_peers() const noexcept { return skipped_peers_; }

    /// Returns loading::is_blocked(); false in other phases.
    [[nodiscard]] bool is_blocked() const noexcept { return loading_ && loading_->is_blocked(); }

    /// True if the handover has ended and the process may exit.
    [[nodiscard]] bool is_over() const noexcept { return is_over_; }

    /// Returns handover::undelivered(); 0 before stop().
    [[nodiscard]] std::uint64_t undelivered() const;

    /// The time of the next advance() call if no event comes earlier.
    [[nodiscard]] net::monotonic_time next() const noexcept;

    [[nodiscard]] const cluster_clock& shared_clock() const noexcept { return clock_; }

private:
    void open();
    void check() const noexcept;

    report_exchange& reports_;
    life_cycle_options options_;
    cluster_clock clock_;
    /// How far each linked peer's time is ahead of the clock that this node started with. Used until this node opens.
    std::map<link_id, std::chrono::microseconds> peers_ahead_;
    /// The median of `peers_ahead_` that `clock_` has adopted.
    std::chrono::microseconds taken_over_{0};
    std::set<std::uint64_t> met_;
    std::optional<loading> loading_;
    std::optional<handover> handover_;
    stalled_peers skipped_peers_;
    bool is_over_ = false;
};

} // namespace phoenix::replication
