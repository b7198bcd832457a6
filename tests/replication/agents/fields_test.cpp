// Fields with policies. The suites `policies`, `tiers` and `strategies` have one test for each row of the
// specification.
#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/agent.hpp>

#include "../shared_types.hpp"
#include "../telemetry/scrape.hpp"
#include "agents/exchange/schema_exchange.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <map>
#include <stdexcept>

namespace phoenix::replication::agents::field_tests {

using namespace std::chrono_literals;
using testing::error_of;
using testing::says;
using testing::state_lab;
namespace conflict = crdt::conflict;
using texts = std::vector<std::string>;

struct tuning {
    static constexpr bool is_memberwise = true;
    std::string region;
    int workers = 4;
};

constexpr policy on_two_disks =
    policy::persistent.with_durability(durability_level::replicated).with_factor(2);

[[nodiscard]] constexpr policy resolved_by(conflict_strategy chosen) {
    return policy::crdt.with_conflicts(chosen);
}

struct worker {
    field<counter> request_count{policy::request_count};
    field<tuning> settings{policy::configuration};
    field<log<std::string>> audit{policy::audit_log};
    field<std::string> last_result{policy::cache_data};
    field<std::string> page{policy::cache.with_ttl(30s)};
    field<int> cached_count{policy::cache};
    field<int> scratch{policy::local};
    field<counter> local_count{policy::local};
    field<int> sequence{policy::consensus};
    field<counter> raft_count{policy::consensus};
    field<std::string> lease{policy::consensus.with_ttl(10s)};
    field<std::string> session{policy::crdt.with_ttl(10s)};
    field<std::string> on_disk{policy::crdt.with_durability(durability_level::disk)};
    field<std::string> payment{on_two_disks.on_all_nodes()};
    field<std::string> name;
    field<set<std::string>> tags;
    field<crdt::lww_map<std::string, int>> scores;
    field<flag> is_active;
    field<set<std::string>> visitors{policy::crdt.with_ttl(10s)};
    field<std::string> draft{policy::local};
    field<crdt::lww_map<std::string, int>> jobs{policy::consensus};
};

[[nodiscard]] std::optional<std::string> check_workers(const int& workers) {
    return workers <= 64 ? std::nullopt : std::optional<std::string>("expected at most 64 workers");
}

/// The last argument of the strategy highest().
conflict::context<int> last_bids;

[[nodiscard]] conflict::strategy<int> highest() {
    return {"highest", [](const conflict::context<int>& about) {
                last_bids = about;
                const int found = std::ranges::max(about.siblings, {}, &conflict::sibling<int>::value).value;
                return found < 1000 ? conflict::outcome<int>::resolved(found, "the highest")
                                    : conflict::outcome<int>::unresolved("a bid of 1000 needs approval");
            }};
}

[[nodiscard]] conflict::strategy<std::string> door_rules() {
    return conflict::legal_transition(
        conflict::state_machine<std::string>{.transitions = {{"closed", "open"}, {"open", "closed"}}});
}

[[nodiscard]] conflict::strategy<std::string> order_rules() {
    return conflict::legal_transition<std::string>(
        {.transitions = {{"new", "paid"}, {"paid", "packed"}, {"packed", "shipped"}}});
}

struct contested {
    field<std::string> last;
    field<std::string> first{resolved_by(conflict_strategy::first_writer)};
    field<conflict::value> causal{resolved_by(conflict_strategy::vector_clock)};
    field<conflict::value> merged{resolved_by(conflict_strategy::semantic)};
    field<std::string> owner{resolved_by(conflict_strategy::manual)};
    field<int> bid{policy::crdt, highest()};
    field<int> workers{policy::crdt, conflict::configuration<int>(check_workers)};
    field<int> own_workers{policy::local, conflict::configuration<int>(check_workers)};
    field<int> agreed_workers{policy::consensus, conflict::configuration<int>(check_workers)};
    field<std::string> order{policy::crdt, order_rules()};
    field<conflict::metric> requests{policy::crdt, conflict::metrics()};
    field<std::string> door{policy::crdt, door_rules()};
    field<conflict::claims> cores{policy::crdt, conflict::resource_allocation({.available = 6})};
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
constexpr auto entries = [](const log<std::string>& all) {
    return texts(all.begin(), all.end());
};

[[nodiscard]] auto append(const char* entry) {
    return [entry](auto all) {
        all.append(entry);
    };
}

[[nodiscard]] auto put(const std::string& key, int value) {
    return [&key, value](auto all, crdt::timestamp now) {
        all.put(key, value, now);
    };
}

[[nodiscard]] auto erase(const std::string& key) {
    return [&key](auto all, crdt::timestamp now) {
        all.remove(key, now);
    };
}

struct worker_lab : state_lab<worker> {
    worker_lab() { bootstrap(); }

    [[nodiscard]] agent<worker>& on(node_id id) { return (*this)[id]; }

    void lose_all_power() {
        black_out();
        world.run_for(10ms);
    }

    void restart_all() {
        lose_all_power();
        start_machines();
    }

    /// Returns true if the work takes no time.
    [[nodiscard]] bool is_immediate(const std::function<void()>& work) {
        const net::nanoseconds began = world.elapsed();
        work();
        return world.elapsed() - began < 1ms;
    }
};

/// Nodes 1 and 2 write concurrently.
struct conflict_lab : state_lab<contested> {
    conflict_lab() { propagate(); }

    [[nodiscard]] agent<contested>& on(node_id id) { return (*this)[id]; }

    /// Unlike set(), this also works if the field's strategy merges changes.
    template <class T>
    [[nodiscard]] static net::task<testing::update_result>
    assign(field<T>& target, const std::type_identity_t<T>& next, const call_options& options = {}) {
        const auto change = [next](T& value) {
            value = next;
        };
        return detail::field_access::bound_slot(target)->definition().values.is_merged
                   ? target.update(change, options)
                   : target.set(next, options);
    }

