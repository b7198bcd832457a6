// In a full mesh, a write costs each receiver one batch and one ack. Other reports are rare, unless they are needed.
#include <phoenix/replication/status.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(ack_cost_test)

namespace {

using namespace std::chrono_literals;

/// A full mesh in which node 1 writes ten times a second.
struct steady_mesh : test_cluster {
    explicit steady_mesh(std::size_t count, void (*adjust)(node_options&) = nullptr) {
        for (test_node& each : add_mesh(count)) {
            each.options.repair.interval = 0s;
            if (adjust != nullptr) {
                adjust(each.options);
            }
        }
        settle();
        write_for(100ms);
        world.run_for(5s);
    }

    void write() {
        at(1)->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
    }

    void write_for(net::nanoseconds length) {
        for (; length > 0s; length -= 100ms) {
            write();
            world.run_for(100ms);
        }
    }

    [[nodiscard]] std::uint64_t hits(std::size_t id) const {
        return at(id)->open<crdt::grow_counter>("hits")->value();
    }
};

/// Has used up its spare reports, and its periodic acks are far away.
struct spent_mesh : steady_mesh {
    spent_mesh()
        : steady_mesh(6, [](node_options& options) { options.tuning.delta.acks.repeat_interval = 1min; }) {
        write_for(1s);
    }
};

struct write_cost {
    double messages;
    double bytes;
};

/// Returns the traffic of one write for each receiver, without the idle traffic.
write_cost cost_in_mesh(std::size_t count) {
    steady_mesh idle(count);
    idle.world.run_for(10s);
    steady_mesh busy(count);
    busy.write_for(10s);
    const auto share_of = [&](std::uint64_t net::sim::statistics::* counter) {
        const std::uint64_t added = busy.world.counted().*counter - idle.world.counted().*counter;
        return static_cast<double>(added) / 100 / static_cast<double>(count - 1);
    };
    const write_cost found{share_of(&net::sim::statistics::messages), share_of(&net::sim::statistics::bytes)};
    BOOST_TEST_MESSAGE(count << " nodes: " << found.messages << " messages, " << found.bytes << " bytes");
    return found;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_traffic_for_each_receiver_does_not_grow_with_the_mesh) {
    const write_cost of_pair = cost_in_mesh(2);
    BOOST_TEST(of_pair.messages < 2.5);
    for (const std::size_t count : {3U, 10U}) {
        const write_cost found = cost_in_mesh(count);
        BOOST_TEST(found.messages < 2.5);
        BOOST_TEST(found.bytes < 1.3 * of_pair.bytes);
    }
}

BOOST_FIXTURE_TEST_CASE(a_stalled_link_is_bypassed_before_its_peer_is_suspected, spent_mesh) {
    world.clog(machine(1), machine(4));
    write_for(1s);
    BOOST_TEST(hits(4) == hits(1));
    BOOST_TEST(at(4)->status().delta.source_switches == 1U);
}

BOOST_FIXTURE_TEST_CASE(the_last_batch_of_a_dead_origin_is_forwarded_at_once, spent_mesh) {
    world.clog(machine(1), machine(4));
    write();
    world.run_for(5ms);
    world.kill(machine(1));
    world.run_for(200ms);
    BOOST_TEST(hits(4) == hits(2));
}

BOOST_FIXTURE_TEST_CASE(a_barrier_asks_for_the_reports_of_third_nodes, spent_mesh) {
    BOOST_TEST(await(at(2), at(2)->write_barrier(call_options(consistency_level::all, 50ms))).is_ok());
}

BOOST_FIXTURE_TEST_CASE(a_stopping_node_gets_the_reports_of_third_nodes_at_once, spent_mesh) {
    // No peer has reported the last batches of both writers.
    world.clog(machine(1), machine(2));
    at(3)->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
    world.run_for(5ms);
    world.stop(machine(2));
    BOOST_TEST(world.run_until([this] { return !machine(2).is_up(); }, 50ms));
}

BOOST_FIXTURE_TEST_CASE(a_pending_report_is_no_lag_and_is_asked_for, spent_mesh) {
    const cluster_lag first = at(2)->admin().lag();
    BOOST_TEST(!first.has_converged());
    for (const member_lag& each : first.members) {
        BOOST_TEST((each.changes == 0 && each.age == 0s), to_string(each));
    }
    for (const peer_status& each : at(2)->status().peers) {
        BOOST_TEST(each.lag.batches == 0U);
    }
    world.run_for(50ms);
    BOOST_TEST(at(2)->admin().lag().has_converged());
}

BOOST_AUTO_TEST_CASE(the_log_of_a_receiver_stays_small_under_load) {
    constexpr std::size_t kept = 64UL * 1024;
    steady_mesh lab(6, [](node_options& options) { options.tuning.delta.buffer_bytes_kept = kept; });
    for (int write = 0; write < 150; ++write) {
        lab[1]->open<crdt::or_set<std::string>>(std::to_string(write)).update([](auto set) {
            set.add(std::string(2000, 'x'));
        });
        lab.world.run_for(10ms);
    }
    BOOST_TEST(lab[2]->status().buffered_bytes < kept + 4096);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
