// The convergence status, the lag and full syncs, for data in the shards of keyspaces and of agents' fields.
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/unstable.hpp>

#include "shard/shard.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::agents::convergence_tests {

using namespace std::chrono_literals;
using testing::says;

struct worker {
    field<counter> hits{policy::crdt.with_factor(2)};
};

enum class home { keyspace, agent };

constexpr std::uint32_t node_count = 4;

/// Four nodes, with a counter on two of them: `first` and `second`. A `bystander` has no copy of its shard.
struct counter_lab : testing::state_lab<worker> {
    explicit counter_lab(home chosen) : state_lab(node_count), where(chosen) {
        for (replication::testing::test_node& each : nodes()) {
            each.options.tuning.session.splices_max =
                0; // so that two replicas can be cut off from each other alone
        }
        for (node_id id = 1; id <= node_count; ++id) {
            spaces[id] = &node(id).open_keyspace({.name = "stock", .shards = 2, .factor = 2});
            adders.emplace(id, spaces[id]->define<counter, int>(
                                   "add", [](auto count, int amount) { count.increment(amount); }));
            fields[id] = &(*this)[id].hits;
        }
        bootstrap();
        propagate();
        add(1, 5);
        world.run_for(65s);
        std::vector<node_id> replicas;
        for (node_id id = 1; id <= node_count; ++id) {
            if (cells_on(id) > 0) {
                replicas.push_back(id);
            } else {
                bystander = id;
            }
        }
        BOOST_TEST_REQUIRE(replicas.size() == 2U);
        first = replicas[0];
        second = replicas[1];
    }

    void add(node_id id, int amount) {
        if (where == home::agent) {
            apply(id, fields[id]->update([amount](auto count) { count.increment(amount); }));
        } else {
            await(id, spaces[id]->update(adders.at(id), "tea", amount, consistency_level::local))
                .throw_if_failed();
        }
    }

    [[nodiscard]] std::int64_t count_on(node_id id) {
        if (where == home::agent) {
            return value_of(id, fields[id]->read()).value();
        }
        const counter* const found = spaces[id]->find_here<counter>("tea");
        return found != nullptr ? found->value() : 0;
    }

    /// Empties the counter on one node, as if its changes had never arrived.
    void lose_on(node_id id) {
        object_store& objects =
            where == home::agent
                ? testing::store_of(*fields[id])
                : unstable::raw(*spaces[id]).serving_copy(spaces[id]->shard_of("tea"))->objects();
        const stored_object& lost = objects.at(objects.table().find_present(0));
        objects.restore(lost.type().create(lost.key()));
        BOOST_TEST_REQUIRE(count_on(id) == 0);
    }

    [[nodiscard]] convergence_status status_of(node_id id) {
        return node(id).status(status_scope::brief).convergence;
    }

    void expect_converged(bool is_expected) {
        for (node_id id = 1; id <= node_count; ++id) {
            const convergence_status status = status_of(id);
            BOOST_TEST((status.converged_ratio() == 1) == is_expected, "the ratio of node " << id);
            BOOST_TEST((status.converged_shards == status.shards) == is_expected,
                       "the shards of node " << id);
        }
    }

    home where;
    std::map<node_id, keyspace*> spaces;
    std::map<node_id, keyspace_operation<counter, int>> adders;
    std::map<node_id, field<counter>*> fields;
    node_id first;
    node_id second;
    node_id bystander;
};

BOOST_AUTO_TEST_SUITE(convergence_test)

