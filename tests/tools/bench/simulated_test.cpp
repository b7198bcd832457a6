// Tests of whole runs between simulated machines, where the true latencies are known.
#include <phoenix/bench/run.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>

#include <bench/program/workloads.hpp>
#include <bench/runner/client.hpp>
#include <bench/runner/control.hpp>
#include <bench/runner/server.hpp>
#include <bench/runner/sweep.hpp>
#include <bench/workloads/workload.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cmath>
#include <cstdint>
#include <functional>
#include <optional>
#include <ostream>
#include <span>
#include <sstream>
#include <string>
#include <utility>

using namespace std::chrono_literals;
using namespace phoenix;
using namespace phoenix::bench;
namespace sim = phoenix::net::sim;

BOOST_AUTO_TEST_SUITE(simulated_test)

namespace {

constexpr std::uint16_t port = 7801;

/// A network in which every message takes exactly 100 us.
sim::plan exact_network() {
    sim::plan options;
    options.latency = 100us;
    options.jitter = 0us;
    options.tail_rate = 0;
    options.late_rate = 0;
    options.short_rate = 0;
    return options;
}

/// Forwards both ports of a server. Once it is stalled, it forwards only the first connection, which controls the test.
struct relay {
    net::endpoint server;
    bool is_stalled = false;
    bool forwards_nodes = true;
    /// A connection stalls for good at the first piece of data that is larger.
    std::size_t bytes_max = SIZE_MAX;
    std::size_t connections = 0;

    net::task<> run(sim::node* self) {
        const std::uint16_t second = port + (forwards_nodes ? 1 : 2);
        co_await net::when_all(listen(self, port), listen(self, second));
    }

    net::task<> listen(sim::node* self, std::uint16_t number) {
        net::listener door(self->here(), self->address().with_port(number));
        const auto talk = std::bind_front(&relay::forward, this, number);
        co_await net::serve(door, talk);
    }

    net::task<> forward(std::uint16_t number, net::stream near) {
        const bool can_stall = connections++ > 0;
        net::stream far = co_await net::connect(server.with_port(number));
        co_await net::when_all(pump(&near, &far, can_stall), pump(&far, &near, can_stall));
    }

    net::task<> pump(net::stream* from, net::stream* to, bool can_stall) const {
        for (;;) {
            const std::span<const std::byte> data = co_await from->read_some();
            if (data.empty()) {
                co_return;
            }
            while (can_stall && (is_stalled || data.size() > bytes_max)) {
                co_await net::sleep_for(10ms);
            }
            co_await to->write(data);
        }
    }
};

/// A server and a client on two machines.
class lab {
public:
    explicit lab(const sim::plan& options = exact_network(), std::uint64_t servers = 1,
                 const program& served = phoenix_bench())
        : served_(served), all_(1, options),
          server_(all_.add_node([this](sim::node& self) { return serve(&self, &log_, &served_); })),
          client_(all_.add_node()), addresses_(server_.address().with_port(port).to_string()) {
        for (; servers > 1; --servers) {
            add_server();
        }
    }

    /// Adds a server on a further machine, for the workload `cluster`.
    sim::node& add_server() {
        sim::node& added = all_.add_node([this](sim::node& self) { return serve(&self, &log_, &served_); });
        addresses_.append(",").append(added.address().with_port(port).to_string());
        return added;
    }

    /// Puts a relay in front of the first server.
    relay& add_relay() {
        relay_.server = server_.address();
        const sim::node& added = all_.add_node([this](sim::node& self) { return relay_.run(&self); });
        addresses_.replace(0, addresses_.find(','), added.address().with_port(port).to_string());
        return relay_;
    }

    /// Adds a relay, and stalls it during a period of the world's time.
    void stall(net::nanoseconds from, net::nanoseconds until = 1h) {
        add_relay();
        all_.after(from, [this] { relay_.is_stalled = true; });
        all_.after(until, [this] { relay_.is_stalled = false; });
    }

    [[nodiscard]] sim::world& all() noexcept { return all_; }

    [[nodiscard]] sim::node& server() noexcept { return server_; }

    [[nodiscard]] sim::node& client() noexcept { return client_; }

    /// Starts a test. When the test ends, its result is stored in `done_`.
    void start(plan wanted) {
        done_.reset();
        failure_.clear();
        order_.emplace(phoenix_bench().find(wanted.workload), std::move(wanted), addresses_, 1);
        client_.here().spawn(run(&*order_, &nobody_, &done_, &failure_));
    }

    /// Ends a running test early, as Ctrl-C does.
    void end_early() {
        client_.here().post([this] { order_->is_enough.set(); });
    }

