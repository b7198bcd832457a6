// The life of an agent: listing, its version, expiry, removal, and a new agent with the same id.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/telemetry/registry.hpp>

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
    field<crdt::pn_counter> total;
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
    agent_page page;
    do {
        const auto listed = co_await self->agents().list<session>("eu/", page.next, limit);
        page = listed.value_or_throw();
        ids.insert(ids.end(), page.ids.begin(), page.ids.end());
    } while (!page.next.empty());
    co_return ids;
}

struct session_lab : testing::state_lab<session> {
    session_lab() {
        for (const node_id id : {1, 2, 3}) {
            at(id).options.memory_max = 16UL * 1024 * 1024;
        }
        // Node 2 restarts from snapshots of the group, and the others from its log.
        at(2).options.raft.snapshot_after_entries = 20;
        bootstrap();
    }

    [[nodiscard]] agent<session>& on(node_id id, const std::string& name = "7") {
        return open<session>(id, name);
    }

    [[nodiscard]] texts ids_on(node_id id, std::string_view prefix = {}) {
        return value_of(id, node(id).agents().list<session>(prefix)).ids;
    }

    [[nodiscard]] std::string metrics_of(node_id id) {
        auto all = node(id).metrics().collect();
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

BOOST_AUTO_TEST_CASE(local_fields_without_a_handle_count_towards_the_memory_limit) {
    const auto fill = [&](int id) {
        return finish(
            1, node(1).open_agent<session>(std::to_string(id)).last_result.set(std::string(1'000'000, 'x')));
    };
    int count = 0;
    while (count < 17 && fill(count)) {
        ++count;
    }
    BOOST_TEST((fill(count).error == errc::memory_full));
    BOOST_TEST((finish(1, on(1, "other").shared.set(1)).error == errc::memory_full));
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
    BOOST_TEST(finish(1, european_ids(&node(1), 4)) == all, boost::test_tools::per_element());
    BOOST_TEST(value_of(3, node(3).agents().list<session>("", "eu/11", 2)).ids == (texts{"eu/12", "eu/13"}));
    // Four agents have only a local field.
    BOOST_TEST(value_of(2, node(2).agents().list<session>("", "", 99, consistency_level::all)).ids.size() ==
               17U);
    BOOST_TEST(says(error_of([&] { (void)finish(1, node(1).agents().list<session>("", "", 0)); }),
                    {"limit from 1"}));
    world.isolate(machine(2));
    BOOST_TEST(ids_on(2, "us") == texts{"us/1"});
    BOOST_TEST((finish(2, node(2).agents().list<session>("", "", 1, consistency_level::majority, 1s)).error ==
                errc::level_not_met));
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
    BOOST_TEST(
        says(text_of(away, on(away, "8").remove(consistency_level::local, 1s)), {"unknown: only some"}));
    world.rejoin(machine(away));
    world.run_for(10s);
    const snapshot<session> seen = value_of(away, on(away).snapshot());
    BOOST_TEST(seen[&session::hits].value() == 1);
    BOOST_TEST(seen[&session::shared] + seen[&session::agreed] == 0);
    BOOST_TEST(ids_on(1) == texts{"7"});
}

BOOST_AUTO_TEST_CASE(a_type_without_removal_keeps_its_agent_from_being_deleted) {
    apply(1, on(1).total.update(increment));
    apply(1, on(1).shared.set(1));
    BOOST_TEST(says(text_of(1, on(1).remove()), {"rejected", "worker.total/7", "removable"}));
    BOOST_TEST((finish(1, on(1).total.remove()).error == errc::unsupported_type));
    BOOST_TEST((finish(1, on(1).total.expire_after(1s)).error == errc::unsupported_type));
    BOOST_TEST(value_of(1, on(1).shared.read()) == 1);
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
        if (const auto action = random() % 9; action < 1) {
            restart(id);
            run_until([&] { return at(id).running != nullptr && !at(id).running->is_loading(); });
        } else if (action < 6) {
            apply(id, hits.update(increment, consistency_level::all.durable(), 20s));
            ++expected[which];
        } else {
            BOOST_TEST_REQUIRE(finish(id, node(id).agents().group().catch_up()).is_ok());
            BOOST_TEST_REQUIRE(value_of(id, hits.read(consistency_level::all)).value() == expected[which]);
            apply(id, on(id).remove(consistency_level::all.durable(), 20s));
            expected = {};
        }
        world.run_for(random() % 8 == 0 ? 2000ms : 0ms);
    }
    settle();
    apply(1, on(1).remove());
    expect_nothing_left();
}

BOOST_AUTO_TEST_CASE(the_version_grows_with_each_change_and_is_equal_on_all_nodes) {
    agent_description last = described();
    BOOST_TEST((last.version.empty() && !last.last_modified));
    const auto expect_change = [&](node_id id, net::task<result<>> update) {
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
    expect_change(1, on(1).saved.remove());
    expect_change(1, on(1).agreed.remove());

    apply(1, on(1).draft.set(1));
    world.run_for(10s);
    restart(2);
    BOOST_TEST((described().version == last.version));

    world.isolate(machine(3));
    apply(1, on(1).shared.set(1));
    apply(3, on(3).shared.set(3));
    BOOST_TEST(value_of(1, on(1).describe()).version.concurrent(value_of(3, on(3).describe()).version));
    world.rejoin(machine(3));
    BOOST_TEST(last.version.happens_before(described().version));
    apply(1, on(1).remove());
    BOOST_TEST(described().version.empty());

    // Only a consensus field is left to keep the times of the removed ones.
    last = described();
    expect_change(1, on(1).agreed.set(1));
    expect_change(2, on(2).agreed_hits.update(increment));
    expect_change(3, on(3).shared.set(1));
    expect_change(1, on(1).shared.remove());
    expect_change(1, on(1).agreed_hits.remove());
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
    }
    expect_nothing_left();
}

BOOST_AUTO_TEST_CASE(a_token_covers_the_updates_of_fields) {
    world.isolate(machine(2));
    apply(1, on(1).shared.set(1));
    const causal_token token = on(1).token();
    BOOST_TEST(!finish(2, on(2).reach(token, 100ms)));
    world.rejoin(machine(2));
    apply(2, on(2).reach(token, 10s));
    BOOST_TEST(value_of(2, on(2).shared.read()) == 1);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::life_tests