BOOST_AUTO_TEST_CASE(no_node_reports_convergence_while_two_replicas_cannot_compare) {
    for (const home where : {home::keyspace, home::agent}) {
        counter_lab lab(where);
        lab.expect_converged(true);
        BOOST_TEST(lab.status_of(lab.first).objects == 1U);
        BOOST_TEST(lab.status_of(lab.bystander).objects == 0U);
        BOOST_TEST(lab.status_of(lab.bystander).shards == 4U);
        BOOST_TEST(lab.node(lab.first).admin().lag().has_converged());

        // The bystander keeps all of its links.
        lab.world.cut(lab.machine(lab.first), lab.machine(lab.second));
        lab.add(lab.first, 2);
        lab.world.run_for(65s);
        BOOST_TEST_REQUIRE((lab.count_on(lab.first) == 7 && lab.count_on(lab.second) == 5));
        lab.expect_converged(false);
        BOOST_TEST(!lab.node(lab.first).admin().lag().has_converged());
        BOOST_TEST(!lab.node(lab.second).admin().lag().has_converged());

        lab.world.heal(lab.machine(lab.first), lab.machine(lab.second));
        lab.world.run_for(90s);
        BOOST_TEST(lab.count_on(lab.second) == 7);
        lab.expect_converged(true);
        BOOST_TEST(lab.node(lab.first).admin().lag().has_converged());
    }
}

BOOST_AUTO_TEST_CASE(an_unreachable_replica_counts_only_against_itself) {
    counter_lab lab(home::keyspace);
    lab.world.isolate(lab.machine(lab.second));
    lab.world.run_for(10s);
    lab.expect_converged(false);
    BOOST_TEST(lab.status_of(lab.first).converged_members == 2U);
    BOOST_TEST(lab.status_of(lab.bystander).converged_members == 2U);
    BOOST_TEST(lab.status_of(lab.second).converged_ratio() == 0);
}

BOOST_AUTO_TEST_CASE(a_difference_in_a_shard_shows_until_it_is_repaired) {
    for (const home where : {home::keyspace, home::agent}) {
        counter_lab lab(where);
        lab.lose_on(lab.second);
        lab.propagate();
        lab.node(lab.first).admin().repair_now();
        lab.await([&] {
            return std::ranges::any_of(lab.status_of(lab.first).peers, [&](const peer_convergence& row) {
                return row.peer.node == lab.second && row.state == agreement::different &&
                       row.differing_objects == 1 && row.differing_ratio == 1;
            });
        });
        lab.world.run_for(100ms);
        lab.expect_converged(false);
        lab.world.run_for(5s);
        BOOST_TEST(lab.count_on(lab.second) == 5);
        BOOST_TEST(lab.status_of(lab.second).repaired == 1U);
        lab.expect_converged(true);
    }
}

BOOST_AUTO_TEST_CASE(a_full_sync_fetches_the_shards_that_both_nodes_have) {
    for (const home where : {home::keyspace, home::agent}) {
        counter_lab lab(where);
        const auto fetch = [&](node_id id, node_id from) {
            return lab.value_of(id, lab.node(id).admin().request_full_sync(from)).objects;
        };
        lab.lose_on(lab.second);
        BOOST_TEST(fetch(lab.second, lab.bystander) == 0U);
        BOOST_TEST(fetch(lab.bystander, lab.first) == 0U);
        BOOST_TEST(lab.count_on(lab.second) == 0);
        BOOST_TEST(fetch(lab.second, lab.first) == 1U);
        BOOST_TEST(lab.count_on(lab.second) == 5);
    }
}

BOOST_AUTO_TEST_CASE(a_replica_without_its_copy_has_not_converged_and_fails_a_full_sync) {
    counter_lab lab(home::keyspace);
    (void)lab.node(lab.first).open_keyspace({.name = "late", .shards = 1, .factor = node_count});
    lab.world.run_for(65s);
    BOOST_TEST(lab.status_of(lab.first).converged_ratio() == 0);
    const result<transfer_status> synced =
        lab.await(lab.first, lab.node(lab.first).admin().request_full_sync(lab.second));
    BOOST_TEST((synced.error == errc::not_ready));
    BOOST_TEST(says(synced.reason, {"shard 0 of 'late'", "open the keyspace on both"}));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::convergence_tests
