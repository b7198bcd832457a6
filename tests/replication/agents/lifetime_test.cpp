// The life of an agent: listing, its version, expiry, removal, and a new agent with the same id.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/two_phase_set.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "../event_log.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <random>

namespace phoenix::replication::agents::life_tests {

using namespace std::chrono_literals;
using testing::error_of;
using testing::says;
using texts = std::vector<std::string>;

struct session {
    field<int> draft{policy::local};
    field<int> shared;
    field<int> saved{policy::persistent};
    field<int> agreed{policy::consensus};
    field<int> cached{policy::cache};
    field<int> lease{policy::consensus.with_ttl(1h)};
    field<std::string> last_result{policy::cache_data};
    field<counter> own_hits{policy::local};
    field<counter> hits;
    field<counter> agreed_hits{policy::consensus};
    field<counter> total;
    field<crdt::pn_counter> agreed_total{policy::consensus};
};

constexpr std::array one_of_each_tier{&session::draft, &session::shared, &session::saved, &session::agreed,
                                      &session::cached};
constexpr std::array counters{&session::own_hits, &session::hits, &session::agreed_hits};

constexpr auto increment = [](auto count) {
    count.increment();
};

net::task<texts> european_ids(node* self, std::size_t limit) {
    texts ids;
    key_page page;
    do {
        const auto listed = co_await self->agents().list<session>("eu/", page.next, limit);
        page = listed.value_or_throw();
        ids.insert(ids.end(), page.keys.begin(), page.keys.end());
    } while (page.next);
    co_return ids;
}

struct session_lab : testing::state_lab<session> {
    session_lab() {
        for (const node_id id : {1, 2, 3}) {
            at(id).options.memory_max = 16UL * 1024 * 1024;
        }
        // Node 2 restarts from snapshots of the group, and the others from its log.
        at(2).options.tuning.raft.snapshot_after_entries = 20;
        bootstrap();
    }

    [[nodiscard]] agent<session>& on(node_id id, const std::string& name = "7") {
        return open<session>(id, name);
    }

    [[nodiscard]] texts ids_on(node_id id, std::string_view prefix = {}) {
        return value_of(id, node(id).agents().list<session>(prefix)).keys;
    }

    [[nodiscard]] std::string metrics_of(node_id id) {
        auto all = node(id).admin().metrics().collect();
        std::erase_if(all, [](const auto& each) { return !each.name.starts_with("phoenix_fields"); });
        return telemetry::to_string(all);
    }

    void expect_nothing_left() {
        world.run_for(15s);
        for (const node_id id : {1, 2, 3}) {
            BOOST_TEST(ids_on(id).empty());
            BOOST_TEST(cells_on(id) == 0U);
            BOOST_TEST(says(metrics_of(id), {"in_group 0", "kept_bytes 0"}));
        }
    }

