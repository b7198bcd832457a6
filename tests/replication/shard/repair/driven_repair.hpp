// Runs the coroutines of repair without a node. The test passes the frames on, and controls the protocol's time.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/turn_budget.hpp>

#include "shard/repair/anti_entropy.hpp"
#include "shard/replicator/replicator.hpp"

#include <algorithm>
#include <cstdint>
#include <limits>

namespace phoenix::replication::testing {

/// A host whose pauses take no time.
struct hasty_host final : repair_host {
    [[nodiscard]] net::task<> pause(net::nanoseconds /*time*/) override {
        ++pauses;
        co_return;
    }

    [[nodiscard]] std::uint64_t last_settled() const noexcept override { return settled; }

    [[nodiscard]] std::optional<std::uint64_t> shared_watermark() const noexcept override { return 0; }

    std::uint64_t settled = std::numeric_limits<std::uint64_t>::max();
    int pauses = 0;
};

/// The protocols `anti_entropy` and `rpc` of one node, which has at most one link.
class driven_repair {
public:
    driven_repair(object_store& objects, replicator& machine)
        : calls(loop, objects.self().node, {}), repair(loop, objects, machine.acks(), machine.history(),
                                                       calls, {}, {}, std::make_shared<digest256>(key)) {
        tasks_.spawn(repair.run());
    }

    ~driven_repair() { loop.run(close()); }

    void link_up(net::monotonic_time now, const crdt::replica_id& peer) {
        repair.link_up(now, link, {.replica = peer});
        calls.link_up(now, link, {.replica = peer});
    }

    void receive(net::monotonic_time now, const codec::frame& frame) {
        if (std::ranges::count(calls.kinds(), frame.kind()) > 0) {
            calls.receive(now, link, frame);
        } else {
            repair.receive(now, link, frame);
        }
    }

    /// Runs the tasks for a few turns, and returns the output.
    [[nodiscard]] protocol_output tick(net::monotonic_time now) {
        protocol_output out;
        loop.run(take_turns());
        repair.tick(now, out);
        calls.tick(now, out);
        return out;
    }

    static constexpr digest256 key{};
    static constexpr link_id link{1};
    net::loop loop;
    rpc_service calls;
    anti_entropy repair;

private:
    [[nodiscard]] static net::task<> take_turns() {
        for (int turn = 0; turn < 4; ++turn) {
            co_await net::next_turn();
        }
    }

    [[nodiscard]] net::task<> close() { co_await tasks_.close(); }

    net::scope tasks_{loop};
};

} // namespace phoenix::replication::testing
