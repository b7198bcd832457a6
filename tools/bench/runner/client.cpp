#include <bench/runner/client.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include <bench/report/text.hpp>
#include <bench/runner/control.hpp>

#include <fmt/chrono.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <ctime>
#include <exception>
#include <limits>
#include <memory>
#include <optional>
#include <stdexcept>
#include <system_error>
#include <utility>

namespace phoenix::bench {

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
    /// True once the measured period has ended.
    bool is_over = false;
    /// A Redis-compatible server can be asked for only one sample at a time.
    net::semaphore sampling{1};

    /// Throws std::runtime_error if the workload has failed at the server.
    [[nodiscard]] net::task<std::optional<sample>> sample_server(bool is_first = false) {
        const net::semaphore::permit turn = co_await sampling.acquire();
        co_return co_await run.server.take_sample(is_first);
    }

    /// Takes the client's sample first, so that a slow reply from the server does not lengthen the interval.
    [[nodiscard]] net::task<activity> sample_both(bool is_first = false) {
        activity now;
        now.client = run.seen.take_sample(run.now());
        latencies = run.seen.take_latencies();
        now.server = co_await sample_server(is_first);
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

/// Runs the client's part of the workload, and adds the likely cause to the error of a connection.
net::task<> drive_workload(measurement* test) {
    std::exception_ptr failure;
    try {
        co_await test->order.work.drive(&test->run);
        co_return;
    } catch (const std::system_error& error) {
        const std::error_code code = error.code();
        if (code == std::errc::timed_out) {
            throw std::runtime_error(timeout_text(test->run.wanted));
        }
        if (code != net::errc::end_of_stream && code != std::errc::connection_reset &&
            code != std::errc::broken_pipe) {
            throw;
        }
        failure = std::current_exception();
    }
    // A server closes its connections if its part fails. Its own error then says more.
    [[maybe_unused]] const std::optional<sample> reply = co_await test->sample_server();
    std::rethrow_exception(failure);
}

/// Returns true if the test is not ready, or awaits a message that was due before `since`.
bool is_waiting(const measurement& test, net::monotonic_time since) {
    const workload& work = test.order.work;
    if (!test.run.is_ready() || work.receives_objects) {
        return true;
    }
    // The receiver of a stream does not know when its messages are due.
    return work.has_latency
               ? test.run.seen.awaits_messages_before(since)
               : test.run.wanted.has_messages_in(std::chrono::duration<double>(stall_max).count());
}

/// Throws if the test waits for `stall_max` without progress, whatever its workload and its phase. So workloads need no
/// timeouts of their own. Progress is a completed message, a step of a preparation, or data that arrives.
net::task<> require_progress(measurement* test) {
    constexpr std::chrono::milliseconds pause(500);
    constexpr std::chrono::seconds unchecked_max(3);
    const client_run& run = test->run;
    // A large message can take longer than `stall_max`, so data counts, too. But heartbeats and handshakes get through
    // where large frames do not. They stay far below this number.
    const std::uint64_t links = std::max<std::uint64_t>(run.wanted.servers * (run.wanted.servers - 1) / 2, 1);
    const std::uint64_t bytes_min = links * 64 * 1024;
    // Nodes send little while they hash their objects for a comparison.
    const std::chrono::seconds limit =
        stall_max +
        std::chrono::seconds(test->order.work.receives_objects ? run.wanted.objects / 200'000 : 0);
    std::uint64_t known_steps = 0;
    std::uint64_t server_steps = 0;
    std::uint64_t bytes = 0;
    for (std::chrono::milliseconds stalled(0);;) {
        co_await net::sleep_for(pause);
        if (test->is_over) {
            co_return; // drain() has a deadline
        }
        const std::uint64_t steps = run.seen.progress() + run.ready + test->last.messages();
        if (std::exchange(known_steps, steps) != steps || !is_waiting(*test, run.now() - pause)) {
            stalled = {};
            continue;
        }
        stalled += pause;
        // On a full link, a further sample would delay those of the measurement.
        if (run.is_ready() && stalled < unchecked_max) {
            continue;
        }
        const std::optional<sample> reply = co_await test->sample_server();
        const sample server = reply.value_or(sample());
        const sample client = run.seen.take_sample(run.now());
        const std::uint64_t received = client.received_bytes + server.received_bytes;
        if (server.messages + server.steps != server_steps || received >= bytes + bytes_min) {
            server_steps = server.messages + server.steps;
            bytes = received;
            stalled = {};
        } else if (stalled >= limit) {
            const std::string obstacle =
                printable(client.obstacle.empty() ? server.obstacle : client.obstacle);
            throw std::runtime_error(fmt::format("no progress for {} s: {}", limit.count(),
                                                 obstacle.empty() ? stall_advice(run.wanted) : obstacle));
        }
    }
}

/// Waits until all connections are ready.
net::task<> until_ready(const client_run* run) {
    while (!run->is_ready()) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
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
            test->is_over = true;
            test->run.seen.end_at(end);
        }
        const activity now = co_await test->sample_both();
        test->add(now);
        if (is_last) {
            co_return end;
        }
    }
}

/// Waits for the messages that were under way at the end.
net::task<> drain(measurement* test, net::monotonic_time end) {
    const recorder& seen = test->run.seen;
    const result& made = test->made;
    // A closed loop builds up no backlog, but each of its messages may need seconds on a slow link.
    const net::nanoseconds slowest(static_cast<std::int64_t>(made.latencies_ns.max()));
    const net::monotonic_time deadline = end + drain_time + (made.wanted.is_open_loop() ? 0 : 2) * slowest;
    while (seen.awaits_messages() && test->run.now() < deadline) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
    }
}

/// Adds the messages that were under way at the end. Without them, the latencies would describe only the survivors.
void count_late_messages(measurement& test, net::monotonic_time end) {
    recorder& seen = test.run.seen;
    result& made = test.made;
    const net::monotonic_time now = test.run.now();
    made.missing = seen.give_up(now);
    const net::histogram_snapshot latencies = seen.take_latencies();
    made.overdue = latencies.count() - made.missing;
    made.latencies_ns.merge(latencies);
    made.nodes = test.run.server.finish_nodes(end, now);
}

net::task<> observe(net::scope& children, measurement* test) {
    children.spawn(drive_workload(test));
    children.spawn(require_progress(test));
    children.spawn(test->run.server.keep_alive());
    co_await until_ready(&test->run);
    co_await net::sleep_for(nanoseconds_of(test->run.wanted.omit));
    if (test->order.work.receives_objects && test->run.wanted.omit > 0) {
        // Objects that arrived before the measurement must not count.
        co_await until_complete(&test->run);
    }
    test->run.seen.reset_lateness();
    test->start = co_await test->sample_both(/*is_first=*/true);
    test->last = test->start;
    const net::monotonic_time end = co_await measure(test);
    if (test->order.work.receives_objects) {
        co_await test->run.server.end();
        co_return;
    }
    co_await drain(test, end);
    // Millions of missing messages take seconds to count. A server that still waited would take the client for suspended.
    co_await test->run.server.end();
    count_late_messages(*test, end);
}

} // namespace

net::task<result> run_test(test_order* order, observer* seen) {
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
}

} // namespace phoenix::bench
