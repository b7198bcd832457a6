// A pause between the steps of long background work, such as the blocks of a snapshot.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/turn_budget.hpp>

#include <chrono>

namespace phoenix::replication {

/// Lets the ready coroutines run, and ends the turn once it has lasted for some milliseconds.
///
/// net::yield() alone would allow many long steps before the loop polls its sockets. net::next_turn() alone would
/// allow one step in each turn, so that a snapshot of a busy node could fall behind its journal.
[[nodiscard]] inline net::task<> yield_timed() {
    constexpr std::chrono::milliseconds turn_max{8};
    net::loop& here = co_await net::this_loop();
    // loop::now() does not advance during a turn.
    if (here.backend().now() - here.now() < turn_max) {
        co_await net::yield();
    } else {
        co_await net::next_turn();
    }
}

} // namespace phoenix::replication
