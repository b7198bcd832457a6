// A restarted node never works on a state that is older than its own disk. The scenario `restarts` adds random faults.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::testing::own_disk {

using namespace std::chrono_literals;
using net::sim::ending;

struct account {
    agents::field<int> balance{agents::policy::persistent};
    agents::field<int> limit{agents::policy::configuration};
};

struct limit_machine final : raft::state_machine {
    std::vector<std::byte> apply(const raft::command& next) override {
        limit = crdt::decode<int>(next.data);
        return {};
    }

    void snapshot(crdt::byte_writer& out) const override { crdt::write_value(out, limit); }

    void restore(crdt::byte_reader& in) override { limit = crdt::read_value<int>(in); }

    int limit = 0;
};

/// Three nodes with disks. The functions refer to node 1.
struct bank : test_cluster {
    bank() {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = "/data";
            each.options.members = {1, 2, 3};
            each.options.bootstrap_expect = 3;
            each.options.bootstrap_delay = 100ms;
            each.options.field_shards = 2;
            each.declare = [](agents::schema& kinds) {
                kinds.add<account>("account");
            };
            each.on_start = [this](node& self) {
                const auto made = std::make_shared<limit_machine>();
                const raft::group opened = self.open_group("limits", made);
                static_cast<void>(self.open_kv("settings"));
                if (self.self().node == 1) {
                    machine = made;
                    limits = opened;
                    ann = &at(1).keep<agents::agent<account>>(self.open_agent<account>("ann"));
                }
            };
        }
        settle();
        world.run_for(2s);
    }

    ~bank() { shut_down(); }

    void start_again(ending how) {
        restart(at(1), how);
        await([this] { return at(1).is_running(); });
        await(1, at(1)->caught_up());
    }

    [[nodiscard]] raft::kv settings() { return at(1)->open_kv("settings"); }

    /// Leaves node 1 cut off, with a put in its log of which it does not know that the others have committed it.
    void cut_off_during_put(const std::string& route) {
        await(1, settings().put("route", "north")).throw_if_failed();
        await(1, settings().group().transfer(node_id(1)));
        world.run_for(1s);
        for (const std::size_t other : {2, 3}) {
            world.clog(at(other).machine(), at(1).machine());
        }
        BOOST_TEST(!await(1, settings().put("route", route, call_options(50ms))).is_ok());
        partition({1});
        for (const std::size_t other : {2, 3}) {
            world.unclog(at(other).machine(), at(1).machine());
        }
    }

    /// Returns the value, or the reason why it cannot be read.
    [[nodiscard]] std::string local_route() {
        const auto read = await(1, settings().read("route", call_options(consistency_level::local, 100ms)));
        return read ? read.value.found.value().value : read.reason;
    }

    std::shared_ptr<limit_machine> machine;
    std::optional<raft::group> limits;
    agents::agent<account>* ann = nullptr;
};

BOOST_FIXTURE_TEST_SUITE(own_disk_test, bank)

BOOST_AUTO_TEST_CASE(the_first_update_after_a_restart_builds_on_a_write_that_only_the_own_disk_has) {
    await(1, ann->balance.set(100, consistency_level::all)).throw_if_failed();
    partition({1});
    await(1, ann->balance.set(200)).throw_if_failed();
    world.lose_power(at(1).machine());
    world.run_for(6s);
    heal();
    start_again(ending::lost_power);
    await(1, ann->balance.update([](int& amount) { ++amount; })).throw_if_failed();
    world.run_for(5s);
    BOOST_TEST(await(1, ann->balance.read(consistency_level::all)).value_or_throw() == 201);
}

BOOST_AUTO_TEST_CASE(every_group_applies_its_committed_log_before_anybody_sees_it) {
    for (int limit = 1; limit <= 20; ++limit) {
        await(1, ann->limit.set(limit)).throw_if_failed();
        await(1, limits->propose(crdt::encode(limit))).throw_if_failed();
    }
    start_again(ending::stopped);
    std::vector<int> reported;
    subscription following = ann->limit.on_change([&](const int& limit) { reported.push_back(limit); });
    await(1, or_throw(limits->catch_up(consistency_level::local)));
    BOOST_TEST(machine->limit == 20);
    world.run_for(2s);
    BOOST_TEST(reported == std::vector{20}, boost::test_tools::per_element());
    following.end();

    partition({1});
    start_again(ending::lost_power);
    await(1, or_throw(limits->catch_up(consistency_level::local)));
    BOOST_TEST(machine->limit == 20);
}

