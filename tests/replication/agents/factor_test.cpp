// Fields on as many nodes as their replication factor: calls from the other nodes, and shards that move.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/testing.hpp>

#include "../event_log.hpp"
#include "../shared_types.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::agents::factor_tests {

using namespace std::chrono_literals;
using testing::error_of;
using testing::says;
using testing::update_result;
using ids = std::vector<node_id>;

constexpr policy on_two = policy::crdt.with_factor(2);
constexpr consistency_level all = consistency_level::all;

struct worker {
    field<counter> hits{on_two};
    field<counter> own_hits{policy::local};
    field<counter> paid{on_two.with_durability(durability_level::replicated)};
    field<set<std::string>> tags{on_two};
    field<crdt::resettable_counter> visits{on_two};
    field<crdt::lww_map<std::string, int>> scores{on_two};
    field<log<std::string>> audit{on_two.with_durability(durability_level::disk)};
    field<map<std::string, int>> sizes{on_two};
    field<map<std::string, counter>> votes{on_two};
    field<int> number{on_two};
    field<int> saved{on_two.with_durability(durability_level::disk)};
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

[[nodiscard]] auto adding(const char* name) {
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
            at(id).options.raft_members.emplace();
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
        await([&] { return clients.running == 0; });
    }

    /// Starts a call, and returns the place of its result.
    std::optional<update_result>& begin(node_id id, net::task<update_result> call) {
        spawn(at(id), std::move(call), &results.emplace_back());
        return results.back();
    }

    /// Updates a field on the node `user`, and calls `meanwhile` while the first write is on its way to replicas[0].
    /// Returns the number of calls of `change`.
    template <class Field, class Change>
    int update_slowly(Field& target, Change change, const std::function<void()>& meanwhile) {
        testing::cut(node(user), replicas[1]);
        world.run_for(10ms);
        int calls = 0;
        const auto& status = begin(user, target.update([&](auto& value) {
            change(value);
            if (++calls == 1) {
                world.clog(machine(user), machine(replicas[0]));
            }
        }));
        await([&] { return calls == 1; });
        meanwhile();
        world.unclog(machine(user), machine(replicas[0]));
        await([&] { return status.has_value(); });
        BOOST_TEST(to_string(*status) == "ok");
        return calls;
    }

