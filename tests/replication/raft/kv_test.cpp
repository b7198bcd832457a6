// Tests of raft::kv on three simulated nodes.
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "kv_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <deque>
#include <stdexcept>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_kv)

BOOST_FIXTURE_TEST_CASE(every_node_reads_the_last_write, kv_lab) {
    BOOST_TEST(!get(2, "drink"));
    put("drink", "coffee");
    const log_index revision = put("drink", "tea");
    BOOST_TEST(get(3, "drink").value().value == "tea");
    BOOST_TEST((get(2, "drink").value().revision == revision));
    BOOST_TEST((await(2, map(2).remove("drink")).value.found == revision));
    BOOST_TEST(!get(3, "drink"));
}

BOOST_FIXTURE_TEST_CASE(conditional_writes_need_the_present_revision, kv_lab) {
    const auto ann = await(2, map(2).compare_and_set("lock", kv::absent, "ann"));
    const auto bob = await(3, map(3).compare_and_set("lock", kv::absent, "bob"));
    BOOST_TEST((bob.outcome == replication::outcome::rejected));
    BOOST_TEST((bob.error == errc::conflict));
    BOOST_TEST((bob.value.found == ann.value.revision));
    BOOST_TEST(get(1, "lock").value().value == "ann");

    const auto again = await(3, map(3).compare_and_set("lock", bob.value.found, "bob"));
    BOOST_TEST((again.value.revision > ann.value.revision));
    BOOST_TEST(!await(2, map(2).remove("lock", ann.value.revision)));
    BOOST_CHECK(await(3, map(3).remove("lock", again.value.revision)));
}

BOOST_FIXTURE_TEST_CASE(a_key_expires_unless_a_write_replaces_its_ttl, kv_lab) {
    put("brief", "1", 2s);
    put("kept", "1", 2s);
    await(1, map(1).put("kept", "2", expiry::never())).throw_if_failed();
    put("brief", "2");
    put("long", "1", std::chrono::milliseconds::max());
    put("late", "1", 0s);
    BOOST_TEST(!get(2, "late"));
    world.run_for(1500ms);
    BOOST_CHECK(get(2, "brief"));
    world.run_for(600ms);
    BOOST_TEST(!get(2, "brief"));
    BOOST_CHECK(get(2, "kept"));
    BOOST_CHECK(get(2, "long"));
}

BOOST_FIXTURE_TEST_CASE(conditions_can_name_a_value_or_its_presence, kv_lab) {
    const auto holds = [&](const kv::transaction& steps) {
        const result<kv::receipt> done = await(2, map(2).commit(steps));
        BOOST_TEST((done.is_ok() || (done.error == errc::conflict && done.value.key == "lock")));
        return done.is_ok();
    };
    BOOST_TEST(!holds(kv::transaction().expect_present("lock").put("lock", "ann")));
    BOOST_TEST(!holds(kv::transaction().expect_value("lock", "").put("lock", "ann")));
    put("lock", "bob");
    BOOST_TEST(!holds(kv::transaction().expect_value("lock", "ann").remove("lock")));
    BOOST_TEST(holds(kv::transaction().expect_present("lock").put("lock", "ann")));
    BOOST_TEST(holds(kv::transaction().expect_value("lock", "ann").remove("lock")));
    BOOST_TEST(!get(3, "lock"));
}

BOOST_FIXTURE_TEST_CASE(a_ttl_can_be_read_and_set_without_the_value, kv_lab) {
    put("lock", "ann", 2s);
    world.run_for(500ms);
    kv::transaction renewal;
    renewal.read("lock").expire_after("lock", 5s).expire_after("missing", 5s);
    const std::optional<std::chrono::milliseconds> left =
        await(2, map(2).commit(renewal)).value_or_throw().items.at(0).ttl;
    BOOST_TEST((left > 1400ms && left <= 1500ms));
    BOOST_TEST(!get(3, "missing"));
    world.run_for(3s);
    BOOST_TEST(get(3, "lock").value().value == "ann");
    BOOST_CHECK(await(2, map(2).commit(kv::transaction().persist("lock"))));
    world.run_for(3s);
    BOOST_TEST(!get(3, "lock").value().ttl);
    BOOST_CHECK(await(2, map(2).commit(kv::transaction().expire_after("lock", 0s))));
    BOOST_TEST(map(2).size() == 0U);
}

