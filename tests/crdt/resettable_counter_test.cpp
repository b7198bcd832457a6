#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include "causal_history.hpp"
#include "laws_hold.hpp"
#include "refusal.hpp"
#include "replicas.hpp"

#include <array>
#include <cstdint>
#include <limits>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(resettable_counter_test)

namespace {

using testing::alice;
using testing::bob;
using testing::carol;
using testing::is_refused;
using testing::laws_hold;

static_assert(decomposable<resettable_counter> && operable<resettable_counter> &&
              explainable<resettable_counter>);

constexpr std::int64_t most = std::numeric_limits<std::int64_t>::max();

/// Drops all tombstones, as a replica may that has joined every delta.
void forget_all(resettable_counter& counter) {
    dot_vector watermark;
    counter.context().for_each_interval([&](const replica_id& writer, std::uint64_t, std::uint64_t last) {
        watermark.advance(writer, last);
    });
    counter.forget(counter, watermark);
}

laws::subject<resettable_counter> counting() {
    return {.mutate = [](resettable_counter& counter, const replica_id& here, laws::random_source& random) {
        switch (random.below(7)) {
        case 6:
            return counter.tidy(here);
        case 0:
            return counter.reset(here);
        case 1:
            return counter.decrement(here, static_cast<std::int64_t>(random.below(4)));
        case 2: {
            resettable_counter batch;
            counter.edit(here, batch, [&](auto&& editor) {
                editor.increment(3);
                if (random.one_in(2)) {
                    editor.reset();
                }
                editor.decrement(1);
            });
            return batch;
        }
        default:
            return counter.increment(here, static_cast<std::int64_t>(random.below(10)));
        }
    }};
}

} // namespace

BOOST_AUTO_TEST_CASE(satisfies_every_law) {
    laws_hold(counting());
}

BOOST_AUTO_TEST_CASE(matches_the_reference_model) {
    struct call {
        std::int64_t amount;
        bool resets;
    };

    testing::agrees_with_model<resettable_counter, call>(
        [](laws::random_source& random) {
            return call{static_cast<std::int64_t>(random.below(20)) - 5, random.one_in(5)};
        },
        [](resettable_counter& state, const replica_id& here, const call& what) {
            return what.resets       ? state.reset(here)
                   : what.amount < 0 ? state.decrement(here, -what.amount)
                                     : state.increment(here, what.amount);
        },
        [](const resettable_counter& state, const auto& history,
           const auto& seen) -> std::optional<std::string> {
            // The sum of the amounts that no reset has seen.
            std::int64_t expected = 0;
            for (std::size_t i = 0; i < seen.size(); ++i) {
                bool counts = seen[i] && !history.events[i].what.resets;
                for (std::size_t later = i + 1; counts && later < seen.size(); ++later) {
                    counts = !(seen[later] && history.events[later].what.resets && history.saw(later, i));
                }
                expected += counts ? history.events[i].what.amount : 0;
            }
            return state.value() == expected ? std::nullopt : std::optional(to_string(explain(state)));
        });
}

BOOST_AUTO_TEST_CASE(counts_up_and_down) {
    resettable_counter counter;
    BOOST_TEST(counter.value() == 0);
    (void)counter.increment(alice, 5);
    (void)counter.decrement(bob, 7);
    BOOST_TEST(counter.value() == -2);
    BOOST_TEST(counter.increment(alice, 0).is_bottom());
}

BOOST_AUTO_TEST_CASE(trap_additive_delta) {
    // A delta that arrives twice counts only once.
    resettable_counter counter;
    const auto delta = counter.increment(alice, 3);
    resettable_counter other;
    other.join(delta);
    other.join(delta);
    BOOST_TEST(other.value() == 3);
}

BOOST_AUTO_TEST_CASE(a_reset_removes_only_the_increments_that_it_has_seen) {
    resettable_counter mine;
    resettable_counter theirs;
    theirs.join(mine.increment(alice, 5));
    const auto unseen = mine.increment(alice, 3);
    const auto reset = theirs.reset(bob);
    BOOST_TEST(theirs.value() == 0);
    mine.join(reset);
    theirs.join(unseen);
    BOOST_TEST(mine.value() == 3);
    BOOST_TEST((mine == theirs));
}