    std::deque<std::optional<update_result>> results;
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
    const key_page page = value_of(user, node(user).agents().list<worker>("", "10", 3));
    BOOST_TEST(page.keys == (std::vector<std::string>{"11", "12", "13"}));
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

BOOST_FIXTURE_TEST_CASE(a_caller_that_stalls_holds_up_nobody, factor_lab) {
    apply(user, on(user).tags.update(adding("ann")));
    testing::cut(node(others[1]), replicas[1]);
    const auto overtake = [&] {
        apply(others[1], on(others[1]).tags.update(adding("cem"), 500ms));
    };
    BOOST_TEST(update_slowly(on(user).tags, adding("bob"), overtake) == 1);
    const auto write_elsewhere = [&] {
        apply(replicas[1], on(replicas[1]).tags.update(adding("eva"), all));
    };
    BOOST_TEST(update_slowly(on(user).tags, adding("dan"), write_elsewhere) == 1);
    BOOST_TEST(value_of(user, on(user).tags.read(all)).size() == 5U);
}

BOOST_FIXTURE_TEST_CASE(a_function_that_reads_is_repeated_if_the_replica_has_changed_the_field, factor_lab) {
    const auto grow = [](auto sizes) {
        sizes.update("tea", add_one);
    };
    apply(user, on(user).sizes.update(grow));
    apply(user, on(user).number.update(add_one));
    const auto overtake = [&] {
        apply(replicas[0], on(replicas[0]).number.update(add_one));
    };
    BOOST_TEST(update_slowly(on(user).number, add_one, overtake) == 2);
    BOOST_TEST(value_of(user, on(user).number.read()) == 3);

    for (const node_id id : others) {
        testing::cut(node(id), replicas[1]);
    }
    world.run_for(10ms);
    for (const node_id id : others) {
        begin(id, on(id).sizes.update(grow));
        begin(id, on(id).sizes.update(grow));
    }
    world.run_for(1s);
    BOOST_TEST(*value_of(user, on(user).sizes.read()).find("tea") == 7);
}

BOOST_FIXTURE_TEST_CASE(a_replica_applies_the_recorded_operations, factor_lab) {
    int calls = 0;
    apply(user, on(user).votes.update([&](auto votes) {
        ++calls;
        votes.update("ann", [](auto count) { count.increment(3); });
        votes.update("bob", increment);
        votes.remove("bob");
    }));
    apply(user, on(user).sizes.update([&](auto sizes) { sizes.put("tea", ++calls); }));
    apply(user, on(user).hits.update(crdt::counter_operations::increment{5}));
    apply(user, on(user).hits.update([&](auto count) {
        count.reset();
        count.increment(++calls);
    }));
    const snapshot<worker> seen = value_of(others[1], on(others[1]).snapshot(all));
    BOOST_TEST((seen[&worker::votes].size() == 1U && seen[&worker::votes].find("ann")->value() == 3));
    BOOST_TEST(*seen[&worker::sizes].find("tea") == 2);
    BOOST_TEST(seen[&worker::hits].value() == 3);
}

BOOST_FIXTURE_TEST_CASE(an_append_costs_the_same_however_long_the_log_is, factor_lab) {
    const auto bytes_of_appends = [&](std::size_t count) {
        const auto before = world.counted().bytes;
        for (const node_id id : others) {
            apply(id, on(id).audit.update([&](auto entries) {
                for (std::size_t left = count; left > 0; --left) {
                    entries.append(std::to_string(machine(id).here().random()));
                }
            }));
        }
        world.run_for(2ms);
        return world.counted().bytes - before;
    };
    const auto at_first = bytes_of_appends(1);
    bytes_of_appends(1000);
    world.run_for(1s);
    BOOST_TEST(bytes_of_appends(1) < 2 * at_first);
}

BOOST_FIXTURE_TEST_CASE(a_handle_reads_no_older_value_after_its_replica_has_changed, factor_lab) {
    const node_id ahead = replicas[0];
    const node_id behind = replicas[1];
    apply(ahead, on(ahead).number.set(1, all));
    apply(ahead, on(ahead).hits.update(increment, all));
    testing::cut(node(ahead), behind);
    testing::cut(node(user), behind);
    world.run_for(10ms);
    apply(ahead, on(ahead).number.set(2));
    agent<worker>& reader = on(user);
    BOOST_TEST(value_of(user, reader.number.read()) == 2);
    BOOST_TEST(value_of(user, reader.hits.read(total)) == 1);
    world.isolate(machine(ahead));
    testing::heal(node(user), behind);
    world.run_for(1min);

    BOOST_TEST(value_of(user, on(user).number.read()) == 1, "a new handle has read nothing");
    BOOST_TEST(value_of(user, reader.hits.read(total)) == 1, "this field has lost nothing");
    for (int call = 0; call < 2; ++call) {
        BOOST_TEST(says(text_of(user, reader.number.read(300ms)), {"rejected", "this handle has read"}));
    }
    BOOST_TEST((await(user, reader.snapshot(300ms)).error == errc::unavailable));
    const auto add_ten = [](int& number) {
        number += 10;
    };
    BOOST_TEST(
        says(text_of(user, reader.number.update(add_ten, 300ms)), {"rejected", "this handle has read"}));
    world.rejoin(machine(ahead));
    testing::heal(node(ahead), behind);
    propagate();
    BOOST_TEST(value_of(user, reader.number.read()) == 2);
}

/// The node `user` has seen the values 1 and 2, of which only replicas[0] has the second. That replica is now isolated.
struct lagging_lab : factor_lab {
    lagging_lab() {
        apply(replicas[0], on(replicas[0]).number.set(1, all.durable()));
        apply(replicas[0], on(replicas[0]).hits.update(increment, all.durable()));
        testing::cut(node(replicas[0]), replicas[1]);
        testing::cut(node(user), replicas[1]);
        world.run_for(10ms);
        watching[0] = reader.number.on_change([this](int now) { numbers.push_back(now); });
        watching[1] =
            reader.hits.on_change([this](const counter& now) { counts.push_back(int(now.value())); });
        world.run_for(100ms);
        world.stall_disk(machine(replicas[0]), 1s);
        apply(replicas[0], on(replicas[0]).number.set(2));
        apply(replicas[0], on(replicas[0]).hits.update(increment));
        world.run_for(100ms);
        BOOST_TEST_REQUIRE(have_seen({1, 2}));
        world.isolate(machine(replicas[0]));
        testing::heal(node(user), replicas[1]);
    }

