#include <bench/runner/client.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include <fmt/chrono.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <ctime>
#include <limits>
#include <memory>
#include <utility>

namespace bench {

namespace {

net::nanoseconds nanoseconds_of(double seconds) noexcept {
    constexpr double ns_a_second = 1e9;
    return net::nanoseconds(static_cast<std::int64_t>(seconds * ns_a_second));
}

/// A running test.
struct measurement {
    test_order& order;
    observer& seen;
    client_run& run;
    result& made;
    activity start = {};
    activity last = {};
    /// Latencies since the last sample.
    net::histogram_snapshot latencies = {};

    /// Takes the client's sample first, so that a slow reply from the server does not lengthen the interval.
    [[nodiscard]] net::task<activity> sample_both(bool is_first = false) {
        activity now;
        now.client = run.seen.take_sample(run.now());
        latencies = run.seen.take_latencies();
        now.server = co_await run.server.take_sample(is_first);
        if (order.work.receives_objects) {
            // Connections close between the samples, and their counts are lost.
            now.client.retransmissions.reset();
            now.server->retransmissions.reset();
        }
        co_return now;
    }

    /// Ends an interval.
    void add(const activity& now) {
        const activity part = now - last;
        const double seconds = part.seconds();
        interval added;
        added.from_s = last.client.at_s - start.client.at_s;
        added.to_s = now.client.at_s - start.client.at_s;
        added.messages_per_s = static_cast<double>(part.messages()) / seconds;
        added.bits_per_s = made.bits_per_s(part);
        if (part.server && part.server->deliveries > 0) {
            added.bytes_per_delivery = part.server->bytes_per_delivery();
        }
        added.retransmissions = part.retransmissions();
        added.took = time_summary::of(latencies);
        made.latencies_ns.merge(latencies);
        made.total = now - start;
        last = now;
        made.intervals.push_back(std::move(added));
        seen.add(made, made.intervals.back());
    }
};

/// Waits until all connections are ready. Fails if the workload has failed at the server.
net::task<> until_ready(measurement* test) {
    constexpr int pauses_a_check = 500;
    for (int pauses = 1; !test->run.is_ready(); ++pauses) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
        if (pauses % pauses_a_check == 0) {
            [[maybe_unused]] const activity now = co_await test->sample_both();
        }
    }
}

/// Waits until the current group of objects has arrived (see workload::receives_objects).
net::task<> until_complete(const client_run* run) {
    const std::uint64_t before = run->seen.messages();
    while (run->seen.messages() == before) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
    }
}

/// Returns the time at which the measurement has ended.
net::task<net::monotonic_time> measure(measurement* test) {
    const net::monotonic_time began(nanoseconds_of(test->start.client.at_s));
    const plan& wanted = test->run.wanted;
    const double seconds = wanted.is_endless() ? std::numeric_limits<double>::infinity() : wanted.seconds;
    net::event& is_enough = test->order.is_enough;
    test->order.is_measuring = true;
    const double length_s = test->order.interval_s;
    for (;;) {
        const double passed_s = std::chrono::duration<double>(test->run.now() - began).count();
        // Intervals end at multiples of `length_s`, so delays do not add up. An interval is merged with the next one if
        // a delay has shortened it to less than half of that length.
        const double next_s = (std::round(passed_s / length_s) + 1) * length_s;
        // Avoids a last interval of a few milliseconds, whose figures would be misleading.
        double end_s = next_s * (1 + 1e-3) >= seconds ? seconds : next_s;
        co_await net::when_any(net::sleep_until(began + nanoseconds_of(end_s)), is_enough.wait());
        if (test->order.work.receives_objects) {
            co_await until_complete(&test->run);
            // A slow group can arrive after the test's time is up. Another interval would wait for a further group.
            end_s = std::max(end_s, std::chrono::duration<double>(test->run.now() - began).count());
        }
        const net::monotonic_time end = test->run.now();
        const bool is_last = end_s >= seconds || is_enough.is_set();
        if (is_last) {
            test->run.seen.end_at(end);
        }
        const activity now = co_await test->sample_both();
        test->add(now);
        if (is_last) {
            co_return end;
        }
    }
}

/// Adds the messages that were under way at the end. Without them, the latencies would describe only the survivors.
net::task<> drain(measurement* test, net::monotonic_time end) {
    recorder& seen = test->run.seen;
    result& made = test->made;
    // A closed loop builds up no backlog, but each of its messages may need seconds on a slow link.
    const net::nanoseconds slowest(static_cast<std::int64_t>(made.latencies_ns.max()));
    const net::monotonic_time deadline = end + drain_time + (made.wanted.is_open_loop() ? 0 : 2) * slowest;
    while (seen.awaits_messages() && test->run.now() < deadline) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
    }
    const net::monotonic_time now = test->run.now();
    made.missing = seen.give_up(now);
    const net::histogram_snapshot latencies = seen.take_latencies();
    made.overdue = latencies.count() - made.missing;
    made.latencies_ns.merge(latencies);
    made.nodes = test->run.server.finish_nodes(end, now);
}

net::task<> observe(net::scope& children, measurement* test) {
    children.spawn(test->order.work.drive(&test->run));
    children.spawn(test->run.server.keep_alive());
    co_await until_ready(test);
    co_await net::sleep_for(nanoseconds_of(test->run.wanted.omit));
    if (test->order.work.receives_objects && test->run.wanted.omit > 0) {
        // Objects that arrived before the measurement must not count.
        co_await until_complete(&test->run);
    }
    test->run.seen.reset_lateness();
    test->start = co_await test->sample_both(/*is_first=*/true);
    test->last = test->start;
    const net::monotonic_time end = co_await measure(test);
    if (!test->order.work.receives_objects) {
        co_await drain(test, end);
    }
    co_await test->run.server.end();
}

} // namespace

net::task<result> run_test(test_order* order, observer* seen) {
    try {
        net::loop& here = co_await net::this_loop();
        result made{.about = order->work,
                    .wanted = order->wanted,
                    .target = order->address,
                    .started = fmt::format("{:%FT%TZ}", fmt::gmtime(std::time(nullptr)))};
        const std::unique_ptr<far_side> server = co_await order->work.reach(&order->wanted, order->address);
        made.client_machine = describe_machine(here);
        made.server_machine = server->machine();
        seen->begin(made);
        recorder counted;
        client_run run{here, order->wanted, *server, counted};
        measurement test{*order, *seen, run, made};
        co_await net::with_scope(&observe, &test);
        made.clock = run.clock;
        if (order->is_enough.is_set()) {
            // The user ended the test early, so the result shows its actual duration.
            constexpr double tenths = 10;
            made.wanted.seconds = std::round(made.total.seconds() * tenths) / tenths;
        }
        co_return made;
    } catch (const resp_client::error_reply& error) {
        throw std::runtime_error(std::string("the server has refused a request: -") + error.what());
    }
}

} // namespace bench
