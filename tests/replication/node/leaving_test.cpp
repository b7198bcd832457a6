// Nodes leave a Raft-managed member list, and hand over their data, their shards and their votes.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/builtin_protocol.hpp>
#include <phoenix/replication/testing.hpp>

#include "../from_environment.hpp"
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
            const result<acknowledgements> written =
                co_await through->space.update(through->increment, key, 1, consistency_level::majority, 1s);
            ++(written ? acknowledged : unacknowledged);
            least[key] += written ? 1 : 0;
            const auto found =
                co_await through->space.read<crdt::folding_counter>(key, consistency_level::majority, 1s);
            stale_reads += found && found.value.value() < least[key] ? 1 : 0;
            co_await net::sleep_for(2ms);
        }
    }

    /// Adds the counters to `total`. A read that fails counts as 0.
    net::task<> add_up(placed_counters* through) {
        for (int next = 0; next < keys; ++next) {
            const std::string key = std::to_string(next);
            const auto found =
                co_await through->space.read<crdt::folding_counter>(key, consistency_level::majority, 1s);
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

BOOST_AUTO_TEST_CASE(a_leaving_leader_hands_over_its_writes_and_its_vote) {
    lab here;
    here.bootstrap({disk, memory});
    const host& first = here[1];
    here.all.cut(*first.machine, *here[3].machine);
    first.write("last");
    testing::cut(*first.self, 2);
    BOOST_TEST(is_outcome(here.finish(first, first.members->leave(1s)), unknown, "too few members have"));
    BOOST_CHECK_THROW(first.write("late"), std::system_error);

    testing::heal(*first.self, 2);
    BOOST_TEST(here.finish(first, first.members->leave()).is_ok());
    BOOST_TEST(here[3].holds("last"));
    here.all.stop(*first.machine);
    here.all.run_for(1500ms);
    BOOST_TEST(!first.machine->is_up());

    BOOST_TEST(
        is_outcome(here.finish(here[2], here[2].members->leave()), rejected, "no other member can vote"));
    BOOST_TEST(here.add(memory, &here[3]).listed() == (ids{2, 3, 4}));
}

BOOST_AUTO_TEST_CASE(a_second_request_to_leave_does_not_set_back_the_first) {
    step_recorder recorder;
    lab here;
    here.bootstrap({disk, memory});
    host& leaving = here[3];
    leaving.own_protocol = &recorder;
    leaving.before_leaving = &take_a_tenth_of;
    here.restart(leaving);
    here.all.run_for(4s);
    std::optional<result<std::uint64_t>> first;
    leaving.machine->here().spawn(store_outcome(leaving.members->leave(5s), &first));
    BOOST_TEST(here.finish(leaving, leaving.members->leave(30s)).is_ok());
    BOOST_TEST(first.value().is_ok());
    BOOST_TEST((recorder.steps == std::vector{leaving_step::handing_over, leaving_step::done}));
}

BOOST_AUTO_TEST_CASE(if_the_last_two_voters_leave_at_once_one_stays_and_writes_again) {
    lab here;
    here.bootstrap({disk, memory});
    std::optional<result<std::uint64_t>> first;
    here[1].machine->here().spawn(store_outcome(here[1].members->leave(), &first));
    const result<std::uint64_t> second = here.finish(here[2], here[2].members->leave());
    here.all.run_for(10s);
    const result<std::uint64_t> other = first.value();
    BOOST_TEST_REQUIRE(other.is_ok() != second.is_ok());
    BOOST_TEST(is_outcome(second.is_ok() ? other : second, rejected, "no other member can vote"));

    const host& staying = here[second.is_ok() ? 1 : 2];
    staying.write("again");
    const host& newcomer = here.add(disk, &staying);
    here.all.run_for(4s);
    BOOST_TEST(newcomer.holds("again"));
    BOOST_TEST(staying.members->status().voters == (ids{staying.id, 4}));
    BOOST_TEST(here.finish(staying, staying.members->leave()).is_ok());
}

BOOST_AUTO_TEST_CASE(a_leaving_node_waits_for_every_linked_member_since_a_majority_may_be_leaving_too) {
    lab here;
    here.bootstrap({memory, memory, memory});
    for (const std::size_t id : {2, 3, 4}) {
        here.all.clog(*here[id].machine, *here[1].machine);
    }
    here[4].write("last");
    BOOST_TEST(is_outcome(here.finish(here[4], here[4].members->leave(1s)), unknown, "too few members have"));
    BOOST_TEST((here[2].holds("last") && here[3].holds("last")));

    here.all.unclog(*here[4].machine, *here[1].machine);
    BOOST_TEST(here.finish(here[4], here[4].members->leave()).is_ok());
    BOOST_TEST(here[1].holds("last"));
}

BOOST_AUTO_TEST_CASE(a_leaving_node_also_hands_over_the_writes_that_it_has_acknowledged_while_waiting) {
    lab here;
    here.bootstrap({memory, memory, memory, memory});
    const host& leaving = here[5];
    here.all.kill(*here[3].machine);
    here.all.kill(*here[4].machine);
    leaving.write("early");
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(1s)), unknown, "too few members have"));
    here.all.isolate(*here[2].machine);
    here[1].write("late");
    here.all.run_for(7s);

    // Nodes 1 and 2 become a majority of the other members. Both have the early write, but node 2 lacks the late one.
    BOOST_TEST(here.finish(here[1], here[1].members->remove(4)).is_ok());
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(2s)), unknown, "too few members have"));
    here.all.rejoin(*here[2].machine);
    BOOST_TEST(here.finish(leaving, leaving.members->leave()).is_ok());
    BOOST_TEST(here[2].holds("late"));
}