    [[nodiscard]] bool have_seen(const std::vector<int>& values) const {
        return numbers == values && counts == values;
    }

    agent<worker>& reader = on(user);
    std::vector<int> numbers;
    std::vector<int> counts;
    std::array<subscription, 2> watching;
};

BOOST_FIXTURE_TEST_CASE(a_subscriber_gets_no_older_value_after_its_replica_has_changed, lagging_lab) {
    world.run_for(90s);
    BOOST_TEST(value_of(user, on(user).number.read()) == 1, "a new handle has read nothing");
    BOOST_TEST(have_seen({1, 2}));
    BOOST_TEST((await(user, reader.number.read(300ms)).error == errc::unavailable),
               "an event counts as a read");
    world.rejoin(machine(replicas[0]));
    testing::heal(node(replicas[0]), replicas[1]);
    world.run_for(15s);
    apply(replicas[1], on(replicas[1]).number.set(3));
    apply(replicas[1], on(replicas[1]).hits.update(increment));
    propagate();
    BOOST_TEST(have_seen({1, 2, 3}));
    BOOST_TEST(!at(user).has_said("may undo a write"));
}

BOOST_FIXTURE_TEST_CASE(a_subscriber_goes_on_once_no_replica_has_what_it_has_seen, lagging_lab) {
    restart(at(replicas[0]), net::sim::ending::lost_power);
    world.rejoin(machine(replicas[0]));
    world.run_for(90s);
    BOOST_TEST(have_seen({1, 2, 1}));
    BOOST_TEST(at(user).has_said("may undo a write"));
}

BOOST_FIXTURE_TEST_CASE(a_function_that_could_not_be_recorded_still_has_the_values_that_it_moves,
                        factor_lab) {
    std::string text(100, 'x');
    apply(user, on(user).audit.update([&text](auto entries) {
        entries.append(std::move(text));
        entries.trim(crdt::log_cursor());
    }));
    const log<std::string> entries = value_of(user, on(user).audit.read());
    BOOST_TEST_REQUIRE(entries.size() == 1U);
    BOOST_TEST(*entries.begin() == std::string(100, 'x'));
}

BOOST_FIXTURE_TEST_CASE(overlapping_updates_keep_their_order_on_a_node_that_is_no_replica, factor_lab) {
    agent<worker>& writer = on(user);
    const auto assign = [](int& number) {
        number = 9;
    };
    const auto& first = begin(user, writer.number.update(assign));
    const auto& second = begin(user, writer.number.remove());
    await([&] { return first && second; });
    BOOST_TEST((first->is_ok() && second->is_ok()));
    BOOST_TEST(!value_of(user, writer.number.find(all)));
}

BOOST_FIXTURE_TEST_CASE(the_tasks_of_a_field_may_outlive_its_agent, factor_lab) {
    for (const node_id id : {user, replicas[0]}) {
        // Each temporary is destroyed before its task begins.
        const auto number = [&] {
            return node(id).open_agent<worker>("8").number;
        };
        auto writing = number().set(5, all);
        BOOST_TEST(await(id, std::move(writing)).is_ok());
        auto reading = number().read(all);
        BOOST_TEST(value_of(id, std::move(reading)) == 5);
        auto removing = number().remove(all);
        BOOST_TEST(await(id, std::move(removing)).is_ok());
    }
}

/// replicas[1] collects its tombstones long before replicas[0] does.
struct collecting_lab : factor_lab {
    collecting_lab() {
        // The replica with the lowest id runs the closings.
        std::ranges::sort(replicas, std::greater<>());
        at(replicas[1]).options.tuning.gc = {.interval = 10ms, .search_interval = 10ms};
        restart(at(replicas[1]), net::sim::ending::lost_power);
        propagate();
    }
};

BOOST_FIXTURE_TEST_CASE(a_late_delta_does_not_bring_back_collected_increments, collecting_lab) {
    apply(replicas[0], on(replicas[0]).visits.update([](auto count) { count.increment(100); }, all));
    update_slowly(on(user).visits, increment, [&] {
        apply(replicas[1], on(replicas[1]).visits.remove());
        apply(replicas[1], on(replicas[1]).visits.update(increment));
        world.run_for(190ms);
        BOOST_TEST(value_of(replicas[0], on(replicas[0]).visits.read()).value() == 1);
    });
    for (const node_id id : replicas) {
        BOOST_TEST(value_of(id, on(id).visits.read(all)).value() == 2);
    }
}

BOOST_AUTO_TEST_CASE(a_replica_announces_no_dot_that_it_has_lent_until_the_write_arrives_or_is_overdue) {
    for (const net::nanoseconds delay : {100ms, 700ms}) {
        factor_lab lab;
        const node_id lender = lab.replicas[0];
        const object_store& store = testing::store_of(lab.on(lender).sizes);
        const auto has_announced_all = [&] {
            return store.joined_dots()->at(store.self()) == store.dots().last;
        };
        testing::cut(lab.node(lab.user), lab.replicas[1]);
        lab.world.run_for(10ms);
        int calls = 0;
        const auto grow = [&](int& size) {
            ++size;
            if (++calls == 1) {
                lab.world.clog(lab.machine(lab.user), lab.machine(lender));
            }
        };
        const auto& status = lab.begin(
            lab.user, lab.on(lab.user).sizes.update([&](auto sizes) { sizes.update("tea", grow); }));
        lab.await([&] { return calls == 1; });

        // Other cells of the shard use the same dots meanwhile.
        lab.apply(lender, lab.on(lender).tags.update(adding("brief")));
        lab.apply(lender, lab.on(lender).tags.remove());
        lab.world.run_for(delay);
        BOOST_TEST(has_announced_all() == (delay > 500ms));
        lab.world.unclog(lab.machine(lab.user), lab.machine(lender));
        lab.await([&] { return status.has_value(); });
        BOOST_TEST(to_string(*status) == "ok");
        BOOST_TEST(calls == (delay > 500ms ? 2 : 1));

        lab.world.run_for(10s);
        BOOST_TEST(has_announced_all());
        BOOST_TEST(*lab.value_of(lab.replicas[1], lab.on(lab.replicas[1]).sizes.read()).find("tea") == 1);
        BOOST_TEST(lab.copies() == 2U);
    }
}

BOOST_FIXTURE_TEST_CASE(an_open_field_drops_the_tombstones_that_its_replica_has_collected, collecting_lab) {
    testing::cut(node(user), replicas[0]);
    apply(user, on(user).scores.update([](auto scores, crdt::timestamp now) {
        scores.put("ann", 1, now);
        scores.remove("bob", now);
    }));
    BOOST_TEST(value_of(user, on(user).scores.read()).has_garbage());
    world.run_for(1s);
    BOOST_TEST(!value_of(user, on(user).scores.read()).has_garbage());
}

BOOST_FIXTURE_TEST_CASE(a_late_delta_does_not_bring_back_an_expired_value, factor_lab) {
    apply(user, on(user).brief.set(100));
    world.run_for(1950ms);
    update_slowly(on(user).brief, add_one, [&] {
        // The stall keeps the expired value from being removed.
        world.pause(machine(replicas[1]), 200ms);
        world.run_for(100ms);
        BOOST_TEST(value_of(replicas[0], on(replicas[0]).brief.read()) == 0);
    });
    BOOST_TEST(value_of(user, on(user).brief.read()) == 1);
}

BOOST_FIXTURE_TEST_CASE(a_field_that_is_removed_during_the_call_gets_no_deadline, factor_lab) {
    apply(user, on(user).number.set(1));
    begin(user, on(user).number.remove());
    BOOST_TEST(!value_of(user, on(user).number.expire_after(1s)));
    apply(user, on(user).number.set(2));
    world.run_for(1100ms);
    BOOST_TEST(value_of(user, on(user).number.read()) == 2);
}

BOOST_FIXTURE_TEST_CASE(a_replica_never_waits_for_a_node_that_is_paused, factor_lab) {
    testing::cut(node(user), replicas[1]);
    load caller;
    machine(user).here().spawn(caller.run(&on(user).hits, 100us));
    field<counter>& hits = on(replicas[0]).hits;
    for (int round = 0; round < 50; ++round) {
        world.run_for(round % 5 == 0 ? 21ms : 137us);
        if (round % 5 == 2) {
            world.pause(machine(user), 20ms);
        }
        const net::nanoseconds began = world.elapsed();
        apply(replicas[0], hits.update(increment));
        BOOST_TEST_REQUIRE((world.elapsed() - began < 100us));
    }
    stop(caller);
}

BOOST_FIXTURE_TEST_CASE(a_subscriber_misses_no_change_if_its_reads_use_a_lagging_replica, factor_lab) {
    for (const int index : {0, 1}) {
        const node_id writer = replicas[index];
        const node_id lagging = replicas[1 - index];
        testing::cut(node(user), writer);
        apply(user, on(user).number.set(-1));
        testing::heal(node(user), writer);
        propagate();
        int seen = 0;
        const subscription watching = on(user).number.on_change([&seen](int now) { seen = now; });
        world.run_for(100ms);
        world.clog(machine(writer), machine(lagging));
        apply(writer, on(writer).number.set(1));
        world.run_for(50ms);
        world.unclog(machine(writer), machine(lagging));
        world.run_for(500ms);
        BOOST_TEST(seen == 1);
    }
}

BOOST_FIXTURE_TEST_CASE(a_collected_field_continues_above_its_former_dots, factor_lab) {
    apply(user, on(user).tags.update(adding("ann")));
    set<std::string> lagging = value_of(user, on(user).tags.read());
    (void)lagging.remove_all({9, 1});
    apply(user, on(user).tags.remove());
    world.run_for(10s);
    BOOST_TEST(copies() == 0U);
    apply(user, on(user).tags.update(adding("cem")));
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
    BOOST_TEST(error_of([&] { (void)await(user, on(user).tags.update(fail)); }) == "failed");
    BOOST_TEST(value_of(writer, on(writer).tags.read()).contains("ann"));
}

BOOST_FIXTURE_TEST_CASE(any_node_lists_and_resolves_a_conflict, factor_lab) {
    apply(replicas[0], on(replicas[0]).owner.set(1));
    apply(replicas[1], on(replicas[1]).owner.set(2));
    world.run_for(100ms);
    BOOST_TEST(says(text_of(user, on(user).owner.set(3)), {"rejected", "resolve()"}));
    const std::vector<field_conflict> listed = await(others[1], node(others[1]).agents().conflicts());
    BOOST_TEST_REQUIRE(listed.size() == 1U);
    apply(others[2], node(others[2]).agents().resolve(listed[0], 0));
    BOOST_TEST(value_of(user, on(user).owner.read()) == 1);
}

BOOST_FIXTURE_TEST_CASE(a_deletion_on_a_node_that_is_no_replica_frees_the_agent, factor_lab) {
    for (node_id id = 1; id <= 5; ++id) {
        apply(id, on(id).hits.update(increment, all));
    }
    apply(user, on(user).agreed.set(1));
    apply(user, on(user).remove());
    world.run_for(12s);
    BOOST_TEST(copies() == 0U);
    BOOST_TEST(value_of(user, node(user).agents().list<worker>()).keys.empty());

    // The open handles still remember cells that the replicas have freed.
    apply(user, on(user).hits.update(increment, all));
    BOOST_TEST(value_of(others[1], on(others[1]).hits.read(total)) == 1);
}

BOOST_FIXTURE_TEST_CASE(a_node_without_a_link_to_a_replica_can_use_only_the_other_fields, factor_lab) {
    apply(user, on(user).paid.update(increment));
    testing::cut(node(user), replicas[0]);
    apply(user, on(user).hits.update(increment, all));
    testing::cut(node(user), replicas[1]);
    world.run_for(100ms);
    const result<> refused = await(user, on(user).hits.update(increment, 100ms));
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == errc::unavailable));
    BOOST_TEST((await(user, on(user).hits.read(100ms)).error == errc::unavailable));
    BOOST_TEST((await(user, on(user).snapshot(100ms)).error == errc::unavailable));
    apply(user, on(user).everywhere.set(1));
    apply(user, on(user).own_hits.update(increment));
    apply(user, on(user).agreed.remove());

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
        BOOST_TEST(lab.await(id, lab.node(id).admin().members()->leave()).reason == "");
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

