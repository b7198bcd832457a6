// Subscriptions to all agents of a struct, and cursors in their logs.
#include "../../net/heap_in_use.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>

namespace phoenix::replication::agents::supervisor_tests {

using namespace std::chrono_literals;
using agents::log;

struct crew_state {
    field<int> placed{policy::crdt.with_factor(1).with_ttl(30s)};
    field<int> saved{policy::persistent.with_factor(2).with_ttl(30s)};
    field<int> everywhere{policy::crdt.on_all_nodes().with_ttl(30s)};
    field<int> agreed{policy::consensus.with_ttl(30s)};
    field<log<int>> inbox{policy::persistent.on_all_nodes()};
    field<log<int>> minutes{policy::consensus};
    field<log<int>> notes{policy::local.with_ttl(1s)};
    field<log<int>> history{policy::crdt.with_factor(2)};
};

[[nodiscard]] auto appending(int number) {
    return [number](auto entries) {
        entries.append(number);
    };
}

struct crew_lab : testing::state_lab<crew_state> {
    crew_lab() {
        for (node_id id = 1; id <= 3; ++id) {
            at(id).options.tuning.raft.snapshot_after_entries = 20;
            at(id).options.tuning.raft_group.trailing_entries = 5;
        }
        bootstrap();
    }

    [[nodiscard]] agent<crew_state>& on(node_id id, const std::string& name = "7") {
        return open<crew_state>(id, name);
    }

    [[nodiscard]] subscription watch(node_id id, const std::string& prefix = "") {
        const auto record = [this](const agent_event& event) {
            const std::array kinds{"added ", "changed ", "removed ", "expired "};
            events += kinds.at(static_cast<std::size_t>(event.kind)) + std::string(event.agent) +
                      (event.has_value ? " +" : " -") + std::string(event.field.substr(7)) + "; ";
        };
        return node(id).agents().on_change_prefix<crew_state>(prefix, record,
                                                              [this] { events += "loaded; "; });
    }

    [[nodiscard]] std::string events_after(net::nanoseconds time) {
        world.run_for(time);
        return std::exchange(events, "");
    }