BOOST_FIXTURE_TEST_CASE(an_addition_keeps_the_deadline_and_needs_an_integer, kv_lab) {
    BOOST_TEST(await(2, map(2).add("new", -3)).value_or_throw().items.at(0).value == "-3");
    put("hits", "40", 2s);
    world.run_for(1500ms);
    BOOST_TEST(await(3, map(3).add("hits", 2)).value_or_throw().items.at(0).value == "42");
    world.run_for(600ms);
    BOOST_TEST(!get(2, "hits"));
    for (const char* const text : {"", "tea", "07", "1 ", "9223372036854775807"}) {
        put("odd", text);
        BOOST_TEST((await(2, map(2).add("odd", 1)).error == errc::conflict));
        BOOST_TEST(get(3, "odd").value().value == text);
    }
}

BOOST_FIXTURE_TEST_CASE(revisions_can_be_raised_but_not_lowered, kv_lab) {
    const log_index floor(put("drink", "milk").value + 1000);
    BOOST_CHECK(await(2, map(2).raise_revisions(floor)));
    BOOST_CHECK(await(2, map(2).raise_revisions(log_index(5))));
    BOOST_TEST(put("drink", "tea") > floor);
}

BOOST_FIXTURE_TEST_CASE(a_prefix_is_listed_in_pages, kv_lab) {
    for (const char* const key : {"a", "b/3", "b/1", "b/2", "c"}) {
        put(key, "x");
    }
    const kv::page first = await(2, map(2).list("b/", std::nullopt, 2)).value;
    BOOST_REQUIRE(first.items.size() == 2 && first.next);
    BOOST_TEST(first.items[0].key == "b/1");
    put("b/1", "between the pages");
    const kv::page rest = await(3, map(3).list("b/", first.next, 1)).value;
    BOOST_REQUIRE(rest.items.size() == 1 && !rest.next);
    BOOST_TEST(rest.items[0].key == "b/3");
    BOOST_TEST(describe(await(3, map(3).watch_prefix("b/", rest.watch_from).next())) ==
               "changed b/1=between the pages");
}

BOOST_FIXTURE_TEST_CASE(a_write_keeps_the_lease_or_the_ttl_and_a_read_shows_it, kv_lab) {
    const lease_id lease = grant(2s);
    const log_index first = await(1, map(1).put("worker", "idle", lease)).value_or_throw().revision;
    BOOST_CHECK(await(2, map(2).compare_and_set("worker", first, "busy")));
    put("worker", "idle");
    BOOST_CHECK(await(2, map(2).put("worker", "busy", expiry::unless_set(1h))));
    BOOST_TEST((get(3, "worker").value().lease == lease));
    BOOST_TEST((await(3, map(3).commit(kv::transaction().read("worker"))).value.items.at(0).lease == lease));

    BOOST_CHECK(await(2, map(2).put("window", "1", expiry::unless_set(2s))));
    BOOST_CHECK(await(2, map(2).put("window", "2", expiry::unless_set(1h))));
    BOOST_TEST(!get(3, "window").value().lease);
    const log_index brief = put("brief", "1");
    BOOST_TEST(await(2, map(2).expire_after("brief", 2s)).value.found == brief);
    put("saved", "1", 2s);
    BOOST_CHECK(await(2, map(2).persist("saved")));
    BOOST_TEST(await(2, map(2).persist("missing")).value_or_throw().found == kv::absent);
    world.run_for(2100ms);
    BOOST_TEST((!get(3, "worker") && !get(3, "window") && !get(3, "brief") && get(3, "saved")));
}