BOOST_FIXTURE_TEST_CASE(a_token_names_the_updates_at_a_replica_that_the_node_has_left, factor_lab) {
    const node_id first = replicas[0];
    const node_id second = replicas[1];
    testing::cut(node(first), second);
    testing::cut(node(user), second);
    world.run_for(10ms);
    causal_token token;
    const call_options session(consistency_level::local, 1s, &token);
    apply(user, on(user).hits.update(increment, session));
    world.isolate(machine(first));
    testing::heal(node(user), second);
    world.run_for(1min);
    for (const node_id id : {user, second}) {
        BOOST_TEST((await(id, on(id).hits.read(session)).error == net::errc::timed_out));
        BOOST_TEST((await(id, on(id).hits.update(increment, session)).outcome == outcome::rejected));
    }
    apply(user, on(user).hits.update(increment));
}

[[nodiscard]] net::task<net::nanoseconds> time_to_read(field<counter>* hits, call_options session) {
    net::loop& loop = co_await net::this_loop();
    const net::monotonic_time began = loop.now();
    const auto found = co_await hits->read(session);
    BOOST_TEST(to_string(result<>(found)) == "ok");
    co_return loop.now() - began;
}

BOOST_FIXTURE_TEST_CASE(a_read_with_a_token_ends_as_soon_as_the_update_arrives, factor_lab) {
    causal_token token;
    const call_options session(consistency_level::local, 1s, &token);
    apply(replicas[0], on(replicas[0]).hits.update(increment, session));
    const net::nanoseconds waited = await(replicas[1], time_to_read(&on(replicas[1]).hits, session));
    BOOST_TEST((waited > 0us && waited < 500us), waited.count() << " ns");
}

