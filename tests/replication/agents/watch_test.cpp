// Subscriptions to fields of every tier, and to the leader of their group.
#include "../event_log.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::agents::watch_tests {

using namespace std::chrono_literals;

struct watched_state {
    field<int> scratch{policy::local.with_ttl(10s)};
    field<int> shared{policy::crdt.with_ttl(10s)};
    field<int> saved{policy::persistent.with_ttl(10s)};
    field<int> agreed{policy::consensus.with_ttl(10s)};
    field<int> cached{policy::cache.with_ttl(10s)};
    field<set<std::string>> scratch_set{policy::local.with_ttl(10s)};
    field<set<std::string>> shared_set{policy::crdt.with_ttl(10s)};
    field<set<std::string>> agreed_set{policy::consensus.with_ttl(10s)};
    field<int> limit{policy::consensus};
    field<int> draft{policy::local};
    field<set<std::string>> tags{policy::local};
};

[[nodiscard]] auto adding(const char* name) {
    return [name](auto names) {
        names.add(name);
    };
}

struct watch_lab : testing::state_lab<watched_state> {
    explicit watch_lab(std::uint64_t snapshot_after = 100'000) {
        for (node_id id = 1; id <= 3; ++id) {
            at(id).options.tuning.raft.snapshot_after_entries = snapshot_after;
            at(id).options.tuning.raft_group.trailing_entries = 5;
        }
        bootstrap();
    }

    [[nodiscard]] agent<watched_state>& on(node_id id) { return (*this)[id]; }

    [[nodiscard]] std::string events_after(net::nanoseconds time) {
        world.run_for(time);
        return log.take();
    }

    testing::event_log log;
};

BOOST_AUTO_TEST_SUITE(field_events)

BOOST_FIXTURE_TEST_CASE(a_plain_value_is_reported_until_its_ttl_ends_in_every_tier, watch_lab) {
    for (const auto member : {&watched_state::scratch, &watched_state::shared, &watched_state::saved,
                              &watched_state::agreed, &watched_state::cached}) {
        BOOST_TEST_INFO_SCOPE(to_string((on(1).*member).declared()));
        const std::size_t nodes = member == &watched_state::scratch ? 1 : 3;
        std::array<testing::event_log, 3> logs;
        const auto expect_after = [&](net::nanoseconds time, const std::string& events) {
            world.run_for(time);
            for (std::size_t index = 0; index < nodes; ++index) {
                BOOST_TEST(logs[index].take() == events);
            }
        };
        apply(1, (on(1).*member).set(1));
        std::vector<subscription> watching;
        for (node_id id = 1; id <= nodes; ++id) {
            watching.push_back((on(id).*member).on_change(logs[id - 1].recorder()));
        }
        expect_after(3s, "added 0>1");
        apply(1, (on(1).*member).set(1));
        apply(1, (on(1).*member).set(2));
        expect_after(30ms, "changed 1>2");
        expect_after(9920ms, "");
        expect_after(100ms, "expired 2>0");
        apply(1, (on(1).*member).set(3));
        expect_after(600ms, "added 0>3");
    }
}

BOOST_FIXTURE_TEST_CASE(a_crdt_is_reported_until_its_ttl_ends_in_every_tier, watch_lab) {
    for (const auto member :
         {&watched_state::scratch_set, &watched_state::shared_set, &watched_state::agreed_set}) {
        auto& names = on(1).*member;
        BOOST_TEST_INFO_SCOPE(to_string(names.declared()));
        apply(1, names.update(adding("ann")));
        const subscription watching =
            (member == &watched_state::scratch_set ? names : on(2).*member).on_change(log.recorder());
        BOOST_TEST(events_after(3s) == "added +ann");
        apply(1, names.update(adding("bob")));
        BOOST_TEST(events_after(9950ms) == "changed +bob");
        BOOST_TEST(events_after(100ms) == "expired -ann -bob");
        BOOST_TEST(events_after(15s) == "");
        apply(1, names.update(adding("eve")));
        BOOST_TEST(events_after(100ms) == "added +eve");
        apply(1, names.update([](auto all) { all.clear(); }));
        BOOST_TEST(events_after(100ms) == "removed -eve");
    }
}

BOOST_FIXTURE_TEST_CASE(the_patches_of_a_crdt_hold_only_the_change, watch_lab) {
    for (const auto member : {&watched_state::scratch_set, &watched_state::shared_set}) {
        auto& names = on(1).*member;
        apply(1, names.update(adding("ann")));
        std::vector<replication::detail::shared_patch> patches;
        using copy = detail::field_copy<set<std::string>>;
        const subscription following =
            copy::follow(names, [&](const auto& patch) { patches.push_back(patch); });
        apply(1, names.update(adding("bob")));
        world.run_for(10ms);
        BOOST_REQUIRE(patches.size() == 2U);
        copy empty;
        const auto content = apply_and_diff(empty, *patches[1]);
        BOOST_TEST(content.value().added == std::vector<std::string>{"bob"});
    }
}