BOOST_FIXTURE_TEST_CASE(a_write_settles_its_outcome_when_the_majority_returns, kv_lab) {
    put("count", "0");
    int applied = 0;
    // The first write reaches the followers' connections. The second one is lost with its leader's term.
    for (const bool is_lost : {false, true}) {
        const node_id leader = status(1).leader.node;
        const std::array others{node_id(leader % 3 + 1), node_id((leader + 1) % 3 + 1)};
        await(leader, map(leader).put("session", "open")).throw_if_failed();
        const std::uint64_t unknown = status(leader).counters.unknown;
        if (is_lost) {
            partition({leader});
        } else {
            world.pause(machine(others[0]), 6s);
            world.pause(machine(others[1]), 6s);
        }
        const auto adding = spawn(at(leader), map(leader).add("count", 1, 1min));
        world.run_for(6s);
        BOOST_TEST(status(leader).counters.unknown > unknown);
        heal();
        const result<kv::receipt> added = await(adding);
        BOOST_TEST((added || (added.outcome == outcome::rejected && added.error == errc::unavailable)));
        applied += added ? 1 : 0;
        world.run_for(5s);
        BOOST_TEST(get(leader, "count").value().value == std::to_string(applied));
    }
}

BOOST_FIXTURE_TEST_CASE(a_snapshot_carries_revisions_and_deadlines, kv_lab) {
    kill(3);
    world.run_for(1s);
    const log_index revision = put("brief", "1", 30s);
    for (int number = 0; number < 60; ++number) {
        put(std::to_string(number), std::string(2000, 'x'));
    }
    restart(3);
    world.run_for(5s);
    BOOST_TEST((get(3, "brief").value().revision == revision));
    BOOST_TEST(status(3).counters.snapshots_installed > 0U);
    world.run_for(30s);
    BOOST_TEST(!get(3, "brief"));
    BOOST_TEST(process(3).map->size() == 60U);
}

BOOST_FIXTURE_TEST_CASE(requests_fail_without_a_majority, kv_lab) {
    put("drink", "tea");
    kill(2);
    kill(3);
    BOOST_TEST((await(1, map(1).put("drink", "coffee")).outcome == replication::outcome::unknown));
    BOOST_TEST((await(1, map(1).read("drink")).error == errc::unavailable));
}

BOOST_FIXTURE_TEST_CASE(a_transaction_writes_all_of_its_keys_or_none, kv_lab) {
    const log_index ann = put("ann", "10");
    const log_index bob = put("bob", "0");
    kv::transaction transfer;
    transfer.expect("ann", ann).put("ann", "7").remove("bob").put("carol", "3").read("bob").read("carol");
    const auto refused = await(2, map(2).commit(kv::transaction(transfer).expect("bob", ann)));
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == errc::conflict));
    BOOST_TEST((refused.value.key == "bob" && refused.value.found == bob));
    BOOST_TEST(refused.value.items.size() == 2U);
    BOOST_TEST(get(3, "ann").value().value == "10");

    const kv::receipt done = await(2, map(2).commit(transfer)).value_or_throw();
    BOOST_TEST(done.items.at(0).value == "0");
    BOOST_TEST(done.items.at(1).revision == kv::absent);
    BOOST_TEST(get(3, "ann").value().revision == done.revision);
    BOOST_TEST(get(3, "carol").value().revision == done.revision);
    BOOST_TEST(!get(3, "bob"));
}

BOOST_FIXTURE_TEST_CASE(bad_requests_change_nothing, kv_lab) {
    BOOST_TEST((await(1, map(1).commit({})).error == errc::invalid_request));
    BOOST_TEST((await(1, map(1).grant(0s)).error == errc::invalid_request));
    BOOST_TEST(
        (failure_of(1, discard(map(1).read("a", consistency_level::all))).code() == errc::invalid_options));
    causal_token token;
    for (const call_options& options :
         {call_options(consistency_level::all), call_options(consistency_level::majority, 1s, &token)}) {
        BOOST_CHECK_EXCEPTION((void)map(1).put("a", "1", options), std::system_error,
                              [](const auto& e) { return e.code() == errc::invalid_options; });
    }
    put("large", std::string(command_bytes_max * 2 / 3, 'x'));
    const auto read = await(1, map(1).commit(kv::transaction().put("a", "1").read("large").read("large")));
    BOOST_TEST((read.outcome == outcome::rejected && read.error == errc::limit_exceeded));
    BOOST_TEST(!get(1, "a"));
}

