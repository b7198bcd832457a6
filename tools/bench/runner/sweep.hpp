// A sweep: short tests at rising rates, which show the latency as a function of the throughput.
//
//   sweep steps(1ms);
//   co_await run_sweep(&order, &steps, &terminal);
//   const result* const best = steps.best();
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <bench/runner/client.hpp>
#include <bench/runner/result.hpp>

#include <boost/json/object.hpp>

#include <map>
#include <optional>

namespace phoenix::bench {

class sweep {
public:
    explicit sweep(net::nanoseconds p99_limit) noexcept : p99_limit_(p99_limit) {}

    [[nodiscard]] net::nanoseconds p99_limit() const noexcept { return p99_limit_; }

    const result& add(result step);

    /// Returns the rate of the next step, or nothing if the sweep is complete. The rate doubles until the latency
    /// breaks away. Bisection then finds that rate, and the highest one that meets the limit, to within 10 %.
    /// Requires at least one step.
    [[nodiscard]] std::optional<double> next_rate() const;

    /// Returns true if the step has kept up with its rate, and its p99 is within the limit.
    [[nodiscard]] bool meets_limit(const result& step) const noexcept;

    /// Returns the step with the highest throughput among those that meet the limit, or null.
    [[nodiscard]] const result* best() const noexcept;

    /// Returns the document of the best step, or else of the first one, with the additional field "sweep".
    [[nodiscard]] boost::json::object to_json() const;

    /// Returns the step that to_json() describes in full.
    [[nodiscard]] const result& main_step() const noexcept;

private:
    [[nodiscard]] bool has_broken_away(const result& step) const noexcept;

    net::nanoseconds p99_limit_;
    /// The key is the rate.
    std::map<double, result> steps_;
};

/// Runs the steps, beginning with the rate of the order's plan. If the user ends the sweep early, the unfinished step
/// is dropped, unless it is the first one. Throws as run_test() does.
[[nodiscard]] net::task<> run_sweep(test_order* order, sweep* steps, observer* seen);

} // namespace phoenix::bench