BOOST_AUTO_TEST_CASE(a_durable_write_survives_a_power_failure_right_after_its_node_has_left) {
    lab here;
    here.bootstrap({disk_with_data, disk_with_data});
    const host& staying = here[2];
    const host& leaving = here[3];
    here.all.stall_disk(*staying.machine, 4s);
    leaving.write("last");
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(2s)), unknown,
                          "node 2 has not confirmed that the data is on its disk"));

    BOOST_TEST(here.finish(leaving, leaving.members->leave()).is_ok());
    for (const host& each : here.hosts) {
        here.all.lose_power(*each.machine);
    }
    here.all.run_for(10ms);
    here.all.start(*staying.machine);
    here.all.run_for(1s);
    BOOST_TEST(staying.holds("last"));
    BOOST_TEST(!leaving.has_logged("left_for_now"));
}

BOOST_AUTO_TEST_CASE(the_last_node_with_data_on_disk_can_return_with_the_only_copy_of_a_reset) {
    lab here;
    here.bootstrap({disk_with_data, memory});
    const host& leaving = here[2];
    const host& counting = here[3];
    for (int run = 0; run < 2; ++run) {
        here.restart(counting);
        here.all.run_for(4s);
        counting.hits().update([](auto hits) { hits.increment(); });
        here.all.run_for(1s);
    }
    // A fourth node keeps the counts, and misses the reset.
    const host& keeping = here.add(memory, &here[1]);
    here.all.run_for(4s);
    here.all.isolate(*keeping.machine);
    here.all.run_for(7s);
    leaving.hits().update([](auto hits) { hits.reset(); });
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave()), ok, "keep the directory"));
    BOOST_TEST(leaving.has_logged("left_for_now"));
    here.all.stop(*leaving.machine);
    here.all.run_for(2s);

    here.all.kill(*counting.machine);
    here.restart(here[1]);
    here.all.start(*counting.machine);
    here.all.rejoin(*keeping.machine);
    here.all.run_for(20s);
    BOOST_TEST_REQUIRE(counting.hits()->value() == 2);
    BOOST_TEST(counting.self->status().gc.fold_blocked_by == 2U);

    here.all.start(*leaving.machine);
    here.all.run_for(20s);
    BOOST_TEST(counting.hits()->value() == 0);
}

