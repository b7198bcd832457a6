// The interface through which a life_cycle learns about its shard, and reports to it.
#pragma once

#include "shard/progress/opening_rules.hpp"
#include "shard/progress/peer_table.hpp"
#include "shard/progress/stall_watch.hpp"

#include <exception>
#include <optional>

namespace phoenix::replication {

/// The peers without which a node has finished loading.
struct loading_gaps {
    /// The linked peers that made no progress.
    stalled_peers stalled = {};
    /// The obstacle that a lenient start has ignored.
    std::optional<opening_obstacle> ignored = {};
};

class life_host {
public:
    virtual ~life_host() = default;

    /// See shard_host for these three.
    [[nodiscard]] virtual named_peers expected_peers() const = 0;

    [[nodiscard]] virtual bool may_finish_loading() { return true; }

    [[nodiscard]] virtual bool is_ready_to_open() { return true; }

    /// See the fields of the same names in opening_rules.hpp.
    [[nodiscard]] virtual bool is_refused() const { return false; }

    [[nodiscard]] virtual founding_stage founding() const { return founding_stage::founded; }

    /// Returns nothing unless the disk is damaged.
    [[nodiscard]] virtual std::optional<damaged_start> ask_witnesses() { return std::nullopt; }

    virtual void request_tick() = 0;

    /// Called when loading has reached its time limit, and life_cycle::obstacle() will not go away by itself.
    virtual void loading_blocked() {}

    /// Called right after the phase has become `open`.
    virtual void loaded(const loading_gaps& /*gaps*/) {}

    /// Called when the handover has ended.
    virtual void handed_over() {}

    /// Called after an exception. Loading or the handover begins anew a second later.
    virtual void report_failure(const std::exception_ptr& /*failure*/) {}
};

} // namespace phoenix::replication
