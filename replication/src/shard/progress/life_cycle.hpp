// The life cycle of a node: loading, open, stopping.
//
//   life_cycle life(acks, options);
//   life.begin(now);
//   life.advance(now, named);                         // after each tick, and at the time next()
//   life.stop(now);
//   if (life.is_over()) { ... }                       // the process may exit
//
// loading.hpp and handover.hpp define the transitions. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include "base/part_options.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/handover.hpp"
#include "shard/progress/loading.hpp"
#include "shard/progress/peer_table.hpp"
#include "shard/progress/start_evidence.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>

namespace phoenix::replication {

class life_cycle {
public:
    /// `acks` must outlive this object.
    life_cycle(ack_exchange& acks, const life_cycle_options& options);

    void begin(net::monotonic_time now);

    /// Enters the phase `loading` again, and restarts the loading timeouts. Precondition: the node is not stopping.
    void load_again(net::monotonic_time now);

    /// Returns to the phase `loading`, and stays there until load_again() is called.
    void suspend();

    /// Stops loading until release(), which alone can end this. Precondition: the phase is `loading`.
    void hold() noexcept;

    /// After hold(), begins to load anew. Otherwise, does nothing.
    void release(net::monotonic_time now);

    /// Says whether the node has data of its own, as it has at first and once it has opened. Without such data, it needs
    /// evidence in order to open (start_evidence.hpp).
    void set_has_data(bool has_data);

    [[nodiscard]] bool has_data() const noexcept { return !evidence_; }

    void link_up(node_id node) { met_.insert(node); }

    /// Must be called before the link is removed from the ack_exchange.
    void link_down(link_id link);

    /// Returns true if advance() is to be called now. It examines all links, so a node with many links calls it only once
    /// in each turn of its acks (base/pacing.hpp). Otherwise, next() returns the time of that turn.
    [[nodiscard]] bool take_turn(net::monotonic_time now) noexcept;

    /// Makes the next transition if it is due. Returns true if there was one. For `needs_open_peer`, see loading.hpp;
    /// for `unheard`, see start_evidence.hpp. `may_open`, if it is set, can hold back a node that has caught up.
    /// `witnesses` names the nodes that a node with damaged data still has to hear from, if any.
    bool advance(net::monotonic_time now, const named_peers& named, bool needs_open_peer = false,
                 std::string_view unheard = {}, const std::function<bool()>& may_open = {},
                 std::string_view witnesses = {});

    /// Begins the handover. Precondition: all changes that are to be handed over are in batches.
    void stop(net::monotonic_time now);

    [[nodiscard]] codec::node_phase phase() const noexcept { return acks_.phase(); }

    /// Calls stall_watch::record_progress() if the node is loading.
    void record_progress(node_id node) noexcept {
        if (loading* const load = std::get_if<loading>(&stage_)) {
            load->stalls().record_progress(node);
        }
    }

    /// The linked peers without which the node last finished loading.
    [[nodiscard]] const stalled_peers& skipped_peers() const noexcept { return skipped_peers_; }

    /// The last result of start_evidence::update(). In the phase `open`, it is empty unless the start was lenient.
    [[nodiscard]] const std::string& awaited() const noexcept { return awaited_; }

    /// Returns loading::is_blocked(); false in other phases.
    [[nodiscard]] bool is_blocked() const noexcept {
        const loading* const load = std::get_if<loading>(&stage_);
        return load != nullptr && load->is_blocked();
    }

    /// True if the handover has ended and the process may exit.
    [[nodiscard]] bool is_over() const noexcept { return is_over_; }

    /// Null before stop().
    [[nodiscard]] const handover* find_handover() const noexcept { return std::get_if<handover>(&stage_); }

    /// Returns handover::undelivered(); 0 before stop().
    [[nodiscard]] std::uint64_t undelivered() const;

    /// The time of the next advance() call if no event comes earlier.
    [[nodiscard]] net::monotonic_time next() const noexcept;

private:
    // | stage     | phase    | next stage                                              |
    // | suspended | loading  | begin(): loading                                        |
    // | held      | loading  | release(): loading                                      |
    // | loading   | loading  | advance(): open, once the node has caught up            |
    // | open      | open     | suspend(): suspended                                    |
    // | handover  | stopping | none. advance() sets `is_over_` once the node may exit  |
    //
    // Also, stop() leads from any stage to handover, and hold() from the first three to held.
    struct suspended {};

    struct held {};

    struct open {};

    void check() const noexcept;

    ack_exchange& acks_;
    life_cycle_options options_;
    std::set<node_id> met_;
    std::variant<suspended, held, loading, open, handover> stage_;
    /// Empty while the node has data of its own.
    std::optional<start_evidence> evidence_;
    std::string awaited_;
    stalled_peers skipped_peers_;
    bool is_over_ = false;
    net::monotonic_time next_turn_{};
    bool awaits_turn_ = false;
};

} // namespace phoenix::replication
