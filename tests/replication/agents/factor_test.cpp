// Fields on as many nodes as their replication factor: calls from the other nodes, and shards that move.
#include <phoenix/net/sleep.hpp>

#include "../event_log.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::agents::factor_tests {

using namespace std::chrono_literals;
using testing::error_of;
using testing::says;
using ids = std::vector<node_id>;

constexpr policy on_two = policy::crdt.with_factor(2);
constexpr consistency_level all = consistency_level::all;

struct worker {
    field<counter> hits{on_two};
    field<counter> own_hits{policy::local.with_factor(2)};
    field<counter> paid{on_two.with_durability(durability_level::replicated)};
    field<set<std::string>> tags{on_two};
    field<int> number{on_two};
    field<int> brief{on_two.with_ttl(2s)};
    field<int> owner{on_two.with_conflicts(conflict_strategy::manual)};
    field<int> everywhere{policy::crdt.on_all_nodes()};
    field<int> agreed{policy::consensus.with_factor(2)};
};

constexpr auto increment = [](auto count) {
    count.increment();
};
constexpr auto add_one = [](int& number) {
    ++number;
};
constexpr auto total = [](const counter& count) {
    return count.value();
};

[[nodiscard]] auto add(const char* name) {
    return [name](auto names) {
        names.add(name);
    };
}

/// Counts the increments that have succeeded, and the loops that still run.
struct load {
    net::task<> run(field<counter>* target, net::nanoseconds pause) {
        for (++running; !is_over; ++done) {
            const result<> status = co_await target->update(increment);
            BOOST_TEST_REQUIRE(to_string(status) == "ok");
            co_await net::sleep_for(pause);
        }
        --running;
    }

    bool is_over = false;
    int running = 0;
    int done = 0;
};

/// Five nodes. `replicas` keep the agent "7", and `others` do not.
struct factor_lab : testing::state_lab<worker> {
    explicit factor_lab(bool has_fixed_members = true) : state_lab(5) {
        for (node_id id = 1; id <= 5 && !has_fixed_members; ++id) {
            at(id).options.members = {};
            at(id).options.raft_members = member_options{.address = "10.0.0." + std::to_string(id) + ":7000"};
            at(id).options.bootstrap_expect = 5;
        }
        has_fixed_members ? bootstrap() : world.run_for(8s);
        replicas = on(1).hits.replicas();
        for (node_id id = 1; id <= 5; ++id) {
            if (std::ranges::count(replicas, id) == 0) {
                others.push_back(id);
            }
        }
        BOOST_TEST_REQUIRE(others.size() == 3U);
        user = others[0];
    }

    [[nodiscard]] agent<worker>& on(node_id id) { return (*this)[id]; }

    [[nodiscard]] std::size_t copies() {
        std::size_t sum = 0;
        for (node_id id = 1; id <= 5; ++id) {
            sum += cells_on(id);
        }
        return sum;
    }

    void stop(load& clients) {
        clients.is_over = true;
        run_until([&] { return clients.running == 0; });
    }

    ids replicas;
    ids others;
    node_id user = 0;
};

BOOST_AUTO_TEST_SUITE(field_factor_test)

BOOST_FIXTURE_TEST_CASE(field_factor_is_ignored, factor_lab) {
    for (int id = 0; id < 100; ++id) {
        apply(1, open<worker>(1, std::to_string(id)).hits.update(increment));
    }
    world.run_for(1s);
    BOOST_TEST(copies() == 200U);
    apply(1, on(1).everywhere.set(1, all));
    BOOST_TEST(copies() == 205U);
    BOOST_TEST((on(1).everywhere.replicas() == ids{1, 2, 3, 4, 5} && on(2).tags.replicas() == replicas));
    const agent_page page = value_of(user, node(user).agents().list<worker>("", "10", 3));
    BOOST_TEST(page.ids == (std::vector<std::string>{"11", "12", "13"}));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_is_no_replica_writes_under_the_identity_of_one, factor_lab) {
    std::set<node_id> writers;
    apply(user, on(user).hits.update(increment));
    const std::size_t bytes = crdt::encode(value_of(user, on(user).hits.read())).size();
    for (const node_id id : others) {
        apply(id, on(id).hits.update(increment));
        BOOST_TEST(cells_on(id) == 0U);
    }
    const counter hits = value_of(user, on(user).hits.read(all));
    BOOST_TEST(hits.value() == 4);
    BOOST_TEST(crdt::encode(hits).size() == bytes, "the counter has a single share");
    for (const crdt::version_vector::entry each : value_of(user, on(user).describe()).version) {
        writers.insert(each.replica.node);
    }
    BOOST_TEST((ids(writers.begin(), writers.end()) == others));
}

BOOST_FIXTURE_TEST_CASE(all_increments_of_a_hot_counter_succeed_on_all_nodes, factor_lab) {
    std::array<load, 5> clients;
    for (node_id id = 1; id <= 5; ++id) {
        for (int client = 0; client < 4; ++client) {
            machine(id).here().spawn(clients[id - 1].run(&on(id).hits, 100us));
        }
    }
    world.run_for(100ms);
    for (load& each : clients) {
        each.is_over = true;
        BOOST_TEST(each.done >= 8);
    }
    int done = 0;
    for (load& each : clients) {
        stop(each);
        done += each.done;
    }
    BOOST_TEST(value_of(user, on(user).hits.read(total, all)) == done);
}