    [[nodiscard]] result measure(plan wanted) {
        start(std::move(wanted));
        BOOST_TEST_REQUIRE(all_.run_until([this] { return done_.has_value() || !failure_.empty(); }, 60s));
        BOOST_TEST_REQUIRE(failure_ == "");
        return *done_;
    }

    [[nodiscard]] const sweep& measure_sweep(plan first, net::nanoseconds p99_limit) {
        order_.emplace(phoenix_bench().find(first.workload), std::move(first), addresses_, 1);
        bool is_done = false;
        const auto run_all = [](test_order* order, sweep* steps, observer* seen, bool* done) -> net::task<> {
            co_await run_sweep(order, steps, seen);
            *done = true;
        };
        client_.here().spawn(run_all(&*order_, &steps_.emplace(p99_limit), &nobody_, &is_done));
        BOOST_TEST_REQUIRE(all_.run_until([&] { return is_done; }, 120s));
        return *steps_;
    }

    [[nodiscard]] std::string failure_of(plan wanted) {
        start(std::move(wanted));
        BOOST_TEST_REQUIRE(all_.run_until([this] { return !failure_.empty(); }, 90s));
        return failure_;
    }

private:
    static net::task<> serve(sim::node* self, std::ostream* log, const program* served) {
        net::listener door(self->here(), self->address().with_port(port));
        test_server tests(self->here(), *served, door.local_endpoint(), *log);
        const auto talk = std::bind_front(&test_server::talk, &tests);
        co_await net::serve(door, talk);
    }

    static net::task<> run(test_order* order, observer* seen, std::optional<result>* done,
                           std::string* failure) {
        try {
            result measured = co_await run_test(order, seen);
            done->emplace(std::move(measured));
        } catch (const std::exception& e) {
            *failure = e.what();
        }
    }

    // Declared before `all_`, because tasks use these members until the world is destroyed.
    const program& served_;
    std::ostringstream log_;
    observer nobody_;
    std::optional<test_order> order_;
    std::optional<result> done_;
    std::string failure_;
    std::optional<sweep> steps_;
    relay relay_;

