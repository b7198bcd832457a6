// The client: runs a test against a server, and measures it.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>

#include <bench/runner/plan.hpp>
#include <bench/runner/result.hpp>
#include <bench/workloads/workload.hpp>

#include <chrono>
#include <string>

namespace phoenix::bench {

class sweep;

/// The time for which the client waits for overdue messages after the end of a test.
inline constexpr std::chrono::seconds drain_time(2);

/// The time after which a test fails if it waits for something, and makes no progress.
inline constexpr std::chrono::seconds stall_max(15);

/// Receives the events of a running test. The functions of this base class do nothing.
class observer {
public:
    observer() = default;
    observer(const observer&) = delete;
    observer& operator=(const observer&) = delete;
    virtual ~observer() = default;

    /// Called once the client is connected to the server.
    virtual void begin(const result& /*test*/) {}

    /// Called at the end of each interval.
    virtual void add(const result& /*test*/, const interval& /*last*/) {}

    virtual void end(const result& /*test*/) {}

    /// A sweep has these events instead. It begins after its first step.
    virtual void begin_sweep(const result& /*first*/) {}

    virtual void add_step(const sweep& /*steps*/, const result& /*last*/) {}

    virtual void end_sweep(const sweep& /*steps*/) {}
};

struct test_order {
    const workload& work;
    plan wanted;
    /// "HOST:PORT" of each of the plan::servers servers, separated by commas.
    std::string address;
    /// Length of an interval in seconds.
    double interval_s = 1;
    /// True once the measured period has begun. After that, setting `is_enough` ends the test early.
    bool is_measuring = false;
    net::event is_enough = {};
};

/// Runs a test. Throws if the server refuses the test, if a connection fails, or after `stall_max` without progress.
[[nodiscard]] net::task<result> run_test(test_order* order, observer* seen);

} // namespace phoenix::bench