BOOST_AUTO_TEST_CASE(if_the_last_two_nodes_with_data_on_disk_leave_at_once_one_is_expected_back) {
    lab here;
    here.bootstrap({disk_with_data, disk_with_data});
    std::optional<result<std::uint64_t>> other;
    here[2].machine->here().spawn(store_outcome(here[2].members->leave(), &other));
    BOOST_TEST(here.finish(here[3], here[3].members->leave()).is_ok());
    here.all.run_for(10s);
    BOOST_TEST(other.value().is_ok());
    BOOST_TEST(here[2].has_logged("left_for_now") != here[3].has_logged("left_for_now"));
}

BOOST_AUTO_TEST_CASE(the_last_two_nodes_with_data_on_disk_do_not_rely_on_a_newcomer_that_has_saved_nothing) {
    lab here;
    here.bootstrap({disk, disk, disk_with_data, disk_with_data, disk_with_data});
    const host& newcomer = here[4];
    BOOST_TEST(here.finish(newcomer, newcomer.members->leave()).is_ok());
    here.all.kill(*newcomer.machine);
    here[5].write("last");
    here.all.run_for(1s);
    // The voters get all three requests at once. The newcomer cannot even save the list that admits it.
    for (const std::size_t id : {1, 2, 3}) {
        here.all.stall_disk(*here[id].machine, 900ms);
    }
    here.all.start(*newcomer.machine);
    here.all.run_for(500ms);
    here.all.stall_disk(*newcomer.machine, 8s);
    std::optional<result<std::uint64_t>> other;
    here[5].machine->here().spawn(store_outcome(here[5].members->leave(30s), &other));
    BOOST_TEST(
        is_outcome(here.finish(here[6], here[6].members->leave(5s)), unknown, "node 4 has not confirmed"));
    BOOST_TEST(!other.has_value());

    BOOST_TEST(here.finish(here[6], here[6].members->leave()).is_ok());
    here.all.run_for(2s);
    BOOST_TEST(other.value().is_ok());
    for (const host& each : here.hosts) {
        here.all.lose_power(*each.machine);
    }
    here.restart(newcomer);
    here.all.run_for(1s);
    BOOST_TEST(newcomer.holds("last"));
}

BOOST_AUTO_TEST_CASE(a_node_that_was_removed_for_now_leaves_for_good) {
    lab here;
    here.bootstrap({memory, memory});
    here.all.isolate(*here[3].machine);
    for (int run = 0; run < 2; ++run) {
        here[2].hits().update([](auto hits) { hits.increment(); });
        here.all.run_for(1s);
        here.restart(here[2]);
        here.all.run_for(7s);
    }
    BOOST_TEST(here.finish(here[1], here[1].members->remove(3)).is_ok());
    BOOST_TEST(is_outcome(here.finish(here[3], here[3].members->leave()), unknown, "the voters"));
    BOOST_TEST(here[2].self->status().gc.fold_blocked_by == 3U);

    here.all.rejoin(*here[3].machine);
    BOOST_TEST(here.finish(here[3], here[3].members->leave()).is_ok());
    here.all.kill(*here[3].machine);
    here.all.run_for(10s);
    BOOST_TEST(here[2].self->status().gc.fold_blocked_by == 0U);
}

BOOST_AUTO_TEST_CASE(nodes_that_leave_at_once_wait_for_the_disk_of_the_one_that_stays) {
    lab here;
    here.bootstrap({disk_with_data, disk_with_data, disk_with_data, disk_with_data});
    here.all.stall_disk(*here[5].machine, 5s);
    here[2].write("last");
    std::array<std::optional<result<std::uint64_t>>, 3> left;
    for (std::size_t index = 0; index < left.size(); ++index) {
        const host& leaving = here[2 + index];
        here.all.run_for(10ms);
        leaving.machine->here().spawn(store_outcome(leaving.members->leave(4s), &left.at(index)));
    }
    here.all.run_for(4500ms);
    for (const std::optional<result<std::uint64_t>>& each : left) {
        BOOST_TEST(is_outcome(each.value(), unknown, "node 5 has not confirmed"));
    }
}