BOOST_FIXTURE_TEST_CASE(a_borrower_that_stalls_holds_up_nobody_and_uses_no_dot_twice, factor_lab) {
    apply(user, on(user).tags.update(add("ann")));
    int calls = 0;
    const auto add_slowly = [&](auto names) {
        names.add("bob");
        for (const node_id id : ++calls == 1 ? replicas : ids()) {
            world.clog(machine(user), machine(id));
        }
    };
    std::optional<result<>> slow;
    std::exception_ptr thrown;
    machine(user).here().spawn(keep(on(user).tags.update(add_slowly), &slow, &thrown));
    run_until([&] { return calls == 1; });
    apply(others[1], on(others[1]).tags.update(add("cem"), 500ms));
    for (const node_id id : replicas) {
        world.unclog(machine(user), machine(id));
    }
    run_until([&] { return slow.has_value(); });
    BOOST_TEST((slow->is_ok() && calls == 2));
    BOOST_TEST(value_of(user, on(user).tags.read(all)).size() == 3U);
}

BOOST_FIXTURE_TEST_CASE(a_collected_field_continues_above_its_former_dots, factor_lab) {
    apply(user, on(user).tags.update(add("ann")));
    set<std::string> lagging = value_of(user, on(user).tags.read());
    (void)lagging.remove_all({9, 1});
    apply(user, on(user).tags.remove());
    world.run_for(10s);
    BOOST_TEST(copies() == 0U);
    apply(user, on(user).tags.update(add("cem")));
    lagging.join(value_of(user, on(user).tags.read()));
    BOOST_TEST(lagging.contains("cem"));
}

BOOST_FIXTURE_TEST_CASE(values_snapshots_and_events_follow_the_replicas, factor_lab) {
    const node_id writer = others[1];
    testing::event_log events;
    const subscription watching = on(user).brief.on_change(events.recorder());
    int calls = 0;
    auto doubled = on(user).number.computed([&](int number) { return ++calls, 2 * number; });
    for (const int expected : {1, 2}) {
        apply(writer, on(writer).number.update(add_one));
        apply(writer, on(writer).brief.update(add_one));
        BOOST_TEST(value_of(user, on(user).snapshot())[&worker::number] == expected);
        BOOST_TEST(value_of(user, doubled.read()) + value_of(user, doubled.read()) == 4 * expected);
        BOOST_TEST(calls == expected);
        world.run_for(100ms);
    }
    world.run_for(2s);
    BOOST_TEST(events.take() == "added 0>1; changed 1>2; expired 2>0");

    const auto fail = [](auto names) {
        names.add("ann");
        throw std::runtime_error("failed");
    };
    BOOST_TEST(error_of([&] { (void)finish(user, on(user).tags.update(fail)); }) == "failed");
    BOOST_TEST(value_of(writer, on(writer).tags.read()).contains("ann"));
}

BOOST_FIXTURE_TEST_CASE(any_node_lists_and_resolves_a_conflict, factor_lab) {
    apply(replicas[0], on(replicas[0]).owner.set(1));
    apply(replicas[1], on(replicas[1]).owner.set(2));
    world.run_for(100ms);
    BOOST_TEST(says(text_of(user, on(user).owner.set(3)), {"rejected", "resolve()"}));
    const std::vector<field_conflict> listed = finish(others[1], node(others[1]).agents().conflicts());
    BOOST_TEST_REQUIRE(listed.size() == 1U);
    apply(others[2], node(others[2]).agents().resolve(listed[0], 0));
    BOOST_TEST(value_of(user, on(user).owner.read()) == 1);
}

BOOST_FIXTURE_TEST_CASE(a_value_survives_every_move_between_tiers_and_a_deletion_frees_it, factor_lab) {
    std::int64_t expected = 0;
    std::vector<std::int64_t> seen;
    const subscription watching =
        on(user).own_hits.on_change([&](const counter& now) { seen.push_back(now.value()); });
    for (const tier next :
         {tier::crdt, tier::consensus, tier::persistent, tier::local, tier::consensus, tier::crdt}) {
        for (node_id id = 1; id <= 5; ++id, ++expected) {
            apply(id, on(id).own_hits.update(increment));
        }
        field<counter>& hits = on(others[1]).own_hits;
        world.run_for(100ms);
        apply(others[1], hits.status().current < next ? hits.promote(next) : hits.demote(next));
        BOOST_TEST(to_string(finish(others[1], hits.until_settled())) == to_string(next));
        world.run_for(100ms);
        BOOST_TEST(value_of(others[2], on(others[2]).own_hits.read(total)) == expected);
        BOOST_TEST((seen.back() == expected && std::ranges::is_sorted(seen)));
    }
    apply(user, on(user).agreed.set(1));
    apply(user, on(user).remove());
    world.run_for(12s);
    BOOST_TEST(copies() == 0U);
    BOOST_TEST(value_of(user, node(user).agents().list<worker>()).ids.empty());
}