BOOST_AUTO_TEST_CASE(a_stale_read_waits_for_a_leader_if_a_crash_has_followed_a_commit) {
    await(1, settings().put("route", "north")).throw_if_failed();
    await(1, settings().put("route", "south")).throw_if_failed();
    partition({1});
    start_again(ending::lost_power);
    const auto alone = await(1, settings().read("route", consistency_level::local));
    BOOST_TEST((alone.error == errc::unavailable));
    BOOST_TEST(alone.reason.contains("only a leader can tell"), alone.reason);
    heal();
    const auto linked = await(1, settings().read("route", call_options(consistency_level::local, 30s)));
    BOOST_TEST(linked.value_or_throw().found.value().value == "south");
}

BOOST_AUTO_TEST_CASE(a_stale_read_needs_no_leader_after_an_orderly_stop) {
    cut_off_during_put("south");
    BOOST_TEST(local_route() == "north");
    // A crash does no harm either, since the process has learned of no commit.
    for (const ending how : {ending::stopped, ending::stopped, ending::lost_power}) {
        start_again(how);
        BOOST_TEST(local_route() == "north");
    }
    heal();
    world.run_for(30s);
    BOOST_TEST(local_route() == "south");
}

BOOST_AUTO_TEST_CASE(an_orderly_stop_does_not_settle_what_a_crash_has_left_open) {
    await(1, settings().put("route", "north")).throw_if_failed();
    await(1, settings().put("route", "south")).throw_if_failed();
    partition({1});
    start_again(ending::lost_power);
    start_again(ending::stopped);
    BOOST_TEST(local_route().contains("only a leader can tell"), local_route());
}

BOOST_AUTO_TEST_CASE(the_record_of_an_orderly_stop_is_revoked_before_a_later_state_is_shown) {
    // Node 1 follows node 2, and misses only the commit index. So it need not write anything in order to catch up.
    raft::kv leading = at(2)->open_kv("settings");
    await(2, leading.put("route", "north")).throw_if_failed();
    await(2, leading.group().transfer(node_id(2)));
    world.run_for(1s);
    const raft::log_index before = settings().group().status().last;
    const auto written = spawn(at(2), leading.put("route", "south"));
    await([&] { return settings().group().status().last > before; });
    partition({1});
    BOOST_TEST(await(written).is_ok());
    start_again(ending::stopped);
    BOOST_TEST(local_route() == "north");

    const raft::log_index shown = settings().group().applied();
    heal();
    await([&] { return settings().group().applied() > shown; });
    BOOST_TEST(local_route() == "south");
    partition({1});
    start_again(ending::lost_power);
    BOOST_TEST(local_route() == "south");
}

BOOST_AUTO_TEST_SUITE_END()

using rights = crdt::bounded_counter<0>;

/// A lone node whose process has just begun. Its journal has several files, with 200 increments of "hits".
struct early_start : test_cluster {
    early_start() {
        one.options.directory = "/data";
        one.options.bootstrap_expect = 1;
        one.options.tuning.durability.journal.segment_bytes = 16'384;
        one.types = type_registry();
        one.types.add<replication::counter>();
        one.types.add<rights>("rights");
        settle();
        one->open<rights>("seats").update([](auto seats) { seats.increment(3); });
        one->open<replication::counter>("gone").update([](auto gone) { gone.increment(); });
        for (int left = 200; left > 0; --left) {
            hits().update([](auto count) { count.increment(); });
            await(one, one->until_durable()).throw_if_failed();
        }
        one->open<replication::counter>("gone").remove();
        await(one, one->until_durable()).throw_if_failed();
        restart(one);
        await([this] { return one.is_running(); });
    }

    [[nodiscard]] object<replication::counter> hits() const {
        return one->open<replication::counter>("hits");
    }