    /// Node 2 writes later than node 1. Returns the value that all nodes read afterwards.
    template <class T>
    T race(field<T> contested::* member, const std::type_identity_t<T>& one,
           const std::type_identity_t<T>& two) {
        propagate();
        world.isolate(machine(1));
        apply(1, assign(on(1).*member, one));
        world.run_for(500ms);
        apply(2, assign(on(2).*member, two));
        world.rejoin(machine(1));
        world.run_for(10s);
        const T found = value_of(1, (on(1).*member).read());
        BOOST_TEST((value_of(2, (on(2).*member).read()) == found));
        BOOST_TEST((value_of(3, (on(3).*member).read()) == found));
        return found;
    }
};

BOOST_AUTO_TEST_SUITE(state_fields_test)

BOOST_FIXTURE_TEST_SUITE(policies, worker_lab)

BOOST_AUTO_TEST_CASE(defaults) {
    BOOST_TEST(to_string(on(1).name.declared()) == "crdt, factor 3, last_writer, memory, no TTL");
}

BOOST_AUTO_TEST_CASE(request_count) {
    BOOST_TEST(to_string(policy::request_count) == "crdt, factor 3, semantic, memory, no TTL");
    world.isolate(machine(3));
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(is_immediate([&] { apply(id, on(id).request_count.update(increment)); }));
    }
    world.rejoin(machine(3));
    propagate();
    BOOST_TEST(value_of(3, on(3).request_count.read(total)) == 3);
}

BOOST_AUTO_TEST_CASE(configuration) {
    BOOST_TEST(to_string(policy::configuration) == "consensus, factor 3, last_writer, replicated, no TTL");
    BOOST_TEST(value_of(1, on(1).settings.read()).workers == 4);
    apply(2, on(2).settings.update([](tuning& next) { next.region = "north"; }));
    restart_all();
    BOOST_TEST(value_of(3, on(3).settings.read()).region == "north");
}

BOOST_AUTO_TEST_CASE(cache_data) {
    BOOST_TEST(to_string(policy::cache_data) == "local, factor 3, last_writer, memory, TTL 300000 ms");
    apply(1, on(1).last_result.set("41"));
    world.run_for(10s);
    apply(1, on(1).last_result.set("42"));
    world.run_for(299s);
    BOOST_TEST(value_of(1, on(1).last_result.read()) == "42");
    BOOST_TEST(!value_of(2, on(2).last_result.find()));
    world.run_for(2s);
    BOOST_TEST(!value_of(1, on(1).last_result.find()));
}

BOOST_AUTO_TEST_CASE(audit_log) {
    BOOST_TEST(to_string(policy::audit_log) == "persistent, factor 3, last_writer, disk, no TTL");
    world.isolate(machine(1));
    apply(1, on(1).audit.update(append("started")));
    apply(1, on(1).audit.update(append("paid")));
    restart(at(1), net::sim::ending::lost_power);
    BOOST_TEST(value_of(1, on(1).audit.read(entries, call_options(consistency_level::local, 20s))) ==
               (texts{"started", "paid"}));
}

BOOST_AUTO_TEST_CASE(memory) {
    world.stall_disk(machine(1), 10s);
    BOOST_TEST(is_immediate([&] { apply(1, on(1).name.set("ann")); }));
}

BOOST_AUTO_TEST_CASE(disk) {
    // Node 1 would pass its writes on to a replica that it takes for healthy.
    world.isolate(machine(1));
    world.run_for(10s);
    world.stall_disk(machine(1), 2s);
    BOOST_TEST(
        says(text_of(1, on(1).on_disk.set("early", 1s)), {"unconfirmed", "worker.on_disk/7", "1 disk"}));
    apply(1, on(1).on_disk.set("kept"));
    restart(at(1), net::sim::ending::lost_power);
    BOOST_TEST(value_of(1, on(1).on_disk.read(20s)) == "kept");
}

BOOST_AUTO_TEST_CASE(replicated) {
    world.isolate(machine(3));
    BOOST_TEST(says(text_of(3, on(3).payment.set("alone", 1s)), {"unconfirmed", "2 disks", "missing 1, 2"}));
    world.stall_disk(machine(2), 2s);
    BOOST_TEST(says(text_of(1, on(1).payment.set("early", 1s)), {"unconfirmed", "missing 2, 3"}));
    apply(1, on(1).payment.set("paid"));
    lose_all_power();
    world.start(machine(2));
    BOOST_TEST(value_of(2, on(2).payment.read(20s)) == "paid");
}

BOOST_AUTO_TEST_CASE(ttl) {
    for (const auto member : {&worker::session, &worker::lease}) {
        apply(1, (on(1).*member).set("ann"));
        world.run_for(8s);
        apply(2, (on(2).*member).update([](std::string& names) { names += ", bob"; }));
        world.run_for(8s);
        BOOST_TEST(value_of(3, (on(3).*member).read()) == "ann, bob");
        world.run_for(3s);
        BOOST_TEST(!value_of(3, (on(3).*member).find()));
        apply(3, (on(3).*member).update([](std::string& names) { names += "carol"; }));
        const auto level = member == &worker::lease ? consistency_level::majority : consistency_level::all;
        BOOST_TEST(value_of(1, (on(1).*member).read(level)) == "carol");
    }
    world.run_for(60s);
    BOOST_TEST(cells_on(1) == 0U);
}

BOOST_AUTO_TEST_CASE(a_field_that_a_provisional_time_hides_is_not_started_anew) {
    apply(1, on(1).session.set("ann"));
    // The absence of a member keeps the expired field in the store.
    world.isolate(machine(3));
    world.run_for(11s);
    testing::store_of(on(1).session).deadlines().set_trust(time_trust::provisional);
    BOOST_TEST((await(1, on(1).session.set("bob")).outcome == outcome::rejected));
    // The node confirms its time again within a second.
    world.run_for(2s);
    apply(1, on(1).session.set("bob"));
}

BOOST_AUTO_TEST_CASE(counters_sets_registers_maps_and_flags) {
    apply(1, on(1).request_count.update([](auto count) { count.decrement(2); }));
    apply(1, on(1).tags.update([](auto tags) { tags.add("blue"); }));
    apply(1, on(1).name.set("ann"));
    apply(1, on(1).scores.update([](auto scores, crdt::timestamp now) { scores.put("ann", 3, now); }));
    apply(1, on(1).is_active.update([](auto active) {
        active.enable();
        active.disable();
    }));
    propagate();
    apply(2, on(2).is_active.update([](auto active) { active.enable(); }));
    apply(3, on(3).is_active.update([](auto active) { active.disable(); }));
    propagate();
    const snapshot<worker> seen = value_of(3, on(3).snapshot());
    BOOST_TEST(seen[&worker::request_count].value() == -2);
    BOOST_TEST(seen[&worker::tags].contains("blue"));
    BOOST_TEST(seen[&worker::name] == "ann");
    BOOST_TEST(seen[&worker::scores].size() == 1U);
    BOOST_TEST(seen[&worker::is_active].is_enabled());
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_FIXTURE_TEST_SUITE(tiers, worker_lab)

BOOST_AUTO_TEST_CASE(local_state) {
    apply(1, on(1).scratch.update(add_one));
    apply(1, on(1).local_count.update(increment));
    propagate();
    BOOST_TEST(value_of(1, on(1).scratch.read()) == 1);
    BOOST_TEST(value_of(1, on(1).local_count.read(total)) == 1);
    BOOST_TEST(value_of(1, open<worker>(1, "8").scratch.read()) == 0);
    BOOST_TEST(value_of(2, on(2).scratch.read()) == 0);
    BOOST_TEST(cells_on(1) == 0U);
}

BOOST_AUTO_TEST_CASE(crdt_state) {
    world.isolate(machine(1));
    apply(1, on(1).tags.update([](auto tags) { tags.add("blue"); }));
    apply(2, on(2).tags.update([](auto tags) { tags.add("red"); }));
    BOOST_TEST(value_of(1, on(1).tags.read()).size() == 1U);
    world.rejoin(machine(1));
    propagate();
    BOOST_TEST(value_of(1, on(1).tags.read()).size() == 2U);
}

BOOST_AUTO_TEST_CASE(consensus_state) {
    world.isolate(machine(3));
    apply(1, on(1).sequence.update(add_one));
    apply(2, on(2).sequence.update(add_one));
    apply(2, on(2).raft_count.update(increment));
    BOOST_TEST(!await(3, on(3).sequence.set(9)));
    BOOST_TEST(says(error_of([&] { value_of(3, on(3).sequence.read()); }), {"reading worker.sequence/7"}));
    world.rejoin(machine(3));
    propagate();
    BOOST_TEST(value_of(3, on(3).sequence.read()) == 2);
    BOOST_TEST(value_of(3, on(3).raft_count.read(total)) == 1);
}

BOOST_AUTO_TEST_CASE(persistent_state) {
    for (const node_id id : {1, 2, 3}) {
        apply(id, on(id).audit.update(append("entry")));
    }
    restart_all();
    BOOST_TEST(value_of(2, on(2).audit.read()).size() == 3U);
}

BOOST_AUTO_TEST_CASE(cache_state) {
    apply(1, on(1).page.set("old"));
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(value_of(id, on(id).page.read()) == "old");
        BOOST_TEST(is_immediate([&] { value_of(id, on(id).page.read()); }));
    }
    apply(2, on(2).page.remove());
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(!value_of(id, on(id).page.find()));
    }
    apply(3, on(3).page.set("new"));
    world.run_for(29s);
    BOOST_TEST(value_of(1, on(1).page.read()) == "new");
    world.run_for(1100ms);
    BOOST_TEST(!value_of(1, on(1).page.find()));
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_FIXTURE_TEST_SUITE(strategies, conflict_lab)

BOOST_AUTO_TEST_CASE(last_writer_wins) {
    BOOST_TEST(race(&contested::last, "early", "late") == "late");
}

BOOST_AUTO_TEST_CASE(an_update_with_a_level_is_not_skipped_for_a_stale_value) {
    const auto switch_on = [](std::string& state) {
        state = "on";
    };
    apply(1, on(1).last.set("on", consistency_level::all));
    for (const node_id id : {1, 2}) {
        world.clog(machine(id), machine(3));
        world.after(200ms, [this, id] { world.unclog(machine(id), machine(3)); });
    }
    apply(1, on(1).last.set("off", consistency_level::majority));
    apply(3, on(3).last.update(switch_on, consistency_level::all));
    BOOST_TEST(value_of(1, on(1).last.read()) == "on");
}

BOOST_AUTO_TEST_CASE(first_writer_wins) {
    BOOST_TEST(race(&contested::first, "early", "late") == "early");
    BOOST_TEST(race(&contested::first, "a later race", "later still") == "a later race");
}

BOOST_AUTO_TEST_CASE(vector_clock) {
    apply(1, assign(on(1).causal, 10));
    propagate();
    apply(2, assign(on(2).causal, 5));
    BOOST_TEST((race(&contested::causal, 6, 7) == conflict::value(8)));
}

BOOST_AUTO_TEST_CASE(semantic) {
    const auto of = [](std::string_view letters) {
        conflict::value::set all;
        for (const char each : letters) {
            all.emplace(std::string(1, each));
        }
        return conflict::value(all);
    };
    apply(3, assign(on(3).merged, of("ab")));
    BOOST_TEST((race(&contested::merged, of("a"), of("abc")) == of("ac")));
    // The next race begins at the combined value, which no node has written.
    BOOST_TEST((race(&contested::merged, of("a"), of("abc")) == of("ab")));
}

BOOST_AUTO_TEST_CASE(semantic_finds_the_ancestor_after_many_writes_on_both_sides) {
    apply(2, assign(on(2).merged, 100));
    propagate();
    world.isolate(machine(1));
    for (int count = 101; count <= 106; ++count) {
        const node_id id = 2 + count % 2;
        apply(1, assign(on(1).merged, count));
        apply(id, assign(on(id).merged, count, consistency_level::majority));
    }
    world.rejoin(machine(1));
    world.run_for(10s);
    BOOST_TEST((value_of(3, on(3).merged.read()) == conflict::value(112)));
}

BOOST_AUTO_TEST_CASE(a_call_whose_meaning_would_be_guessed_is_refused) {
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(says(text_of(id, on(id).merged.set(42)), {"rejected", "would add up", "update()"}));
    }
    const conflict::value visits(conflict::value::map{{"visits", 1}});
    BOOST_TEST(says(text_of(1, assign(on(1).merged, visits)), {"rejected", "visits", "counter_merge()"}));
    BOOST_TEST(!value_of(1, on(1).merged.find(consistency_level::all)));
}