BOOST_FIXTURE_TEST_CASE(a_local_value_survives_if_its_agent_is_closed_right_after_a_promotion, factor_lab) {
    at(user).agents.clear();
    apply(user, on(user).own_hits.update(increment));
    apply(user, on(user).own_hits.promote(tier::consensus));
    at(user).agents.clear();
    world.run_for(1s);
    BOOST_TEST(value_of(others[1], on(others[1]).own_hits.read(total)) == 1);
}

BOOST_FIXTURE_TEST_CASE(a_node_without_a_link_to_a_replica_can_use_only_the_other_fields, factor_lab) {
    apply(user, on(user).paid.update(increment));
    node(user).cut(replicas[0]);
    apply(user, on(user).hits.update(increment, all));
    node(user).cut(replicas[1]);
    world.run_for(100ms);
    const result<> refused = finish(user, on(user).hits.update(increment, 100ms));
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == errc::unavailable));
    BOOST_TEST((finish(user, on(user).hits.read(100ms)).error == errc::unavailable));
    BOOST_TEST((finish(user, on(user).snapshot(100ms)).error == errc::unavailable));
    apply(user, on(user).everywhere.set(1));
    apply(user, on(user).own_hits.update(increment));

    world.kill(machine(replicas[0]));
    world.run_for(100ms);
    BOOST_TEST(
        says(text_of(others[1], on(others[1]).paid.update(increment, 300ms)), {"unconfirmed", "2 disks"}));
    BOOST_TEST(value_of(others[1], on(others[1]).hits.read(total)) == 1);
}

BOOST_AUTO_TEST_CASE(open_fields_follow_their_shard_to_other_nodes) {
    factor_lab lab(false);
    load quick;
    load durable;
    std::vector<subscription> watching;
    std::array<std::int64_t, 6> seen{};
    for (const node_id id : lab.others) {
        lab.machine(id).here().spawn(quick.run(&lab.on(id).hits, 5ms));
        lab.machine(id).here().spawn(durable.run(&lab.on(id).paid, 5ms));
        watching.push_back(
            lab.on(id).hits.on_change([&seen, id](const counter& now) { seen.at(id) = now.value(); }));
    }
    for (const node_id id : lab.replicas) {
        lab.world.run_for(100ms);
        BOOST_TEST(lab.finish(id, lab.node(id).members()->leave()).reason == "");
        lab.world.kill(lab.machine(id));
    }
    lab.world.run_for(300ms);
    lab.stop(quick);
    lab.stop(durable);
    lab.world.run_for(300ms);
    for (const node_id id : lab.others) {
        BOOST_TEST(seen.at(id) == quick.done);
        BOOST_TEST(lab.value_of(id, lab.on(id).paid.read(total, all)) == durable.done);
    }
}

// --- Declarations.

struct defaults {
    field<int> number;
    field<int> agreed{policy::consensus};
    field<int> settings{policy::configuration};
    field<int> paid{policy::crdt.with_durability(durability_level::replicated)};
};

BOOST_AUTO_TEST_CASE(a_single_node_meets_all_levels_but_reports_that_it_lacks_disks) {
    testing::state_lab<defaults> lab(1);
    lab.bootstrap();
    lab.apply(1, lab[1].number.set(1, consistency_level::majority.durable()));
    BOOST_TEST(lab.value_of(1, lab[1].number.read(all)) == 1);
    lab.apply(1, lab[1].agreed.set(1));
    for (const auto member : {&defaults::settings, &defaults::paid}) {
        const result<> status = lab.finish(1, (lab[1].*member).set(1));
        BOOST_TEST((status.outcome == outcome::unconfirmed && status.error == errc::not_durable));
        BOOST_TEST(says(status.reason, {"factor is 3", "members is 1"}));
        BOOST_TEST(lab.value_of(1, (lab[1].*member).read()) == 1);
    }
    BOOST_TEST(lab.at(1).has_said("with_factor()"));
}

struct with_other_factor {
    field<int> number{on_two};
    field<int> agreed{policy::consensus};
};

BOOST_AUTO_TEST_CASE(a_release_with_another_factor_is_refused_and_loses_nothing) {
    testing::state_lab<defaults> lab;
    lab.apply(1, lab[1].number.set(5, all.durable()));
    for (const node_id id : {1, 2}) {
        lab.at(id).declare = [](schema& kinds) {
            kinds.add<with_other_factor>("worker");
        };
        lab.at(id).options.directory = id == 1 ? "/" : "";
        lab.restart(id);
    }
    lab.settle();
    BOOST_TEST(says(lab.machine(1).failure(), {"worker.number", "factor=3", "factor=2", "new name"}));
    BOOST_TEST(!lab.finish(2, lab.open<with_other_factor>(2).number.read(15s)));
    BOOST_TEST(lab.at(2).has_said("placement of worker.number"));

    lab.at(1).declare = lab.at(3).declare;
    lab.restart(1);
    BOOST_TEST(lab.value_of(1, lab[1].number.read(20s)) == 5);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::factor_tests
