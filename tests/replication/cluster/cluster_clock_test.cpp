// The cluster time under drift, stopped clocks and wrong frames. tests/replication/node has the tests with restarts.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include "../shared_types.hpp"
#include "cluster/clock_exchange.hpp"
#include "list_of.hpp"
#include "shard/progress/shard_clock.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <deque>
#include <functional>
#include <numeric>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(cluster_clock_test)

namespace {

using namespace std::chrono_literals;
using codec::clock_standing;
using visits = crdt::expiring<crdt::resettable_counter>;

constexpr std::uint64_t first_us = 1'700'000'000'000'000;
constexpr std::uint64_t hour_us = 3'600'000'000;

struct machine {
    machine(const type_registry& types, node_id id, const std::vector<node_id>& members)
        : objects(types, {id, 1}), list(id) {
        objects.set_wall_clock([this] { return clocks.at(now); });
        for (const std::uint64_t each : members) {
            list.merge({.node = each, .incarnation = 1});
        }
        if (!members.empty()) {
            list.adopt(list_of(members));
        }
    }

    net::monotonic_time now{1s};
    std::uint64_t wall_us = first_us;
    /// The error in the speed of the steady clock, in millionths.
    int drift = 0;
    /// Changes each frame that the machine sends.
    std::function<void(codec::clock_probe&)> alter;
    std::size_t dialled = 0;
    tracked_vector joined;
    ack_options options;
    codec::limits frames;
    protocol_output out;
    object_store objects;
    member_list list;
    shard_membership others{objects, joined, list};
    settled_time times{objects, others};
    ack_exchange acks{objects, joined, others, times, options, frames, out};
    clock_exchange clocks{frames, now, {[this] { return wall_us; }, [this] { return dialled; }}};
    shard_clock follower{objects, acks, clocks};
};

/// Machines with the ids 1 to `size`. Two are linked if their ids differ by at most `reach`. Relays give a chain
/// the reach 2.
struct clock_lab {
    clock_lab(std::size_t size, std::size_t reach) {
        types.add<visits>("visits");
        std::vector<node_id> ids(size);
        std::iota(ids.begin(), ids.end(), 1);
        for (const node_id id : ids) {
            machine& added = all.emplace_back(types, id, ids);
            for (const node_id other : ids) {
                if (other != id && std::max(id, other) - std::min(id, other) <= reach) {
                    added.clocks.link_up(added.now, link_id{std::uint64_t{other}}, {.replica = {other, 1}});
                }
            }
        }
    }

    machine& operator[](node_id id) { return all.at(id - 1); }

    void serve(machine& from) {
        from.clocks.tick(from.now, from.out);
        for (const protocol_output::outgoing& each : from.out.frames) {
            auto message = codec::decode<codec::clock_probe>(each.frame.payload(), {});
            if (from.alter) {
                from.alter(message);
            }
            machine& to = (*this)[node_id(static_cast<std::uint64_t>(each.link))];
            const codec::frame sent = codec::encode(message);
            codec::frame_reader(to.frames).feed(sent.bytes(), [&](const codec::received_frame& frame) {
                to.clocks.receive(to.now, link_id{std::uint64_t{from.objects.self().node}}, frame);
            });
        }
        from.out.clear();
    }

    void pass(std::chrono::microseconds time) {
        constexpr std::chrono::microseconds turn = 20ms;
        for (; time > 0us; time -= turn) {
            true_us += turn.count();
            for (machine& each : all) {
                each.now += turn + turn * each.drift / 1'000'000;
                each.wall_us += turn.count();
            }
            for (machine& each : all) {
                serve(each);
            }
        }
    }

    /// Lets an hour pass, in which the steady clocks of the first `count` machines stand still.
    void suspend(std::size_t count, bool stops_wall_clocks) {
        true_us += hour_us;
        for (std::size_t index = 0; index < all.size(); ++index) {
            all[index].now += index < count ? 0h : 1h;
            all[index].wall_us += index < count && stops_wall_clocks ? 0 : hour_us;
        }
    }

