#include <bench/runner/sweep.hpp>

#include <phoenix/net/sleep.hpp>

#include <boost/json/array.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <iterator>
#include <ranges>
#include <utility>

namespace phoenix::bench {

namespace {

/// The latency has broken away if its median is this many times the lowest median. The p99 would be a poor sign, since
/// a single pause of a machine raises it.
constexpr std::uint64_t breakaway_factor = 10;
/// Bisection ends when two neighbouring rates differ by this factor.
constexpr double resolution = 1.1;
/// The rate is not lowered so far that a step has fewer messages than this.
constexpr double step_messages_min = 10;

/// Rounds to three significant digits, so that a rate is easy to type.
double rounded(double rate) noexcept {
    const double unit = std::pow(10, std::floor(std::log10(rate)) - 2);
    return std::round(rate / unit) * unit;
}

/// Returns a rate between the highest good step and the step above it, unless the two are close enough.
std::optional<double> bisect(const std::map<double, result>& steps, const auto& is_good) {
    const auto good =
        std::find_if(steps.rbegin(), steps.rend(), [&](const auto& at) { return is_good(at.second); });
    if (good == steps.rend() || good == steps.rbegin() || good.base()->first <= good->first * resolution) {
        return std::nullopt;
    }
    return rounded(std::sqrt(good->first * good.base()->first));
}

} // namespace

const result& sweep::add(result step) {
    const double rate = step.wanted.rate;
    return steps_.emplace(rate, std::move(step)).first->second;
}

bool sweep::meets_limit(const result& step) const noexcept {
    return !step.is_overloaded() && step.latencies_ns.count() > 0 &&
           std::cmp_less_equal(step.latencies_ns.percentile(99), p99_limit_.count());
}

bool sweep::has_broken_away(const result& step) const noexcept {
    const auto is_far_faster = [&](const auto& other) {
        const net::histogram_snapshot& ns = other.second.latencies_ns;
        return ns.count() > 0 && ns.percentile(50) * breakaway_factor < step.latencies_ns.percentile(50);
    };
    return step.is_overloaded() || (!meets_limit(step) && std::ranges::any_of(steps_, is_far_faster));
}

std::optional<double> sweep::next_rate() const {
    const auto& [highest_rate, highest] = *steps_.rbegin();
    if (!has_broken_away(highest)) {
        return 2 * highest_rate;
    }
    const auto& [lowest_rate, lowest] = *steps_.begin();
    if (has_broken_away(lowest) && lowest_rate / 2 * lowest.wanted.seconds >= step_messages_min) {
        return lowest_rate / 2;
    }
    const auto knee = bisect(steps_, [this](const result& step) { return !has_broken_away(step); });
    return knee ? knee : bisect(steps_, [this](const result& step) { return meets_limit(step); });
}

const result* sweep::best() const noexcept {
    const result* found = nullptr;
    for (const auto& [rate, step] : steps_) {
        if (meets_limit(step) && (found == nullptr || step.messages_per_s() > found->messages_per_s())) {
            found = &step;
        }
    }
    return found;
}

const result& sweep::main_step() const noexcept {
    const result* const found = best();
    return found != nullptr ? *found : steps_.begin()->second;
}

boost::json::object sweep::to_json() const {
    boost::json::array all;
    for (const auto& [rate, step] : steps_) {
        const boost::json::object whole = step.to_json();
        boost::json::object brief{
            {"rate", rate}, {"meets_limit", meets_limit(step)}, {"is_overloaded", step.is_overloaded()}};
        for (const char* const name : {"totals", "latency_us", "lateness_us"}) {
            if (whole.contains(name)) {
                brief[name] = whole.at(name);
            }
        }
        all.push_back(std::move(brief));
    }
    boost::json::object made = main_step().to_json();
    made["sweep"] = {{"p99_limit_us", std::chrono::duration<double, std::micro>(p99_limit_).count()},
                     {"steps", std::move(all)}};
    return made;
}

net::task<> run_sweep(test_order* order, sweep* steps, observer* seen) {
    observer nobody;
    for (bool is_first = true;; is_first = false) {
        result measured = co_await run_test(order, &nobody);
        if (order->is_enough.is_set() && !is_first) {
            co_return;
        }
        const result& step = steps->add(std::move(measured));
        if (is_first) {
            seen->begin_sweep(step);
        }
        seen->add_step(*steps, step);
        const std::optional<double> rate = steps->next_rate();
        if (!rate || order->is_enough.is_set()) {
            co_return;
        }
        order->wanted.rate = *rate;
        // The kernels may still hold a backlog of this step, which would delay the messages of the next one.
        const net::nanoseconds slowest(static_cast<std::int64_t>(step.latencies_ns.max()));
        co_await net::sleep_for(std::min<net::nanoseconds>(slowest, drain_time));
    }
}

} // namespace phoenix::bench