BOOST_FIXTURE_TEST_CASE(the_keys_of_a_lease_end_together, kv_lab) {
    const lease_id lease = grant(2s);
    await(2, map(2).commit(kv::transaction().put("a", "1", lease).put("b", "1", lease))).throw_if_failed();
    kv::watcher changes =
        map(3).watch_prefix("", await(3, map(3).list("", std::nullopt, 10)).value.watch_from);
    world.run_for(1500ms);
    BOOST_CHECK(await(3, map(3).renew(lease)));
    world.run_for(1900ms);
    BOOST_CHECK(get(1, "a"));
    const std::vector<kv::event> ended = await(3, changes.next());
    BOOST_TEST(describe(ended) == "expired a, expired b");
    BOOST_TEST(ended.front().revision == ended.back().revision);
    BOOST_TEST(await(1, map(1).watch("b", ended.back().revision).next()).at(0).revision ==
               ended.back().revision);

    BOOST_TEST((await(3, map(3).renew(lease)).error == errc::conflict));
    BOOST_TEST((await(3, map(3).put("a", "2", lease)).error == errc::conflict));
    BOOST_TEST(
        (await(3, map(3).commit(kv::transaction().expect(lease).put("a", "2"))).error == errc::conflict));
    BOOST_TEST(!get(1, "a"));
}

BOOST_FIXTURE_TEST_CASE(a_key_belongs_to_the_last_lease_that_a_write_has_named_even_after_a_snapshot,
                        kv_lab) {
    kill(3);
    world.run_for(1s);
    const lease_id first = grant(1h);
    const lease_id second = grant(1h);
    kv::transaction steps;
    steps.put("kept", "1", first).put("moved", "1", first).put("freed", "1", first).put("anew", "1", first);
    steps.put("moved", "2", second).put("freed", "2", expiry::never()).remove("anew").put("anew", "2");
    await(1, map(1).commit(steps)).throw_if_failed();
    write_many(60);
    restart(3);
    world.run_for(5s);
    BOOST_TEST(status(3).counters.snapshots_installed > 0U);
    await(1, map(1).revoke(first)).throw_if_failed();
    for (const node_id id : {1, 3}) {
        BOOST_TEST((!get(id, "kept") && get(id, "moved") && get(id, "freed") && get(id, "anew")));
    }
    await(1, map(1).revoke(second)).throw_if_failed();
    BOOST_TEST(!get(3, "moved"));
}

BOOST_FIXTURE_TEST_CASE(resolve_returns_the_result_of_the_write, kv_lab) {
    const log_index before = put("drink", "tea");
    const auto settle = [&](net::task<result<kv::receipt>> write) {
        const result<kv::receipt> open = await(1, std::move(write));
        BOOST_REQUIRE((open.outcome == outcome::unknown));
        return await(2, map(2).resolve(open.value.id));
    };
    const auto refused = settle(map(1).compare_and_set("drink", kv::absent, "milk", call_options(50us)));
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == errc::conflict));
    BOOST_TEST((refused.value.key == "drink" && refused.value.found == before));
    const lease_id lease = settle(map(1).grant(1h, 50us)).value_or_throw().lease;
    const auto written = settle(map(1).put("drink", "milk", lease, 50us));
    BOOST_TEST(get(3, "drink").value().revision == written.value_or_throw().revision);

    partition({1});
    const auto lost = await(1, map(1).remove("drink"));
    BOOST_TEST((lost.outcome == outcome::unknown));
    world.run_for(2s);
    BOOST_TEST((await(2, map(2).resolve(lost.value.id)).outcome == outcome::rejected));
    heal();
    world.run_for(5s);
    BOOST_CHECK(get(1, "drink"));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_restarts_alone_reads_its_disk, kv_lab) {
    write_many(25);
    put("route", "north");
    world.run_for(1s);
    black_out();
    restart(2);
    const kv_mirror& seen = mirror(2, "route");
    const auto read = await(2, map(2).read("route", consistency_level::local));
    BOOST_TEST(read.value_or_throw().found.value().value == "north");
    BOOST_TEST(await(2, map(2).list("", std::nullopt, 100, consistency_level::local)).value.items.size() ==
               26U);
    BOOST_TEST((await(2, map(2).read("route")).error == errc::unavailable));
    BOOST_TEST(seen.calls == (texts{"added route=north", "loaded"}));
}

