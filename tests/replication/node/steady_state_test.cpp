// The steady state throws nothing: an exception costs several times as much as a request.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/rpc.hpp>

#include "../../net/exception_count.hpp"
#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace phoenix::replication::testing::steady_state {

namespace {

using namespace std::chrono_literals;

constexpr int request_count = 10'000;
/// Concurrent requests share their frames and disk writes, which keeps the test short.
constexpr int caller_count = 50;

constexpr rpc_method<std::uint64_t, std::uint64_t> successor{"successor"};

net::task<std::uint64_t> successor_later(std::uint64_t number) {
    co_await net::yield();
    co_return number + 1;
}

/// The handles of one node.
struct handles {
    explicit handles(node& opened)
        : owner(opened), settings(opened.open_kv("settings")),
          space(opened.open_keyspace({.name = "hits", .shards = 4, .factor = 2})),
          add(space.define<crdt::grow_counter, std::uint64_t>(
              "add", [](auto hits, const auto& amount) { hits.increment(amount); })),
          serving(opened.rpc().serve(successor, &successor_later)) {}

    node& owner;
    raft::kv settings;
    keyspace& space;
    keyspace_operation<crdt::grow_counter, std::uint64_t, void> add;
    subscription serving;
};

using request = net::task<bool> (*)(handles& from, int number);

net::task<bool> write_to_all(handles& from, int number) {
    from.owner.open<crdt::grow_counter>(std::to_string(number % 100)).update([](auto hits) {
        hits.increment();
    });
    const auto written = co_await from.owner.write_barrier(call_options(consistency_level::all, 10s));
    co_return written.is_ok();
}

net::task<bool> call_peer(handles& from, int number) {
    const auto argument = static_cast<std::uint64_t>(number);
    const auto reply = co_await from.owner.rpc().call(3, successor, argument, 10s);
    co_return reply.is_ok() && reply.value == argument + 1;
}

net::task<bool> commit(handles& from, int number) {
    const std::string key = std::to_string(number % 100);
    const auto written = co_await from.settings.put(key, "value");
    co_return written.is_ok();
}

net::task<bool> use_keyspace(handles& from, int number) {
    const std::string key = std::to_string(number / 2 % 100);
    if (number % 2 == 0) {
        const auto written =
            co_await from.space.update(from.add, key, 1, call_options(consistency_level::majority, 10s));
        co_return written.is_ok();
    }
    const auto read =
        co_await from.space.read<crdt::grow_counter>(key, call_options(consistency_level::majority, 10s));
    co_return read.is_ok();
}

net::task<> repeat(request send, handles& from, int first, int& successes) {
    for (int number = first; number < request_count; number += caller_count) {
        const bool is_ok = co_await send(from, number);
        successes += is_ok ? 1 : 0;
    }
}

net::task<int> count_successes(request send, handles& from) {
    int successes = 0;
    std::vector<net::task<>> callers;
    callers.reserve(caller_count);
    for (int first = 0; first < caller_count; ++first) {
        callers.push_back(repeat(send, from, first, successes));
    }
    co_await net::when_all(std::move(callers));
    co_return successes;
}

net::task<> hold_briefly(const raft::kv::held_lock& /*held*/) {
    co_await net::sleep_for(1ms);
}

/// Takes locks, reads with guarantees, and leaves garbage to collect.
net::task<bool> use_other_features(handles& from) {
    bool is_ok = true;
    for (int number = 0; number < 20; ++number) {
        const std::string key = std::to_string(number);
        auto words = from.owner.open<crdt::or_set<std::string>>("words" + key);
        words.update([](auto set) { set.add("tea"); });
        words.remove();
        const auto locked = co_await from.settings.with_lock("lock", "ann", 10s, &hold_briefly);
        const auto read = co_await from.settings.read(key);
        const auto current = co_await from.owner.read_barrier(call_options(consistency_level::all, 10s));
        const auto durable = co_await from.owner.until_durable();
        is_ok = is_ok && locked.is_ok() && read.is_ok() && current.is_ok() && durable.is_ok();
    }
    co_return is_ok;
}

net::task<int> count_reads_under_when_any() {
    net::loop& here = co_await net::this_loop();
    net::listener door(here, net::endpoint::loopback_v4(0));
    net::stream client = co_await net::connect(door.local_endpoint());
    net::stream server = co_await door.accept();
    int reads = 0;
    for (int number = 0; number < request_count; ++number) {
        co_await client.write("?");
        const auto first = co_await net::when_any(server.read_some(), net::sleep_for(60s));
        reads += first.index() == 0 ? 1 : 0;
    }
    co_return reads;
}

} // namespace

BOOST_AUTO_TEST_SUITE(steady_state_test)

BOOST_AUTO_TEST_CASE(a_healthy_cluster_throws_nothing_whether_it_is_busy_or_idle) {
    std::vector<handles*> opened;
    test_cluster cluster;
    for (test_node& each : cluster.add_mesh(3)) {
        each.options.directory = "/data";
        // The requests then fill several segments, and cause snapshots and checkpoints.
        each.options.tuning.durability.journal.segment_bytes = 16UL * 1024;
        each.options.tuning.durability.snapshot_after_bytes = 64UL * 1024;
        each.options.tuning.raft.log.journal.segment_bytes = 64UL * 1024;
        each.options.tuning.raft.log.checkpoint_after_bytes = 128UL * 1024;
        each.options.tuning.raft.snapshot_after_entries = 2000;
        each.on_start = [&each, &opened](node& started) {
            opened.push_back(&each.keep<handles>(started));
        };
    }
    cluster.settle();
    cluster.await(cluster[1], cluster[1]->admin().bootstrap());
    cluster.world.run_for(30s);
    cluster.settle();
    const auto from = std::ranges::find(opened, cluster[2].get(), [](handles* each) { return &each->owner; });

    const auto expect_no_exceptions = [](const char* phase, const std::function<void()>& run) {
        net::testing::exception_count count;
        run();
        const std::size_t thrown = count.stop();
        BOOST_TEST((thrown == 0 || !net::testing::examines_without_throwing),
                   phase << ": " << count.report());
    };
    const auto expect_successes = [&](net::task<int> work) {
        BOOST_TEST(cluster.await(cluster[2], std::move(work), 10min) == request_count);
    };
    expect_no_exceptions("writes", [&] { expect_successes(count_successes(&write_to_all, **from)); });
    expect_no_exceptions("calls", [&] { expect_successes(count_successes(&call_peer, **from)); });
    expect_no_exceptions("commits", [&] { expect_successes(count_successes(&commit, **from)); });
    expect_no_exceptions("keyspace", [&] { expect_successes(count_successes(&use_keyspace, **from)); });
    expect_no_exceptions("reads", [&] { expect_successes(count_reads_under_when_any()); });
    expect_no_exceptions("others",
                         [&] { BOOST_TEST(cluster.await(cluster[2], use_other_features(**from))); });
    // Long enough for the periodic work: heartbeats, anti-entropy, garbage collection and checkpoints.
    expect_no_exceptions("idle", [&] { cluster.world.run_for(11min); });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing::steady_state