BOOST_AUTO_TEST_CASE(a_member_that_lacks_a_type_cannot_take_over_the_objects_of_a_leaving_node) {
    lab here;
    here.admits_restrictive_nodes = true;
    here.bootstrap({});
    const host& leaving = here[1];
    leaving.hits().update([](auto hits) { hits.increment(); });
    here.can_count = false;
    host& staying = here.add(disk, &leaving);
    here.all.run_for(4s);
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(3s)), unknown, "node 2 lacks a type"));

    staying.can_count = true;
    here.restart(staying);
    BOOST_TEST(here.finish(leaving, leaving.members->leave()).is_ok());
    BOOST_TEST(staying.hits()->value() == 1);
}

BOOST_AUTO_TEST_CASE(nodes_that_leave_under_load_hand_over_their_shards) {
    for (const std::uint32_t factor : {1U, 2U, 3U}) {
        BOOST_TEST_INFO_SCOPE("factor " << factor);
        lab here;
        here.factor = factor;
        here.bootstrap({memory, memory, memory, memory, memory});
        placed_load load;
        here[1].machine->here().spawn(load.run(here[1].placed));
        here.all.run_for(200ms);

        // Each node is switched off as soon as it has left.
        std::array<std::optional<result<std::uint64_t>>, 3> left;
        for (std::size_t index = 0; index < left.size(); ++index) {
            const host& leaving = here[4 + index];
            leaving.machine->here().spawn(store_outcome(leaving.members->leave(), &left.at(index)));
        }
        for (std::size_t index = 0; index < left.size(); ++index) {
            BOOST_TEST_REQUIRE(here.all.run_until([&] { return left.at(index).has_value(); }, 15s));
            BOOST_TEST(left.at(index).value().is_ok());
            here.all.kill(*here[4 + index].machine);
        }
        here.all.run_for(200ms);
        load.is_stopping = true;
        here.all.run_for(2s);

        here[2].machine->here().spawn(load.add_up(here[2].placed));
        here.all.run_for(1s);
        BOOST_TEST(here[2].placed->space.status().is_settled());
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
        here[1].machine->here().spawn(load.run(here[1].placed));
        const auto switch_off_former_members = [&] {
            return std::erase_if(leaving, [&](const auto& each) {
                       if (each.second) {
                           BOOST_TEST_REQUIRE(each.second->is_ok(), each.second->reason);
                           here.all.kill(*here[each.first].machine);
                       }
                       return each.second.has_value();
                   }) > 0;
        };
        for (int step = 0; step < 40; ++step) {
            const host& chosen = here[3 + random() % 4];
            if (!chosen.machine->is_up()) {
                here.all.start(*chosen.machine);
            } else if (random() % 2 == 0) {
                here.all.reset_connection(*chosen.machine, *here[1 + (chosen.id + random() % 5) % 6].machine);
            } else if (chosen.members->status().is_member && !leaving.contains(chosen.id)) {
                chosen.machine->here().spawn(store_outcome(chosen.members->leave(50s), &leaving[chosen.id]));
            }
            here.all.run_for(1ms);
            std::ignore = here.all.run_until(switch_off_former_members,
                                             1ms * (random() % 2 == 0 ? random() % 10 : random() % 300));
        }
        load.is_stopping = true;
        here.all.run_for(10s);
        switch_off_former_members();
        BOOST_TEST(leaving.empty());

        here[2].machine->here().spawn(load.add_up(here[2].placed));
        here.all.run_for(2s);
        BOOST_TEST(load.stale_reads == 0);
        BOOST_TEST(load.total >= load.acknowledged);
        BOOST_TEST(load.total <= load.acknowledged + load.unacknowledged);
    }
}