BOOST_FIXTURE_TEST_CASE(a_read_with_a_token_waits_for_its_whole_timeout, factor_lab) {
    causal_token token;
    const call_options session(consistency_level::local, 20s, &token);
    world.isolate(machine(replicas[0]));
    apply(replicas[0], on(replicas[0]).hits.update(increment, session));
    const net::nanoseconds began = world.elapsed();
    const auto found = await(user, on(user).hits.read(session));
    BOOST_TEST(says(found.reason, {"lacks writes"}));
    BOOST_TEST((found.error == net::errc::timed_out && world.elapsed() - began >= 20s));
}

BOOST_AUTO_TEST_CASE(a_removed_node_names_its_removal) {
    factor_lab lab(false);
    const node_id gone = lab.user;
    lab.world.kill(lab.machine(gone));
    lab.world.run_for(1s);
    const node_id asked = lab.replicas[0];
    BOOST_TEST(lab.await(asked, lab.node(asked).admin().members()->remove(gone)).reason == "");
    lab.restart(lab.at(gone));
    lab.world.run_for(10s);
    BOOST_TEST((lab.await(gone, lab.on(gone).hits.read()).error == errc::banned));
    BOOST_TEST(says(lab.text_of(gone, lab.on(gone).hits.update(increment)), {"removed for good"}));
}

