// Runs a coroutine of a test in simulated time.
//
//   net::task<> patience(net::loop& here) { co_await net::sleep_for(10min); }
//   run_simulated(&patience);
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>

namespace phoenix::replication::testing {

/// Fails the test if `body` throws, or takes more than a simulated hour.
inline void run_simulated(net::task<> (*body)(net::loop& here)) {
    net::sim::world all(1);
    const net::sim::node& machine = all.add_node([body](net::sim::node& self) { return body(self.here()); });
    BOOST_TEST(all.run_until([&machine] { return !machine.is_up(); }, std::chrono::hours(1)));
    BOOST_TEST(machine.failure() == "");
}

} // namespace phoenix::replication::testing