BOOST_AUTO_TEST_CASE(manual) {
    BOOST_TEST(race(&contested::owner, "ann", "bob") == "bob");
    BOOST_TEST(says(text_of(3, on(3).owner.set("carol")), {"rejected", "resolve()"}));
    const std::vector<field_conflict> listed = await(3, node(3).agents().conflicts());
    BOOST_TEST_REQUIRE(listed.size() == 1U);
    BOOST_TEST(listed[0].field + " " + listed[0].agent == "worker.owner 7");
    BOOST_TEST(says(listed[0].writes.at(0).value, {"ann"}));
    BOOST_TEST(says(text_of(2, node(2).agents().resolve(listed[0], 2)), {"rejected", "2 writes"}));
    apply(2, node(2).agents().resolve(listed[0], 0));
    propagate();
    BOOST_TEST(value_of(1, on(1).owner.read()) == "ann");
    BOOST_TEST(await(1, node(1).agents().conflicts()).empty());
    BOOST_TEST(says(text_of(1, node(1).agents().resolve(listed[0], 1)), {"rejected", "no conflict"}));

    race(&contested::owner, "bea", "cem");
    apply(3, node(3).agents().resolve(await(3, node(3).agents().conflicts()).at(0), 1));
    BOOST_TEST(value_of(3, on(3).owner.read()) == "cem");

    race(&contested::owner, "dan", "eve");
    BOOST_TEST(says(text_of(1, on(1).owner.resolve(listed[0], "ann")), {"rejected", "has changed"}));
    const auto found = value_of(1, on(1).owner.conflict());
    BOOST_TEST(found.value().values == (texts{"dan", "eve"}));
    apply(1, on(1).owner.resolve(*found, "both"));
    BOOST_TEST(value_of(1, on(1).owner.read()) == "both");
    BOOST_TEST(race(&contested::owner, "same", "same") == "same");
    BOOST_TEST(!value_of(1, on(1).owner.conflict()));
}

