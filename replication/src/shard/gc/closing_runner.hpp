// Starts the closings of a shard (closings.hpp). The first holder runs them, and the others ask it to.
//
//   children.spawn(steps.run([&] { return first.run(); }));
#pragma once

#include <phoenix/net/task.hpp>

#include "base/procedure.hpp"
#include "shard/gc/closings.hpp"
#include "shard/progress/barriers.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstdint>

namespace phoenix::replication {

class closing_runner {
public:
    /// `steps` must be woken by closings::changed(). The arguments must outlive the runner.
    closing_runner(procedure& steps, closings& holder, barriers& rounds, const replicator& delta,
                   const gc_options& options) noexcept
        : steps_(steps), holder_(holder), barriers_(rounds), delta_(delta), options_(options) {}

    /// Ends only by cancellation.
    [[nodiscard]] net::task<> run();

private:
    /// Waits until a closing is due, and this process is the one to run it.
    [[nodiscard]] net::task<> until_own_turn();

    /// True if the next closing may settle the completed one.
    [[nodiscard]] bool is_horizon_spread() const noexcept {
        return holder_.completed().id == holder_.settled().id || holder_.completed().id == spread_;
    }

    /// Waits until each guest has the horizon of the completed closing, or is banned. This node then has the batches that
    /// the former have made without that horizon.
    [[nodiscard]] net::task<> until_guests_have_horizon();
    [[nodiscard]] net::task<> run_closing();
    /// Waits until all holders have answered a barrier of this closing. Returns false if the closing has failed.
    [[nodiscard]] net::task<bool> until_answered(std::uint64_t request);

    [[nodiscard]] net::monotonic_time retry_due() const noexcept {
        return net::later(steps_.now(), delta_.options().acks.repeat_interval);
    }

    procedure& steps_;
    closings& holder_;
    barriers& barriers_;
    const replicator& delta_;
    const gc_options& options_;
    /// The last closing for which until_guests_have_horizon() has returned.
    codec::closing_id spread_;
};

} // namespace phoenix::replication
