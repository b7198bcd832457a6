// The life cycle of a node: loading, open, stopping.
//
//   life_cycle life(loop, acks, host, options);
//   children.spawn(life.run());
//   life.begin();
//   life.notice();                                    // after each tick, and at the time that it returns
//   life.stop();
//   if (life.is_over()) { ... }                       // the process may exit
//
// loading.hpp and handover.hpp define the transitions. Use the class only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include "base/change_signal.hpp"
#include "base/part_options.hpp"
#include "base/procedure.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/handover.hpp"
#include "shard/progress/life_host.hpp"
#include "shard/progress/loading.hpp"
#include "shard/progress/start_evidence.hpp"

#include <cstdint>
#include <optional>
#include <set>

namespace phoenix::replication {

class life_cycle {
public:
    /// The references must outlive this object.
    life_cycle(net::loop& loop, ack_exchange& acks, life_host& host, const life_cycle_options& options);

    /// Loads after each begin(), and hands over after stop(). Ends only by cancellation.
    [[nodiscard]] net::task<> run();

    /// Enters the phase `loading`, and starts its time limits. Precondition: the node is not stopping.
    void begin();

    /// Enters the phase `loading`, and stays there until begin() is called. Precondition: the node is not stopping.
    void suspend();

    /// Begins the handover. Precondition: all changes that are to be handed over are in batches.
    void stop();

    /// Makes no further calls of the host.
    void close() noexcept { is_closed_ = true; }

    [[nodiscard]] bool is_closed() const noexcept { return is_closed_; }

    /// Says whether the node has data of its own, as it has at first and once it has opened. Without such data, it needs
    /// evidence in order to open (start_evidence.hpp).
    void set_has_data(bool has_data);

    [[nodiscard]] bool has_data() const noexcept { return !evidence_; }

    // --- Events.

    /// Lets loading or the handover see the effects of a tick. Returns the latest time for the next call.
    [[nodiscard]] net::monotonic_time notice() {
        return phase() == codec::node_phase::open ? net::no_deadline : take_turn();
    }

    void link_up(node_id node) {
        if (!codec::is_guest(node)) {
            met_.insert(node);
        }
    }

    /// Must be called before the link is removed from the ack_exchange.
    void link_down(link_id link);

    /// Calls stall_watch::record_progress() if the node is loading.
    void record_progress(node_id node) noexcept {
        if (loading_ != nullptr) {
            loading_->stalls().record_progress(node);
        }
    }

    // --- Status.

    [[nodiscard]] codec::node_phase phase() const noexcept { return acks_.phase(); }

    /// Returns the obstacle that keeps the node loading; null if there is none.
    [[nodiscard]] const opening_obstacle* obstacle() const noexcept {
        return loading_ != nullptr && !loading_->verdict() ? &loading_->verdict().error() : nullptr;
    }

    /// See loading::is_blocked().
    [[nodiscard]] bool is_blocked() const noexcept { return loading_ != nullptr && loading_->is_blocked(); }

    /// True if the handover has ended and the process may exit.
    [[nodiscard]] bool is_over() const noexcept { return stage_ == stage::over; }

    /// Null before stop().
    [[nodiscard]] const handover* find_handover() const noexcept { return handover_ ? &*handover_ : nullptr; }

    /// Returns handover::undelivered(); 0 before stop().
    [[nodiscard]] std::uint64_t undelivered() const { return handover_ ? handover_->undelivered() : 0; }

private:
    /// Peers see the first two as the phase `loading`, and the last two as `stopping`.
    enum class stage : std::uint8_t { suspended, loading, open, handing_over, over };

    [[nodiscard]] net::task<> live();
    [[nodiscard]] net::task<> load();
    [[nodiscard]] net::task<> hand_over();

    /// Changes the stage, and tells the peers.
    void enter(stage next);
    [[nodiscard]] net::monotonic_time take_turn();

    ack_exchange& acks_;
    life_host& host_;
    const life_cycle_options options_;
    change_signal ticked_;
    const procedure::host steps_host_;
    procedure steps_{steps_host_};

    stage stage_ = stage::suspended;
    bool is_closed_ = false;
    /// Null unless load() runs.
    loading* loading_ = nullptr;
    /// Empty while the node has data of its own.
    std::optional<start_evidence> evidence_;
    std::optional<handover> handover_;
    net::monotonic_time handover_due_{};
    std::set<node_id> met_;
    net::monotonic_time next_turn_{};
};

} // namespace phoenix::replication