    /// Returns the description on which all nodes agree.
    [[nodiscard]] agent_description described() {
        const agent_description first = value_of(1, on(1).describe(consistency_level::all));
        for (const node_id id : {2, 3}) {
            const agent_description other = value_of(id, on(id).describe(consistency_level::all));
            BOOST_TEST((other.version == first.version && other.last_modified == first.last_modified));
            BOOST_TEST((other.replicas == std::vector<node_id>{1, 2, 3}));
        }
        return first;
    }
};

BOOST_FIXTURE_TEST_SUITE(agent_lifetime_test, session_lab)

BOOST_AUTO_TEST_CASE(agent_per_request) {
    const auto for_request = [&] {
        return node(1).open_agent<session>("7");
    };
    BOOST_CHECK_NO_THROW((void)node(1).open_kv("locks"));
    apply(1, for_request().last_result.set("tea"));
    apply(1, for_request().draft.set(1));
    BOOST_TEST(says(metrics_of(1), {"open 0"}));
    BOOST_TEST(value_of(1, for_request().last_result.read()) == "tea");
    BOOST_TEST(value_of(1, for_request().draft.read()) == 0);
    BOOST_TEST(ids_on(1) == texts{"7"});

    std::vector<int> seen;
    const subscription watching = for_request().agreed.on_change([&](int value) { seen.push_back(value); });
    for (int value = 1; value <= 5; ++value) {
        apply(1, for_request().agreed.set(value));
    }
    apply(1, for_request().agreed.remove());

    BOOST_TEST(value_of(1, for_request().last_result.expire_after(2s)));
    world.run_for(1900ms);
    BOOST_TEST(value_of(1, for_request().last_result.read()) == "tea");
    world.run_for(200ms);
    BOOST_TEST(says(metrics_of(1), {"kept_bytes 0"}));
    BOOST_TEST(seen == (std::vector{1, 2, 3, 4, 5, 0}), boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(a_handle_opens_only_the_fields_that_it_uses) {
    BOOST_TEST(says(error_of([&] { (void)node(1).open_agent<session>(""); }), {"expected an id"}));
    {
        agent<session> handle = node(1).open_agent<session>("7");
        const agent<session> copy = handle;
        BOOST_TEST(says(metrics_of(1), {"open 0"}));
        apply(1, handle.shared.set(1));
        BOOST_TEST(value_of(1, copy.shared.read()) == 1);
        BOOST_TEST(says(metrics_of(1), {"open 1\n"}));

        const auto floor_of = [](const agent<session>& each) {
            return detail::field_access::handle(each.shared).floor;
        };
        BOOST_TEST((floor_of(handle) != nullptr && floor_of(handle) == floor_of(copy)));
        BOOST_TEST((floor_of(handle) != floor_of(node(1).open_agent<session>("7"))));
    }
    BOOST_TEST(says(metrics_of(1), {"open 0"}));
}

BOOST_AUTO_TEST_CASE(a_local_value_lasts_as_long_as_any_handle_on_its_agent) {
    const auto new_handle = [&](std::string_view id = "7") {
        return node(1).open_agent<session>(id);
    };
    const std::array neighbours{new_handle("6"), new_handle("70")};
    std::optional<agent<session>> first = new_handle();
    apply(1, new_handle().draft.set(1));
    std::optional<agent<session>> second = new_handle();
    first.reset();
    BOOST_TEST(ids_on(1) == texts{"7"});

    // A subscription is the last user of the field, and ends after an unused handle was opened.
    subscription watching = new_handle().draft.on_change([](int) {});
    second.reset();
    first = new_handle();
    watching.end();
    world.run_for(10ms);
    BOOST_TEST(value_of(1, new_handle().draft.read()) == 1);

    first.reset();
    BOOST_TEST(says(metrics_of(1), {"open 0", "kept_bytes 0"}));
    BOOST_TEST(value_of(1, new_handle().draft.read()) == 0);
    BOOST_TEST(value_of(1, neighbours[1].draft.read()) == 0);
}

BOOST_AUTO_TEST_CASE(local_fields_without_a_handle_count_towards_the_memory_limit) {
    const auto fill = [&](int id) {
        return await(
            1, node(1).open_agent<session>(std::to_string(id)).last_result.set(std::string(1'000'000, 'x')));
    };
    int count = 0;
    while (count < 17 && fill(count)) {
        ++count;
    }
    BOOST_TEST((fill(count).error == errc::memory_full));
    BOOST_TEST((await(1, on(1, "other").shared.set(1)).error == errc::memory_full));
    apply(1, node(1).open_agent<session>("0").remove());
    BOOST_TEST(fill(count).is_ok());
}

BOOST_AUTO_TEST_CASE(agents_of_all_tiers_are_listed_once_and_in_pages) {
    texts all;
    for (std::size_t index = 0; index < 20; ++index) {
        all.push_back("eu/" + std::to_string(10 + index));
        apply(1, (on(1, all.back()).*one_of_each_tier[index % 5]).set(1));
    }
    apply(1, on(1, "eu/11").agreed.set(1));
    apply(1, on(1, "eu/11").hits.update(increment));
    for (const auto member : one_of_each_tier) {
        apply(1, (on(1, "eu/gone").*member).set(1));
        apply(1, (on(1, "eu/gone").*member).remove());
        apply(1, (on(1, "us/1").*member).set(1));
    }
    BOOST_TEST(await(1, european_ids(&node(1), 4)) == all, boost::test_tools::per_element());
    BOOST_TEST(value_of(3, node(3).agents().list<session>("", "eu/11", 2)).keys == (texts{"eu/12", "eu/13"}));
    // Four agents have only a local field.
    BOOST_TEST(value_of(2, node(2).agents().list<session>("", "", 99, consistency_level::all)).keys.size() ==
               17U);
    BOOST_TEST(
        says(error_of([&] { (void)await(1, node(1).agents().list<session>("", "", 0)); }), {"limit from 1"}));
    world.isolate(machine(2));
    BOOST_TEST(value_of(2, node(2).agents().list<session>("us", "", 9, consistency_level::local)).keys ==
               texts{"us/1"});
    BOOST_TEST(
        (await(2, node(2).agents().list<session>("", "", 1, call_options(consistency_level::majority, 1s)))
             .error == errc::level_not_met));
}

BOOST_AUTO_TEST_CASE(a_listing_by_prefix_continues_in_the_field_where_a_step_has_ended) {
    texts all;
    for (int number = 1000; number < 2000; ++number) {
        all.push_back("eu/" + std::to_string(number));
        agent<session> one = node(1).open_agent<session>(all.back());
        apply(1, number % 10 == 0 ? one.shared.set(1) : one.hits.update(increment));
    }
    for (const std::size_t limit : {300U, 10'000U}) {
        BOOST_TEST((await(1, european_ids(&node(1), limit)) == all));
    }
}

BOOST_AUTO_TEST_CASE(a_deleted_agent_leaves_nothing_behind_and_its_id_can_be_used_again) {
    // The pauses end in different steps of the collection.
    for (const net::nanoseconds pause : {0ms, 5ms, 1500ms, 5000ms, 0ms}) {
        for (const auto member : one_of_each_tier) {
            BOOST_TEST(!value_of(2, (on(2).*member).find()));
            apply(1, (on(1).*member).update([](int& number) { ++number; }));
            BOOST_TEST(value_of(1, (on(1).*member).read()) == 1);
        }
        apply(1, on(1).last_result.set("tea"));
        apply(2, on(2).lease.set(1));
        apply(3, on(3).agreed_total.update(increment));
        apply(3, on(3).hits.update(increment, consistency_level::all));
        BOOST_TEST(value_of(2, on(2).agreed_total.read()).value() == 1);
        BOOST_TEST(value_of(2, on(2).hits.read()).value() == 1);
        BOOST_TEST(described().version.size() == 3U);
        apply(1, on(1).remove(consistency_level::all));
        BOOST_TEST(ids_on(2).empty());
        world.run_for(pause);
    }
    apply(2, on(2, "never written").remove());
    expect_nothing_left();
}

BOOST_AUTO_TEST_CASE(a_counter_begins_at_zero_after_a_deletion_in_every_tier) {
    for (int life = 0; life < 2; ++life) {
        for (const auto member : counters) {
            apply(1, (on(1).*member).update(increment));
            BOOST_TEST(value_of(1, (on(1).*member).read()).value() == 1);
        }
        apply(1, on(1).remove());
    }
    expect_nothing_left();
}

BOOST_AUTO_TEST_CASE(only_updates_that_a_deletion_has_not_seen_survive_it) {
    apply(1, on(1).hits.update(increment, consistency_level::all));
    apply(1, on(1).shared.set(1, consistency_level::all));
    apply(1, on(1).agreed.set(1));
    const node_id away = on(1).cached.replicas().front() == 3 ? 2 : 3;
    world.isolate(machine(away));
    apply(away, on(away).hits.update(increment));
    apply(1, on(1).remove());
    world.run_for(20s);
    BOOST_TEST(says(text_of(away, on(away, "8").remove(call_options(consistency_level::local, 1s))),
                    {"unknown: only some"}));
    world.rejoin(machine(away));
    world.run_for(10s);
    const snapshot<session> seen = value_of(away, on(away).snapshot());
    BOOST_TEST(seen[&session::hits].value() == 1);
    BOOST_TEST(seen[&session::shared] + seen[&session::agreed] == 0);
    BOOST_TEST(ids_on(1) == texts{"7"});
}

BOOST_AUTO_TEST_CASE(deletions_amid_restarts_lose_no_later_update_and_bring_nothing_back) {
    constexpr unsigned seed = 1;
    std::minstd_rand random(seed);
    std::array<std::int64_t, 2> expected{};
    for (int step = 0; step < 120; ++step) {
        BOOST_TEST_INFO_SCOPE("seed " << seed << ", step " << step);
        const node_id id(1 + random() % 3);
        const std::size_t which = random() % 2;
        field<counter>& hits = on(id).*counters[1 + which];
        const consistency_level level = which == 0 ? consistency_level::all : consistency_level::majority;
        if (const auto action = random() % 9; action < 1) {
            restart(at(id), net::sim::ending::lost_power);
            await([&] { return at(id).is_running() && !at(id)->is_loading(); });
        } else if (action < 6) {
            apply(id, hits.update(increment, call_options(level.durable(), 20s)));
            apply(id, on(id).total.update(increment, call_options(consistency_level::all.durable(), 20s)));
            ++expected[which];
        } else {
            BOOST_TEST_REQUIRE(await(id, node(id).agents().group().catch_up()).is_ok());
            BOOST_TEST_REQUIRE(value_of(id, hits.read(level)).value() == expected[which]);
            BOOST_TEST_REQUIRE(value_of(id, on(id).total.read(consistency_level::all)).value() ==
                               expected[0] + expected[1]);
            apply(id, on(id).remove(call_options(consistency_level::all.durable(), 20s)));
            expected = {};
        }
        world.run_for(random() % 8 == 0 ? 2000ms : 0ms);
    }
    propagate();
    apply(1, on(1).remove());
    expect_nothing_left();
}

BOOST_AUTO_TEST_CASE(the_version_grows_with_each_change_and_is_equal_on_all_nodes) {
    agent_description last = described();
    BOOST_TEST((last.version.empty() && !last.last_modified));
    const auto expect_change = [&](node_id id, net::task<testing::update_result> update) {
        world.run_for(100ms);
        const std::uint64_t began = node(id).cluster_time();
        apply(id, std::move(update));
        const agent_description next = described();
        BOOST_TEST(last.version.happens_before(next.version));
        BOOST_TEST((next.last_modified >= began && next.last_modified <= node(id).cluster_time()));
        last = next;
    };
    expect_change(1, on(1).hits.update(increment));
    expect_change(2, on(2).agreed.set(1));
    expect_change(3, on(3).saved.set(1));

    apply(1, on(1).draft.set(1));
    world.run_for(10s);
    restart(at(2), net::sim::ending::lost_power);
    BOOST_TEST((described().version == last.version));

    world.isolate(machine(3));
    apply(1, on(1).shared.set(1));
    apply(3, on(3).shared.set(3));
    BOOST_TEST(value_of(1, on(1).describe()).version.concurrent(value_of(3, on(3).describe()).version));
    world.rejoin(machine(3));
    BOOST_TEST(last.version.happens_before(described().version));
    apply(1, on(1).remove());
    BOOST_TEST(described().version.empty());
}

BOOST_AUTO_TEST_CASE(a_field_can_be_given_a_deadline_in_every_tier) {
    for (const auto member : one_of_each_tier) {
        field<int>& number = on(1).*member;
        BOOST_TEST_INFO_SCOPE(to_string(number.declared()));
        BOOST_TEST(!value_of(1, number.expire_after(1s)));
        apply(1, number.set(1));
        BOOST_TEST(value_of(1, number.expire_after(1s)));
        BOOST_TEST(value_of(1, number.persist()));
        world.run_for(1500ms);
        BOOST_TEST(value_of(1, number.expire_after(1s)));
        if (member != &session::cached) {
            apply(1, number.set(1));
        }
        world.run_for(800ms);
        BOOST_TEST(value_of(1, number.read()) == 1);
        world.run_for(400ms);
        BOOST_TEST(!value_of(1, number.find()));
        apply(1, number.set(2));
        BOOST_TEST(value_of(1, number.expire_after(0s)));
        BOOST_TEST(!value_of(1, number.find()));
    }
    expect_nothing_left();
}

BOOST_AUTO_TEST_CASE(a_token_covers_the_updates_of_fields) {
    world.isolate(machine(2));
    causal_token token;
    const consistency_level local = consistency_level::local;
    apply(1, on(1).shared.set(1, call_options(local, 1s, &token)));
    BOOST_TEST(!await(2, on(2).shared.read(call_options(local, 100ms, &token))));
    BOOST_TEST(says(error_of([&] { (void)await(1, on(1).draft.read(call_options(local, 1s, &token))); }),
                    {"no tokens"}));
    world.rejoin(machine(2));
    BOOST_TEST(value_of(2, on(2).shared.read(call_options(local, 10s, &token))) == 1);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(agent_ending_test)

/// Of four nodes, one is no replica.
template <class State>
struct four_node_lab : testing::state_lab<State> {
    four_node_lab() : testing::state_lab<State>(4) {
        this->bootstrap();
        this->propagate();
    }
};

/// The default types of the specification.
struct specified {
    field<crdt::pn_counter> counters;
    field<crdt::two_phase_set<std::string>> flags;
    field<crdt::lww_register<int>> registers;
    field<crdt::lww_map<std::string, int>> maps;
    field<crdt::or_set<std::string>> sets;
};

BOOST_FIXTURE_TEST_CASE(
    any_node_updates_the_default_types_of_the_specification_but_removes_only_removable_ones,
    four_node_lab<specified>) {
    constexpr consistency_level all = consistency_level::all;
    const auto add = [](auto names) {
        names.add("ann");
    };
    for (node_id id = 1; id <= 4; ++id) {
        BOOST_TEST_INFO_SCOPE("node " << id);
        agent<specified>& state = (*this)[id];
        const int count = static_cast<int>(id);
        apply(id, state.counters.update(increment, all));
        apply(id, state.flags.update(add, all));
        apply(id, state.registers.update([&](auto one, crdt::timestamp now) { one.set(count, now); }, all));
        apply(id, state.maps.update([&](auto map, crdt::timestamp now) { map.put("ann", count, now); }, all));
        apply(id, state.sets.update(add, all));

        BOOST_TEST((await(id, state.counters.expire_after(1s)).error == errc::unsupported_type));
        BOOST_TEST(says(text_of(id, state.counters.remove()), {"rejected", "removable type"}));
        BOOST_TEST(says(text_of(id, state.remove()), {"rejected", "worker.counters/7"}));
        const snapshot<specified> seen = value_of(id, state.snapshot());
        BOOST_TEST(seen[&specified::counters].value() == count);
        BOOST_TEST(*seen[&specified::maps].find("ann") == count);
        BOOST_TEST((seen[&specified::flags].contains("ann") && seen[&specified::sets].contains("ann")));
        apply(id, state.sets.remove(all));
        BOOST_TEST(value_of(id, state.sets.read()).empty());
    }
}

struct claims {
    field<int> own{policy::local.with_ttl(3s)};
    field<int> shared{policy::crdt.with_ttl(3s)};
    field<int> saved{policy::persistent.with_ttl(3s)};
    field<int> agreed{policy::consensus.with_ttl(3s)};
    field<int> cached{policy::cache.with_ttl(3s)};
    field<set<int>> own_set{policy::local.with_ttl(3s)};
    field<set<int>> shared_set{policy::crdt.with_ttl(3s)};
    field<set<int>> agreed_set{policy::consensus.with_ttl(3s)};
};

constexpr std::array plain_claims{&claims::own, &claims::shared, &claims::saved, &claims::agreed,
                                  &claims::cached};
constexpr std::array sets_of_claims{&claims::own_set, &claims::shared_set, &claims::agreed_set};

constexpr auto take_if_free = [](int& owner) {
    owner = owner == 0 ? 9 : owner;
};
constexpr auto remove_other = [](auto owners) {
    owners.remove(9);
};

BOOST_FIXTURE_TEST_CASE(an_update_that_changes_nothing_renews_no_ttl_and_a_write_of_the_same_value_does,
                        four_node_lab<claims>) {
    const auto add_owner = [](auto owners) {
        owners.add(1);
    };
    for (node_id id = 1; id <= 4; ++id) {
        for (const bool renews : {false, true}) {
            BOOST_TEST_INFO_SCOPE("node " << id << (renews ? ", a write" : ", no change"));
            agent<claims>& state = (*this)[id];
            for (const bool is_first : {true, false}) {
                for (const auto member : plain_claims) {
                    apply(id,
                          is_first || renews ? (state.*member).set(1) : (state.*member).update(take_if_free));
                }
                for (const auto member : sets_of_claims) {
                    apply(id, is_first || renews ? (state.*member).update(add_owner)
                                                 : (state.*member).update(remove_other));
                }
                world.run_for(2s);
            }
            for (const auto member : plain_claims) {
                BOOST_TEST(value_of(id, (state.*member).find()).has_value() == renews,
                           to_string((state.*member).declared()));
            }
            for (const auto member : sets_of_claims) {
                BOOST_TEST(value_of(id, (state.*member).read()).contains(1) == renews,
                           to_string((state.*member).declared()));
            }
        }
    }
}

BOOST_FIXTURE_TEST_CASE(an_update_that_changes_nothing_leaves_an_empty_field_alone, four_node_lab<claims>) {
    const auto release = [](int& owner) {
        owner = 0;
    };
    agent<claims>& state = (*this)[1];
    for (const auto member : plain_claims) {
        apply(1, (state.*member).update(release));
        BOOST_TEST(!value_of(1, (state.*member).find()), to_string((state.*member).declared()));
    }

    // Such an update must neither replace a concurrent claim, nor give it a later deadline.
    const std::vector<node_id> replicas = state.shared.replicas();
    const node_id owner = replicas[0];
    const node_id contender = replicas[1];
    world.isolate(machine(contender));
    apply(owner, (*this)[owner].shared.set(1));
    apply(owner, (*this)[owner].shared_set.update([](auto owners) { owners.add(1); }));
    world.run_for(2500ms);
    apply(contender, (*this)[contender].shared.update(release));
    apply(contender, (*this)[contender].shared_set.update(remove_other));
    world.rejoin(machine(contender));
    world.run_for(2s);
    BOOST_TEST(!value_of(owner, (*this)[owner].shared.find(consistency_level::all)));
    BOOST_TEST(value_of(owner, (*this)[owner].shared_set.read()).empty());
}

BOOST_FIXTURE_TEST_CASE(an_update_does_not_take_an_unknown_value_for_an_unchanged_one,
                        four_node_lab<claims>) {
    const auto release = [](int& owner) {
        owner = 0;
    };
    const node_id away((*this)[1].cached.replicas().at(0) % 4 + 1);
    const node_id other(away % 4 + 1);
    world.isolate(machine(away));
    (void)await(other, (*this)[other].agreed.set(1));
    for (const auto member : {&claims::agreed, &claims::cached}) {
        BOOST_TEST(!await(away, ((*this)[away].*member).update(release, 500ms)));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::life_tests