    [[nodiscard]] static std::error_code error_of(const std::function<void()>& call) {
        try {
            call();
        } catch (const std::system_error& e) {
            return e.code();
        }
        return {};
    }

    test_node& one = add();
};

BOOST_FIXTURE_TEST_SUITE(unread_directory_test, early_start)

BOOST_AUTO_TEST_CASE(calls_that_cannot_wait_are_refused_throughout_the_recovery) {
    object<replication::counter> kept = hits();
    const auto add = [](auto count) {
        count.increment();
    };
    const std::vector<std::function<void()>> calls{
        [&] { static_cast<void>(kept->value()); },
        [&] { kept.update(add); },
        [&] { kept.remove(); },
        [&] { kept.expire_after(1s); },
        [&] { static_cast<void>(kept.deadline()); },
        [&] { one->open<rights>("seats").update([](auto seats) { seats.increment(1); }); },
        [&] { static_cast<void>(one->stamp()); },
        [&] { static_cast<void>(one->token()); }};
    const auto written = spawn(one, kept.update(add, consistency_level::local));
    bool has_met_part = false;
    await([&] {
        for (std::size_t index = 0; index < calls.size() && !one.has_objects(); ++index) {
            BOOST_TEST_REQUIRE((error_of(calls[index]) == errc::not_ready), "call " << index);
            has_met_part = has_met_part || one->status().objects > 0;
        }
        return one.has_objects();
    });
    BOOST_TEST(has_met_part);
    BOOST_TEST((await(written).error == errc::not_ready));
    BOOST_TEST(kept->value() == 200);
}

BOOST_AUTO_TEST_CASE(other_calls_wait_within_their_timeouts) {
    const auto hurried = spawn(one, one->reach(causal_token(), 1ns));
    const auto reached = spawn(one, one->reach(causal_token()));
    const auto barrier = spawn(one, one->write_barrier(consistency_level::local));
    const auto seats = spawn(one, one->open<rights>("seats").acquire(4));
    const auto listed = spawn(one, one->list<replication::counter>(""));
    BOOST_TEST(!one->has_reached(causal_token()));
    await([&] { return reached->has_value() || barrier->has_value() || seats->has_value(); });
    BOOST_TEST(one.has_objects());
    BOOST_TEST((await(hurried).error == errc::not_ready));
    BOOST_TEST((await(reached).is_ok() && await(barrier).is_ok()));
    BOOST_TEST(await(seats).reason.contains("found 3"), await(seats).reason);
    BOOST_TEST(await(listed).value.keys == std::vector<std::string>{"hits"});
}

BOOST_AUTO_TEST_CASE(subscribers_begin_with_all_that_the_disk_holds) {
    std::vector<std::int64_t> seen;
    std::size_t loads = 0;
    const auto show = [&](const auto& count) {
        seen.push_back(count.value());
    };
    const auto show_event = [&](const auto& count, const auto& /*event*/) {
        show(count);
    };
    std::vector<subscription> all;
    await([&] {
        for (const char* const key : {"hits", "gone"}) {
            all.push_back(one->open<replication::counter>(key).on_change(show, [&] { ++loads; }));
            all.push_back(one->open<replication::counter>(key).on_change(show_event, [&] { ++loads; }));
            all.push_back(one->on_change_prefix<replication::counter>(key, show_event, [&] { ++loads; }));
            static_cast<void>(one->open<replication::counter>(key).on_change(show));
        }
        return one.has_objects();
    });
    world.run_for(1s);
    BOOST_TEST(loads == all.size());
    BOOST_TEST(seen == std::vector<std::int64_t>(all.size() / 2, 200));
}

BOOST_AUTO_TEST_CASE(a_node_that_stops_during_the_recovery_never_shows_its_objects) {
    std::error_code after_the_end;
    one.on_end = [&] {
        after_the_end = error_of([&] { static_cast<void>(hits()->value()); });
    };
    await([this] { return one->status().objects > 0; });
    restart(one, ending::stopped);
    one.on_end = nullptr;
    BOOST_TEST((after_the_end == errc::stopping));
    await([this] { return one.is_running(); });
    await(one, one->until_directory_read());
    BOOST_TEST(hits()->value() == 200);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing::own_disk
