// Nodes leave the member list, and hand over their data, their shards and their votes.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/testing.hpp>

#include "../from_environment.hpp"
#include "base/builtin_protocol.hpp"
#include "member_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <map>
#include <optional>
#include <random>
#include <string>
#include <system_error>
#include <tuple>
#include <vector>

namespace phoenix::replication::listed {

namespace {

/// Starts three members, and cuts the link of the first two. Returns the third, which relays between them.
const test_node& bootstrap_with_relay(lab& here) {
    here.bootstrap({disk, disk});
    here.world.cut(here.machine(1), here.machine(2));
    here.world.run_for(5s);
    BOOST_REQUIRE(here[3]->status().sessions.relaying == 1U);
    return here[3];
}

struct counting_handler final : causal::handler {
    void deliver(const causal::operation& /*next*/) override { ++delivered; }

    [[nodiscard]] std::vector<std::byte> save_state() const override { return {}; }

    void merge_state(std::span<const std::byte> /*state*/, const crdt::version_vector& /*covered*/) override {
    }

    int delivered = 0;
};

struct step_recorder final : builtin_protocol {
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void link_up(net::monotonic_time /*now*/, link_id /*link*/, const link_peer& /*peer*/) override {}

    void link_down(net::monotonic_time /*now*/, link_id /*link*/) noexcept override {}

    void receive(net::monotonic_time /*now*/, link_id /*link*/,
                 const codec::received_frame& /*frame*/) override {}

    void tick(net::monotonic_time /*now*/, protocol_output& /*out*/) override {}

    void set_leaving(leaving_step step) override { steps.push_back(step); }

    std::vector<leaving_step> steps;
};

net::task<std::string> take_a_tenth_of(net::nanoseconds timeout) {
    co_await net::sleep_for(timeout / 10);
    co_return std::string();
}

/// Increments and reads 40 placed counters in turn, until it is told to stop.
struct placed_load {
    static constexpr int keys = 40;

    net::task<> run(placed_counters* through) {
        for (int next = 0; !is_stopping; ++next) {
            const std::string key = std::to_string(next % keys);
            const result<acknowledgements> written = co_await through->space.update(
                through->increment, key, 1, call_options(consistency_level::majority, 1s));
            ++(written ? acknowledged : unacknowledged);
            least[key] += written ? 1 : 0;
            const auto found = co_await through->space.read<crdt::resettable_counter>(
                key, call_options(consistency_level::majority, 1s));
            stale_reads += found && found.value.value() < least[key] ? 1 : 0;
            co_await net::sleep_for(2ms);
        }
    }

    /// Adds the counters to `total`. A read that fails counts as 0.
    net::task<> add_up(placed_counters* through) {
        for (int next = 0; next < keys; ++next) {
            const std::string key = std::to_string(next);
            const auto found = co_await through->space.read<crdt::resettable_counter>(
                key, call_options(consistency_level::majority, 1s));
            total += found ? found.value.value() : 0;
        }
    }