BOOST_FIXTURE_TEST_CASE(a_node_without_the_data_does_not_take_it_for_empty, kv_lab) {
    put("route", "north");
    partition({2});
    restart(2, disk_image());
    const kv_mirror& seen = mirror(2, "route");
    BOOST_TEST((await(2, map(2).read("route", consistency_level::local)).error == errc::unavailable));
    BOOST_TEST(seen.calls.empty());
    heal();
    world.run_for(10s);
    await(1, group(1).add_member(2));
    world.run_for(1s);
    BOOST_TEST(seen.calls == (texts{"added route=north", "loaded"}));
}

BOOST_AUTO_TEST_CASE(a_part_of_the_first_catch_up_is_not_taken_for_the_data) {
    kv_lab here({.bytes_per_second = 1'000'000, .has_kv = true});
    here.await(1, here.group(1).remove_member(3));
    here.write_many(300);
    here.put("route", "north");
    here.restart(3, disk_image());
    here.world.run_for(2s);
    here.machine(1).here().spawn(here.group(1).add_member(3));
    here.await_in_steps(1ms, [&] { return here.status(3).applied.value > 100; });
    here.partition({3});
    here.world.run_for(1s);
    here.restart(3);
    BOOST_TEST(here.status(3).applied.value > 0U);
    BOOST_TEST(
        (here.await(3, here.map(3).read("route", consistency_level::local)).error == errc::unavailable));
}

// --- Events.

BOOST_FIXTURE_TEST_CASE(a_watcher_continues_a_read_on_another_node, kv_lab) {
    put("b/1", "old");
    const log_index from = await(2, map(2).read("b/1")).value.watch_from;
    put("b/1", "new");
    put("a", "other");
    put("b/2", "brief", 1s);
    await(1, map(1).remove("b/1")).throw_if_failed();
    world.run_for(100ms);
    kv::watcher changes = map(3).watch_prefix("b/", from);
    BOOST_TEST(describe(await(3, changes.next())) == "changed b/1=new, added b/2=brief, removed b/1");
    BOOST_TEST(describe(await(2, map(2).watch_prefix("b/", changes.position()).next())) == "expired b/2");
    put("b", "exact");
    BOOST_TEST(describe(await(1, map(1).watch("b", from).next())) == "added b=exact");
}

BOOST_FIXTURE_TEST_CASE(a_watcher_that_loses_a_race_keeps_its_events, kv_lab) {
    const log_index from = put("other", "").next();
    std::array both{map(1).watch("a", from), map(1).watch("b", from)};
    const auto race = spawn(at(1), net::when_any(both[0].next(), both[1].next()));
    await(1, map(1).commit(kv::transaction().put("a", "1").put("b", "1"))).throw_if_failed();
    const std::size_t loser = 1 - await(race).index();
    BOOST_TEST(describe(await(1, both.at(loser).next())) == (loser == 0 ? "added a=1" : "added b=1"));
}

BOOST_FIXTURE_TEST_CASE(trap_watch_skips_changes, kv_lab) {
    const log_index first = put("busy", "1");
    kv::watcher behind = map(1).watch("busy", first);
    kv::watcher quiet = map(1).watch("quiet", first);
    // Each revision spans several chunks of the history, so that its oldest revision is incomplete.
    std::vector<log_index> revisions;
    for (int round = 0; round < 12; ++round) {
        kv::transaction steps;
        for (int number = 0; number < 10; ++number) {
            steps.put("wide/" + std::to_string(number), std::string(3000, 'x'));
        }
        revisions.push_back(await(1, map(1).commit(steps)).value_or_throw().revision);
    }
    BOOST_TEST((failure_of(1, discard(behind.next())).code() == errc::compacted));
    std::size_t kept = 0;
    for (const log_index from : revisions) {
        try {
            const std::vector<kv::event> found = await(1, map(1).watch_prefix("wide/", from).next());
            BOOST_TEST((found.front().revision == from && found.size() % 10 == 0));
            ++kept;
        } catch (const std::system_error& e) {
            BOOST_TEST((e.code() == errc::compacted && kept == 0));
        }
    }
    BOOST_TEST((kept > 0 && kept < revisions.size()));
    BOOST_TEST(quiet.position() > revisions.back());
    put("quiet", "1");
    BOOST_TEST(describe(await(1, quiet.next())) == "added quiet=1");
}

