// Events, expiry and listing on simulated nodes, and at their clients.
#include "../../support/test_cluster.hpp"
#include "../event_log.hpp"
#include "../shared_types.hpp"
#include "sim_client.hpp"

#include <boost/test/unit_test.hpp>

#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(events_test)

namespace {

using namespace std::chrono_literals;
using name_set = set<std::string>;

struct event_lab : test_cluster {
    event_lab() {
        types.add<name_set>();
        for (test_node& each : add_mesh(3)) {
            each.options.members = {1, 2, 3};
            each.types.add<name_set>();
        }
        world.run_for(2s);
    }

    object<name_set> put(std::size_t id, const std::string& key, const std::string& name = "ann") const {
        auto names = at(id)->open<name_set>(key);
        names.update([&](auto editor) { editor.add(name); });
        return names;
    }

    [[nodiscard]] std::string events_after(net::nanoseconds time) {
        world.run_for(time);
        return log.take();
    }

    [[nodiscard]] key_page list(std::string_view prefix, const std::optional<std::string>& after,
                                std::size_t limit, std::size_t id = 1) {
        return await(at(id), at(id)->list<name_set>(prefix, after, limit), 1s).value_or_throw();
    }

    type_registry types;
    event_log log;
};

/// Returns the number of turns in which a node lists the ten counters under a prefix, and subscribes to them.
net::task<std::uint64_t> turns_for_prefix(node* self, std::string prefix) {
    const net::loop& here = co_await net::this_loop();
    const std::uint64_t before = here.statistics().turns;
    const key_page page = co_await or_throw(self->list<counter>(prefix));
    net::event loaded;
    std::size_t events = 0;
    const subscription watching = self->on_change_prefix<counter>(
        prefix, [&](const auto&, const auto&) { ++events; }, [&] { loaded.set(); });
    co_await loaded.wait();
    BOOST_TEST((page.keys.size() == 10 && events == 10));
    co_return here.statistics().turns - before;
}

} // namespace

BOOST_FIXTURE_TEST_CASE(expiry_is_not_told, event_lab) {
    for (const std::string when : {"all members up", "one member of three down"}) {
        BOOST_TEST_INFO_SCOPE(when);
        std::size_t copy = 0;
        const subscription here =
            at(1)->open<name_set>(when).on_change([&](const name_set& names) { copy = names.size(); });
        const subscription there = at(2)->open<name_set>(when).on_change(log.recorder());
        put(1, when).expire_after(1s);
        BOOST_TEST(events_after(995ms) == "added +ann");
        BOOST_TEST(copy == 1U);
        BOOST_TEST(events_after(10ms) == "expired -ann");
        BOOST_TEST(copy == 0U);
        BOOST_TEST(events_after(15s) == "", "the deletion is no further event");
        world.kill(at(3).machine());
    }
}