    /// Returns the largest distance between the true time and the cluster time of a machine.
    [[nodiscard]] std::uint64_t error_ms() const {
        std::uint64_t error = 0;
        for (const machine& each : all) {
            const std::uint64_t time = each.objects.wall_time();
            error = std::max(error, std::max(time, true_us) - std::min(time, true_us));
        }
        return error / 1000;
    }

    [[nodiscard]] bool is_confirmed() const {
        return std::ranges::none_of(all,
                                    [](const machine& each) { return each.objects.is_time_provisional(); });
    }

    type_registry types;
    std::deque<machine> all;
    std::uint64_t true_us = first_us;
};

void shift_answer(codec::clock_probe& message, std::chrono::microseconds amount) {
    if (message.answers != 0) {
        message.time_us += static_cast<std::uint64_t>(amount.count());
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_slewing_clock_never_runs_backwards) {
    const net::monotonic_time start{1s};
    cluster_clock clock(start, first_us);
    clock.slew(start, -1s);
    BOOST_TEST(clock.at(start + 1s) == first_us + 950'000);
    BOOST_TEST(clock.at(start + 60s) == first_us + 59'000'000);
    clock.step(start + 1s, -1h);
    BOOST_TEST(clock.at(start + 2s) == first_us + 1'950'000 - hour_us);
}

BOOST_AUTO_TEST_CASE(nodes_that_all_disagree_take_the_median_or_the_slower_of_two) {
    for (const std::size_t size : {2U, 3U}) {
        clock_lab here(size, size);
        here[1].wall_us += hour_us;
        here[node_id(size)].wall_us -= (size - 2) * hour_us;
        here.pass(1s);
        BOOST_TEST(here.is_confirmed());
        BOOST_TEST(here.error_ms() < 50U);
    }
}

BOOST_AUTO_TEST_CASE(wrong_clocks_at_one_end_of_a_chain_are_outvoted) {
    clock_lab here(7, 2);
    here[1].wall_us = here[2].wall_us = here[3].wall_us = first_us + hour_us;
    here.pass(3s);
    BOOST_TEST(here.is_confirmed());
    BOOST_TEST(here.error_ms() < 200U);
}

BOOST_AUTO_TEST_CASE(the_time_of_a_chain_is_confirmed_only_if_some_node_is_linked_to_a_majority) {
    for (const std::size_t size : {8U, 9U, 10U}) {
        clock_lab here(size, 2);
        here.pass(3s);
        BOOST_TEST(here.is_confirmed() == (size < 10));
        BOOST_TEST(here.error_ms() < 200U);
    }
}

BOOST_AUTO_TEST_CASE(drifting_clocks_follow_their_median) {
    clock_lab here(5, 4);
    here[1].drift = here[2].drift = 5000;
    here[4].drift = here[5].drift = -5000;
    // Left alone, four of the clocks would be wrong by 3 s.
    here.pass(10min);
    BOOST_TEST(here.error_ms() < 300U);
}

BOOST_AUTO_TEST_CASE(suspended_machines_catch_up_even_if_they_are_the_majority) {
    for (const std::size_t size : {2U, 3U}) {
        clock_lab here(size, size);
        here.pass(2s);
        here.suspend(size - 1, false);
        here.pass(1s);
        BOOST_TEST(here.error_ms() < 50U);
        BOOST_TEST(here.is_confirmed());
    }
}

BOOST_AUTO_TEST_CASE(a_machine_whose_clocks_both_stood_still_follows_the_majority) {
    clock_lab here(3, 2);
    here.pass(2s);
    here.suspend(1, true);
    here.pass(1s);
    BOOST_TEST(here.error_ms() < 50U);
}

BOOST_AUTO_TEST_CASE(a_deadline_that_was_set_after_a_suspension_is_corrected) {
    clock_lab here(3, 2);
    here.pass(2s);
    here.suspend(1, false);
    here.pass(20ms);
    object_store& objects = here[1].objects;
    BOOST_TEST_REQUIRE(objects.wall_time() < first_us + hour_us);
    objects.change<visits>("ann", [&](visits& state, const crdt::replica_id& self) {
        visits delta = state.change(self, 0, [&](auto& count) { return count.increment(self); });
        delta.join(state.expire_at(self, objects.wall_time() + 60'000'000));
        return delta;
    });
    here.pass(59s);
    BOOST_TEST(objects.read<visits>("ann").exists(here.true_us));
    here.pass(2s);
    BOOST_TEST(!objects.read<visits>("ann").exists(here.true_us));
}

BOOST_AUTO_TEST_CASE(a_peer_that_keeps_reporting_wrong_times_moves_no_clock) {
    for (const std::chrono::seconds wrong : {-3600s, -4s, 4s, 3600s}) {
        clock_lab here(3, 2);
        here.pass(2s);
        here[1].alter = [wrong](codec::clock_probe& message) {
            shift_answer(message, wrong);
        };
        here.pass(1min);
        BOOST_TEST(here.error_ms() < 50U);
        BOOST_TEST(here.is_confirmed());
    }
}

BOOST_AUTO_TEST_CASE(one_frame_moves_no_clock_even_if_its_sender_is_the_only_peer) {
    for (const std::chrono::hours wrong : {-1h, 1h}) {
        clock_lab here(2, 1);
        here.pass(2s);
        // Node 2 answers once with a wrong time, and then never again. Only the slower of two clocks causes a dispute.
        here[2].alter = [wrong, has_lied = false](codec::clock_probe& message) mutable {
            shift_answer(message, wrong);
            message.answers = has_lied ? 0 : message.answers;
            has_lied = has_lied || message.answers != 0;
        };
        here.pass(10s);
        BOOST_TEST(here.is_confirmed() == (wrong > 0h));
        here.pass(30s);
        BOOST_TEST(here.is_confirmed());
        BOOST_TEST(here.error_ms() < 50U);
    }
}

BOOST_AUTO_TEST_CASE(a_time_that_was_taken_from_one_peer_is_no_second_vote) {
    clock_poll poll{.others = {{1h, clock_standing::agreed}}, .members = 3, .expected = 3};
    BOOST_TEST((judge_clocks(poll).standing == clock_standing::borrowed));
    poll.own.standing = clock_standing::agreed;
    poll.others.push_back({1h, clock_standing::borrowed});
    BOOST_TEST(judge_clocks(poll).ahead.count() == 0);
}

BOOST_AUTO_TEST_CASE(a_majority_of_disks_overrules_one_running_node_only_if_that_is_ahead) {
    for (const std::chrono::hours running : {-1h, 1h}) {
        const clock_vote restored{.restored = 0us};
        const clock_poll poll{restored, {restored, {running, clock_standing::agreed}}, 3, 3};
        BOOST_TEST((judge_clocks(poll).ahead == std::min(running, 0h)));
    }
}

BOOST_AUTO_TEST_CASE(the_address_of_a_removed_member_does_not_keep_the_time_provisional) {
    for (const bool is_founded : {false, true}) {
        clock_lab survivors(0, 0);
        for (const node_id id : {1, 2}) {
            const std::uint64_t other = 3 - id;
            machine& added = survivors.all.emplace_back(
                survivors.types, id, is_founded ? std::vector<node_id>{1, 2} : std::vector<node_id>());
            added.dialled = 2;
            added.list.merge({.node = id, .incarnation = 1});
            added.list.merge({.node = other, .incarnation = 1});
            added.clocks.link_up(added.now, link_id{other}, {.replica = {node_id(other), 1}});
        }
        survivors[2].wall_us += hour_us;
        survivors.pass(10s);
        // Without a list, the address may belong to a further member, whose clock is still needed.
        BOOST_TEST(survivors.is_confirmed() == is_founded);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