BOOST_AUTO_TEST_CASE(key_groups_do_not_move_back_while_a_member_saves_the_list_without_their_former_holder) {
    lab here;
    here.factor = 1;
    here.bootstrap({disk, disk, disk});
    const host& slow = here[3];
    // The moves need the slow disk, so it stalls only after them.
    const auto has_handed_over = [&] {
        const keyspace_status now = here[4].placed->space.status();
        return now.holding + now.leaving == 0;
    };
    std::optional<result<std::uint64_t>> left;
    here[4].machine->here().spawn(store_outcome(here[4].members->leave(), &left));
    BOOST_TEST_REQUIRE(here.all.run_until(has_handed_over, 10s));
    here.all.stall_disk(*slow.machine, 2s);
    BOOST_TEST_REQUIRE(here.all.run_until([&] { return left.has_value(); }, 10s));
    BOOST_TEST(left->is_ok());
    here.all.run_for(100ms);
    BOOST_TEST_REQUIRE(slow.listed() == (ids{1, 2, 3, 4}));
    std::size_t held = 0;
    for (const std::size_t id : {1, 2, 3}) {
        held += here[id].placed->space.status().holding;
    }
    BOOST_TEST(held == 16U);
}

BOOST_AUTO_TEST_CASE(a_leaving_node_stops_publishing_and_hands_over_its_causal_operations) {
    counting_handler staying;
    counting_handler leaving;
    causal::causal_service at_staying(staying);
    causal::causal_service at_leaving(leaving, {.window_bytes = 4096});
    lab here;
    here.bootstrap({memory});
    here[1].own_protocol = &at_staying;
    here[2].own_protocol = &at_leaving;
    here.restart(here[1]);
    here.restart(here[2]);
    here.all.run_for(15s);

    const std::vector<std::byte> payload(4000);
    for (int count = 0; count < 200; ++count) {
        BOOST_TEST_REQUIRE((at_leaving.publish(payload).is_ok()));
    }
    BOOST_TEST(here.finish(here[2], here[2].members->leave()).is_ok());
    BOOST_TEST(staying.delivered == 200);
    BOOST_CHECK_THROW((void)at_leaving.publish(payload), std::system_error);
}

BOOST_AUTO_TEST_CASE(a_leaving_node_keeps_its_key_groups_while_a_new_holder_is_down) {
    lab here;
    here.factor = 1;
    here.bootstrap({memory, memory, memory});
    placed_load load;
    here[1].machine->here().spawn(load.run(here[1].placed));
    here.all.run_for(200ms);
    load.is_stopping = true;
    here.all.isolate(*here[2].machine);
    const host& leaving = here[4];
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(20s)), unknown,
                          "has not moved to other members; replicas: 2"));

    here.all.rejoin(*here[2].machine);
    BOOST_TEST(here.finish(leaving, leaving.members->leave(20s)).is_ok());
    here.all.kill(*leaving.machine);
    here[3].machine->here().spawn(load.add_up(here[3].placed));
    here.all.run_for(2s);
    BOOST_TEST(load.total >= load.acknowledged);
}

BOOST_AUTO_TEST_CASE(if_all_nodes_leave_at_once_the_one_that_must_stay_gets_all_shards) {
    lab here;
    here.factor = 1;
    here.bootstrap({disk});
    placed_load load;
    here[1].machine->here().spawn(load.run(here[1].placed));
    here.all.run_for(200ms);
    load.is_stopping = true;
    std::optional<result<std::uint64_t>> first;
    here[1].machine->here().spawn(store_outcome(here[1].members->leave(), &first));
    BOOST_TEST(here.finish(here[2], here[2].members->leave()).is_ok());
    here.all.kill(*here[2].machine);

    here[1].machine->here().spawn(load.add_up(here[1].placed));
    here.all.run_for(2s);
    BOOST_TEST(is_outcome(first.value(), rejected, "no other member can vote"));
    BOOST_TEST(load.total == load.acknowledged);
}

BOOST_AUTO_TEST_CASE(a_leaving_node_that_stops_while_it_is_listed_hands_over_later_data_too) {
    lab here;
    here.bootstrap({disk, memory, memory});
    const host& leaving = here[3];
    here.all.kill(*here[2].machine);
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(1s)), unknown, "the voters"));
    testing::cut(*here[1].self, 3);
    testing::cut(*here[1].self, 4);
    here[4].write("later");
    here.all.run_for(100ms);
    here.all.kill(*here[4].machine);
    here.all.run_for(100ms);
    here.all.after(1500ms, [&] { testing::heal(*here[1].self, 3); });
    here.all.stop(*leaving.machine);
    here.all.run_for(3s);
    BOOST_TEST(here[1].holds("later"));
}