BOOST_FIXTURE_TEST_CASE(a_renewal_that_arrives_after_the_expiry_adds_the_object_again, event_lab) {
    const subscription watching = at(1)->open<name_set>("banned").on_change(log.recorder());
    put(1, "banned").expire_after(1s);
    world.run_for(100ms);
    world.isolate(at(3).machine());
    BOOST_TEST(at(3)->open<name_set>("banned").expire_after(20s));
    BOOST_TEST(events_after(1s) == "added +ann; expired -ann");
    world.rejoin(at(3).machine());
    BOOST_TEST(events_after(18'990ms) == "added +ann");
    BOOST_TEST(events_after(20ms) == "expired -ann");
    put(2, "banned", "bob");
    BOOST_TEST(events_after(100ms) == "added +bob");
}

BOOST_FIXTURE_TEST_CASE(an_event_marks_a_count_that_does_not_fit, test_cluster) {
    constexpr std::int64_t huge = 6'000'000'000'000'000'000;
    for (test_node& each : add_mesh(3)) {
        each.types = {};
        each.types.add<counter>();
    }
    settle();
    std::vector<crdt::value_diff<std::int64_t>> events;
    const subscription watching = at(3)->open<counter>("bytes").on_change(
        [&](const counter& /*count*/, const auto& event) { events.push_back(event); });
    for (const std::size_t id : {1, 2}) {
        at(id)->open<counter>("bytes").update([](auto count) { count.increment(huge); });
    }
    world.run_for(1s);
    BOOST_TEST_REQUIRE(!events.empty());
    BOOST_TEST((events.back().overflow == crdt::count_overflow::begins));
    BOOST_TEST((events.back().after == events.back().before && events.back().after <= huge));
    at(1)->open<counter>("bytes").update([](auto count) { count.decrement(huge); });
    world.run_for(1s);
    BOOST_TEST((events.back().overflow == crdt::count_overflow::ends));
    BOOST_TEST((events.back().before == huge && events.back().after == huge));
}

BOOST_FIXTURE_TEST_CASE(a_listing_has_each_lasting_object_once_and_in_order_on_any_node, event_lab) {
    put(1, "user:removed").remove();
    put(1, "user:expired").expire_after(0s);
    at(1)->open<crdt::grow_counter>("user:counter").update([](auto count) { count.increment(); });
    std::multiset<std::string> expected;
    for (int number = 0; number < 30; ++number) {
        put(1, *expected.insert("user:" + std::to_string(number)));
        put(1, "other:" + std::to_string(number));
    }
    world.run_for(100ms);
    std::vector<std::string> listed;
    key_page page;
    do {
        page = list("user:", page.next, 10, 1 + listed.size() / 10);
        BOOST_REQUIRE(page.keys.size() == 10U);
        listed.insert(listed.end(), page.keys.begin(), page.keys.end());
        // Other objects take the places of erased ones between the pages.
        at(1)->open<name_set>(page.keys.back()).remove();
        world.run_for(5s);
        put(1, "other:" + page.keys.back());
    } while (page.next);
    BOOST_TEST(listed == expected, boost::test_tools::per_element());
    BOOST_TEST(list("nobody", std::nullopt, 10).keys.empty());
    BOOST_TEST(list("user:", "v", 10).keys.empty());
}

BOOST_FIXTURE_TEST_CASE(the_empty_key_neither_ends_a_listing_nor_is_missed, event_lab) {
    put(1, "a");
    put(1, "");
    const key_page first = list("", std::nullopt, 1);
    BOOST_TEST((first.keys == std::vector<std::string>{""} && first.next));
    const key_page second = list("", first.next, 1);
    BOOST_TEST((second.keys == std::vector<std::string>{"a"} && !second.next));
}

BOOST_FIXTURE_TEST_CASE(a_prefix_costs_no_turns_for_other_keys_and_its_index_counts_as_memory, test_cluster) {
    test_node& one = add();
    one.types = {};
    one.types.add<counter>();
    world.run_for(2s);
    const auto fill = [&](const std::string& prefix, int count) {
        for (int number = 0; number < count; ++number) {
            one->open<counter>(prefix + std::to_string(number)).update([](auto total) { total.increment(); });
        }
        world.run_for(2s);
    };
    const auto bytes = [&] {
        fill("cart:ann:", 1);
        return std::ranges::max(one->status().memory.types, {}, &type_memory::bytes).bytes;
    };
    fill("cart:ann:", 10);
    fill("user:", 1000);
    const std::size_t unsorted_bytes = bytes();
    const std::uint64_t first = await(one, turns_for_prefix(&*one, "cart:ann:"));
    BOOST_TEST(bytes() - unsorted_bytes == 1010U * 6);
    const std::uint64_t few = await(one, turns_for_prefix(&*one, "cart:ann:"));
    BOOST_TEST(first > few, "the keys are sorted in steps");
    fill("visitor:", 20'000);
    BOOST_TEST(await(one, turns_for_prefix(&*one, "cart:ann:")) == few);
}

BOOST_FIXTURE_TEST_CASE(a_client_reports_events_and_expiry_without_its_member, event_lab) {
    put(1, "banned");
    sim_client guest(world, types);
    const subscription events = guest->open<name_set>("banned").on_change(log.recorder());
    std::size_t size = 0;
    const subscription values =
        guest->open<name_set>("banned").on_change([&](const name_set& names) { size = names.size(); });
    guest.catch_up();
    put(2, "banned", "bob").expire_after(1s);
    BOOST_TEST(events_after(500ms) == "added +ann; changed +bob");
    world.isolate(guest.machine());
    BOOST_TEST(events_after(490ms) == "");
    BOOST_TEST(size == 2U);
    BOOST_TEST(events_after(20ms) == "expired -ann -bob");
    BOOST_TEST(size == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_subscriber_of_a_client_begins_with_the_present_value, event_lab) {
    put(1, "banned");
    sim_client guest(world, types);
    guest.catch_up();
    std::string present;
    const subscription events =
        guest->open<name_set>("banned").on_change(log.recorder(), [&] { present = log.take(); });
    world.run_for(1ms);
    BOOST_TEST(present == "added +ann");
}

BOOST_FIXTURE_TEST_CASE(ordinary_objects_honour_a_call_option_or_refuse_it, event_lab) {
    const auto is_invalid = [](const std::system_error& e) {
        return e.code() == errc::invalid_options;
    };
    const auto add = [](auto names) {
        names.add("bob");
    };
    causal_token token;
    const call_options session(consistency_level::all, 1s, &token);
    BOOST_CHECK_EXCEPTION((void)at(1)->open<name_set>("a").update(add, session), std::system_error,
                          is_invalid);
    BOOST_CHECK_EXCEPTION((void)at(1)->read_barrier(1s), std::system_error, is_invalid);
    BOOST_CHECK_EXCEPTION((void)at(1)->reach(token, consistency_level::all), std::system_error, is_invalid);
    put(2, "b");
    const auto list_all = [&] {
        return await(at(1), at(1)->list<name_set>("", std::nullopt, 9, consistency_level::all));
    };
    BOOST_TEST(list_all().value_or_throw().keys == std::vector<std::string>{"b"});
    world.isolate(at(3).machine());
    BOOST_TEST((list_all().outcome == outcome::rejected));
}

BOOST_FIXTURE_TEST_CASE(a_client_follows_a_prefix_to_another_member, event_lab) {
    put(1, "a:brief").expire_after(40s);
    for (const char* const key : {"a:gone", "a:kept", "b:other"}) {
        put(1, key);
    }
    world.run_for(100ms);
    sim_client guest(world, types, sim_client::lab_options(addresses(3)));
    guest.catch_up();
    std::string present;
    const subscription watching =
        guest->on_change_prefix<name_set>("a:", log.recorder(true), [&] { present = log.take(); });
    world.run_for(1ms);
    BOOST_TEST(present == "a:brief added +ann; a:gone added +ann; a:kept added +ann");

    const node_id first = guest->status().member;
    world.cut(at(first).machine(), guest.machine());
    at(1)->open<name_set>("a:gone").remove();
    put(1, "a:kept", "bob");
    put(1, "a:new");
    BOOST_TEST(events_after(30s) == "a:gone removed -ann; a:kept changed +bob; a:new added +ann");
    BOOST_TEST(guest->status().member != first);
    world.run_for(9s);
    at(1)->open<name_set>("a:new").remove();
    BOOST_TEST(events_after(1s) == "a:new removed -ann; a:brief expired -ann");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
