// Nodes that know different types. Rolling upgrades add a type or change its version.
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shard/store/tally.hpp"
#include "node_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(types_test)

namespace {

type_registry only_counters() {
    type_registry types;
    types.add<counter>("counter");
    return types;
}

node_options dialing(node_id id, const loopback_node& peer) {
    node_options options = options_of_node(id);
    options.peers = {peer.address()};
    return options;
}

[[nodiscard]] bool refuses_names(loopback_node& at, std::string_view why) {
    try {
        at.add("ann");
    } catch (const std::system_error& e) {
        return e.code() == errc::unsupported_type && std::string_view(e.what()).contains(why);
    }
    return false;
}

net::task<> add_a_type(node_lab& here, node_log& /*log*/) {
    loopback_node& old = here.start(options_of_node(1), only_counters());
    old.count(5);
    loopback_node& upgraded = here.start(dialing(2, old));
    here.expect("counters arrive", [&] { return upgraded.counted() == 5; });
    co_await here.expected();
    // Until node 1 knows the new type, no node can use it, not even a node that has no link to node 1.
    BOOST_TEST(refuses_names(upgraded, "node 1 does not know this type yet"));
    loopback_node& third = here.start(dialing(3, upgraded));
    here.expect("linked", [&] { return third.counted() == 5; });
    co_await here.expected();
    here.expect("node 3 learns that node 1 lacks the type", [&] { return refuses_names(third, "node 1"); });
    co_await here.expected();
    co_await here.stop(old);
    BOOST_TEST(refuses_names(third, "node 1"));
    loopback_node& returned = here.start(dialing(1, upgraded));
    here.expect("upgraded", [&] { return returned.counted() == 5 && !refuses_names(third, ""); });
    co_await here.expected();
    here.expect("the new type arrives", [&] { return returned->open<names>("guests")->contains("ann"); });
    co_await here.expected();
}

/// Repeats the call until the links to the node have closed.
net::task<> forget_by_force(node* at, node_id gone) {
    result<> forgotten = result<>::rejected(errc::not_ready, "not tried yet");
    for (int left = 30'000; left > 0 && !forgotten; --left) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
        forgotten = co_await at->admin().remove_member(gone, departure::with_loss,
                                                       member_service::default_timeout, removal_mode::forced);
    }
    BOOST_TEST_REQUIRE(forgotten.is_ok(), forgotten.reason);
}

net::task<> forget_a_node(node_lab& here, node_log& /*log*/) {
    loopback_node& old = here.start(options_of_node(1), only_counters());
    loopback_node& upgraded = here.start(dialing(2, old));
    here.expect("refused", [&] { return refuses_names(upgraded, "node 1"); });
    co_await here.expected();
    const result<> early = co_await upgraded->admin().remove_member(1);
    BOOST_TEST(!early.is_ok());
    co_await here.stop(old);
    co_await forget_by_force(&*upgraded, 1);
    BOOST_TEST(!refuses_names(upgraded, ""));
}

template <class T, class Previous = void>
type_registry tallies(std::uint32_t version) {
    type_registry types;
    types.add<T, Previous>("tally", version);
    return types;
}

const auto first = tallies<crdt::grow_counter>(1);
const auto second = tallies<tally, crdt::grow_counter>(2);
const auto third_version = tallies<late_tally, tally>(3);

/// Restarts both nodes, one after the other. The new processes use `types`.
net::task<> replace_both(node_lab& here, loopback_node*& one, loopback_node*& two,
                         const type_registry& types) {
    // A node that has not loaded would wait for the former address of the other.
    here.expect("both nodes have caught up", [&] { return !(*one)->is_loading() && !(*two)->is_loading(); });
    co_await here.expected();
    co_await here.stop(*one);
    one = &here.start(dialing(1, *two), types);
    here.expect("node 1 has caught up", [&] { return !(*one)->is_loading(); });
    co_await here.expected();
    co_await here.stop(*two);
    two = &here.start(dialing(2, *one), types);
    here.expect("node 2 has caught up", [&] { return !(*two)->is_loading(); });
    co_await here.expected();
}

net::task<> finalize(node_lab& here, loopback_node& at) {
    here.expect("all members are upgraded",
                [&] { return !at->is_loading() && at->status().upgrades.at(0).awaited.empty(); });
    co_await here.expected();
    const result<> finalized = co_await at->admin().finalize_upgrade();
    BOOST_TEST(to_string(finalized) == "ok");
}

net::task<> upgrade_a_type_twice(node_lab& here, node_log& /*log*/) {
    loopback_node* one = &here.start(options_of_node(1), first);
    loopback_node* two = &here.start(dialing(2, *one), first);
    (*one)->open<crdt::grow_counter>("hits").update(
        [](auto& state, auto& me) { return state.increment(me, 3); });
    here.expect("the change arrives", [&] { return (*two)->open<crdt::grow_counter>("hits")->value() == 3; });
    co_await here.expected();
    co_await replace_both(here, one, two, second);
    BOOST_TEST((*one)->open<tally>("hits")->value() == 3U);
    co_await finalize(here, *two);
    co_await replace_both(here, one, two, third_version);
    BOOST_TEST((*one)->open<late_tally>("hits")->value() == 3U);
    BOOST_TEST((*two)->open<late_tally>("hits")->value() == 3U);
}

net::task<> upgrade_twice_without_a_member(node_lab& here, node_log& /*log*/) {
    loopback_node* one = &here.start(options_of_node(1), first);
    loopback_node* two = &here.start(dialing(2, *one), first);
    loopback_node& absent = here.start(dialing(3, *one), first);
    (*one)->open<crdt::grow_counter>("hits").update(
        [](auto& state, auto& me) { return state.increment(me, 3); });
    here.expect("the change arrives", [&] {
        return (*two)->open<crdt::grow_counter>("hits")->value() == 3 &&
               absent->open<crdt::grow_counter>("hits")->value() == 3 && !absent->is_loading();
    });
    co_await here.expected();
    co_await here.stop(absent);
    co_await replace_both(here, one, two, second);
    const result<> early = co_await (*two)->admin().finalize_upgrade();
    BOOST_TEST(early.reason.starts_with("node 3 does not know version 2"));
    co_await forget_by_force(&**two, 3);
    co_await finalize(here, *two);
    co_await replace_both(here, one, two, third_version);
    BOOST_TEST((*one)->open<late_tally>("hits")->value() == 3U);
    BOOST_TEST((*two)->open<late_tally>("hits")->value() == 3U);
}

net::task<> downgrade_a_type(node_lab& here, node_log& /*log*/) {
    loopback_node* one = &here.start(options_of_node(1), second);
    loopback_node* two = &here.start(dialing(2, *one), second);
    (*one)->open<tally>("hits").update([](auto& state, auto& me) { return state.add_to_total(me, 4); });
    here.expect("the change arrives", [&] { return (*two)->open<tally>("hits")->value() == 4; });
    co_await here.expected();
    co_await replace_both(here, one, two, first);
    BOOST_TEST((*one)->open<crdt::grow_counter>("hits")->value() == 4U);
    BOOST_TEST((*two)->open<crdt::grow_counter>("hits")->value() == 4U);
}

net::task<> change_a_type(node_lab& here, node_log& /*log*/) {
    loopback_node& old = here.start(options_of_node(1), first);
    loopback_node& upgraded = here.start(dialing(2, old), second);
    loopback_node& third = here.start(dialing(3, upgraded), second);
    const auto old_value = [&] {
        return old->open<crdt::grow_counter>("hits")->value();
    };
    const auto new_value = [&] {
        return upgraded->open<tally>("hits")->value();
    };
    old->open<crdt::grow_counter>("hits").update(
        [](auto& state, auto& me) { return state.increment(me, 3); });
    here.expect("an upgraded node reads a change in the old version", [&] { return new_value() == 3; });
    co_await here.expected();
    upgraded->open<tally>("hits").update([](auto& state, auto& me) { return state.add_to_total(me, 4); });
    here.expect("all nodes can read the change of an upgraded node",
                [&] { return old_value() == 7 && third->open<tally>("hits")->value() == 7; });
    co_await here.expected();
    here.expect("node 2 has caught up", [&] { return !upgraded->is_loading(); });
    co_await here.expected();
    co_await here.stop(old);
    loopback_node& returned = here.start(dialing(1, upgraded), second);
    here.expect("node 1 has the counter in the new version",
                [&] { return returned->open<tally>("hits")->value() == 7; });
    co_await here.expected();
    co_await finalize(here, returned);
    here.expect("node 2 writes the new version", [&] {
        const object_store& objects = unstable::objects(*upgraded);
        return objects.is_current_everywhere(objects.types().at<tally>());
    });
    co_await here.expected();
    upgraded->open<tally>("hits").update([](auto& state, auto& me) { return state.add(me, 4); });
    here.expect("the new field arrives", [&] {
        return third->open<tally>("hits")->largest() == 4 && returned->open<tally>("hits")->largest() == 4;
    });
    co_await here.expected();
}

net::task<> write_a_new_type_before_linking(node_lab& here, node_log& /*log*/) {
    using namespace std::chrono_literals;
    loopback_node& old = here.start(options_of_node(1), only_counters());
    old.count(5);
    loopback_node& newcomer = here.start(dialing(2, old));
    const consistency_level other = consistency_level::others(1);
    auto guests = newcomer->open<names>("guests");
    net::task<result<acknowledgements>> early =
        guests.update([](auto set) { set.add("ann"); }, call_options(other, 50ms));
    here.expect("node 1 skips the set",
                [&] { return !unstable::objects(*old).skipped_types().empty() && newcomer.counted() == 5; });
    co_await here.expected();

    auto visits = newcomer->open<counter>("visits");
    const auto increment = [](auto count) {
        count.increment(1);
    };
    const auto known = co_await visits.update(increment, other);
    BOOST_TEST(to_string(known) == "ok");
    const auto nothing = [](auto /*count*/) {
    };
    const auto unchanged = co_await visits.update(nothing, other);
    BOOST_TEST(to_string(unchanged) == "ok");

    const auto skipped = co_await std::move(early);
    BOOST_TEST((skipped.outcome == outcome::unconfirmed));
    BOOST_TEST(!newcomer->admin().acknowledged(newcomer->mark(), other).is_ok());
}

net::task<> join_without_the_type(node_lab& here, node_log& log) {
    loopback_node& only = here.start(options_of_tolerant_node(1));
    only.add("ann");
    const write_mark mark = only->mark();
    loopback_node& foreign = here.start(dialing(2, only), only_counters());
    here.expect("the other node skips the set", [&] {
        return !unstable::objects(*foreign).skipped_types().empty() && refuses_names(only, "node 2");
    });
    co_await here.expected();
    const result<acknowledgements> holders = co_await only->until_acknowledged(
        mark, call_options(consistency_level::others(1), std::chrono::milliseconds(50)));
    BOOST_TEST(holders.value.others == 0U);
    co_await here.stop(only);
    BOOST_TEST(log.has("may be lost with this node"));
}

} // namespace