BOOST_AUTO_TEST_CASE(listings_deletions_deadlines_and_tokens_hold_while_shards_move) {
    factor_lab lab(false);
    const node_id user = lab.user;
    const node_id leaver = lab.replicas[0];
    std::vector<std::string> present{"/", "7", "7/", "a/b", "a/c", "b", "c", "{7}", "{}"};
    for (const std::string& id : present) {
        lab.apply(user, lab.open<worker>(user, id).number.set(1, all));
    }
    BOOST_TEST(lab.value_of(user, lab.on(user).number.expire_after(4s)));
    const net::nanoseconds deadline = lab.world.elapsed() + 4s;
    causal_token written;
    lab.apply(leaver, lab.on(leaver).number.set(2, call_options(all, 1s, &written)));

    std::optional<result<std::uint64_t>> left;
    lab.spawn(lab.at(leaver), lab.node(leaver).admin().members()->leave(), &left);
    const auto is_moving = [&] {
        return std::ranges::count(lab.on(user).number.replicas(), leaver) == 0;
    };
    lab.await(is_moving);
    while (present.back() != "7") {
        lab.apply(user, lab.open<worker>(user, present.back()).remove(all));
        present.pop_back();
        BOOST_TEST(lab.value_of(user, lab.node(user).agents().list<worker>()).keys == present);
    }
    lab.await([&] { return left.has_value(); });
    const call_options session(consistency_level::local, 1s, &written);
    BOOST_TEST(lab.value_of(user, lab.on(user).number.read(session)) == 2);
    lab.world.kill(lab.machine(leaver));

    lab.world.run_for(deadline - lab.world.elapsed() - 100ms);
    BOOST_TEST(lab.value_of(user, lab.on(user).number.read()) == 2);
    lab.world.run_for(200ms);
    BOOST_TEST(lab.value_of(user, lab.on(user).number.read()) == 0);
    lab.world.run_for(8s);
    std::size_t cells = lab.cells_on(lab.replicas[1]);
    for (const node_id id : lab.others) {
        cells += lab.cells_on(id);
    }
    BOOST_TEST(cells == 2U);
}