BOOST_AUTO_TEST_CASE(custom) {
    BOOST_TEST(race(&contested::bid, 9, 3) == 9);
    race(&contested::bid, 1000, 3);
    BOOST_TEST(value_of(2, on(2).bid.conflict()).value().reason == "a bid of 1000 needs approval");
}

BOOST_AUTO_TEST_CASE(a_custom_strategy_gets_the_context_of_the_specification) {
    apply(3, on(3).bid.set(1));
    race(&contested::bid, 9, 3);
    BOOST_TEST(last_bids.object == "worker.bid/7");
    BOOST_TEST(last_bids.data_type + " " + last_bids.operation_type == "register set");
    BOOST_TEST(last_bids.metadata["field"] + " " + last_bids.metadata["agent"] == "worker.bid 7");
    BOOST_TEST((last_bids.ancestor == 1 && last_bids.current == 1 && !last_bids.has_unknown_past));
    BOOST_TEST_REQUIRE(last_bids.siblings.size() == 2U);
    const conflict::sibling<int>& first = last_bids.siblings.begin()[0];
    const conflict::sibling<int>& second = last_bids.siblings.begin()[1];
    BOOST_TEST((first.time < second.time && first.clock.size() == 2 && first.clock.concurrent(second.clock)));
}

BOOST_AUTO_TEST_CASE(the_initial_value_is_the_ancestor_only_if_both_sides_saw_the_removal) {
    apply(3, on(3).bid.set(100));
    propagate();
    world.isolate(machine(1));
    apply(1, on(1).bid.set(101));
    apply(2, on(2).bid.remove());
    apply(2, on(2).bid.set(1));
    world.rejoin(machine(1));
    world.run_for(10s);
    BOOST_TEST(value_of(3, on(3).bid.read()) == 101);
    BOOST_TEST((!last_bids.ancestor && last_bids.has_unknown_past));

    apply(3, on(3).bid.remove());
    race(&contested::bid, 9, 3);
    BOOST_TEST((last_bids.ancestor == 0));
}

BOOST_AUTO_TEST_CASE(the_clock_of_a_write_does_not_grow_with_restarts) {
    for (int run = 0; run < 40; ++run) {
        apply(1, on(1).bid.set(run, call_options(consistency_level::all, 60s)));
        restart(at(1), net::sim::ending::lost_power);
    }
    race(&contested::bid, 41, 42);
    BOOST_TEST(last_bids.siblings.begin()->clock.size() < 16U);
    BOOST_TEST((last_bids.ancestor == 39));
}