    std::string events;
};

BOOST_AUTO_TEST_SUITE(supervisor_test)

BOOST_FIXTURE_TEST_CASE(present_new_changed_removed_and_expired_agents_are_reported_in_each_shared_tier,
                        crew_lab) {
    for (const auto& [member, name] :
         {std::pair(&crew_state::placed, "placed; "), std::pair(&crew_state::saved, "saved; "),
          std::pair(&crew_state::everywhere, "everywhere; "), std::pair(&crew_state::agreed, "agreed; ")}) {
        const std::string field = name;
        const node_id watcher = (on(1).*member).replicas().at(0) == 3 ? 2 : 3;
        apply(1, (on(1).*member).set(1));
        world.run_for(100ms);
        const subscription watching = watch(watcher);
        BOOST_TEST(events_after(1s) == "added 7 +" + field + "loaded; ");
        apply(1, (on(1, "8").*member).set(1));
        BOOST_TEST(events_after(100ms) == "added 8 +" + field);
        apply(1, (on(1).*member).set(2));
        apply(watcher, on(watcher).notes.update(appending(1)));
        BOOST_TEST(events_after(100ms) == "changed 7 +" + field);
        apply(1, on(1).remove());
        BOOST_TEST(events_after(28s) == "removed 7 -" + field);
        BOOST_TEST(events_after(3s) == "expired 8 -" + field);
    }
}

BOOST_FIXTURE_TEST_CASE(a_prefix_selects_the_agents_by_their_ids, crew_lab) {
    const subscription watching = watch(3, "eu/");
    BOOST_TEST(events_after(1s) == "loaded; ");
    for (const auto member : {&crew_state::placed, &crew_state::everywhere, &crew_state::agreed}) {
        apply(1, (on(1, "us/1").*member).set(1));
        BOOST_TEST(events_after(100ms) == "");
        apply(1, (on(1, "eu/1").*member).set(1));
        BOOST_TEST(events_after(100ms).contains(" eu/1 +"));
    }
}

BOOST_FIXTURE_TEST_CASE(an_agent_lasts_from_its_first_field_to_its_last, crew_lab) {
    const subscription watching = watch(3);
    BOOST_TEST(events_after(1s) == "loaded; ");
    apply(1, on(1).inbox.update(appending(1)));
    BOOST_TEST(events_after(100ms) == "added 7 +inbox; ");
    apply(1, on(1).minutes.update(appending(1)));
    BOOST_TEST(events_after(100ms) == "changed 7 +minutes; ");
    apply(1, on(1).inbox.update([](auto entries) {
        entries.append(2);
        entries.trim(1);
    }));
    BOOST_TEST(events_after(20s) == "changed 7 +inbox; ");
    apply(1, on(1).inbox.remove());
    BOOST_TEST(events_after(100ms) == "changed 7 -inbox; ");
    apply(1, on(1).minutes.remove());
    BOOST_TEST(events_after(20s) == "removed 7 -minutes; ");
}

BOOST_FIXTURE_TEST_CASE(a_node_that_was_cut_off_reports_only_the_differences, crew_lab) {
    std::array<std::string, 2> elsewhere;
    int number = 100;
    for (std::string& name : elsewhere) {
        do {
            name = std::to_string(++number);
            BOOST_TEST_REQUIRE(number < 200);
        } while (std::ranges::count(on(1, name).history.replicas(), node_id(3)) > 0);
        apply(1, on(1, name).history.update(appending(1)));
    }
    for (const char* const name : {"busy", "gone", "quiet"}) {
        apply(1, on(1, name).minutes.update(appending(1)));
    }
    propagate();
    const subscription watching = watch(3);
    BOOST_TEST(events_after(1s).ends_with("loaded; "));
    world.isolate(machine(3));
    world.run_for(15s);
    apply(1, on(1, elsewhere[0]).history.remove());
    apply(1, on(1, "gone").minutes.remove());
    for (int entry = 0; entry < 80; ++entry) {
        // The last updates change nothing, so that all changes are in the snapshot.
        apply(1, entry < 40 ? on(1, "busy").minutes.update(appending(entry))
                            : on(1, "busy").minutes.update([](auto /*entries*/) {}));
    }
    BOOST_TEST(events_after(15s) == "");
    world.rejoin(machine(3));
    const std::string found = events_after(15s);
    BOOST_TEST(testing::says(found, {"changed busy +minutes; ", "removed gone -minutes; ",
                                     "removed " + elsewhere[0] + " -history; "}));
    BOOST_TEST(std::ranges::count(found, ';') == 3, found);
    BOOST_TEST(node(3).agents().group().status().counters.snapshots_installed > 0U);
}

BOOST_FIXTURE_TEST_CASE(a_restarted_node_has_loaded_only_with_all_agents, crew_lab) {
    apply(1, on(1, "a").inbox.update(appending(1)));
    apply(1, on(1, "b").minutes.update(appending(1)));
    propagate();
    world.kill(machine(3));
    apply(1, on(1, "c").inbox.update(appending(1)));
    world.start(machine(3));
    const subscription watching = watch(3);
    const std::string found = events_after(15s);
    BOOST_TEST(testing::says(found, {"added a +inbox; ", "added b +minutes; ", "added c +inbox; "}));
    BOOST_TEST(found.ends_with("loaded; "), found);
}

BOOST_FIXTURE_TEST_CASE(a_supervisor_may_throw_or_end_its_subscription_and_reads_with_the_token, crew_lab) {
    for (const char* const name : {"a", "b", "c"}) {
        apply(1, on(1, name).agreed.set(1));
    }
    int calls = 0;
    subscription brief = node(1).agents().on_change_prefix<crew_state>("", [&](const agent_event&) {
        if (++calls == 2) {
            brief.end();
        }
        throw std::runtime_error("a faulty supervisor");
    });
    propagate();
    BOOST_TEST((calls == 2 && at(1).has_said("a faulty supervisor")));

    causal_token token;
    const subscription watching = node(3).agents().on_change_prefix<crew_state>(
        "", [&](const agent_event& event) { token = event.token; });
    propagate();
    apply(1, on(1).saved.set(4));
    propagate();
    BOOST_TEST((token != causal_token()));
    BOOST_TEST(value_of(3, on(3).saved.read(call_options(consistency_level::local, 1s, &token))) == 4);
}

struct plain_state {
    field<log<int>> inbox{policy::crdt.on_all_nodes()};
};

BOOST_AUTO_TEST_CASE(a_watch_of_ordinary_cells_waits_for_its_node_and_shares_its_patches) {
    testing::state_lab<plain_state> lab(2);
    lab.apply(1, lab[1].inbox.update(appending(1)));
    lab.world.kill(lab.machine(2));
    lab.apply(1, lab.open<plain_state>(1, "8").inbox.update(appending(1)));
    lab.world.clog(lab.machine(1), lab.machine(2));
    lab.world.start(lab.machine(2));
    std::set<std::string> agents;
    std::size_t loaded = 0;
    const subscription all = lab.node(2).agents().on_change_prefix<plain_state>(
        "", [&](const agent_event& event) { agents.emplace(event.agent); }, [&] { loaded = agents.size(); });
    lab.world.run_for(1s);
    lab.world.unclog(lab.machine(1), lab.machine(2));
    lab.propagate();
    BOOST_TEST(loaded == 2U);

    std::size_t size = 0;
    const subscription one = lab[2].inbox.on_change([&](const log<int>& entries) { size = entries.size(); });
    lab.propagate();
    // A repair replaces the cell in this way.
    object_store& store = testing::store_of(lab[2].inbox);
    const stored_object& cell = *detail::field_access::bound_slot(lab[2].inbox)->find_cell()->object();
    crdt::byte_writer state;
    cell.write_state(state);
    store.restore(cell.type().id(), "worker.inbox/7", state.bytes());
    lab.apply(1, lab[1].inbox.update(appending(2)));
    lab.propagate();
    BOOST_TEST(size == 2U);
}

struct light_state {
    field<counter> requests;
    field<std::string> name;
};

struct private_state {
    field<int> draft{policy::local};
};

BOOST_AUTO_TEST_CASE(a_watched_agent_takes_little_memory) {
    constexpr std::size_t count = 15000;
    testing::any_state_lab lab(
        1, [](schema& kinds) { kinds.add<light_state>("light").add<private_state>("own"); });
    replication::node& node = lab.node(1);
    for (std::size_t number = 0; number < count; ++number) {
        agent<light_state> added = node.open_agent<light_state>("agent-" + std::to_string(number));
        lab.apply(1, added.requests.update([](auto total) { total.increment(); }));
        lab.apply(1, added.name.set("ann"));
    }
    lab.world.run_for(20s);
    const std::size_t before = net::testing::heap_in_use_bytes();
    std::size_t added = 0;
    const subscription watching = node.agents().on_change_prefix<light_state>(
        "", [&](const agent_event& event) { added += event.kind == change_kind::added ? 1 : 0; });
    lab.world.run_for(20s);
    BOOST_TEST(added == count);
    const std::size_t after = net::testing::heap_in_use_bytes();
    BOOST_TEST_MESSAGE("bytes for each agent: " << (after - before) / count);
    BOOST_TEST(after <= before + count * 1000);
    BOOST_TEST(
        testing::says(testing::error_of([&] { (void)node.agents().on_change_prefix<private_state>("", {}); }),
                      {"expected a field in the tier"}));
}

BOOST_FIXTURE_TEST_CASE(a_cursor_outlasts_the_removal_of_a_log_in_each_tier, crew_lab) {
    for (const auto member :
         {&crew_state::inbox, &crew_state::minutes, &crew_state::notes, &crew_state::history}) {
        auto& entries = on(1).*member;
        BOOST_TEST_INFO_SCOPE(to_string(entries.declared()));
        crdt::log_cursor cursor;
        for (int number = 1; number <= 4; ++number) {
            apply(1, entries.update(appending(number)));
            const auto page =
                value_of(1, entries.read([&](const log<int>& all) { return all.since(cursor); }));
            BOOST_TEST((page.entries == std::vector{number} && !page.has_gap), number);
            cursor = page.next;
            if (number == 1) {
                apply(1, entries.remove());
            } else if (number == 2) {
                apply(1, entries.update([&](auto all) { all.trim(cursor); }));
            }
            world.run_for(15s);
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::supervisor_tests