BOOST_FIXTURE_TEST_CASE(a_rolling_restart_of_the_replicas_fails_no_update, factor_lab) {
    int done = 0;
    for (const node_id id : replicas) {
        load clients;
        for (const node_id other : others) {
            machine(other).here().spawn(clients.run(&on(other).hits, 100us));
        }
        world.run_for(10ms);
        world.stop(machine(id));
        world.run_for(20ms);
        stop(clients);
        done += clients.done;
        propagate();
        world.start(machine(id));
        propagate();
    }
    BOOST_TEST(value_of(user, on(user).hits.read(total, all)) == done);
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
        const result<> status = lab.await(1, (lab[1].*member).set(1));
        BOOST_TEST((status.outcome == outcome::unconfirmed && status.error == errc::not_durable));
        BOOST_TEST(says(status.reason, {"factor is 3", "members is 1"}));
        BOOST_TEST(lab.value_of(1, (lab[1].*member).read()) == 1);
    }
    BOOST_TEST(lab.at(1).has_said("with_factor()"));
}

BOOST_AUTO_TEST_CASE(a_replica_whose_disk_hangs_has_its_updates_made_by_the_other) {
    factor_lab lab;
    const node_id sick = lab.replicas[0];
    lab.world.stall_disk(lab.machine(sick), 1min);
    int count = 0;
    for (const node_id id : {sick, sick, sick, lab.user, lab.user}) {
        lab.apply(id, lab.on(id).saved.update(add_one));
        BOOST_TEST(lab.value_of(id, lab.on(id).saved.read()) == ++count);
    }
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
        lab.restart(lab.at(id), net::sim::ending::lost_power);
    }
    lab.propagate();
    BOOST_TEST(says(lab.machine(1).failure(), {"worker.number", "factor=3", "factor=2", "new name"}));
    BOOST_TEST(!lab.await(2, lab.open<with_other_factor>(2).number.read(15s)));
    BOOST_TEST(lab.at(2).has_said("placement of worker.number"));

    lab.at(1).declare = lab.at(3).declare;
    lab.restart(lab.at(1), net::sim::ending::lost_power);
    BOOST_TEST(lab.value_of(1, lab[1].number.read(20s)) == 5);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::factor_tests