BOOST_AUTO_TEST_CASE(an_open_conflict_raises_an_event_and_a_metric_at_all_replicas) {
    std::array<texts, 3> seen;
    std::vector<subscription> watching;
    const auto watch_all = [&](node_id id) {
        return node(id).agents().on_conflict([&, id](const field_conflict& found) {
            seen[id - 1].push_back(found.field + "/" + found.agent + " " +
                                   std::to_string(found.writes.size()));
        });
    };
    const auto expect_open = [&](double count) {
        propagate();
        for (const node_id id : {1, 2, 3}) {
            BOOST_TEST(testing::scrape(node(id)).value("phoenix_field_conflicts") == count);
        }
    };
    texts at_latest_writer;
    watching.push_back(on(2).owner.on_change([&](const std::string& owner, const auto& event) {
        at_latest_writer.push_back(owner + (event.has_conflict ? "?" : ""));
    }));
    for (const node_id id : {1, 2, 3}) {
        watching.push_back(watch_all(id));
    }
    race(&contested::bid, 9, 3);
    race(&contested::owner, "ann", "bob");
    expect_open(1);
    const texts once{"worker.owner/7 2"};
    BOOST_TEST((seen == std::array{once, once, once}));

    // A node finds the conflict on its disk, and a late subscriber learns of it, although no agent is open.
    seen = {};
    restart(at(3), net::sim::ending::lost_power);
    watching.push_back(watch_all(3));
    watching.push_back(watch_all(1));
    expect_open(1);
    BOOST_TEST((seen == std::array{once, texts(), once}));

    apply(1, node(1).agents().resolve(await(1, node(1).agents().conflicts()).at(0), 1));
    expect_open(0);
    BOOST_TEST(at_latest_writer == (texts{"bob", "bob?", "bob"}), boost::test_tools::per_element());

    race(&contested::owner, "cem", "dan");
    BOOST_TEST(value_of(1, on(1).owner.expire_after(10s)));
    expect_open(1);
    world.run_for(10s);
    expect_open(0);
}

BOOST_AUTO_TEST_CASE(a_merged_count_that_overflows_is_a_conflict) {
    const std::int64_t large = std::int64_t(3) << 61;
    race(&contested::merged, large, large);
    BOOST_TEST(says(text_of(3, assign(on(3).merged, 1)), {"rejected", "within 64 bits"}));
    BOOST_TEST(await(3, node(3).agents().conflicts()).size() == 1U);
    apply(3, on(3).merged.resolve(value_of(3, on(3).merged.conflict()).value(), 1));
    BOOST_TEST((race(&contested::merged, 2, 3) == conflict::value(4)));
}

BOOST_AUTO_TEST_CASE(configuration_conflict) {
    BOOST_TEST(race(&contested::workers, 8, 9) == 9);
    BOOST_TEST(says(text_of(1, on(1).workers.set(99)), {"rejected", "at most 64 workers"}));
    BOOST_TEST(value_of(1, on(1).workers.read()) == 9);
}

BOOST_AUTO_TEST_CASE(validators_judge_the_writes_in_all_tiers) {
    bootstrap();
    for (const auto member : {&contested::workers, &contested::own_workers, &contested::agreed_workers}) {
        apply(1, (on(1).*member).set(64));
        BOOST_TEST(says(text_of(1, (on(1).*member).update(add_one)), {"rejected", "at most 64 workers"}));
        BOOST_TEST(says(text_of(1, (on(1).*member).set(65)), {"rejected", "at most 64 workers"}));
        BOOST_TEST(value_of(1, (on(1).*member).read()) == 64);
    }
}

BOOST_AUTO_TEST_CASE(metrics_conflict) {
    using count = conflict::metric_counter;
    apply(3, assign(on(3).requests, count{10}));
    BOOST_TEST((race(&contested::requests, count{13}, count{14}) == conflict::metric(count{17})));
}

BOOST_AUTO_TEST_CASE(state_machine_conflict) {
    apply(1, on(1).door.set("closed"));
    BOOST_TEST(says(text_of(2, on(2).door.set("melted")), {"rejected", "a state of the machine"}));
    BOOST_TEST(race(&contested::door, "open", "open") == "open");
}

BOOST_AUTO_TEST_CASE(an_order_never_goes_back) {
    apply(2, on(2).order.set("new"));
    BOOST_TEST(says(text_of(2, on(2).order.set("packed")), {"rejected", "found none to \"packed\""}));
    propagate();
    world.isolate(machine(1));
    for (const char* const step : {"paid", "packed", "shipped"}) {
        apply(1, on(1).order.set(step));
    }
    apply(2, on(2).order.set("paid"));
    world.rejoin(machine(1));
    world.run_for(10s);
    BOOST_TEST(value_of(3, on(3).order.read()) == "shipped");
}

BOOST_AUTO_TEST_CASE(resource_conflict) {
    const conflict::claims granted = race(&contested::cores, {{{"web", 6}}}, {{{"batch", 3}}});
    BOOST_TEST((granted == conflict::claims{{{"web", 4}, {"batch", 2}}}));
    const conflict::claims greedy{{{"web", 104}}};
    BOOST_TEST(says(text_of(1, assign(on(1).cores, greedy)), {"rejected", "at most 6 units"}));
}