BOOST_AUTO_TEST_CASE(of_two_voters_that_leave_at_the_same_moment_one_succeeds) {
    lab here;
    here.bootstrap({disk});
    std::optional<result<std::uint64_t>> first;
    std::optional<result<std::uint64_t>> second;
    here[1].machine->here().spawn(store_outcome(here[1].members->leave(5s), &first));
    here[2].machine->here().spawn(store_outcome(here[2].members->leave(5s), &second));
    here.all.run_for(6s);
    BOOST_TEST(first.value().is_ok() != second.value().is_ok());
}

BOOST_AUTO_TEST_CASE(a_removed_node_that_leaves_does_not_bring_back_the_objects_of_an_interrupted_transfer) {
    lab here;
    here.delta.buffer_batches_max = 2;
    here.delta.transfer_window_bytes = 1;
    here.bootstrap({memory});
    const host& absent = here[2];
    const auto key = [](int i) {
        return std::string(30'000, 'x') + std::to_string(i);
    };
    for (int i = 0; i < 20; ++i) {
        here[1].write(key(i));
        here.all.run_for(10ms);
    }
    here.restart(absent);
    BOOST_TEST_REQUIRE(
        here.all.run_until([&] { return absent.self != nullptr && absent.self->status().objects > 0; }, 1s));
    here.all.isolate(*absent.machine);
    here.all.run_for(7s);
    BOOST_TEST_REQUIRE(absent.self->status().has.empty());
    BOOST_TEST(here.finish(here[1], here[1].members->remove(2)).is_ok());
    for (int i = 0; i < 20; ++i) {
        here[1].self->open<names>(key(i)).remove();
    }
    BOOST_TEST(is_outcome(here.finish(absent, absent.members->leave(5s)), unknown, "too few members have"));
    BOOST_TEST_REQUIRE(here[1].self->status().objects == 0U);

    here.all.rejoin(*absent.machine);
    BOOST_TEST(here.finish(absent, absent.members->leave(20s)).is_ok());
    BOOST_TEST(here[1].self->status().objects == 0U);
}

BOOST_AUTO_TEST_CASE(a_node_can_leave_although_the_changes_that_it_handed_over_before_a_reload_are_lost) {
    lab here;
    here.bootstrap({memory, memory});
    const host& absent = here[3];
    here[1].write("deleted");
    here.all.run_for(1s);
    here.all.isolate(*absent.machine);
    absent.write("lost");
    BOOST_TEST(is_outcome(here.finish(absent, absent.members->leave(7s)), unknown, "too few members have"));
    BOOST_TEST(here.finish(here[1], here[1].members->remove(3)).is_ok());
    here[1].self->open<names>("deleted").remove();
    here.all.run_for(5s);

    here.all.kill(*here[2].machine);
    here.all.rejoin(*absent.machine);
    BOOST_TEST_REQUIRE(here.all.run_until([&] { return absent.self->status().gc.reloads == 1; }, 15s));
    here.restart(here[1]);
    here.all.start(*here[2].machine);
    BOOST_TEST(here.finish(absent, absent.members->leave(30s)).is_ok());
}

BOOST_AUTO_TEST_CASE(a_voter_that_has_left_joins_again_with_its_old_directory) {
    lab here;
    here.bootstrap({disk, disk});
    for (int round = 0; round < 2; ++round) {
        BOOST_TEST(here.finish(here[3], here[3].members->leave()).is_ok());
        here.all.run_for(5s);
        BOOST_TEST(here[1].listed() == (ids{1, 2}));

        here.restart(here[3]);
        here.all.run_for(5s);
        BOOST_TEST(here[3].members->status().voters == (ids{1, 2, 3}));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