BOOST_AUTO_TEST_CASE(trap_reset_remove_counter) {
    // Neither a late delta nor an increment after the reset may bring the old total back.
    resettable_counter mine;
    const auto early = mine.increment(alice, 5);
    resettable_counter theirs = mine;
    mine.join(theirs.reset(bob));
    mine.join(early);
    BOOST_TEST(mine.value() == 0);
    const auto later = mine.increment(alice, 2);
    theirs.join(later);
    theirs.join(early);
    BOOST_TEST(mine.value() == 2);
    BOOST_TEST((theirs == mine));
}

BOOST_AUTO_TEST_CASE(concurrent_resets_subtract_an_increment_only_once) {
    resettable_counter mine;
    (void)mine.increment(alice, 5);
    resettable_counter theirs = mine;
    (void)mine.increment(alice, 4);
    resettable_counter third = mine;
    mine.join(theirs.reset(bob));
    mine.join(third.reset(carol));
    BOOST_TEST(mine.value() == 0);
    (void)mine.increment(alice, 1);
    BOOST_TEST(mine.value() == 1);
}

BOOST_AUTO_TEST_CASE(the_latest_delta_of_a_replica_includes_its_earlier_increments) {
    resettable_counter mine;
    const auto first = mine.increment(alice, 1);
    const auto second = mine.increment(alice, 1);
    const auto third = mine.increment(alice, 1);
    resettable_counter theirs;
    theirs.join(third);
    theirs.join(first);
    BOOST_TEST(theirs.value() == 3);
    theirs.join(second);
    BOOST_TEST((theirs == mine));
}

BOOST_AUTO_TEST_CASE(a_late_increment_is_ignored_if_a_reset_has_already_covered_it) {
    resettable_counter mine;
    const auto counted = mine.increment(alice, 5);
    resettable_counter theirs = mine;
    const auto first_reset = theirs.reset(bob);
    resettable_counter third;
    third.join(first_reset);
    (void)third.increment(carol, 1);
    (void)third.reset(carol);
    third.join(counted);
    BOOST_TEST(third.value() == 0);
}

BOOST_AUTO_TEST_CASE(a_reset_keeps_a_floor_that_is_above_the_totals_that_it_has_seen) {
    resettable_counter mine;
    resettable_counter theirs;
    theirs.join(mine.increment(alice, 5));
    (void)mine.increment(alice, 3);
    theirs.join(resettable_counter(mine).reset(carol));
    (void)theirs.increment(bob, 1);
    (void)theirs.reset(bob);
    (void)mine.increment(alice, 1);
    mine.join(theirs);
    BOOST_TEST(mine.value() == 1);
}

BOOST_AUTO_TEST_CASE(a_reset_that_overtakes_a_new_share_does_not_revive_the_old_one) {
    resettable_counter mine;
    (void)mine.increment(alice, 5);
    (void)mine.reset(bob);
    resettable_counter theirs = mine;
    (void)mine.increment(alice, 1);
    theirs.join(mine.reset(bob));
    BOOST_TEST(theirs.value() == 0);
}