BOOST_AUTO_TEST_CASE(a_node_does_not_count_as_a_holder_of_objects_whose_type_it_lacks) {
    on_each_driver(join_without_the_type);
}

BOOST_AUTO_TEST_CASE(a_type_uses_its_previous_version_while_its_upgrade_is_pending) {
    type_registry types;
    types.add<tally, crdt::grow_counter>("tally", 2);
    const object_type& type = types.at<tally>();
    wire_versions versions(types);
    const auto select = [&](node_id without_latest, node_id without_previous) {
        return versions.select(
            [&](std::uint64_t id) { return id == type.id() ? without_latest : without_previous; },
            [&](const object_type&) { return without_latest != 0; });
    };
    // Node 2 knows only the first version of the type, and node 3 knows neither version.
    BOOST_TEST(!select(2, 3));
    BOOST_TEST(versions.unknown_to(type) == 3U);
    BOOST_TEST(versions.id_of(type) == type.previous_id());
    BOOST_TEST(!select(2, 0));
    BOOST_TEST(versions.id_of(type) == type.previous_id());
    BOOST_TEST(select(0, 0));
    BOOST_TEST(versions.id_of(type) == type.id());
}

BOOST_AUTO_TEST_CASE(a_type_is_added_by_a_rolling_upgrade) {
    on_each_driver(add_a_type);
}