BOOST_FIXTURE_TEST_CASE(a_follower_reports_each_commit_even_if_they_arrive_together, watch_lab) {
    std::vector<int> seen;
    const subscription watching = on(3).limit.on_change([&](int limit) { seen.push_back(limit); });
    world.pause(machine(3), 300ms);
    for (int limit = 1; limit <= 5; ++limit) {
        apply(1, on(1).limit.set(limit));
    }
    BOOST_TEST(seen.empty());
    propagate();
    BOOST_TEST(seen == (std::vector{1, 2, 3, 4, 5}), boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(a_snapshot_is_reported_as_one_change) {
    watch_lab lab(20);
    testing::event_log brief;
    const subscription first = lab.on(3).limit.on_change(lab.log.recorder());
    const subscription second = lab.on(3).agreed.on_change(brief.recorder());
    lab.apply(1, lab.on(1).limit.set(1));
    lab.apply(1, lab.on(1).agreed.set(1));
    BOOST_TEST(lab.events_after(1s) == "added 0>1");
    lab.world.isolate(lab.machine(3));
    lab.world.run_for(15s);
    lab.apply(1, lab.on(1).limit.set(2));
    lab.apply(1, lab.on(1).limit.set(3));
    for (int filler = 0; filler < 80; ++filler) {
        lab.apply(1, lab.open<watched_state>(1, "other").limit.set(filler));
    }
    lab.world.rejoin(lab.machine(3));
    BOOST_TEST(lab.events_after(15s) == "changed 1>3");
    // As in a kv, a snapshot does not say why a key is gone.
    BOOST_TEST(brief.take() == "added 0>1; removed 1>0");
    BOOST_TEST(lab.node(3).agents().group().status().counters.snapshots_installed > 0U);
}

BOOST_FIXTURE_TEST_CASE(a_cached_field_is_removed_with_its_entry_or_its_owner, watch_lab) {
    const node_id owner = on(1).cached.replicas().at(0);
    const node_id other(owner % 3 + 1);
    const subscription watching = on(other).cached.on_change(log.recorder());
    apply(other, on(other).cached.set(1));
    BOOST_TEST(events_after(10us) == "added 0>1", "a node's own update waits for no poll");
    apply(owner, on(owner).cached.remove());
    BOOST_TEST(events_after(30ms) == "removed 1>0");
    apply(other, on(other).cached.set(2));
    world.isolate(machine(owner));
    BOOST_TEST(events_after(1010ms) == "added 0>2; removed 2>0");
}

BOOST_FIXTURE_TEST_CASE(a_subscription_keeps_its_field_open_and_may_end_itself, watch_lab) {
    const auto open_draft = [&] {
        return node(1).open_agent<watched_state>("8").draft;
    };
    subscription watching = open_draft().on_change([&](int draft) {
        if (draft == 2) {
            watching.end();
        }
        throw std::runtime_error("a faulty subscriber");
    });
    apply(1, open_draft().set(1));
    world.run_for(10ms);
    BOOST_TEST(at(1).has_said("a faulty subscriber"));
    BOOST_TEST(value_of(1, open_draft().read()) == 1);
    apply(1, open_draft().set(2));
    world.run_for(10ms);
    BOOST_TEST(value_of(1, open_draft().read()) == 0);
}

BOOST_FIXTURE_TEST_CASE(the_changes_of_a_local_update_that_throws_are_reported, watch_lab) {
    const subscription watching = on(1).tags.on_change(log.recorder());
    const auto fail = [](auto names) {
        names.add("ann");
        throw std::runtime_error("no more");
    };
    BOOST_CHECK_THROW(apply(1, on(1).tags.update(fail)), std::runtime_error);
    BOOST_TEST(events_after(10ms) == "added +ann");
}

BOOST_FIXTURE_TEST_CASE(each_node_reports_the_leaders_of_a_group, watch_lab) {
    std::array<std::vector<raft::leader_status>, 3> seen;
    std::vector<subscription> watching;
    for (node_id id = 1; id <= 3; ++id) {
        watching.push_back(
            node(id).agents().group().on_leader([&seen, id](const raft::leader_status& status) {
                BOOST_TEST(status.is_leader == (status.leader == id));
                seen[id - 1].push_back(status);
            }));
        BOOST_TEST(seen[id - 1].empty());
    }
    propagate();
    for (const auto& each : seen) {
        BOOST_REQUIRE(each.size() == 1 && each[0].leader == node_id(1));
    }
    world.isolate(machine(1));
    world.run_for(10s);
    BOOST_TEST(!seen[0].back().leader);
    const node_id successor = seen[1].back().leader.value();
    BOOST_TEST(
        (successor != 1 && seen[2].back().leader == successor && seen[1].back().term > seen[1][0].term));
    world.rejoin(machine(1));
    world.run_for(10s);
    BOOST_TEST((seen[0].back().leader == successor));
    world.stop(machine(successor));
    propagate();
    BOOST_TEST(!seen[successor - 1].back().is_leader);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::watch_tests