BOOST_AUTO_TEST_CASE(the_delta_of_a_reset_never_raises_the_value_although_writers_overtake_each_other) {
    struct change {
        resettable_counter delta;
        bool is_reset;
    };

    constexpr std::size_t replicas = 3;
    laws::random_source random(testing::random_seed());
    for (std::size_t round = 0; round < testing::cases_wanted(); ++round) {
        std::array<resettable_counter, replicas> states;
        std::array<std::vector<change>, replicas> logs;
        std::array<std::array<std::size_t, replicas>, replicas> joined{};
        for (int step = 0; step < 200; ++step) {
            const std::size_t here = random.below(replicas);
            const std::size_t peer = random.below(replicas);
            resettable_counter& state = states[here];
            if (const std::uint64_t kind = random.below(8); kind < 2) {
                const replica_id writer = laws::replica_number(here);
                logs[here].push_back({kind == 0 ? state.reset(writer) : state.increment(writer), kind == 0});
            } else if (joined[here][peer] < logs[peer].size()) {
                const change& next = logs[peer][joined[here][peer]++];
                const std::int64_t before = state.value();
                state.join(next.delta);
                BOOST_TEST_REQUIRE(state.value() <= before + (next.is_reset ? 0 : 1),
                                   "PHOENIX_TEST_SEED=" << testing::random_seed());
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_new_share_counts_even_if_only_a_floor_tells_of_the_old_one) {
    resettable_counter mine;
    (void)mine.increment(alice, 5);
    (void)mine.reset(carol);
    resettable_counter theirs = mine;
    forget_all(mine);
    BOOST_TEST_REQUIRE(mine.context().max(alice) == 0U);
    theirs.join(mine.increment(alice, 3));
    BOOST_TEST((mine.value() == 3 && theirs.value() == 3));
}

BOOST_AUTO_TEST_CASE(a_floor_stays_until_its_writer_tidies_and_then_nothing_is_left) {
    resettable_counter mine;
    resettable_counter theirs;
    theirs.join(mine.increment(alice, 5));
    mine.join(theirs.reset(bob));
    BOOST_TEST(theirs.tidy(bob).is_bottom());
    forget_all(theirs);
    BOOST_TEST((theirs.is_removed() && theirs.has_garbage() && !theirs.is_bottom()));
    theirs.join(mine.tidy(alice));
    BOOST_TEST(mine.tidy(alice).is_bottom());
    for (resettable_counter* const each : {&mine, &theirs}) {
        forget_all(*each);
        BOOST_TEST(each->is_bottom());
    }
}

BOOST_AUTO_TEST_CASE(the_count_of_an_absent_writer_does_not_return_after_the_tombstones_are_forgotten) {
    resettable_counter away;
    resettable_counter rest;
    rest.join(away.increment(alice, 100));
    const auto reset = rest.reset(bob);
    forget_all(rest);
    rest.join(away.increment(alice, 1));
    BOOST_TEST(rest.value() == 1);
    away.join(reset);
    rest.join(away.tidy(alice));
    forget_all(rest);
    BOOST_TEST((rest.value() == 1 && away.value() == 1 && !rest.has_garbage()));
}

BOOST_AUTO_TEST_CASE(a_write_that_drops_a_floor_repeats_the_removal) {
    for (int write = 0; write < 2; ++write) {
        resettable_counter mine;
        (void)mine.increment(alice, 5);
        resettable_counter behind = mine;
        mine.join(resettable_counter(mine).reset(bob));
        behind.join(write == 0 ? mine.tidy(alice) : mine.increment(alice, 1));
        BOOST_TEST(behind.value() == write);
    }
}

BOOST_AUTO_TEST_CASE(a_floor_that_arrives_after_another_was_absorbed_subtracts_only_the_difference) {
    resettable_counter mine;
    (void)mine.increment(alice, 5);
    const auto lower = resettable_counter(mine).reset(bob);
    (void)mine.increment(alice, 3);
    const auto higher = resettable_counter(mine).reset(carol);
    (void)mine.increment(alice, 2);
    mine.join(lower);
    (void)mine.tidy(alice);
    BOOST_TEST(mine.value() == 5);
    mine.join(higher);
    BOOST_TEST(mine.value() == 2);
}

BOOST_AUTO_TEST_CASE(floors_do_not_pile_up_while_their_writer_counts) {
    resettable_counter counter;
    for (int round = 0; round < 100; ++round) {
        (void)counter.increment(alice);
        (void)counter.reset(bob);
    }
    BOOST_TEST(counter.live().count() == 1U);
}

BOOST_AUTO_TEST_CASE(a_collected_delta_loses_a_share_that_was_reset_in_the_meantime) {
    resettable_counter mine;
    resettable_counter delta;
    mine.edit(alice, delta, [](auto&& editor) { editor.increment(5); });
    mine.join(resettable_counter(mine).reset(bob));
    mine.edit(alice, delta, [](auto&& editor) { editor.increment(1); });
    BOOST_TEST(delta.value() == 1);
}

BOOST_AUTO_TEST_CASE(plain_forms_join_like_states) {
    resettable_counter mine;
    const auto first = encode(mine.increment(alice, 5));
    resettable_counter with_others = mine;
    (void)with_others.increment(bob, 1);
    const auto second = encode(mine.decrement(alice, 7));
    detail::plain_count packed;
    detail::plain_count delta;
    BOOST_TEST_REQUIRE((detail::read_plain(first, packed) && detail::read_plain(second, delta)));
    BOOST_TEST((packed.join(delta) && !packed.join(delta)));
    byte_writer out;
    detail::write_plain(out, packed);
    BOOST_TEST((out.take() == encode(mine) && mine.value() == -2));

    mine.join(with_others);
    BOOST_TEST((with_others.join_plain(delta) && with_others == mine));
    BOOST_TEST(!detail::read_plain(encode(mine), delta));
}

BOOST_AUTO_TEST_CASE(trap_negative_increment_is_refused) {
    resettable_counter counter;
    (void)counter.increment(alice, 2);
    const resettable_counter before = counter;
    BOOST_CHECK_EXCEPTION((void)counter.increment(alice, -1), std::system_error,
                          [](const auto& e) { return e.code() == errc::negative_amount; });
    BOOST_CHECK_EXCEPTION((void)counter.decrement(alice, -1), std::system_error,
                          [](const auto& e) { return e.code() == errc::negative_amount; });
    BOOST_TEST((counter == before));
}

BOOST_AUTO_TEST_CASE(a_total_beyond_64_bits_is_refused_and_so_is_the_read_of_such_a_sum) {
    resettable_counter counter;
    (void)counter.increment(alice, most);
    (void)counter.increment(alice, most);
    (void)counter.increment(alice, 1);
    const resettable_counter before = counter;
    BOOST_CHECK_EXCEPTION((void)counter.increment(alice, 1), std::system_error,
                          [](const auto& e) { return e.code() == errc::counter_overflow; });
    BOOST_TEST((counter == before));
    (void)counter.increment(bob, 1);
    BOOST_TEST(is_refused(errc::counter_overflow, [&] { (void)counter.value(); }));
    BOOST_TEST((diff_between(resettable_counter(), counter).overflow == count_overflow::begins));
    (void)counter.decrement(bob, most);
    (void)counter.decrement(bob, 3);
    BOOST_TEST(counter.value() == most - 1);
}

BOOST_AUTO_TEST_CASE(many_increments_of_one_replica_are_stored_as_one_entry) {
    resettable_counter counter;
    resettable_counter batch;
    for (int i = 0; i < 1000; ++i) {
        batch.join(counter.increment(alice));
    }
    BOOST_TEST(counter.live().count() == 1U);
    BOOST_TEST(encode(batch).size() < 32U);
    BOOST_TEST((batch == counter));
}

BOOST_AUTO_TEST_CASE(operations_are_equivalent_to_mutators) {
    resettable_counter counter;
    (void)counter.apply(alice, resettable_counter::operations::increment{5});
    (void)counter.apply(alice, resettable_counter::operations::decrement{2});
    BOOST_TEST(counter.value() == 3);
    (void)counter.apply(bob, resettable_counter::operations::reset{});
    BOOST_TEST(counter.value() == 0);
}

BOOST_AUTO_TEST_CASE(explains_increments_and_resets) {
    resettable_counter counter;
    (void)counter.increment(alice, 5);
    const auto reset = resettable_counter(counter).reset(bob);
    (void)counter.increment(alice, 2);
    counter.join(reset);
    const std::string text = to_string(explain(counter));
    BOOST_TEST(text.contains("stands +2 -0 by 1.10:2"), text);
    BOOST_TEST(text.contains("a reset that has seen +5 -0 of 1.10"), text);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
