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
    closing_runner(procedure& steps, closings& holder, barriers& rounds, const replicator& delta) noexcept
        : steps_(steps), holder_(holder), barriers_(rounds), delta_(delta) {}

    /// Ends only by cancellation.
    [[nodiscard]] net::task<> run();

private:
    /// Waits until a closing is due, and this process is the one to run it.
    [[nodiscard]] net::task<> until_own_turn();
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
};

} // namespace phoenix::replication
