#include <bench/workloads/clock_difference.hpp>

#include <phoenix/net/sleep.hpp>

#include <boost/json/value.hpp>

#include <chrono>
#include <cstdint>
#include <utility>

namespace phoenix::bench {

namespace {

using namespace std::chrono_literals;

constexpr int first_round_trips = 50;
constexpr auto pause = 50ms;
/// Maximum age of an estimate. Over this period, two clocks drift apart by under 100 us, usually under 1 us.
constexpr auto valid_for = 1s;

double in_us(net::nanoseconds duration) noexcept {
    return std::chrono::duration<double, std::micro>(duration).count();
}

} // namespace

clock_difference::clock_difference(const client_run& run, controlled_server& server,
                                   boost::json::object& summary)
    : run_(run), server_(server), summary_(summary) {}

net::task<> clock_difference::measure() {
    const net::monotonic_time asked = run_.now();
    boost::json::object request{{"clock", true}};
    const boost::json::object reply = co_await server_.ask(std::move(request));
    const net::monotonic_time answered = run_.now();
    const net::monotonic_time there{net::nanoseconds(reply.at("ns").to_number<std::int64_t>())};
    const net::nanoseconds half = (answered - asked) / 2;
    while (!latest_.empty() && answered - latest_.front().made > valid_for) {
        latest_.pop_front();
    }
    latest_.push_back({answered, there - (asked + half), half});
    best_ = *std::ranges::min_element(latest_, {}, &estimate::error);
}

net::task<> clock_difference::begin() {
    for (int round_trip = 0; round_trip < first_round_trips; ++round_trip) {
        co_await measure();
        run_.seen.prepared();
    }
    report();
}

net::task<> clock_difference::keep_measuring() {
    for (;;) {
        co_await net::sleep_for(pause);
        co_await measure();
        report();
    }
}

void clock_difference::report() {
    greatest_error_ = std::max(greatest_error_, best_.error);
    summary_ = {{"offset_us", in_us(best_.server_is_ahead)}, {"error_us", in_us(greatest_error_)}};
}

} // namespace phoenix::bench