BOOST_AUTO_TEST_CASE(a_type_can_be_used_once_the_only_node_that_lacks_it_is_forgotten) {
    on_each_driver(forget_a_node);
}

BOOST_AUTO_TEST_CASE(the_previous_version_of_a_type_is_written_while_a_member_needs_it) {
    on_each_driver(change_a_type);
}

BOOST_AUTO_TEST_CASE(a_type_can_be_upgraded_twice_while_peers_still_keep_batches_in_its_first_version) {
    on_each_driver(upgrade_a_type_twice);
}

BOOST_AUTO_TEST_CASE(a_type_can_be_upgraded_twice_once_an_absent_member_with_its_first_version_is_removed) {
    on_each_driver(upgrade_twice_without_a_member);
}

BOOST_AUTO_TEST_CASE(a_type_can_be_downgraded) {
    on_each_driver(downgrade_a_type);
}

BOOST_AUTO_TEST_CASE(a_node_that_has_skipped_a_type_acknowledges_updates_of_other_types) {
    on_each_driver(write_a_new_type_before_linking);
}

BOOST_AUTO_TEST_CASE(a_newcomer_whose_type_was_skipped_gets_its_transfer_once_a_peer_is_upgraded) {
    using namespace std::chrono_literals;
    test_cluster cluster;
    for (test_node& each : cluster.add_mesh(2)) {
        each.types = only_counters();
        each.options.directory = "/";
        each.options.tuning.delta.buffer_batches_max = 2;
    }
    cluster.settle();
    // The logs lose the first of these batches, so a newcomer needs a transfer.
    for (int visit = 0; visit < 5; ++visit) {
        unstable::objects(*cluster[1]).edit<counter>("visits", [](auto count) { count.increment(1); });
        cluster.world.run_for(1s);
    }

    test_node& newcomer = cluster.add();
    newcomer.types = only_counters();
    newcomer.types.add<names>("names");
    cluster.await([&] { return newcomer.has_objects(); });
    unstable::objects(*newcomer).edit<names>("guests", [](auto set) { set.add("ann"); });
    cluster.world.run_for(5min);
    BOOST_TEST(newcomer->is_loading());
    BOOST_TEST(newcomer.has_event("transfer_incomplete"));

    for (const std::size_t number : {1U, 2U}) {
        test_node& upgraded = cluster[number];
        upgraded.types = newcomer.types;
        cluster.restart(upgraded, net::sim::ending::stopped);
        cluster.world.run_for(1min);
        for (const test_node* const each : {&upgraded, &newcomer}) {
            BOOST_TEST(!(*each)->is_loading());
            BOOST_TEST((*each)->open<counter>("visits")->value() == 5);
            BOOST_TEST((*each)->open<names>("guests")->contains("ann"));
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