    bool is_stopping = false;
    std::int64_t acknowledged = 0;
    std::int64_t unacknowledged = 0;
    std::int64_t total = 0;
    /// The acknowledged increments of each key, and the number of reads that have missed any of them.
    std::map<std::string, std::int64_t> least;
    int stale_reads = 0;
};

} // namespace

BOOST_AUTO_TEST_SUITE(leaving_test)

BOOST_AUTO_TEST_CASE(a_node_without_its_directory_refuses_to_leave_and_keeps_taking_writes) {
    lab here;
    here.bootstrap({disk, disk});
    test_node& third = here[3];
    third.options.raft.failure_stops_node = false;
    here.restart(third);
    here.world.run_for(5s);
    here.world.damage_file(third.machine(), {"/first"});
    here.world.run_for(5s);
    BOOST_TEST(is_outcome(here.await(third, list_of(third).leave(5s)), rejected, "restart this node"));
    put(third, "late");
}

BOOST_AUTO_TEST_CASE(a_relay_refuses_to_leave_until_the_direct_link_is_back) {
    lab here;
    const test_node& third = bootstrap_with_relay(here);
    BOOST_TEST(is_outcome(here.await(third, list_of(third).leave(5s)), rejected, "this node relays"));
    here.world.heal(here.machine(1), here.machine(2));
    here.world.run_for(20s);
    BOOST_TEST(here.await(third, list_of(third).leave()).is_ok());
}

BOOST_AUTO_TEST_CASE(a_relay_waits_for_a_direct_link_that_is_about_to_return) {
    lab here;
    const test_node& third = bootstrap_with_relay(here);
    here.world.heal(here.machine(1), here.machine(2));
    BOOST_TEST(here.await(third, list_of(third).leave()).is_ok());
}

BOOST_AUTO_TEST_CASE(a_relay_does_not_take_the_restart_of_an_end_for_the_return_of_the_direct_link) {
    lab here;
    const test_node& third = bootstrap_with_relay(here);
    std::optional<result<std::uint64_t>> left;
    here.spawn(third, list_of(third).leave(20s), &left);
    here.world.run_for(1s);
    here.restart(here[2]);
    here.world.run_for(20s);
    BOOST_TEST(is_outcome(left.value(), rejected, "this node relays between nodes 1 and 2"));
    put(third, "late");
}

BOOST_AUTO_TEST_CASE(a_relay_refuses_to_leave_until_an_end_that_went_down_is_removed) {
    lab here;
    const test_node& third = bootstrap_with_relay(here);
    here.world.after(1s, [&] { here.world.stop(here.machine(2)); });
    for (int call = 0; call < 2; ++call) {
        BOOST_TEST(is_outcome(here.await(third, list_of(third).leave()), rejected, "start or remove it"));
    }
    BOOST_TEST(here.await(third, list_of(third).remove(2)).is_ok());
    BOOST_TEST(here.await(third, list_of(third).leave()).is_ok());
}

BOOST_AUTO_TEST_CASE(a_relay_does_not_trust_the_broken_link_that_a_detour_is_about_to_replace) {
    lab here;
    here.bootstrap({disk, disk});
    const test_node& third = here[3];
    here.world.cut(here.machine(1), here.machine(2));
    BOOST_REQUIRE(here.world.run_until([&] { return third->status().sessions.relaying != 0; }, 5s));
    BOOST_TEST(is_outcome(here.await(third, list_of(third).leave(5s)), rejected, "this node relays"));
}

BOOST_AUTO_TEST_CASE(a_node_that_has_left_reports_no_rollback) {
    lab here;
    here.bootstrap({disk, disk});
    const test_node& third = here[3];
    put(third, "last");
    BOOST_REQUIRE(here.await(third, list_of(third).leave()).is_ok());
    here.world.run_for(20s);
    BOOST_TEST(!has_logged(third, "data_outdated"));
    for (const node_id each : ids{1, 2, 3}) {
        BOOST_TEST(!here[each].has_event("accept-rollback"), "node " << each);
    }
    BOOST_TEST(is_outcome(here.await(third, list_of(third).until_joined()), rejected, "has left"));
}

BOOST_AUTO_TEST_CASE(a_leaving_leader_hands_over_its_writes_and_its_vote) {
    lab here;
    here.bootstrap({disk, memory});
    const test_node& first = here[1];
    here.world.cut(first.machine(), here.machine(3));
    put(first, "last");
    testing::cut(*first, 2);
    BOOST_TEST(is_outcome(here.await(first, list_of(first).leave(1s)), unknown, "too few members have"));
    BOOST_CHECK_THROW(put(first, "late"), std::system_error);

    testing::heal(*first, 2);
    BOOST_TEST(here.await(first, list_of(first).leave()).is_ok());
    BOOST_TEST(holds(here[3], "last"));
    here.world.stop(first.machine());
    here.world.run_for(1500ms);
    BOOST_TEST(!first.machine().is_up());

    BOOST_TEST(
        is_outcome(here.await(here[2], list_of(here[2]).leave()), rejected, "no other member can vote"));
    BOOST_TEST(listed_by(here.add_host(memory, &here[3])) == (ids{2, 3, 4}));
}

BOOST_AUTO_TEST_CASE(a_node_has_left_if_a_closing_reaches_it_instead_of_the_new_list) {
    lab here;
    here.bootstrap({disk, memory});
    const test_node& leaver = here[3];
    put(leaver, "last");
    // The request reaches the leader, which can commit it only after the node is cut off.
    here.world.stall_disk(here.machine(2), 500ms);
    std::optional<result<std::uint64_t>> left;
    here.spawn(leaver, list_of(leaver).leave(120s), &left);
    here.world.run_for(400ms);
    here.world.isolate(leaver.machine());
    here.world.run_for(30s);
    BOOST_TEST_REQUIRE(listed_by(here[1]) == (ids{1, 2}));
    BOOST_TEST_REQUIRE(!left.has_value());

    here.world.rejoin(leaver.machine());
    here.world.run_for(30s);
    BOOST_TEST(listed_by(leaver) == (ids{1, 2, 3}));
    BOOST_TEST(left.value().is_ok(), left->reason);
    BOOST_TEST(holds(here[1], "last"));
}

BOOST_AUTO_TEST_CASE(a_second_request_to_leave_does_not_set_back_the_first) {
    step_recorder recorder;
    lab here;
    here.bootstrap({disk, memory});
    test_node& leaving = here[3];
    leaving.start_with(recorder);
    leaving.options.raft_members->before_leaving = &take_a_tenth_of;
    here.restart(leaving);
    here.world.run_for(4s);
    std::optional<result<std::uint64_t>> first;
    here.spawn(leaving, list_of(leaving).leave(5s), &first);
    BOOST_TEST(here.await(leaving, list_of(leaving).leave(30s)).is_ok());
    BOOST_TEST(first.value().is_ok());
    BOOST_TEST((recorder.steps == std::vector{leaving_step::handing_over, leaving_step::done}));
}

BOOST_AUTO_TEST_CASE(if_the_last_two_voters_leave_at_once_one_stays_and_writes_again) {
    lab here;
    here.bootstrap({disk, memory});
    std::optional<result<std::uint64_t>> first;
    here.spawn(here[1], list_of(here[1]).leave(), &first);
    const result<std::uint64_t> second = here.await(here[2], list_of(here[2]).leave());
    here.world.run_for(10s);
    const result<std::uint64_t> other = first.value();
    BOOST_TEST_REQUIRE(other.is_ok() != second.is_ok());
    BOOST_TEST(is_outcome(second.is_ok() ? other : second, rejected, "no other member can vote"));

    const test_node& staying = here[second.is_ok() ? 1 : 2];
    put(staying, "again");
    const test_node& newcomer = here.add_host(disk, &staying);
    here.world.run_for(4s);
    BOOST_TEST(holds(newcomer, "again"));
    BOOST_TEST(list_of(staying).status().voters == (ids{staying.options.id, 4}));
    BOOST_TEST(here.await(staying, list_of(staying).leave()).is_ok());
}

BOOST_AUTO_TEST_CASE(a_leaving_node_waits_for_every_linked_member_since_a_majority_may_be_leaving_too) {
    lab here;
    here.bootstrap({memory, memory, memory});
    for (const std::size_t id : {2, 3, 4}) {
        here.world.clog(here.machine(id), here.machine(1));
    }
    put(here[4], "last");
    BOOST_TEST(is_outcome(here.await(here[4], list_of(here[4]).leave(1s)), unknown, "too few members have"));
    BOOST_TEST((holds(here[2], "last") && holds(here[3], "last")));

    here.world.unclog(here.machine(4), here.machine(1));
    BOOST_TEST(here.await(here[4], list_of(here[4]).leave()).is_ok());
    BOOST_TEST(holds(here[1], "last"));
}

BOOST_AUTO_TEST_CASE(a_leaving_node_also_hands_over_the_writes_that_it_has_acknowledged_while_waiting) {
    lab here;
    here.bootstrap({memory, memory, memory, memory});
    const test_node& leaving = here[5];
    here.world.kill(here.machine(3));
    here.world.kill(here.machine(4));
    put(leaving, "early");
    BOOST_TEST(is_outcome(here.await(leaving, list_of(leaving).leave(1s)), unknown, "too few members have"));
    here.world.isolate(here.machine(2));
    put(here[1], "late");
    here.world.run_for(7s);

    // Nodes 1 and 2 become a majority of the other members. Both have the early write, but node 2 lacks the late one.
    BOOST_TEST(
        here.await(here[1], list_of(here[1]).remove(4, departure::with_loss, 10s, removal_mode::forced))
            .is_ok());
    BOOST_TEST(is_outcome(here.await(leaving, list_of(leaving).leave(2s)), unknown, "too few members have"));
    here.world.rejoin(here.machine(2));
    BOOST_TEST(here.await(leaving, list_of(leaving).leave()).is_ok());
    BOOST_TEST(holds(here[2], "late"));
}

BOOST_AUTO_TEST_CASE(a_leaving_node_hands_over_again_if_the_members_restart_empty_before_its_removal) {
    // The second handover must take much longer than a change of the list.
    net::sim::plan network;
    network.bytes_per_second = 30'000;
    lab here(1, network);
    here.bootstrap({disk, memory});
    const test_node& leaving = here[3];
    constexpr int keys = 2'000;
    for (int key = 0; key < keys; ++key) {
        put(leaving, std::to_string(key));
    }
    here.world.run_for(30s);
    here.world.kill(here.machine(2));
    here.world.run_for(10s);
    BOOST_TEST_REQUIRE(is_outcome(here.await(leaving, list_of(leaving).leave(1s)), unknown, "the voters"));

    here.world.isolate(leaving.machine());
    here.world.kill(here.machine(1));
    here.world.run_for(1s);
    here.world.start(here.machine(1));
    here.world.start(here.machine(2));
    here.world.run_for(10s);
    here.world.rejoin(leaving.machine());
    BOOST_TEST(here.await(leaving, list_of(leaving).leave(50s)).is_ok());
    here.world.run_for(10s);
    for (const std::size_t id : {1, 2}) {
        int found = 0;
        for (int key = 0; key < keys; ++key) {
            found += holds(here[id], std::to_string(key)) ? 1 : 0;
        }
        BOOST_TEST(found == keys);
    }
}

BOOST_AUTO_TEST_CASE(a_durable_write_survives_a_power_failure_right_after_its_node_has_left) {
    lab here;
    here.bootstrap({disk_with_data, disk_with_data});
    const test_node& staying = here[2];
    const test_node& leaving = here[3];
    here.world.stall_disk(staying.machine(), 4s);
    put(leaving, "last");
    BOOST_TEST(is_outcome(here.await(leaving, list_of(leaving).leave(2s)), unknown,
                          "node 2 has not confirmed that the data is on its disk"));

    BOOST_TEST(here.await(leaving, list_of(leaving).leave()).is_ok());
    here.black_out();
    here.world.run_for(10ms);
    here.world.start(staying.machine());
    here.world.run_for(1s);
    BOOST_TEST(holds(staying, "last"));
}

BOOST_AUTO_TEST_CASE(a_leaving_node_waits_again_for_a_disk_that_was_replaced_before_its_removal) {
    lab here;
    here.bootstrap({disk, disk, disk_with_data, disk_with_data});
    test_node& staying = here[4];
    const test_node& leaving = here[5];
    put(leaving, "last");
    here.world.run_for(1s);
    here.world.kill(here.machine(2));
    here.world.kill(here.machine(3));
    here.world.run_for(10s);
    BOOST_TEST_REQUIRE(is_outcome(here.await(leaving, list_of(leaving).leave(1s)), unknown, "the voters"));

    here.world.isolate(staying.machine());
    staying.options.directory += "-new";
    here.restart(staying);
    here.world.run_for(1s);
    here.world.stall_disk(staying.machine(), 30s);
    here.world.rejoin(staying.machine());
    here.world.run_for(10s);
    here.world.start(here.machine(2));
    BOOST_TEST(
        is_outcome(here.await(leaving, list_of(leaving).leave(10s)), unknown, "node 4 has not confirmed"));
    BOOST_TEST(here.await(leaving, list_of(leaving).leave(30s)).is_ok());
}

BOOST_AUTO_TEST_CASE(the_last_node_with_data_on_disk_cannot_leave) {
    lab here;
    here.bootstrap({disk_with_data, memory});
    const test_node& last = here[2];
    BOOST_TEST(is_outcome(here.await(last, list_of(last).leave()), rejected, "keeps its objects on disk"));
    put(last, "kept");

    const test_node& successor = here.add_host(disk_with_data, &here[1]);
    here.world.run_for(4s);
    BOOST_TEST(here.await(last, list_of(last).leave()).is_ok());
    BOOST_TEST(holds(successor, "kept"));
}

BOOST_AUTO_TEST_CASE(if_the_last_two_nodes_with_data_on_disk_leave_at_once_one_stays_and_writes_again) {
    lab here;
    here.bootstrap({disk_with_data, disk_with_data});
    std::optional<result<std::uint64_t>> second;
    here.spawn(here[2], list_of(here[2]).leave(), &second);
    const result<std::uint64_t> third = here.await(here[3], list_of(here[3]).leave());
    here.world.run_for(10s);
    BOOST_TEST_REQUIRE(second.value().is_ok() != third.is_ok());
    BOOST_TEST(is_outcome(third.is_ok() ? second.value() : third, rejected, "keeps its objects on disk"));
    put(here[third.is_ok() ? 2 : 3], "again");
    here.world.run_for(1s);
    BOOST_TEST(holds(here[1], "again"));
}

BOOST_AUTO_TEST_CASE(the_last_two_nodes_with_data_on_disk_do_not_rely_on_a_newcomer_that_has_saved_nothing) {
    lab here;
    here.bootstrap({disk, disk, disk_with_data, disk_with_data, disk_with_data});
    test_node& newcomer = here[4];
    BOOST_TEST(here.await(newcomer, list_of(newcomer).leave()).is_ok());
    here.world.kill(newcomer.machine());
    newcomer.options.directory += "-new";
    here.world.run_for(1s);
    here.world.start(newcomer.machine());
    // The newcomer cannot even save the list that admits it.
    here.await([&] { return listed_by(here[1]).size() == 6; });
    here.world.stall_disk(newcomer.machine(), 8s);
    put(here[5], "last");
    here.world.run_for(500ms);
    std::optional<result<std::uint64_t>> other;
    here.spawn(here[5], list_of(here[5]).leave(30s), &other);
    BOOST_TEST(
        is_outcome(here.await(here[6], list_of(here[6]).leave(5s)), unknown, "node 4 has not confirmed"));
    BOOST_TEST(!other.has_value());

    BOOST_TEST(here.await(here[6], list_of(here[6]).leave()).is_ok());
    here.world.run_for(2s);
    BOOST_TEST(other.value().is_ok());
    here.black_out();
    here.restart(newcomer);
    here.world.run_for(1s);
    BOOST_TEST(holds(newcomer, "last"));
}

BOOST_AUTO_TEST_CASE(a_node_that_has_left_keeps_its_old_objects_but_joins_again_only_without_them) {
    lab here;
    here.bootstrap({disk_with_data, disk_with_data});
    test_node& former = here[3];
    put(former, "removed");
    BOOST_TEST_REQUIRE(here.await(former, list_of(former).leave()).is_ok());
    here[1]->open<names>("removed").remove();
    here.world.run_for(5s);
    BOOST_TEST(!former->admin().is_banned());

    here.restart(former);
    here.world.run_for(10s);
    BOOST_TEST((former->admin().is_banned() && holds(former, "removed")));
    BOOST_TEST(listed_by(here[1]) == (ids{1, 2}));

    use_directory(former, "/second");
    former.options.directory = "/second-data";
    for (int start = 0; start < 2; ++start) {
        here.restart(former);
        here.world.run_for(10s);
        BOOST_TEST((!former->is_loading() && !holds(former, "removed")));
        BOOST_TEST(listed_by(here[1]) == (ids{1, 2, 3}));
    }
}

BOOST_AUTO_TEST_CASE(nodes_that_leave_at_once_wait_for_the_disk_of_the_one_that_stays) {
    lab here;
    here.bootstrap({disk_with_data, disk_with_data, disk_with_data, disk_with_data});
    here.world.stall_disk(here.machine(5), 5s);
    put(here[2], "last");
    std::array<std::optional<result<std::uint64_t>>, 3> left;
    for (std::size_t index = 0; index < left.size(); ++index) {
        const test_node& leaving = here[2 + index];
        here.world.run_for(10ms);
        here.spawn(leaving, list_of(leaving).leave(4s), &left.at(index));
    }
    here.world.run_for(4500ms);
    for (const std::optional<result<std::uint64_t>>& each : left) {
        BOOST_TEST(is_outcome(each.value(), unknown, "node 5 has not confirmed"));
    }
}

BOOST_AUTO_TEST_CASE(a_member_that_lacks_a_type_cannot_take_over_the_objects_of_a_leaving_node) {
    lab here;
    here.common.admits_restrictive_nodes = true;
    here.bootstrap({});
    const test_node& leaving = here[1];
    hits_on(leaving).update([](auto hits) { hits.increment(); });
    here.can_count = false;
    test_node& staying = here.add_host(disk, &leaving);
    here.world.run_for(4s);
    BOOST_TEST(is_outcome(here.await(leaving, list_of(leaving).leave(3s)), unknown, "node 2 lacks a type"));

    staying.types = leaving.types;
    here.restart(staying);
    BOOST_TEST(here.await(leaving, list_of(leaving).leave()).is_ok());
    BOOST_TEST(hits_on(staying)->value() == 1);
}

BOOST_AUTO_TEST_CASE(nodes_that_leave_under_load_hand_over_their_shards) {
    for (const std::uint32_t factor : {1U, 2U, 3U}) {
        BOOST_TEST_INFO_SCOPE("factor " << factor);
        lab here;
        here.factor = factor;
        here.bootstrap({memory, memory, memory, memory, memory});
        placed_load load;
        here.machine(1).here().spawn(load.run(here.placed(1)));
        here.world.run_for(200ms);

        // Each node is switched off as soon as it has left.
        std::array<std::optional<result<std::uint64_t>>, 3> left;
        for (std::size_t index = 0; index < left.size(); ++index) {
            const test_node& leaving = here[4 + index];
            here.spawn(leaving, list_of(leaving).leave(), &left.at(index));
        }
        for (std::size_t index = 0; index < left.size(); ++index) {
            here.await([&] { return left.at(index).has_value(); }, 15s);
            BOOST_TEST(left.at(index).value().is_ok());
            here.world.kill(here.machine(4 + index));
        }
        here.world.run_for(200ms);
        load.is_stopping = true;
        here.world.run_for(2s);

        here.machine(2).here().spawn(load.add_up(here.placed(2)));
        here.world.run_for(1s);
        BOOST_TEST(here.placed(2)->space.status().is_settled());
        BOOST_TEST(load.acknowledged > placed_load::keys);
        BOOST_TEST(load.stale_reads == 0);
        BOOST_TEST(load.total >= load.acknowledged);
        BOOST_TEST(load.total <= load.acknowledged + load.unacknowledged);
    }
}

BOOST_AUTO_TEST_CASE(no_placed_write_is_lost_while_nodes_leave_and_return_and_connections_break) {
    const std::uint64_t first = testing::from_environment("PHOENIX_TEST_SEED", 1);
    for (std::uint64_t seed = first; seed < first + testing::from_environment("PHOENIX_TEST_CASES", 3);
         ++seed) {
        BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
        std::mt19937_64 random(seed);
        placed_load load;
        std::map<std::uint64_t, std::optional<result<std::uint64_t>>> leaving;
        lab here(seed);
        here.factor = static_cast<std::uint32_t>(1 + seed % 3);
        here.bootstrap({memory, memory, memory, memory, memory});
        here.machine(1).here().spawn(load.run(here.placed(1)));
        const auto switch_off_former_members = [&] {
            return std::erase_if(leaving, [&](const auto& each) {
                       if (each.second) {
                           BOOST_TEST_REQUIRE(each.second->is_ok(), each.second->reason);
                           here.world.kill(here.machine(each.first));
                       }
                       return each.second.has_value();
                   }) > 0;
        };
        for (int step = 0; step < 40; ++step) {
            test_node& chosen = here[3 + random() % 4];
            if (!chosen.machine().is_up()) {
                // With its old objects, a node that has left would be banned.
                chosen.options.directory += chosen.options.directory.empty() ? "" : "+";
                here.world.start(chosen.machine());
            } else if (random() % 2 == 0) {
                here.world.reset_connection(chosen.machine(),
                                            here.machine(1 + (chosen.options.id + random() % 5) % 6));
            } else if (list_of(chosen).status().is_member && !leaving.contains(chosen.options.id)) {
                here.spawn(chosen, list_of(chosen).leave(50s), &leaving[chosen.options.id]);
            }
            here.world.run_for(1ms);
            std::ignore = here.world.run_until(switch_off_former_members,
                                               1ms * (random() % 2 == 0 ? random() % 10 : random() % 300));
        }
        load.is_stopping = true;
        here.world.run_for(10s);
        switch_off_former_members();
        BOOST_TEST(leaving.empty());

        here.machine(2).here().spawn(load.add_up(here.placed(2)));
        here.world.run_for(2s);
        BOOST_TEST(load.stale_reads == 0);
        BOOST_TEST(load.total >= load.acknowledged);
        BOOST_TEST(load.total <= load.acknowledged + load.unacknowledged);
    }
}

BOOST_AUTO_TEST_CASE(key_groups_do_not_move_back_while_a_member_saves_the_list_without_their_former_holder) {
    lab here;
    here.factor = 1;
    here.bootstrap({disk, disk, disk});
    const test_node& slow = here[3];
    // The moves need the slow disk, so it stalls only after them.
    const auto has_handed_over = [&] {
        const keyspace_status now = here.placed(4)->space.status();
        return now.holding + now.leaving == 0;
    };
    std::optional<result<std::uint64_t>> left;
    here.spawn(here[4], list_of(here[4]).leave(), &left);
    here.await(has_handed_over, 10s);
    here.world.stall_disk(slow.machine(), 2s);
    here.await([&] { return left.has_value(); }, 10s);
    BOOST_TEST(left->is_ok());
    here.world.run_for(100ms);
    BOOST_TEST_REQUIRE(listed_by(slow) == (ids{1, 2, 3, 4}));
    std::size_t held = 0;
    for (const std::size_t id : {1, 2, 3}) {
        held += here.placed(id)->space.status().holding;
    }
    BOOST_TEST(held == 16U);
}

BOOST_AUTO_TEST_CASE(a_leaving_node_stops_publishing_and_hands_over_its_causal_operations) {
    const auto staying = std::make_shared<counting_handler>();
    causal::causal_service* at_leaving = nullptr;
    lab here;
    here.bootstrap({memory});
    here[1].on_start = [&](node& self) {
        self.open_causal(staying);
    };
    here[2].on_start = [&](node& self) {
        at_leaving = &self.open_causal(std::make_shared<counting_handler>());
    };
    here.restart(here[1]);
    here.restart(here[2]);
    here.world.run_for(15s);

    const std::vector<std::byte> payload(4000);
    for (int count = 0; count < 200; ++count) {
        BOOST_TEST_REQUIRE((at_leaving->publish(payload).is_ok()));
    }
    BOOST_TEST(here.await(here[2], list_of(here[2]).leave()).is_ok());
    BOOST_TEST(staying->delivered == 200);
    BOOST_CHECK_THROW((void)at_leaving->publish(payload), std::system_error);
}

BOOST_AUTO_TEST_CASE(a_leaving_node_keeps_its_key_groups_while_a_new_holder_is_down) {
    lab here;
    here.factor = 1;
    here.bootstrap({memory, memory, memory});
    placed_load load;
    here.machine(1).here().spawn(load.run(here.placed(1)));
    here.world.run_for(200ms);
    load.is_stopping = true;
    here.world.isolate(here.machine(2));
    const test_node& leaving = here[4];
    BOOST_TEST(is_outcome(here.await(leaving, list_of(leaving).leave(20s)), unknown,
                          "has not moved to other members; replicas: 2"));

    here.world.rejoin(here.machine(2));
    BOOST_TEST(here.await(leaving, list_of(leaving).leave(20s)).is_ok());
    here.world.kill(leaving.machine());
    here.machine(3).here().spawn(load.add_up(here.placed(3)));
    here.world.run_for(2s);
    BOOST_TEST(load.total >= load.acknowledged);
}

BOOST_AUTO_TEST_CASE(if_all_nodes_leave_at_once_the_one_that_must_stay_gets_all_shards) {
    lab here;
    here.factor = 1;
    here.bootstrap({disk});
    placed_load load;
    here.machine(1).here().spawn(load.run(here.placed(1)));
    here.world.run_for(200ms);
    load.is_stopping = true;
    std::optional<result<std::uint64_t>> first;
    here.spawn(here[1], list_of(here[1]).leave(), &first);
    BOOST_TEST(here.await(here[2], list_of(here[2]).leave()).is_ok());
    here.world.kill(here.machine(2));

    here.machine(1).here().spawn(load.add_up(here.placed(1)));
    here.world.run_for(2s);
    BOOST_TEST(is_outcome(first.value(), rejected, "no other member can vote"));
    BOOST_TEST(load.total == load.acknowledged);
}

BOOST_AUTO_TEST_CASE(a_leaving_node_that_stops_while_it_is_listed_hands_over_later_data_too) {
    lab here;
    here.bootstrap({disk, memory, memory});
    const test_node& leaving = here[3];
    here.world.kill(here.machine(2));
    BOOST_TEST(is_outcome(here.await(leaving, list_of(leaving).leave(1s)), unknown, "the voters"));
    testing::cut(*here[1], 3);
    testing::cut(*here[1], 4);
    put(here[4], "later");
    here.world.run_for(100ms);
    here.world.kill(here.machine(4));
    here.world.run_for(100ms);
    here.world.after(1500ms, [&] { testing::heal(*here[1], 3); });
    here.world.stop(leaving.machine());
    here.world.run_for(3s);
    BOOST_TEST(holds(here[1], "later"));
}

BOOST_AUTO_TEST_CASE(of_two_voters_that_leave_at_the_same_moment_one_succeeds) {
    lab here;
    here.bootstrap({disk});
    std::optional<result<std::uint64_t>> first;
    std::optional<result<std::uint64_t>> second;
    here.spawn(here[1], list_of(here[1]).leave(5s), &first);
    here.spawn(here[2], list_of(here[2]).leave(5s), &second);
    here.world.run_for(6s);
    BOOST_TEST(first.value().is_ok() != second.value().is_ok());
}

BOOST_AUTO_TEST_CASE(a_removed_node_that_leaves_does_not_bring_back_the_objects_of_an_interrupted_transfer) {
    lab here;
    here.common.tuning.delta.buffer_batches_max = 2;
    here.common.tuning.delta.transfer_window_bytes = 1;
    here.bootstrap({memory});
    const test_node& absent = here[2];
    const auto key = [](int i) {
        return std::string(30'000, 'x') + std::to_string(i);
    };
    for (int i = 0; i < 20; ++i) {
        put(here[1], key(i));
        here.world.run_for(10ms);
    }
    here.restart(absent);
    here.await([&] { return absent.is_running() && absent->status().objects > 0; }, 1s);
    here.world.isolate(absent.machine());
    here.world.run_for(7s);
    BOOST_TEST_REQUIRE(absent->status().has.empty());
    BOOST_TEST(
        here.await(here[1], list_of(here[1]).remove(2, departure::with_loss, 10s, removal_mode::forced))
            .is_ok());
    for (int i = 0; i < 20; ++i) {
        here[1]->open<names>(key(i)).remove();
    }
    BOOST_TEST(is_outcome(here.await(absent, list_of(absent).leave(5s)), unknown, "too few members have"));
    BOOST_TEST_REQUIRE(here[1]->status().objects == 0U);

    here.world.rejoin(absent.machine());
    BOOST_TEST((here.await(absent, list_of(absent).leave(20s)).error == errc::banned));
    BOOST_TEST(here[1]->status().objects == 0U);
}

BOOST_AUTO_TEST_CASE(a_voter_that_has_left_joins_again_with_its_old_raft_directory) {
    lab here;
    here.bootstrap({disk, disk});
    for (int round = 0; round < 2; ++round) {
        BOOST_TEST(here.await(here[3], list_of(here[3]).leave()).is_ok());
        here.world.run_for(5s);
        BOOST_TEST(listed_by(here[1]) == (ids{1, 2}));

        here.restart(here[3]);
        here.world.run_for(5s);
        BOOST_TEST(list_of(here[3]).status().voters == (ids{1, 2, 3}));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