BOOST_AUTO_TEST_CASE(a_standing_claim_is_not_doubled) {
    const conflict::claims standing{{{"db", 2}}};
    apply(3, assign(on(3).cores, standing));
    BOOST_TEST(to_string(race(&contested::cores, {{{"db", 2}, {"web", 1}}}, {{{"db", 2}, {"batch", 1}}})) ==
               "batch 1, db 2, web 1");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_FIXTURE_TEST_SUITE(calls, worker_lab)

BOOST_AUTO_TEST_CASE(a_call_can_ask_for_more_but_not_for_less) {
    world.isolate(machine(3));
    apply(1, on(1).name.set("ann", consistency_level::majority));
    BOOST_TEST(says(text_of(1, on(1).name.set("bob", call_options(consistency_level::all, 1s))),
                    {"unconfirmed", "missing 3"}));
    BOOST_TEST(says(error_of([&] { (void)await(1, on(1).sequence.set(1, consistency_level::all)); }),
                    {"a majority of the voters"}));
    BOOST_TEST(says(text_of(3, on(3).payment.set("x", call_options(consistency_level::nodes(1), 1s))),
                    {"unconfirmed", "2 disks"}));
    BOOST_TEST(says(error_of([&] { value_of(3, on(3).name.read(consistency_level::majority)); }),
                    {"level not met"}));
    BOOST_TEST(says(error_of([&] { (void)await(1, on(1).scratch.set(1, consistency_level::majority)); }),
                    {"no consistency levels"}));
    BOOST_TEST(value_of(1, on(1).scratch.read()) == 0);
    world.rejoin(machine(3));
    apply(1, on(1).sequence.set(2, consistency_level::majority.durable()));
}

net::task<> count_for_a_second(field<int>* number, int* done) {
    net::loop& here = co_await net::this_loop();
    for (const net::monotonic_time end = here.now() + 1s; here.now() < end;) {
        const result<> result = co_await number->update(add_one);
        BOOST_TEST_REQUIRE(to_string(result) == "ok");
        ++*done;
        co_await net::sleep_for(100us);
    }
}

BOOST_AUTO_TEST_CASE(concurrent_updates_are_atomic_and_no_node_starves) {
    for (const auto member : {&worker::sequence, &worker::cached_count}) {
        std::array<int, 3> done{};
        for (const node_id id : {1, 1, 2, 3}) {
            machine(id).here().spawn(count_for_a_second(&(on(id).*member), &done[id - 1]));
        }
        world.run_for(7s);
        BOOST_TEST(value_of(2, (on(2).*member).read()) == done[0] + done[1] + done[2]);
        if (member == &worker::sequence) {
            BOOST_TEST(std::ranges::min(done) * 4 > std::ranges::max(done));
        }
    }
}

net::task<> count_up_to(field<int>* number, int count, int* done) {
    while (*done < count) {
        const result<> result = co_await number->update(add_one);
        *done += result ? 1 : 0;
    }
}

BOOST_AUTO_TEST_CASE(a_busy_leader_does_not_starve_a_distant_follower) {
    net::sim::plan plan;
    plan.latency = 150ms;
    std::array<int, 2> done{};
    state_lab<worker> far(3, plan);
    far.world.run_for(5s);
    far.bootstrap();
    far.world.run_for(10s);
    far.machine(1).here().spawn(count_up_to(&far[1].sequence, 40, &done[0]));
    far.machine(2).here().spawn(count_up_to(&far[2].sequence, 5, &done[1]));
    far.world.run_for(10s);
    BOOST_TEST(done[0] < 40);
    BOOST_TEST(done[1] == 5);
    BOOST_TEST(far.world.run_until([&] { return done[0] == 40 && done[1] == 5; }, 60s));
}

BOOST_AUTO_TEST_CASE(a_function_is_not_blamed_for_an_outdated_value) {
    const auto take_one = [](int& stock) {
        if (stock-- == 0) {
            throw std::out_of_range("sold out");
        }
    };
    world.clog(machine(1), machine(3));
    apply(1, on(1).sequence.set(1));
    world.after(50ms, [&] { world.unclog(machine(1), machine(3)); });
    apply(3, on(3).sequence.update(take_one));
    BOOST_TEST(error_of([&] { (void)await(3, on(3).sequence.update(take_one)); }) == "sold out");
    BOOST_TEST(value_of(1, on(1).sequence.read()) == 0);
}

BOOST_AUTO_TEST_CASE(the_changes_before_an_exception_expire_too) {
    const auto add_and_fail = [](auto names) {
        names.add("ann");
        throw std::runtime_error("failed");
    };
    BOOST_TEST(error_of([&] { (void)await(1, on(1).visitors.update(add_and_fail)); }) == "failed");
    BOOST_TEST(value_of(1, on(1).visitors.read()).size() == 1U);
    world.run_for(11s);
    BOOST_TEST(value_of(1, on(1).visitors.read()).size() == 0U);
}

BOOST_AUTO_TEST_CASE(the_later_commit_wins_in_a_consensus_map_even_if_the_clocks_were_set_back) {
    const std::string job = "job";
    apply(1, on(1).jobs.update(put(job, 1)));
    for (const node_id id : {1, 2, 3}) {
        world.jump_clock(machine(id), -30s);
    }
    restart_all();
    apply(2, on(2).jobs.update(put(job, 2)));
    BOOST_TEST(*value_of(2, on(2).jobs.read()).find(job) == 2);
}

BOOST_AUTO_TEST_CASE(removed_keys_do_not_fill_a_consensus_map) {
    for (const char letter : {'a', 'b', 'c'}) {
        const std::string job(200'000, letter);
        apply(1, on(1).jobs.update(put(job, 1)));
        apply(2, on(2).jobs.update(erase(job)));
    }
    BOOST_TEST(value_of(3, on(3).jobs.read()).empty());
}

BOOST_AUTO_TEST_CASE(a_snapshot_covers_all_tiers_and_does_not_change) {
    apply(1, on(1).scratch.set(1));
    apply(1, on(1).sequence.set(2));
    apply(1, on(1).page.set("page"));
    BOOST_TEST(value_of(1, on(1).page.read()) == "page");
    apply(1, on(1).name.set("ann"));
    world.isolate(machine(1));
    const snapshot<worker> seen = value_of(1, on(1).snapshot());
    apply(1, on(1).name.set("bob"));
    BOOST_TEST(seen[&worker::scratch] == 1);
    BOOST_TEST(seen[&worker::sequence] == 2);
    BOOST_TEST(seen[&worker::page] == "page");
    BOOST_TEST(seen[&worker::name] == "ann");
    BOOST_TEST(seen[&worker::audit].empty());
}

BOOST_AUTO_TEST_CASE(a_computed_value_is_cached_until_its_source_changes) {
    for (const auto member : {&worker::name, &worker::session, &worker::lease, &worker::page}) {
        int calls = 0;
        auto size = (on(1).*member).computed([&](const std::string& text) { return ++calls, text.size(); });
        apply(2, (on(2).*member).set("ann"));
        propagate();
        BOOST_TEST(value_of(1, size.read()) == 3U);
        apply(1, on(1).tags.update([](auto tags) { tags.add("other"); }));
        BOOST_TEST(value_of(1, size.read()) == 3U);
        BOOST_TEST(calls == 1);
        apply(2, (on(2).*member).set("carol"));
        propagate();
        BOOST_TEST(value_of(1, size.read()) == 5U);
        world.run_for(30s);
        BOOST_TEST(value_of(1, size.read()) == (member == &worker::name ? 5U : 0U));
    }
}

BOOST_AUTO_TEST_CASE(a_full_cache_evicts_the_least_recently_read_result) {
    using options = computed_cache_options;
    for (const options limits : {options::lru(2), options::size_based(2500)}) {
        computed_cache cache(machine(1).here(), limits);
        std::string calls;
        std::vector<computed<std::string, std::string>> values;
        for (const char name : {'a', 'b', 'c'}) {
            const auto compute = [&calls, name](const std::string&) {
                return calls += name, std::string(1000, name);
            };
            values.push_back(on(1).name.computed(compute, cache));
        }
        for (const char name : std::string("abacab")) {
            BOOST_TEST(value_of(1, values.at(static_cast<std::size_t>(name - 'a')).read()) ==
                       std::string(1000, name));
        }
        BOOST_TEST(calls == "abcb");
        BOOST_TEST(cache.bytes() == 2 * (1000 + sizeof(std::string)));
        values.clear();
        BOOST_TEST(cache.size() + cache.bytes() == 0U);
    }
}

BOOST_AUTO_TEST_CASE(a_result_that_exceeds_the_cache_is_returned_and_evicts_nothing) {
    computed_cache cache(machine(1).here(), computed_cache_options::size_based(100));
    auto small = on(1).scratch.computed([](int) { return std::size_t{100}; }, cache, std::identity());
    auto large = on(1).scratch.computed([](int) { return std::size_t{101}; }, cache, std::identity());
    BOOST_TEST(value_of(1, small.read()) == 100U);
    BOOST_TEST(value_of(1, large.read()) == 101U);
    BOOST_TEST(cache.bytes() == 100U);
    const std::map<int, std::optional<texts>> nested{
        {1, texts{std::string(500, 'x'), std::string(500, 'y')}}};
    BOOST_TEST(estimated_size()(nested) > 1000U);
    BOOST_TEST(says(error_of([] { computed_cache_options::lru(0).validate(); }), {"entries_max"}));
}

BOOST_AUTO_TEST_CASE(a_timed_cache_frees_results_without_a_read) {
    computed_cache cache(machine(1).here(), computed_cache_options::time_based(5s));
    int calls = 0;
    const auto count = [&](int) {
        return ++calls;
    };
    auto early = on(1).scratch.computed(count, cache);
    auto late = on(1).scratch.computed(count, cache);
    BOOST_TEST(value_of(1, early.read()) == 1);
    world.run_for(3s);
    BOOST_TEST(value_of(1, late.read()) == 2);
    BOOST_TEST(value_of(1, early.read()) == 1);
    world.run_for(3s);
    BOOST_TEST(cache.size() == 1U);
    world.run_for(3s);
    BOOST_TEST(cache.size() == 0U);
    BOOST_TEST(value_of(1, early.read()) == 3);
}

BOOST_AUTO_TEST_CASE(no_strategy_returns_a_stale_result) {
    using options = computed_cache_options;
    for (const options limits : {options::lru(), options::time_based(1h), options::size_based(1000)}) {
        computed_cache cache(machine(1).here(), limits);
        for (const auto member : {&worker::name, &worker::lease, &worker::page}) {
            auto copy = (on(1).*member).computed(std::identity(), cache);
            for (const char* const text : {"ann", "bob"}) {
                apply(2, (on(2).*member).set(text));
                world.run_for(100ms);
                BOOST_TEST(value_of(1, copy.read()) == text);
                BOOST_TEST(cache.size() == 1U);
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(the_replicas_of_a_field_follow_its_tier) {
    using ids = std::vector<node_id>;
    BOOST_TEST((on(2).name.replicas() == ids{1, 2, 3}));
    BOOST_TEST((on(2).sequence.replicas() == ids{1, 2, 3}));
    BOOST_TEST(on(2).page.replicas().size() == 1U);
    BOOST_TEST((on(2).page.replicas() == on(3).page.replicas()));
    BOOST_TEST((on(2).draft.replicas() == ids{2}));
}

BOOST_AUTO_TEST_SUITE_END()

// --- Declarations.

struct first_release {
    field<int> limit;
    field<int> size;
    field<counter> hits;
    field<std::string> name;
    field<int> bid{policy::crdt, highest()};
    field<counter> errors{policy::consensus.with_factor(2)};
};

/// The handshake cannot check a class with an encoding of its own.
struct own_string : std::string {
    using std::string::string;

    void write(crdt::byte_writer& out) const { out.write_string(*this); }

    [[nodiscard]] static own_string read(crdt::byte_reader& in) { return own_string(in.read_string()); }
};

struct second_release {
    field<std::string> name;
    field<int> limit{policy::crdt.with_durability(durability_level::disk)};
    field<own_string> size;
    field<counter> hits;
    field<flag> is_new;
    field<int> bid{policy::crdt, conflict::configuration<int>(check_workers)};
    field<own_string> errors{policy::consensus.with_factor(2)};
    field<int> private_note{policy::local};
};

struct configured_at_run_time {
    field<int> limit{runtime_policy(policy::local.with_durability(durability_level::disk))};
};

void upgrade(testing::any_state_lab& lab, node_id id) {
    lab.at(id).declare = [](schema& kinds) {
        kinds.add<second_release>("worker");
    };
    lab.restart(lab.at(id), net::sim::ending::lost_power);
    lab.propagate();
}

BOOST_AUTO_TEST_CASE(different_declarations_are_errors_on_both_sides_and_harm_no_other_field) {
    state_lab<first_release> lab;
    lab.bootstrap();
    lab.apply(1, lab[1].limit.set(5, consistency_level::all));
    lab.apply(1, lab[1].size.set(6, consistency_level::all));
    lab.apply(1, lab[1].errors.update(increment));
    upgrade(lab, 3);
    auto& newer = lab.open<second_release>(3);
    BOOST_TEST(says(lab.text_of(1, lab[1].limit.set(1)), {"rejected", "node 3", "memory", "disk"}));
    BOOST_TEST(says(lab.text_of(3, newer.limit.set(1)), {"rejected", "node 1", "memory", "disk"}));
    BOOST_TEST(says(lab.text_of(1, lab[1].size.set(1)), {"rejected", "int32", "string"}));
    BOOST_TEST(
        says(error_of([&] { lab.value_of(3, newer.size.read()); }), {"worker.size/7", "another type"}));
    BOOST_TEST(
        says(error_of([&] { lab.value_of(3, newer.errors.read()); }), {"worker.errors/7", "another type"}));
    BOOST_TEST(says(lab.text_of(1, lab[1].bid.set(1)), {"rejected", "strategy highest", "same declaration"}));
    BOOST_TEST(
        says(lab.text_of(3, newer.is_new.update([](auto on) { on.enable(); })), {"rejected", "node 1"}));
    for (const node_id id : {1, 3}) {
        BOOST_TEST(lab.at(id).has_said("worker.is_new"));
        BOOST_TEST(lab.node(id).agents().disputes().size() == (id == 3 ? 10U : 5U));
    }
    lab.apply(3, newer.private_note.set(1));
    lab.apply(3, newer.name.set("ann", consistency_level::all));
    lab.apply(1, lab[1].hits.update(increment, consistency_level::all));
    BOOST_TEST(lab.value_of(1, lab[1].name.read()) == "ann");

    upgrade(lab, 1);
    upgrade(lab, 2);
    BOOST_TEST(lab.value_of(3, newer.limit.read()) == 5);
    BOOST_TEST(says(lab.text_of(3, newer.size.update([](std::string& text) { text += "!"; })),
                    {"rejected", "set() replaces"}));
    lab.apply(3, newer.size.set("six"));
    lab.apply(3, newer.is_new.update([](auto on) { on.enable(); }));
}

BOOST_AUTO_TEST_CASE(errors_at_the_start_name_the_field) {
    BOOST_TEST(says(error_of([] { schema().add<configured_at_run_time>("worker"); }),
                    {"worker.limit", "use policy::persistent"}));
    net::loop here;
    node_options options = testing::test_cluster::options(1);
    options.listen = {};
    const auto start = [&] {
        const replication::node self(here, options, schema().add<worker>("worker"));
    };
    BOOST_TEST(says(error_of(start), {"worker.settings", "node_options::directory"}));
    options.directory = "unused";
    options.members = {1, 2};
    BOOST_TEST(error_of(start) == "no error");

    replication::node self(here, options, schema().add<first_release>("worker"));
    BOOST_TEST(says(error_of([&] { (void)self.open_agent<worker>("7"); }), {"schema::add"}));
    BOOST_TEST(says(error_of([&] { (void)self.open_agent<first_release>(""); }), {"1 to 256 bytes"}));
    BOOST_TEST(says(error_of([] { (void)first_release().limit.read(); }), {"node::open_agent()"}));
    BOOST_TEST(says(error_of([] { schema().add<first_release>("a.b"); }), {"letters"}));
    BOOST_TEST(says(error_of([] { schema().add<first_release>("a").add<first_release>("b"); }), {"once"}));
}

BOOST_AUTO_TEST_CASE(a_missing_group_answers_nothing_and_all_nodes_may_found_it_at_once) {
    state_lab<worker> lab;
    BOOST_TEST(says(lab.text_of(1, lab[1].sequence.set(1)), {"rejected", "bootstrap()"}));
    BOOST_TEST(says(to_string(lab.await(1, lab[1].snapshot())), {"rejected", "bootstrap()"}));
    for (const node_id id : {1, 2, 3}) {
        lab.machine(id).here().spawn(lab.node(id).admin().bootstrap());
    }
    lab.propagate();
    lab.apply(2, lab[2].sequence.set(1));
    BOOST_TEST(lab.value_of(3, lab[3].sequence.read()) == 1);
}

BOOST_AUTO_TEST_CASE(a_node_without_links_is_not_advised_to_found_a_second_group) {
    state_lab<worker> lab;
    lab.at(3).options.secret = "another secret of some length";
    BOOST_TEST(says(lab.text_of(3, lab[3].sequence.set(1)), {"rejected", "no link to a peer"}));
}

BOOST_AUTO_TEST_CASE(nodes_beyond_the_replication_factor_use_the_group_without_voting) {
    state_lab<worker> lab(5);
    lab.bootstrap();
    BOOST_TEST(lab.node(5).agents().group().status().members.voters.size() == 3U);
    lab.apply(5, lab[5].sequence.set(1));
    BOOST_TEST(lab.value_of(4, lab[4].sequence.read()) == 1);
}

struct tree {
    static constexpr bool is_memberwise = true;
    tier label = tier::local;
    std::vector<tree> children;
};

// These names are stored and sent, so they must be the same for all compilers and releases.
BOOST_AUTO_TEST_CASE(names_do_not_depend_on_the_compiler) {
    struct of_a_function {
        field<int> größe;
    };

    struct renamed {};

    BOOST_TEST((detail::member_name<worker, 1>()) == "settings");
    BOOST_TEST((detail::member_name<of_a_function, 0>()) == "größe");
    BOOST_TEST(replication::detail::number_name('\x90') == "144");
    BOOST_TEST(detail::type_name<renamed>() == "renamed");
    BOOST_TEST(detail::type_name<counter>() == "counter");
    BOOST_TEST(detail::type_name<flag>() == "enable_wins_flag");
    BOOST_TEST(detail::type_name<set<std::string>>() == "set<string>");
    BOOST_TEST(detail::type_name<log<tuning>>() == "append_log<tuning>");
    BOOST_TEST(detail::type_name<tree>() == "tree");
    BOOST_TEST((detail::type_name<crdt::lww_map<std::string, long>>()) == "lww_map<string,int64,0>");
    BOOST_TEST((detail::type_name<std::map<unsigned, std::vector<double>>>()) ==
               "std::map<uint32,vector<float64>>");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::field_tests
