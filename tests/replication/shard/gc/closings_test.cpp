// Closings complete, refuse the directories that predate them, and refuse no other node.
#include <phoenix/net/file.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../shared_types.hpp"
#include "raft/kv/kv_machine.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(closings_test)

namespace {

using namespace std::chrono_literals;

/// Three nodes with a counter.
struct closing_trio : test_cluster {
    explicit closing_trio(const char* directory, std::uint64_t seed = 1) : test_cluster(seed) {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = directory;
            each.options.tuning.durability.journal.segment_bytes = 65'536;
            each.types.add<crdt::resettable_counter>("tally");
        }
        world.run_for(1s);
    }

    [[nodiscard]] object<crdt::resettable_counter> hits(node_id id) const {
        return at(id)->open<crdt::resettable_counter>("hits");
    }

    /// Counts a hit on a node, and restarts it.
    void live(node_id id) {
        hits(id).update([](auto counter) { counter.increment(); });
        world.run_for(2s);
        restart_at_once(at(id));
        world.run_for(3s);
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(only_the_closer_folds_and_it_drops_the_floors_of_closed_writers) {
    closing_trio here("");
    for (const node_id id : {2, 3, 2}) {
        here.live(id);
    }
    BOOST_TEST(here.hits(3)->value() == 3);
    BOOST_TEST(here.hits(3)->live().count() == 2U);
    BOOST_TEST(here[1]->status().gc.folded_objects > 0U);
    BOOST_TEST(here[2]->status().gc.folded_objects + here[3]->status().gc.folded_objects == 0U);
    here.hits(3).remove();
    here.world.run_for(10s);
    for (const test_node& each : here.nodes()) {
        BOOST_TEST(each->status().objects == 0U);
    }
}

BOOST_AUTO_TEST_CASE(a_closing_reaches_a_holder_that_has_no_link_to_the_closer) {
    closing_trio here("/");
    here.cut_link(1, 3);
    here.world.run_for(10s);
    here.live(2);
    here.live(2);
    here.world.run_for(10s);
    BOOST_TEST(here[1]->status().gc.folded_objects > 0U);
    BOOST_TEST(here.hits(3)->value() == 2);
}

BOOST_AUTO_TEST_CASE(a_new_node_gets_no_batches_from_before_a_closing) {
    closing_trio here("");
    here.live(2);
    BOOST_TEST(here[2]->status().delta.transfers_joined == 0U);
    here.live(3);
    BOOST_TEST(here[3]->status().delta.transfers_joined > 0U);
}

BOOST_AUTO_TEST_CASE(an_old_directory_keeps_its_data_and_stays_out_until_its_rollback_is_accepted) {
    closing_trio here("/");
    here.live(3);
    here[3].options.directory = "";
    here.live(3);
    here.live(3);
    here[3].options.directory = "/";
    here.restart_at_once(here[3]);
    here.world.run_for(30s);
    BOOST_TEST((here[3]->is_loading() && here[3].links() == 0U));
    BOOST_TEST(here[3]->admin().loading_obstacle().contains("accept-rollback"));
    BOOST_TEST(here.hits(3)->value() == 2);
    BOOST_CHECK_THROW(here.hits(3).update([](auto counter) { counter.increment(); }), std::system_error);
    BOOST_TEST((!here[1]->is_loading() && !here[1].has_event("data_outdated")));

    here[3].prepare = [] {
        return accept_rollback("/");
    };
    // The node crashes before any of its writes has reached the disk.
    here.world.isolate(here.machine(3));
    here.restart_at_once(here[3]);
    BOOST_TEST_REQUIRE(here.world.run_until([&] { return here[3].has_objects(); }, 5s));
    here[3].prepare = nullptr;
    here.world.kill(here.machine(3));
    here.world.rejoin(here.machine(3));
    here.world.start(here.machine(3));
    here.world.run_for(10s);
    BOOST_TEST((!here[3]->is_loading() && here.hits(3)->value() == 3));
    BOOST_TEST(std::ranges::count(here.await(3, net::list_directory("/")), "rollback-accepted") == 0);
}

BOOST_AUTO_TEST_CASE(an_emptied_node_runs_no_closing_while_it_is_alone) {
    closing_trio here("/");
    here.hits(3).update([](auto counter) { counter.increment(); });
    here.world.run_for(2s);
    // Node 3 loses its data, and runs alone twice.
    here.world.isolate(here.machine(3));
    const auto peers = std::exchange(here[3].options.peers, {});
    here[3].options.directory = "/later";
    for (int life = 0; life < 2; ++life) {
        here.restart_at_once(here[3]);
        here.world.run_for(2s);
        here.hits(3).update([](auto counter) { counter.increment(); });
        here.world.run_for(30s);
    }
    here[3].options.peers = peers;
    here.restart_at_once(here[3]);
    here.world.rejoin(here.machine(3));
    here.world.run_for(10s);
    BOOST_TEST(!here[1].has_event("closing_refusal"));
    BOOST_TEST((here.hits(1)->value() == 3 && here.hits(3)->value() == 3));
}

BOOST_AUTO_TEST_CASE(a_voter_with_an_old_directory_does_not_vote) {
    std::optional<raft::group> groups[3];
    test_cluster here;
    for (test_node& each : here.add_mesh(3)) {
        each.options.directory = "/objects";
        each.options.raft.directory = "/raft";
        each.options.tuning.durability.journal.segment_bytes = 65'536;
        each.options.tuning.raft.log.journal.segment_bytes = 65'536;
        each.on_start = [group = &groups[each.options.id - 1]](node& self) {
            group->emplace(self.open_group("map", std::make_shared<raft::kv_machine>()));
            (*group)->follow_members(0);
        };
        each.on_end = [group = &groups[each.options.id - 1]] {
            group->reset();
        };
    }
    here.world.run_for(1s);
    here.await(1, groups[0]->bootstrap());
    for (const node_id id : {2, 3}) {
        here.await(1, groups[0]->add_member(id));
    }
    // The Raft log stays the same, so only the directory of the objects, which is empty, can cost node 2 its vote.
    const auto restart_in = [&here](const char* directory) {
        here[2].options.directory = directory;
        here.restart(here[2]);
        here.world.run_for(5s);
    };
    here.world.run_for(2s);
    restart_in("/later");
    here.world.kill(here.machine(1));
    here.world.run_for(10s);
    BOOST_TEST(here.await(3, groups[2]->catch_up()).is_ok());
    restart_in("/objects");
    BOOST_TEST(here[2].has_event("data_outdated"));
    BOOST_TEST(!here.await(3, groups[2]->catch_up()).is_ok());
}

BOOST_AUTO_TEST_CASE(no_node_is_refused_wherever_a_crash_interrupts_a_closing) {
    for (std::uint64_t seed = 1; seed <= 12; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        net::sim::random_source random(seed, "closings");
        closing_trio here(seed % 2 == 0 ? "/" : "", seed);
        const net::nanoseconds pause = here[1].options.tuning.gc.interval / 4;
        for (int round = 0; round < 8; ++round) {
            const node_id first(random.between(1, 3));
            here.hits(first).update([](auto counter) { counter.increment(); });
            here.world.run_for(2s);
            here.restart_at_once(here[first]);
            here.await([&] { return here[first].has_objects() && !here[first]->is_loading(); });
            here.world.run_for(pause - 20ms + std::chrono::microseconds(random.below(80'000)));
            here.restart_at_once(here[random.between(1, 3)], net::sim::ending::lost_power);
            here.world.run_for(3s);
        }
        for (node_id id = 1; id <= 3; ++id) {
            BOOST_TEST(!here[id].has_event("data_outdated"));
            BOOST_TEST(here.hits(id)->value() == 8);
            BOOST_TEST(here.hits(id)->live().count() == 2U);
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
