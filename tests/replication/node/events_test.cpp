// Events, expiry and listing on simulated nodes, and at their clients.
#include "../event_log.hpp"
#include "sim_client.hpp"
#include "sim_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(events_test)

namespace {

using namespace std::chrono_literals;
using name_set = set<std::string>;

struct event_lab : sim_lab {
    event_lab() {
        types.add<name_set>();
        for (node_id id = 1; id <= 3; ++id) {
            node_options chosen = options(id, addresses);
            chosen.members = {1, 2, 3};
            members.push_back(&add(chosen));
            members.back()->add_types = [](type_registry& known) {
                known.add<name_set>();
            };
        }
        all.run_for(2s);
    }

    [[nodiscard]] sim_peer& member(std::size_t id) const { return *members[id - 1]; }

    object<name_set> put(std::size_t id, const std::string& key, const std::string& name = "ann") const {
        auto names = member(id)->open<name_set>(key);
        names.update([&](auto editor) { editor.add(name); });
        return names;
    }

    [[nodiscard]] std::string events_after(net::nanoseconds time) {
        all.run_for(time);
        return log.take();
    }

    [[nodiscard]] key_page list(std::string_view prefix, std::uint64_t cursor, std::size_t limit) {
        std::optional<key_page> page;
        member(1).machine().here().spawn(keep(member(1)->list<name_set>(prefix, cursor, limit), &page));
        BOOST_REQUIRE(all.run_until([&] { return page.has_value(); }, 1s));
        return page.value();
    }

    static net::task<> keep(net::task<key_page> listing, std::optional<key_page>* page) {
        *page = co_await std::move(listing);
    }

    const std::vector<std::string> addresses{"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"};
    type_registry types;
    std::vector<sim_peer*> members;
    event_log log;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(expiry_is_not_told, event_lab) {
    for (const std::string when : {"all members up", "one member of three down"}) {
        BOOST_TEST_INFO_SCOPE(when);
        std::size_t copy = 0;
        const subscription here =
            member(1)->open<name_set>(when).on_change([&](const name_set& names) { copy = names.size(); });
        const subscription there = member(2)->open<name_set>(when).on_change(log.recorder());
        put(1, when).expire_after(1s);
        BOOST_TEST(events_after(995ms) == "added +ann");
        BOOST_TEST(copy == 1U);
        BOOST_TEST(events_after(10ms) == "expired -ann");
        BOOST_TEST(copy == 0U);
        BOOST_TEST(events_after(15s) == "", "the deletion is no further event");
        all.kill(member(3).machine());
    }
}

BOOST_FIXTURE_TEST_CASE(a_renewal_that_arrives_after_the_expiry_adds_the_object_again, event_lab) {
    const subscription watching = member(1)->open<name_set>("banned").on_change(log.recorder());
    put(1, "banned").expire_after(1s);
    all.run_for(100ms);
    all.isolate(member(3).machine());
    BOOST_TEST(member(3)->open<name_set>("banned").expire_after(20s));
    BOOST_TEST(events_after(1s) == "added +ann; expired -ann");
    all.rejoin(member(3).machine());
    BOOST_TEST(events_after(18'990ms) == "added +ann");
    BOOST_TEST(events_after(20ms) == "expired -ann");
    put(2, "banned", "bob");
    BOOST_TEST(events_after(100ms) == "added +bob");
}

BOOST_FIXTURE_TEST_CASE(a_listing_has_each_lasting_object_once, event_lab) {
    put(1, "user:removed").remove();
    put(1, "user:expired").expire_after(0s);
    member(1)->open<crdt::grow_counter>("user:counter").update([](auto count) { count.increment(); });
    std::multiset<std::string> expected;
    for (int number = 0; number < 30; ++number) {
        put(1, *expected.insert("user:" + std::to_string(number)));
        put(1, "other:" + std::to_string(number));
    }
    std::multiset<std::string> listed;
    key_page page;
    do {
        page = list("user:", page.next, 10);
        BOOST_REQUIRE(page.keys.size() == 10U);
        listed.insert(page.keys.begin(), page.keys.end());
        // Other objects take the places of erased ones between the pages.
        member(1)->open<name_set>(page.keys.back()).remove();
        all.run_for(5s);
        put(1, "other:" + page.keys.back());
    } while (page.next != 0);
    BOOST_TEST(listed == expected);
    BOOST_TEST(list("nobody", 0, 10).keys.empty());
    BOOST_TEST(list("user:", ~std::uint64_t{0}, 10).keys.empty());
}

BOOST_FIXTURE_TEST_CASE(a_client_reports_events_and_expiry_without_its_member, event_lab) {
    put(1, "banned");
    sim_client guest(all, types);
    const subscription events = guest->open<name_set>("banned").on_change(log.recorder());
    std::size_t size = 0;
    const subscription values =
        guest->open<name_set>("banned").on_change([&](const name_set& names) { size = names.size(); });
    guest.catch_up();
    put(2, "banned", "bob").expire_after(1s);
    BOOST_TEST(events_after(500ms) == "added +ann; changed +bob");
    all.isolate(guest.machine());
    BOOST_TEST(events_after(490ms) == "");
    BOOST_TEST(size == 2U);
    BOOST_TEST(events_after(20ms) == "expired -ann -bob");
    BOOST_TEST(size == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_client_follows_a_prefix_to_another_member, event_lab) {
    put(1, "a:brief").expire_after(40s);
    for (const char* const key : {"a:gone", "a:kept", "b:other"}) {
        put(1, key);
    }
    all.run_for(100ms);
    sim_client guest(all, types, sim_client::lab_options(addresses));
    guest.catch_up();
    std::string present;
    const subscription watching =
        guest->on_change<name_set>("a:", log.recorder(true), [&] { present = log.take(); });
    all.run_for(1ms);
    BOOST_TEST(present == "a:brief added +ann; a:gone added +ann; a:kept added +ann");

    const node_id first = guest->status().member;
    all.cut(member(first).machine(), guest.machine());
    member(1)->open<name_set>("a:gone").remove();
    put(1, "a:kept", "bob");
    put(1, "a:new");
    BOOST_TEST(events_after(30s) == "a:gone removed -ann; a:kept changed +bob; a:new added +ann");
    BOOST_TEST(guest->status().member != first);
    all.run_for(9s);
    member(1)->open<name_set>("a:new").remove();
    BOOST_TEST(events_after(1s) == "a:new removed -ann; a:brief expired -ann");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