BOOST_FIXTURE_TEST_CASE(a_snapshot_ends_a_watcher_and_is_one_call_for_a_subscriber, kv_lab) {
    for (const char* const key : {"r/gone", "r/new value", "r/same"}) {
        put(key, "1");
    }
    kv::watcher changes = map(3).watch_prefix("r/", await(3, map(3).read("r/")).value.watch_from);
    const kv_mirror& seen = mirror(3, "r/");
    world.run_for(100ms);
    kill_links(3);
    put("r/new value", "2");
    put("r/added", "1");
    await(1, map(1).remove("r/gone")).throw_if_failed();
    write_many(60);
    heal();
    BOOST_TEST((failure_of(3, discard(changes.next())).code() == errc::compacted));
    world.run_for(1s);
    put("r/same", "2");
    world.run_for(100ms);
    const texts expected{"added r/gone=1, added r/new value=1, added r/same=1", "loaded",
                         "changed r/new value=2, added r/added=1, removed r/gone", "changed r/same=2"};
    BOOST_TEST(seen.calls == expected, boost::test_tools::per_element());
}

BOOST_FIXTURE_TEST_CASE(a_subscriber_loads_in_steps_while_keys_change, lone_kv_lab) {
    constexpr int count = 6000;
    kv::transaction fill;
    for (int number = 0; number < count; ++number) {
        fill.put("r/" + std::to_string(number), "1");
    }
    await(1, map(1).commit(fill)).throw_if_failed();
    kv_mirror& seen = mirror(1, "r/");
    // Changes keys on both sides of the scan. A node without a disk or a peer commits that within a few turns.
    seen.on_first_call = [&] {
        spawn(at(1),
              map(1).commit(kv::transaction().remove("r/0").put("r/1", "2").remove("r/999").put("r/x", "1")));
    };
    world.run_for(1s);
    BOOST_TEST(seen.largest_call < 1200U);
    BOOST_TEST(seen.calls.back() == "loaded");
    BOOST_TEST(seen.copy.size() == count - 1U);
    BOOST_TEST((!seen.copy.contains("r/0") && !seen.copy.contains("r/999") && seen.copy.at("r/1") == "2"));

    // A revision that exceeds the whole history still arrives in one call.
    kv::transaction change;
    for (int number = 2; number < 902; ++number) {
        change.put("r/" + std::to_string(number), std::string(400, 'x'));
    }
    const std::size_t calls = seen.calls.size();
    await(1, map(1).commit(change)).throw_if_failed();
    world.run_for(1s);
    BOOST_TEST(seen.calls.size() == calls + 1);
    BOOST_TEST(seen.copy.at("r/901").size() == 400U);
}

BOOST_FIXTURE_TEST_CASE(a_write_wakes_only_the_cursors_that_match_it, kv_lab) {
    int woken = 0;
    std::deque<kv_cursor> cursors;
    for (int number = 0; number < 10'000; ++number) {
        cursors.emplace_back(process(1).map->feed(), "key/" + std::to_string(number) + "/", number % 2 == 0,
                             log_index(1), [&] { ++woken; });
    }
    put("other", "1");
    put("key/7/x", "1");
    BOOST_TEST(woken == 0);
    put("key/7/", "1");
    put("key/8/x", "1");
    BOOST_TEST(woken == 2);
}

BOOST_FIXTURE_TEST_CASE(a_callback_may_throw_or_end_its_subscription, kv_lab) {
    put("drink", "tea");
    int calls = 0;
    subscription own = map(1).on_change("drink", [&](std::span<const kv::event> /*events*/) {
        if (++calls == 1) {
            throw std::runtime_error("a bug");
        }
        own.end();
    });
    for (const char* const drink : {"milk", "water"}) {
        world.run_for(100ms);
        put("drink", drink);
    }
    world.run_for(100ms);
    BOOST_TEST(calls == 2);
}

BOOST_AUTO_TEST_CASE(other_formats_are_refused) {
    kv_machine machine;
    for (const std::vector<std::byte>& other : {bytes_of(""), bytes_of("of another release")}) {
        crdt::byte_reader in(other);
        BOOST_CHECK_EXCEPTION(machine.restore(in), std::system_error,
                              [](const auto& e) { return e.code() == errc::unsupported_format; });
        BOOST_CHECK_THROW(machine.validate(other), crdt::decode_error);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