    sim::world all_;
    sim::node& server_;
    sim::node& client_;
    std::string addresses_;
};

plan test_of(std::string workload, double rate = 0) {
    plan wanted;
    wanted.workload = std::move(workload);
    wanted.type = &phoenix_bench().type;
    wanted.seconds = 2;
    wanted.rate = rate;
    wanted.has_even_arrivals = true; // so that the number of messages is known
    return wanted;
}

/// A test of three servers with a writer each.
plan cluster_test(double rate) {
    plan wanted = test_of("cluster", rate);
    wanted.servers = 3;
    wanted.parallel = 3;
    return wanted;
}

/// A network that carries 1,000 messages of 1,000 bytes per second.
sim::plan slow_network() {
    sim::plan options = exact_network();
    options.bytes_per_second = 1'000'000;
    return options;
}

/// A user's program whose write to a counter adds 1 until it has been made `Changes` times, and then does nothing.
template <std::uint64_t Changes = UINT64_MAX>
const program& counting_program() {
    static const bench::detail::erased_type type = bench::detail::erase_type<replication::counter>(
        [](auto& hits, const next_write& next) {
            if (next.number < Changes) {
                hits.update([](auto counter) { counter.increment(); });
            }
        },
        nullptr);
    static const program self{type, phoenix_bench().workloads};
    return self;
}

/// A short test of a user's type.
plan own_test(const program& user, plan wanted) {
    wanted.type = &user.type;
    wanted.seconds = 0.05;
    wanted.omit = 0;
    wanted.objects = 100;
    return wanted;
}

double in_us(std::uint64_t ns) {
    return static_cast<double>(ns) / 1000;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_round_trip_takes_twice_the_latency_of_the_network) {
    lab here;
    const result seen = here.measure(test_of("ping"));
    BOOST_TEST(in_us(seen.latencies_ns.min()) == 200, boost::test_tools::tolerance(0.01));
    BOOST_TEST(in_us(seen.latencies_ns.max()) == 200, boost::test_tools::tolerance(0.01));
    BOOST_TEST(static_cast<double>(seen.total.messages()) == 2 * 5000, boost::test_tools::tolerance(0.01));
    BOOST_TEST(seen.intervals.size() == 2U);
}

BOOST_AUTO_TEST_CASE(intervals_have_the_same_length_on_a_slow_network) {
    sim::plan options = exact_network();
    options.latency = 100ms;
    lab here(options);
    plan wanted = test_of("ping");
    wanted.seconds = 5;
    const result seen = here.measure(wanted);
    BOOST_TEST_REQUIRE(seen.intervals.size() == 5U);
    for (const interval& each : seen.intervals) {
        BOOST_TEST(each.to_s - each.from_s == 1, boost::test_tools::tolerance(0.01));
    }
    BOOST_TEST(seen.total.seconds() == 5, boost::test_tools::tolerance(0.01));
}

BOOST_AUTO_TEST_CASE(a_test_without_end_has_results_when_the_user_ends_it) {
    lab here;
    here.all().after(3700ms, [&] { here.end_early(); });
    plan wanted = test_of("ping");
    wanted.seconds = 0;
    const result seen = here.measure(wanted);
    // The test ended after 3.7 s, and the measurement began after 1 s.
    BOOST_TEST(seen.wanted.seconds == 2.7);
    BOOST_TEST(seen.intervals.size() == 3U);
    BOOST_TEST(static_cast<double>(seen.total.messages()) == 2.7 * 5000, boost::test_tools::tolerance(0.01));
}

BOOST_AUTO_TEST_CASE(a_pause_of_the_server_adds_to_the_latency_of_all_messages_that_were_due_meanwhile) {
    lab here;
    here.all().after(2s, [&] { here.all().pause(here.server(), 500ms); });
    const result seen = here.measure(test_of("ping", 1000));
    // Of 2,000 messages, 500 were due during the pause. The first of those waited 500 ms, the last hardly at all.
    BOOST_TEST(static_cast<double>(seen.total.messages()) == 2000, boost::test_tools::tolerance(0.01));
    BOOST_TEST(in_us(seen.latencies_ns.percentile(50)) < 210);
    BOOST_TEST(in_us(seen.latencies_ns.percentile(90)) == 300'000, boost::test_tools::tolerance(0.1));
    BOOST_TEST(in_us(seen.latencies_ns.max()) == 500'000, boost::test_tools::tolerance(0.01));
}

BOOST_AUTO_TEST_CASE(a_closed_loop_sends_nothing_while_the_server_pauses) {
    lab here;
    here.all().after(2s, [&] { here.all().pause(here.server(), 500ms); });
    const result seen = here.measure(test_of("ping"));
    BOOST_TEST(static_cast<double>(seen.total.messages()) == 1.5 * 5000, boost::test_tools::tolerance(0.01));
    BOOST_TEST(in_us(seen.latencies_ns.percentile(99.9)) < 210);
}

BOOST_AUTO_TEST_CASE(a_stream_reaches_the_bandwidth_of_the_network) {
    sim::plan options = exact_network();
    options.bytes_per_second = 10'000'000;
    lab here(options);
    plan wanted = test_of("stream");
    wanted.bytes = 10'000;
    const result seen = here.measure(wanted);
    const double rate = static_cast<double>(seen.total.messages()) / seen.total.seconds();
    BOOST_TEST(rate == 1000, boost::test_tools::tolerance(0.02));
}

// Links compress with a history, so values that repeat themselves or each other would beat the cable.
BOOST_AUTO_TEST_CASE(bench_faster_than_cable) {
    constexpr std::uint64_t cable_bytes_per_second = 2'500'000;
    sim::plan network = exact_network();
    network.bytes_per_second = cable_bytes_per_second;
    for (const std::string workload : {"stream", "join", "delta", "converge"}) {
        lab here(network);
        plan wanted = test_of(workload);
        if (wanted.has_nodes()) {
            wanted.links.compression = "zlib"; // the automatic choice may not compress in so short a test
        }
        wanted.seconds = 0.5;
        wanted.omit = 0.5;
        wanted.bytes = 4096;
        wanted.objects = 1000;
        wanted.parallel = phoenix_bench().find(workload).receives_objects ? 1 : 8;
        const result seen = here.measure(wanted);
        const double ratio = seen.bits_per_s(seen.total) / 8 / cable_bytes_per_second;
        BOOST_TEST((ratio > 0 && ratio < 1.05), workload << " reports " << ratio << " times the cable");
        // A workload with pauses can stay below the cable's rate even if its values shrink.
        const sample& client = seen.total.client;
        BOOST_TEST(client.sent_bytes + client.received_bytes > seen.total.messages() * wanted.bytes * 3 / 4,
                   workload << " has compressible values");
    }
}

BOOST_AUTO_TEST_CASE(a_write_is_visible_at_the_other_node_after_the_latency_of_the_network) {
    lab here;
    const result seen = here.measure(test_of("delta", 100));
    BOOST_TEST(static_cast<double>(seen.total.messages()) == 200, boost::test_tools::tolerance(0.02));
    BOOST_TEST(seen.clock.at("error_us").to_number<double>() == 100, boost::test_tools::tolerance(0.05));
    // The network is symmetric, so the estimated clock offset is far more accurate than `error_us` guarantees.
    BOOST_TEST(in_us(seen.latencies_ns.percentile(50)) == 100, boost::test_tools::tolerance(0.5));
}

BOOST_AUTO_TEST_CASE(both_sides_agree_on_the_random_times_at_which_writes_are_due) {
    for (plan wanted : {test_of("delta", 100), cluster_test(100)}) {
        lab here(exact_network(), wanted.servers);
        wanted.has_even_arrivals = false;
        wanted.parallel = 5;
        const result seen = here.measure(wanted);
        BOOST_TEST(static_cast<double>(seen.total.messages()) == 200, boost::test_tools::tolerance(0.2));
        BOOST_TEST(in_us(seen.latencies_ns.min()) > 90);
        BOOST_TEST(in_us(seen.latencies_ns.max()) < 1000);
    }
}

BOOST_AUTO_TEST_CASE(a_pipeline_adds_only_overwritten_writes) {
    plan wanted = test_of("delta");
    wanted.seconds = 0.1;
    wanted.omit = 0.01;
    const auto single = static_cast<double>(lab().measure(wanted).total.messages());
    wanted.pipeline = 5;
    const result seen = lab().measure(wanted);
    BOOST_TEST(static_cast<double>(seen.total.messages()) == single, boost::test_tools::tolerance(0.05));
    BOOST_TEST(seen.total.client.overwritten == 4 * seen.total.messages());
    BOOST_TEST(seen.latencies_ns.count() == 5 * seen.total.messages() + seen.overdue);
    wanted.bytes = 4 << 20;
    BOOST_CHECK_THROW(wanted.validate(), std::runtime_error);
}

BOOST_AUTO_TEST_CASE(bench_counts_unsent_values) {
    for (plan wanted : {test_of("delta"), test_of("delta", 50'000), cluster_test(0), cluster_test(50'000)}) {
        lab here(exact_network(), wanted.servers);
        wanted.seconds = 0.05;
        wanted.omit = 0.01;
        wanted.bytes = 1024;
        wanted.pipeline = wanted.is_open_loop() ? 1 : 20;
        const activity total = here.measure(wanted).total;
        const std::uint64_t carried = total.client.received_bytes + total.server->received_bytes;
        BOOST_TEST(total.messages() > 0U);
        BOOST_TEST(total.messages() * wanted.bytes <= carried);
        BOOST_TEST(total.server->deliveries * wanted.bytes <= carried);
    }
}

BOOST_AUTO_TEST_CASE(bench_omits_missing_writes) {
    for (const std::string workload : {"ping", "delta"}) {
        BOOST_TEST_CONTEXT(workload) {
            lab here;
            // The nodes of the workload `delta` link twice, since they first found their cluster.
            here.stall(workload == "delta" ? 2075ms : 2000ms);
            const result seen = here.measure(test_of(workload, 100));
            // The second half is missing. It is 2 to 3 s old when the client gives up.
            BOOST_TEST(static_cast<double>(seen.missing) == 100, boost::test_tools::tolerance(0.05));
            BOOST_TEST(in_us(seen.latencies_ns.percentile(75)) == 2.5e6, boost::test_tools::tolerance(0.05));
            BOOST_TEST(seen.failure().has_value());
        }
    }
}

BOOST_AUTO_TEST_CASE(writes_are_missing_even_if_the_first_one_never_arrives) {
    lab here;
    here.stall(500ms);
    plan wanted = test_of("delta", 1);
    wanted.parallel = 2; // the first value of the second writer is due after 1 s
    wanted.omit = 0;
    wanted.seconds = 1.5;
    BOOST_TEST(here.measure(wanted).missing == 1U);
}

BOOST_AUTO_TEST_CASE(writes_that_do_not_reach_one_node_of_a_cluster_are_missing) {
    lab here;
    const sim::node& second = here.add_server();
    const sim::node& third = here.add_server();
    here.all().after(2s, [&] {
        here.all().cut(third, here.server());
        here.all().cut(third, second);
    });
    plan wanted = cluster_test(100);
    wanted.parallel = 1;
    const result seen = here.measure(wanted);
    BOOST_TEST(seen.missing > 100U);
    BOOST_TEST(seen.failure().has_value());
    BOOST_TEST(in_us(seen.nodes.at(1).latencies_ns.max()) < 50'000);
    BOOST_TEST(in_us(seen.nodes.at(2).latencies_ns.percentile(75)) > 2e6);
}

BOOST_AUTO_TEST_CASE(a_closed_loop_that_has_stalled_shows_its_last_messages) {
    for (const std::string workload : {"ping", "delta"}) {
        lab here;
        here.stall(100ms);
        plan wanted = test_of(workload);
        wanted.omit = 0;
        wanted.parallel = 2;
        wanted.pipeline = 3;
        const result seen = here.measure(wanted);
        BOOST_TEST(seen.missing == 6U);
        BOOST_TEST(in_us(seen.latencies_ns.max()) == 3.9e6, boost::test_tools::tolerance(0.02));
    }
}

BOOST_AUTO_TEST_CASE(a_closed_loop_fails_if_it_stalls_after_many_messages) {
    lab here;
    here.stall(2500ms);
    const result seen = here.measure(test_of("ping"));
    BOOST_TEST(seen.latencies_ns.count() > 200U);
    BOOST_TEST(seen.failure().value_or("").starts_with("100 % of the round trips in flight did not arrive"));
}

BOOST_AUTO_TEST_CASE(messages_that_arrive_after_the_end_count_as_latencies_but_not_as_throughput) {
    lab here;
    here.stall(2500ms, 3500ms);
    const result seen = here.measure(test_of("ping", 100));
    BOOST_TEST(static_cast<double>(seen.total.messages()) == 150, boost::test_tools::tolerance(0.02));
    BOOST_TEST(static_cast<double>(seen.overdue) == 50, boost::test_tools::tolerance(0.05));
    BOOST_TEST(seen.missing == 0U);
    BOOST_TEST(in_us(seen.latencies_ns.max()) == 1e6, boost::test_tools::tolerance(0.03));
}

BOOST_AUTO_TEST_CASE(only_a_pause_of_the_sender_is_its_own_lateness) {
    const auto lateness_us = [](const plan& wanted, bool pauses_server, net::nanoseconds at) {
        lab here(exact_network(), wanted.servers);
        here.all().after(at, [&] { here.all().pause(pauses_server ? here.server() : here.client(), 300ms); });
        return in_us(here.measure(wanted).total.lateness().value().max_ns);
    };
    for (const plan& wanted : {test_of("ping", 100), test_of("delta", 100), cluster_test(300)}) {
        BOOST_TEST_CONTEXT(wanted.workload) {
            const bool server_sends = wanted.has_nodes();
            BOOST_TEST(lateness_us(wanted, server_sends, 2s) == 300'000, boost::test_tools::tolerance(0.05));
            BOOST_TEST(lateness_us(wanted, !server_sends, 2s) < 1000);
            BOOST_TEST(lateness_us(wanted, server_sends, 500ms) < 1000); // during the warm-up
        }
    }
}

BOOST_AUTO_TEST_CASE(waiting_for_a_full_link_is_not_the_lateness_of_the_sender) {
    plan wanted = test_of("ping", 3000);
    wanted.bytes = 1000;
    const result seen = lab(slow_network()).measure(wanted);
    BOOST_TEST(seen.failure().has_value());
    BOOST_TEST(in_us(seen.total.lateness().value().max_ns) < 1000);
}

BOOST_AUTO_TEST_CASE(the_server_sends_a_reverse_stream) {
    plan wanted = test_of("stream");
    wanted.bytes = 10'000;
    wanted.is_reverse = true;
    sim::plan network = exact_network();
    network.bytes_per_second = 10'000'000;
    const result seen = lab(network).measure(wanted);
    BOOST_TEST(seen.bits_per_s(seen.total) == 80e6, boost::test_tools::tolerance(0.02));
    BOOST_TEST(seen.total.client.messages == seen.total.messages());
    BOOST_TEST(seen.total.server->received_bytes == 0U);
}

BOOST_AUTO_TEST_CASE(compressed_values_do_not_beat_the_cable) {
    plan wanted = test_of("delta");
    wanted.seconds = 0.3;
    wanted.omit = 0.1;
    wanted.bytes = 4000;
    wanted.parallel = 8;
    wanted.has_json_values = true;
    wanted.links.compression = "zlib";
    const result seen = lab(slow_network()).measure(wanted);
    BOOST_TEST(seen.messages_per_s() * 4000 > 2e6);
    BOOST_TEST(seen.bits_per_s(seen.total) < 1.05 * 8e6);
}

// The link is a queue with random arrivals and a service time of 1 ms, and a round trip takes at least 2.2 ms. In such a
// queue, 1 % of the messages wait for over 3.3 ms at half of the capacity, and for over 22 ms at 90 %.
BOOST_AUTO_TEST_CASE(a_sweep_finds_the_highest_rate_that_meets_the_limit) {
    const auto best_rate = [](double first_rate, net::nanoseconds limit) {
        plan first = test_of("ping", first_rate);
        first.has_even_arrivals = false;
        first.seconds = 1;
        first.omit = 0.1;
        first.bytes = 1000;
        lab here(slow_network());
        const sweep& steps = here.measure_sweep(first, limit);
        const result* const best = steps.best();
        BOOST_TEST(steps.to_json().at("sweep").at("steps").as_array().back().at("is_overloaded").as_bool());
        return best != nullptr ? best->wanted.rate : 0;
    };
    BOOST_TEST(best_rate(150, 6ms) == 550, boost::test_tools::tolerance(0.25));
    BOOST_TEST(best_rate(150, 30ms) == 920, boost::test_tools::tolerance(0.1));
    BOOST_TEST(best_rate(2500, 30ms) == 920, boost::test_tools::tolerance(0.1));
    BOOST_TEST(best_rate(300, 1ms) == 0);
}

BOOST_AUTO_TEST_CASE(json_values_are_compressible) {
    plan wanted = test_of("delta", 20);
    wanted.bytes = 4000;
    wanted.links.compression = "zlib";
    const std::uint64_t random_bytes = lab().measure(wanted).total.client.received_bytes;
    wanted.has_json_values = true;
    BOOST_TEST(lab().measure(wanted).total.client.received_bytes < random_bytes / 2);
}

BOOST_AUTO_TEST_CASE(frames_are_authenticated_unless_the_client_turns_that_off) {
    const auto bytes_per_write = [](const plan& wanted) {
        const result seen = lab().measure(wanted);
        return seen.total.client.received_bytes / seen.total.messages();
    };
    plan wanted = test_of("delta", 100);
    const std::uint64_t by_default = bytes_per_write(wanted);
    wanted.links.authenticates_frames = false;
    BOOST_TEST(by_default >= bytes_per_write(wanted) + 24);
}

BOOST_AUTO_TEST_CASE(a_cluster_is_measured_without_synchronized_clocks) {
    sim::plan network = exact_network();
    network.latency = 5ms;
    network.faults.clock_drift = 50;
    lab here(network);
    here.add_server();
    here.add_server();
    here.all().run_for(10h); // the clocks drift apart
    plan wanted = cluster_test(60);
    wanted.bytes = 4000;
    const result seen = here.measure(wanted);
    const auto offset_us = [&](std::size_t node) {
        return seen.nodes.at(node).clock.at("offset_us").as_double();
    };
    BOOST_TEST(std::abs(offset_us(0) - offset_us(1)) > 20'000);
    BOOST_TEST(in_us(seen.latencies_ns.min()) == 5000, boost::test_tools::tolerance(0.1));
    BOOST_TEST(in_us(seen.latencies_ns.percentile(90)) == 5000, boost::test_tools::tolerance(0.1));
    BOOST_TEST(seen.clock_error_us() == 10'000, boost::test_tools::tolerance(0.05));
    BOOST_TEST(static_cast<double>(seen.total.messages()) == 120, boost::test_tools::tolerance(0.03));
    for (const node_result& node : seen.nodes) {
        BOOST_TEST(static_cast<double>(node.total.deliveries) == 80, boost::test_tools::tolerance(0.03));
        BOOST_TEST(node.total.bytes_per_delivery() > 4000);
        BOOST_TEST(node.total.bytes_per_delivery() < 1.3 * 4000);
    }
}

BOOST_AUTO_TEST_CASE(the_slowest_node_decides_the_latency_of_a_cluster) {
    lab here;
    here.add_server();
    const sim::node& slow = here.add_server();
    here.all().after(2s, [&] { here.all().pause(slow, 500ms); });
    plan wanted = cluster_test(100);
    wanted.parallel = 1;
    const result seen = here.measure(wanted);
    // After its pause, the slow node shows only the last of 50 values.
    BOOST_TEST(static_cast<double>(seen.total.messages()) == 151, boost::test_tools::tolerance(0.02));
    BOOST_TEST(static_cast<double>(seen.total.client.overwritten) == 49, boost::test_tools::tolerance(0.05));
    BOOST_TEST(in_us(seen.latencies_ns.percentile(90)) == 300'000, boost::test_tools::tolerance(0.15));
    BOOST_TEST(seen.nodes.at(0).total.deliveries == 0U);
    BOOST_TEST(in_us(seen.nodes.at(1).latencies_ns.max()) < 50'000);
    BOOST_TEST(in_us(seen.nodes.at(2).latencies_ns.max()) == 500'000, boost::test_tools::tolerance(0.1));
}

BOOST_AUTO_TEST_CASE(in_a_closed_loop_the_writers_of_a_cluster_wait_for_the_client) {
    sim::plan network = exact_network();
    network.latency = 10ms;
    lab here(network);
    here.add_server();
    here.add_server();
    plan wanted = cluster_test(0);
    wanted.parallel = 4;
    wanted.pipeline = 2;
    // A round has three hops: to the other nodes, to the client, and back to the writer.
    const activity total = here.measure(wanted).total;
    BOOST_TEST(static_cast<double>(total.messages()) == 4 * wanted.seconds / 0.03,
               boost::test_tools::tolerance(0.2));
    BOOST_TEST(total.client.overwritten == total.messages());
}

BOOST_AUTO_TEST_CASE(a_missing_link_or_a_dead_server_of_a_cluster_is_named) {
    lab here;
    const sim::node& second = here.add_server();
    sim::node& third = here.add_server();
    here.all().cut(second, third);
    std::string failure = here.failure_of(cluster_test(10));
    BOOST_TEST(failure.contains("no link to the server's node at"), failure);
    here.all().heal(second, third);
    here.all().run_for(5s);
    here.all().after(2s, [&] { here.all().kill(third); });
    failure = here.failure_of(cluster_test(10));
    BOOST_TEST(failure.starts_with(third.address().with_port(port).to_string()), failure);
}

BOOST_AUTO_TEST_CASE(a_new_node_receives_all_objects) {
    lab here;
    plan wanted = test_of("join");
    wanted.seconds = 0.05; // enough for dozens of new nodes
    wanted.omit = 0;
    wanted.objects = 2000;
    const result seen = here.measure(wanted);
    BOOST_TEST(seen.total.messages() >= 2000U);
    BOOST_TEST(seen.total.messages() % 2000 == 0U);
    // The server's byte count includes links that have already ended.
    BOOST_TEST_REQUIRE(seen.total.server.has_value());
    BOOST_TEST(seen.total.server->sent_bytes >= seen.total.messages() * wanted.bytes);
}

BOOST_AUTO_TEST_CASE(the_rate_of_a_join_excludes_objects_that_arrived_before_the_measurement) {
    sim::plan options = exact_network();
    options.bytes_per_second = 1'000'000;
    lab here(options);
    plan wanted = test_of("join");
    wanted.seconds = 0.1;
    wanted.omit = 0.1;
    wanted.objects = 5000;
    const result seen = here.measure(wanted);
    BOOST_TEST(seen.total.messages() == 5000U);
    BOOST_TEST(seen.total.seconds() == seen.latencies_ns.mean() / 1e9, boost::test_tools::tolerance(0.02));
}

BOOST_AUTO_TEST_CASE(after_a_cut_a_node_receives_only_what_has_changed) {
    lab here;
    plan wanted = test_of("converge");
    wanted.omit = 0;
    wanted.objects = 2000;
    const result seen = here.measure(wanted);
    BOOST_TEST(seen.total.messages() >= 20U);
    BOOST_TEST(seen.total.messages() % 20 == 0U);
}

BOOST_AUTO_TEST_CASE(bench_waits_for_blocked_port) {
    for (const std::string workload : {"delta", "join", "converge", "repair"}) {
        lab here;
        here.add_relay().forwards_nodes = false;
        plan wanted = test_of(workload);
        wanted.objects = 100;
        const std::string failure = here.failure_of(wanted);
        BOOST_TEST(failure.starts_with("no progress for 15 s: no link to the server's node at"), failure);
        BOOST_TEST(failure.contains(":7802: check that no firewall"), failure);
    }
}

BOOST_AUTO_TEST_CASE(frames_that_are_too_large_for_the_path_fail_a_test_without_end) {
    for (const std::string workload : {"ping", "stream", "delta", "join", "converge"}) {
        lab here;
        here.add_relay().bytes_max = 1400;
        plan wanted = test_of(workload);
        wanted.seconds = 0;
        wanted.bytes = 4000;
        wanted.objects = 10;
        const std::string failure = here.failure_of(wanted);
        BOOST_TEST(failure.contains("too large for the path"), workload << ": " << failure);
    }
}

BOOST_AUTO_TEST_CASE(neither_a_low_rate_nor_a_slow_link_is_a_stall) {
    plan rare = test_of("ping", 0.05);
    rare.seconds = 25;
    BOOST_TEST(lab().measure(rare).total.messages() == 1U);
    sim::plan network = exact_network();
    network.bytes_per_second = 50'000;
    plan large = test_of("join");
    large.omit = 0;
    large.bytes = 1000;
    large.objects = 1000;
    BOOST_TEST(lab(network).measure(large).total.seconds() > 15.0);
}

BOOST_AUTO_TEST_CASE(a_type_without_payloads_is_measured) {
    const program& user = counting_program();
    for (const plan& wanted : {test_of("delta"), test_of("delta", 50'000), cluster_test(0),
                               cluster_test(1000), test_of("join"), test_of("converge"), test_of("repair")}) {
        BOOST_TEST_CONTEXT(wanted.workload << " at " << wanted.rate) {
            const result seen = lab(exact_network(), wanted.servers, user).measure(own_test(user, wanted));
            BOOST_TEST(seen.total.messages() > 0U);
            BOOST_TEST(seen.missing == 0U);
            BOOST_TEST(seen.to_json().at("options").at("type") == "counter");
        }
    }
    const result seen = lab(exact_network(), 1, user).measure(own_test(user, test_of("delta", 200)));
    BOOST_TEST(seen.latencies_ns.count() >= 10U);
    BOOST_TEST(in_us(seen.latencies_ns.percentile(50)) == 100, boost::test_tools::tolerance(0.5));
}

BOOST_AUTO_TEST_CASE(a_write_that_changes_nothing_fails_the_test) {
    const auto fails = [](const program& user, const plan& wanted, const std::string& which) {
        const std::string failure =
            lab(exact_network(), wanted.servers, user).failure_of(own_test(user, wanted));
        BOOST_TEST(failure.contains("but write " + which), wanted.workload << ": " << failure);
    };
    fails(counting_program<0>(), test_of("join"), "0 to object 0 has changed nothing");
    fails(counting_program<0>(), test_of("converge"), "0");
    fails(counting_program<5>(), test_of("delta"), "5");
    fails(counting_program<5>(), cluster_test(0), "5");
}

BOOST_AUTO_TEST_CASE(a_client_with_another_type_is_refused) {
    const std::string failure = lab().failure_of(own_test(counting_program(), test_of("delta")));
    BOOST_TEST(failure.contains("expected a client with the type value<string> ("), failure);
    BOOST_TEST(failure.contains("found counter ("), failure);
}

BOOST_AUTO_TEST_CASE(lost_objects_are_repaired) {
    lab here;
    plan wanted = test_of("repair");
    wanted.omit = 0;
    wanted.objects = 2000;
    const result seen = here.measure(wanted);
    BOOST_TEST(seen.total.messages() >= 20U);
    BOOST_TEST(seen.total.messages() % 20 == 0U);
}

BOOST_AUTO_TEST_CASE(a_second_client_is_told_that_the_server_is_busy) {
    lab here;
    here.start(test_of("ping"));
    here.all().run_for(1s);
    std::string reply;
    const auto ask = [](net::endpoint where, std::string* out) -> net::task<> {
        test_order second{phoenix_bench().find("ping"), plan(), where.to_string(), 1};
        observer nobody;
        try {
            const result unexpected = co_await run_test(&second, &nobody);
            *out = "accepted for " + unexpected.target;
        } catch (const std::exception& e) {
            *out = e.what();
        }
    };
    here.client().here().spawn(ask(here.server().address().with_port(port), &reply));
    BOOST_TEST(here.all().run_until([&] { return !reply.empty(); }, 5s));
    BOOST_TEST(reply.contains("the server is busy with a test of"), reply);
}

// A client can exit before the server has cleaned up after its test, for example while the server syncs a disk.
BOOST_AUTO_TEST_CASE(the_next_client_waits_for_a_test_that_is_ending) {
    lab here;
    bool has_announced_end = false;
    const auto end_slowly = [](std::string address, bool* announced) -> net::task<> {
        const plan wanted = test_of("ping");
        const auto server = co_await controlled_server::open(&wanted, std::move(address));
        co_await server->end();
        *announced = true;
        co_await net::sleep_for(1s);
    };
    net::loop& client = here.client().here();
    client.spawn(end_slowly(here.server().address().with_port(port).to_string(), &has_announced_end));
    BOOST_TEST_REQUIRE(here.all().run_until([&] { return has_announced_end; }, 5s));
    BOOST_TEST(here.measure(test_of("ping")).total.messages() > 0U);
}

BOOST_AUTO_TEST_CASE(the_server_accepts_the_next_test_after_a_client_was_killed) {
    lab here;
    here.start(test_of("ping"));
    here.all().run_for(1s);
    here.all().kill(here.client());
    here.all().run_for(1s);
    here.all().start(here.client());
    here.all().run_for(1s);
    const result seen = here.measure(test_of("ping"));
    BOOST_TEST(seen.total.messages() > 0U);
}

BOOST_AUTO_TEST_SUITE_END()
