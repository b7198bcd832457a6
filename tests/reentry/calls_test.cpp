// Each call inside a user's function either works, or is refused before it has any effect.
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/replication/causal.hpp>

#include "stage.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <stdexcept>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(calls_test)

namespace {

using namespace std::chrono_literals;

constexpr auto add_tea = [](auto edited) {
    edited.add("tea");
};

[[nodiscard]] call_options on_all_disks() {
    return {consistency_level::all.durable(), 5s};
}

void expect_no_batch_can_close(node& here) {
    BOOST_TEST(error_of([&] { static_cast<void>(here.token()); }) == errc::invalid_request);
    BOOST_TEST(error_of([&] { static_cast<void>(here.mark()); }) == errc::invalid_request);
    BOOST_TEST(error_of([&] { static_cast<void>(here.write_barrier(on_all_disks())); }) ==
               errc::invalid_request);
    auto other = here.open<names>("other");
    BOOST_TEST(error_of([&] { static_cast<void>(other.update(add_tea, on_all_disks())); }) ==
               errc::invalid_request);
    BOOST_TEST(error_of([&] { static_cast<void>(other.shrink(add_tea, on_all_disks())); }) ==
               errc::invalid_request);
    BOOST_TEST(other->empty());
}

template <class Type, class Plain>
void expect_everywhere(stage& all, const std::string& key, const Plain& expected) {
    all.world.run_for(1s);
    for (const test_node& each : all.nodes()) {
        BOOST_TEST((to_plain(*each->open<Type>(key)) == expected), "on " << each.address());
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_confirmed_write_that_asked_for_a_token_survives_a_kill) {
    stage all;
    const auto place = [&](auto orders) {
        orders.put("16", "milk");
        expect_no_batch_can_close(*all[1]);
        orders.put("17", "tea");
    };
    BOOST_TEST(all.await(1, all[1]->open<labels>("orders").update(place, on_all_disks())).is_ok());
    all.black_out();
    all.start_machines();
    all.settle();
    expect_everywhere<labels>(all, "orders", plain_labels{{"16", "milk"}, {"17", "tea"}});
    expect_everywhere<names>(all, "other", plain_names());
}

BOOST_AUTO_TEST_CASE(no_function_of_a_write_can_close_a_batch) {
    stage all;
    node& here = *all[1];
    here.batch([&] { expect_no_batch_can_close(here); });
    here.open<text>("").update([&](auto) { expect_no_batch_can_close(here); });
    here.open<crdt::grow_counter>("").update([&](auto) { expect_no_batch_can_close(here); });
    here.open<counter>("").update([&](counter& state, const crdt::replica_id& self) {
        here.batch([] {});
        expect_no_batch_can_close(here);
        return state.increment(self);
    });
    BOOST_TEST(all.await(2, all[2]->reach(here.token())).is_ok());
    BOOST_TEST(all[2]->open<counter>("")->value() == 1);
}

BOOST_AUTO_TEST_CASE(an_object_changes_only_through_its_open_editor) {
    stage all;
    auto shelf = all[1]->open<names>("shelf");
    shelf.update([&](auto edited) {
        edited.add("milk");
        all[1]->open<names>("other").update([&](auto other) {
            BOOST_TEST(error_of([&] { shelf.update(add_tea); }) == errc::invalid_request);
            BOOST_TEST(error_of([&] { shelf.remove(); }) == errc::invalid_request);
            other.add("rice");
            edited.add("salt");
        });
    });
    expect_everywhere<names>(all, "shelf", plain_names{"milk", "salt"});
    expect_everywhere<names>(all, "other", plain_names{"rice"});
}

BOOST_AUTO_TEST_CASE(the_edit_of_an_entry_can_read_the_map_and_set_its_deadline_but_no_other_key) {
    stage all;
    auto prices = all[1]->open<labels>("");
    const subscription watching = prices.on_change([](const auto&, const auto&) {});
    prices.update([&](auto edited) {
        edited.put("milk", "1");
        edited.update("tea", [&](std::string& price) {
            BOOST_TEST(error_of([&] { edited.put("rice", "2"); }) == crdt::errc::invalid_operation);
            BOOST_TEST(error_of([&] { edited.remove("milk"); }) == crdt::errc::invalid_operation);
            BOOST_TEST(error_of([&] { edited.clear(); }) == crdt::errc::invalid_operation);
            BOOST_TEST((to_plain(*prices) == plain_labels{{"milk", "1"}}));
            BOOST_TEST(prices.expire_after(1h));
            price = "3";
        });
    });
    expect_everywhere<labels>(all, "", plain_labels{{"milk", "1"}, {"tea", "3"}});
    BOOST_TEST(all[2]->open<labels>("").deadline().has_value());
}

BOOST_AUTO_TEST_CASE(a_value_reads_as_empty_in_the_edit_that_has_cleared_it) {
    stage all;
    auto motto = all[1]->open<text>("");
    motto.update([](auto held) { held.set("tea"); });
    motto.update([&](auto held) {
        held.clear();
        BOOST_TEST(motto->empty());
        held.set("milk");
        BOOST_TEST(motto->get_or("") == "milk");
    });
}

BOOST_AUTO_TEST_CASE(a_function_that_throws_instead_of_returning_its_delta_loses_no_change) {
    std::optional<keyspace_operation<names, std::string>> add;
    keyspace* spaces[4] = {};
    stage all(1, [&](node& started) {
        keyspace& space = started.open_keyspace({.name = "space", .shards = 1});
        spaces[started.self().node] = &space;
        add = space.define_change<names, std::string>(
            "add", [](names& state, const crdt::replica_id& self, const std::string& name) -> names {
                static_cast<void>(state.add(self, name));
                throw std::runtime_error("after the change");
            });
    });
    node& here = *all[1];
    const auto count = [&](auto& state, const crdt::replica_id& self) {
        auto delta = state.increment(self, 1);
        static_cast<void>(here.token());
        return delta;
    };
    const auto count_default = [&](counter& state, const crdt::replica_id& self) {
        return count(state, self);
    };
    const auto count_growing = [&](crdt::grow_counter& state, const crdt::replica_id& self) {
        return count(state, self);
    };
    BOOST_TEST(error_of([&] { here.open<counter>("").update(count_default); }) == errc::invalid_request);
    BOOST_TEST(error_of([&] { here.open<crdt::grow_counter>("").update(count_growing); }) ==
               errc::invalid_request);
    BOOST_TEST(!all.await(1, spaces[1]->update(*add, "", "tea")).is_ok());
    all.world.run_for(100ms);
    BOOST_TEST(all[2]->open<counter>("")->value() == 1);
    BOOST_TEST(all[2]->open<crdt::grow_counter>("")->value() == 1U);
    BOOST_TEST(all.await(2, spaces[2]->read<names>("")).value.contains("tea"));
    all.shut_down();
}

BOOST_AUTO_TEST_CASE(a_subscription_that_begins_inside_an_edit_gets_all_of_it) {
    stage all;
    auto shelf = all[1]->open<names>("");
    plain_names seen;
    subscription watching;
    shelf.update([&](auto edited) {
        edited.add("milk");
        watching = shelf.on_change([&](const names& now, const auto&) { seen = to_plain(now); });
        edited.add("tea");
    });
    all.world.run_for(1s);
    BOOST_TEST((seen == plain_names{"milk", "tea"}));
}

BOOST_AUTO_TEST_CASE(a_subscription_that_begins_inside_the_update_of_a_field_gets_all_of_it) {
    stage all;
    auto agent = all[1]->open_agent<worker>("7");
    for (auto* const field :
         {&agent.local_number, &agent.shared_number, &agent.agreed_number, &agent.cached_number}) {
        int seen = 0;
        subscription watching;
        const auto change = [&](int& number) {
            watching = field->on_change([&](int now) { seen = now; });
            number = 7;
        };
        all.await(1, field->update(change, 20s)).throw_if_failed();
        all.world.run_for(1s);
        BOOST_TEST(seen == 7);
    }
    for (auto* const field : {&agent.local_labels, &agent.shared_labels, &agent.common_labels}) {
        labels seen;
        subscription watching;
        const auto change = [&](auto edited) {
            edited.update("tea", [&](std::string& price) {
                watching = field->on_change([&](const labels& now) { seen = now; });
                price = "3";
            });
        };
        BOOST_TEST(all.await(1, field->update(change)).is_ok());
        all.world.run_for(1s);
        BOOST_TEST((to_plain(seen) == plain_labels{{"tea", "3"}}));
        BOOST_TEST(seen.size() == 1U);
    }
}

BOOST_AUTO_TEST_CASE(a_new_key_may_refer_to_the_collection) {
    stage all;
    auto chain = all[1]->open<labels>("");
    auto parts = all[1]->open<names>("");
    plain_labels links;
    plain_names suffixes;
    const std::string word = "abcdefghijklmno";
    chain.update([](auto edited) { edited.put("0", "1"); });
    parts.update([&](auto edited) { edited.add(word); });
    for (std::size_t index = 1; index < word.size(); ++index) {
        const std::string& key = *chain->find(std::to_string(index - 1));
        chain.update([&](auto edited) { edited.put(key, std::to_string(index + 1)); });
        const std::string_view whole = *std::ranges::find(*parts, word);
        parts.update([&](auto edited) { edited.add(whole.substr(index)); });
    }
    for (std::size_t index = 0; index < word.size(); ++index) {
        links[std::to_string(index)] = std::to_string(index + 1);
        suffixes.insert(word.substr(index));
    }
    expect_everywhere<labels>(all, "", links);
    expect_everywhere<names>(all, "", suffixes);
}

BOOST_AUTO_TEST_CASE(a_loop_over_an_object_that_changes_throws_and_remove_if_replaces_it) {
    stage all;
    auto shelf = all[1]->open<names>("");
    auto prices = all[1]->open<labels>("");
    for (const std::string name : {"milk", "rice", "salt", "tea"}) {
        shelf.update([&](auto edited) { edited.add(name); });
        prices.update([&](auto edited) { edited.put(name, name == "tea" ? "3" : "1"); });
    }
    const auto sweep_shelf = [&] {
        for (const std::string& name : *shelf) {
            shelf.update([&](auto edited) { edited.remove(name); });
        }
    };
    const auto sweep_prices = [&] {
        for (const auto& [name, price] : *prices) {
            prices.update([&](auto edited) { edited.remove(name); });
        }
    };
    BOOST_TEST(error_of(sweep_shelf) == crdt::errc::invalid_operation);
    BOOST_TEST(error_of(sweep_prices) == crdt::errc::invalid_operation);
    BOOST_TEST(shelf->size() == 3U);
    BOOST_TEST(prices->size() == 3U);

    shelf.update([](auto edited) {
        edited.add("tea");
        edited.remove_if([](const std::string& name) { return name != "tea"; });
    });
    prices.update([](auto edited) {
        edited.put("tea", "3");
        edited.remove_if([](const std::string&, const std::string& price) { return price == "1"; });
    });
    expect_everywhere<names>(all, "", plain_names{"tea"});
    expect_everywhere<labels>(all, "", plain_labels{{"tea", "3"}});
}

BOOST_AUTO_TEST_CASE(a_causal_operation_counts_once_if_its_callback_is_refused) {
    using tally = causal::pure_store<crdt::pure_counter>;
    tally* first = nullptr;
    stage all(1, [&](node& started) {
        const auto take_token = [&started](std::string_view) {
            static_cast<void>(started.token());
        };
        tally& opened = started.open_causal<tally>(causal::pure_callbacks{.changed = take_token});
        first = started.self().node == 1 ? &opened : first;
    });
    auto hits = first->open<crdt::pure_counter>("");
    all[1]->batch([&] { static_cast<void>(hits.publish(crdt::counter_operations::increment{1})); });
    all.world.run_for(10s);
    BOOST_TEST(hits.value() == 1);
    all.shut_down();
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
