// Tests for the forgetting and folding rules in gc.hpp. Simpler rules would lose or resurrect data here.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/folding_counter.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/rw_set.hpp>

#include "laws_hold.hpp"

#include <array>
#include <cstdint>
#include <string>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(gc_test)

namespace {

using testing::laws_hold;
using names = or_set<std::string>;

/// Three incarnations of one node, and another node.
constexpr replica_id first{1, 10};
constexpr replica_id second{1, 20};
constexpr replica_id third{1, 30};
constexpr replica_id other{2, 10};

static_assert(removable<names> && retiring<rw_set<int>> && foldable<expiring<folding_counter>>);

/// Returns a copy of the state, made by encoding and decoding it.
template <class T>
[[nodiscard]] T sent(const T& state) {
    return decode<T>(encode(state));
}

/// Forgets all of `state`, as if every replica had seen it. Returns the empty object that takes its place.
template <class T>
[[nodiscard]] T forgotten(T state, const replica_id& here) {
    state.collect(state, here);
    BOOST_TEST(is_bottom(state));
    T again;
    again.start_above(state.start());
    return again;
}

[[nodiscard]] folding_counter counted_twice() {
    folding_counter counter;
    counter.increment(first, 5);
    counter.increment(second, 7);
    counter.decrement(second, 1);
    return counter;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_folding_counter_satisfies_every_law) {
    laws_hold<folding_counter>(
        {.mutate = [](folding_counter& counter, const replica_id& here, laws::random_source& random) {
            const auto amount = static_cast<std::int64_t>(random.below(5));
            return random.one_in(3) ? counter.decrement(here, amount) : counter.increment(here, amount);
        }});
}

BOOST_AUTO_TEST_CASE(a_folding_counter_converges_although_it_folds_at_any_time) {
    testing::laws_hold_without_gc<folding_counter>(
        {.mutate = [](folding_counter& counter, const replica_id& here, laws::random_source& random) {
            const auto amount = static_cast<std::int64_t>(random.below(5));
            switch (random.below(7)) {
            case 0:
                return counter.remove_all(here);
            case 1:
                return counter.decrement(here, amount);
            case 2:
                return counter.prepare_fold(here);
            case 3:
                return counter.complete_fold(here);
            default:
                return counter.increment({here.node, 1 + random.below(here.incarnation)}, amount);
            }
        }});
}

BOOST_AUTO_TEST_CASE(an_expiring_set_satisfies_every_law) {
    laws_hold<expiring<names>>(
        {.mutate = [](expiring<names>& all, const replica_id& here, laws::random_source& random) {
            const std::uint64_t now = random.below(10);
            if (all.exists(now) && random.one_in(3)) {
                return random.one_in(2) ? all.remove_all(here) : all.expire_at(here, random.below(10));
            }
            return all.change(here, now,
                              [&](names& set) { return set.add(here, std::to_string(random.below(4))); });
        }});
}

BOOST_AUTO_TEST_CASE(a_recreated_object_does_not_reuse_the_dots_of_the_forgotten_one) {
    names remembers;
    remembers.add(first, "old");
    remembers.remove_all(other);
    names again = forgotten(remembers, first);
    remembers.join(sent(again.add(first, "new")));
    BOOST_TEST(remembers.contains("new"));
}

BOOST_AUTO_TEST_CASE(a_recreated_counter_does_not_reuse_the_totals_of_the_forgotten_one) {
    folding_counter remembers;
    remembers.increment(first, 3);
    folding_counter late = remembers;
    remembers.increment(first, 2);
    remembers.remove_all(other);
    folding_counter again = forgotten(remembers, first);
    // A delayed reset reaches the new counter. The reset covers the increment by 3, but not the increment by 2.
    again.join(sent(late.remove_all(other)));
    remembers.join(sent(again.increment(first)));
    BOOST_TEST(again.value() == 1);
    BOOST_TEST(remembers.value() == 1);
}

BOOST_AUTO_TEST_CASE(a_late_increment_does_not_bring_back_a_forgotten_total) {
    folding_counter away;
    away.increment(first, 5);
    folding_counter remembers = away;
    remembers.remove_all(other);
    folding_counter again = forgotten(remembers, other);
    const folding_counter late = sent(away.increment(first, 2));
    again.join(late);
    remembers.join(late);
    BOOST_TEST(again.value() == 2);
    BOOST_TEST(remembers.value() == 2);
}

BOOST_AUTO_TEST_CASE(only_the_writer_of_a_huge_total_remembers_it) {
    folding_counter counter;
    counter.increment(first, std::int64_t{1} << 62);
    counter.remove_all(first);
    BOOST_TEST(forgotten(counter, other).start().totals == 0U);
    counter.collect(counter, first);
    BOOST_TEST(!counter.is_bottom());
}

BOOST_AUTO_TEST_CASE(a_set_forgets_only_the_replicas_whose_removals_are_stable) {
    names set;
    set.add(first, "a");
    set.add(second, "b");
    set.add(third, "c");
    BOOST_TEST(!set.has_garbage());
    set.remove(third, "a");
    const names stable = set;
    set.remove(third, "b");
    set.collect(stable, third);
    BOOST_TEST(set.context().max(first) == 0U);
    BOOST_TEST(set.context().max(second) == 1U);
    BOOST_TEST(set.contains("c"));
    BOOST_TEST((sent(set) == set));
}

BOOST_AUTO_TEST_CASE(a_retired_removal_does_not_hide_later_additions_at_another_replica) {
    rw_set<int> mine;
    mine.add(first, 1);
    mine.remove(first, 1);
    rw_set<int> theirs = mine;
    theirs.join(sent(mine.retire(first, mine)));
    theirs.join(sent(forgotten(mine, first).add(first, 1)));
    BOOST_TEST(theirs.contains(1));
}

BOOST_AUTO_TEST_CASE(a_fold_keeps_the_value_and_leaves_one_share) {
    folding_counter mine = counted_twice();
    folding_counter theirs = mine;
    theirs.join(sent(mine.prepare_fold(third)));
    BOOST_TEST(theirs.value() == 11);
    theirs.join(sent(mine.complete_fold(third)));
    BOOST_TEST((theirs == mine));
    theirs.collect(theirs, other);
    BOOST_TEST(theirs.value() == 11);
    BOOST_TEST((encode(theirs).front() == std::byte{1}));
    BOOST_TEST(theirs.prepare_fold({1, 40}).is_bottom());
}

BOOST_AUTO_TEST_CASE(a_reset_during_a_fold_removes_the_folded_counts) {
    for (const bool has_seen_preparation : {false, true}) {
        folding_counter mine = counted_twice();
        folding_counter theirs = mine;
        const folding_counter prepared = mine.prepare_fold(third);
        theirs.join(has_seen_preparation ? prepared : folding_counter());
        const folding_counter reset = theirs.remove_all(other);
        // If a reset was made without seeing prepare_fold(), a replica must join it before calling complete_fold().
        mine.join(has_seen_preparation ? folding_counter() : reset);
        mine.complete_fold(third);
        mine.join(reset);
        BOOST_TEST(mine.is_removed());
        static_cast<void>(forgotten(mine, third));
    }
}

BOOST_AUTO_TEST_CASE(a_fold_that_arrives_after_the_counter_was_forgotten_brings_nothing_back) {
    folding_counter away = counted_twice();
    away.prepare_fold(third);
    folding_counter cluster = away;
    const folding_counter late = sent(away.complete_fold(third));
    cluster.remove_all(other);
    cluster = forgotten(cluster, other);
    cluster.join(late);
    BOOST_TEST(cluster.is_removed());
}

BOOST_AUTO_TEST_CASE(nothing_counts_twice_if_a_fold_arrives_after_the_fold_of_a_later_incarnation) {
    folding_counter away = counted_twice();
    away.prepare_fold(third);
    folding_counter cluster = away;
    const folding_counter late = away.complete_fold(third);
    cluster.prepare_fold({1, 40});
    cluster.complete_fold({1, 40});
    cluster.join(late);
    BOOST_TEST(cluster.value() == 11);
}

BOOST_AUTO_TEST_CASE(a_late_increment_of_a_folded_share_counts_once) {
    folding_counter away = counted_twice();
    folding_counter cluster = away;
    cluster.prepare_fold(third);
    cluster.complete_fold(third);
    cluster.collect(cluster, third);
    cluster.join(sent(away.increment(second, 100)));
    BOOST_TEST(cluster.value() == 111);
}

BOOST_AUTO_TEST_CASE(delta_since_returns_just_the_increment_that_a_replica_lacks) {
    folding_counter hits;
    const folding_counter earlier = hits.increment({1, 10});
    const folding_counter later = hits.increment({1, 10});
    BOOST_TEST((later.delta_since(earlier) == later));
}

BOOST_AUTO_TEST_CASE(restricting_a_state_to_some_writers_keeps_their_data_and_all_removals) {
    names set;
    set.add(first, "removed here");
    set.add(first, "removed there");
    names theirs = set;
    theirs.remove(other, "removed there");
    set.remove(second, "removed here");
    set.add(second, "new");
    set.keep_only(std::array{second});
    BOOST_TEST(set.size() == 1U);
    theirs.join(sent(set));
    BOOST_TEST((theirs.size() == 1U && theirs.contains("new")));
}

BOOST_AUTO_TEST_CASE(a_state_names_the_writers_of_removed_data_until_it_forgets_the_removal) {
    names set;
    set.add(first, "tea");
    folding_counter hits;
    hits.increment(first, 2);
    const auto check = [](auto state) {
        state.remove_all(other);
        BOOST_TEST(state.has_writes_of(first));
        BOOST_TEST(!state.has_writes_of(second));
        state.collect(decltype(state)(state), other);
        BOOST_TEST(!state.has_writes_of(first));
    };
    check(set);
    check(hits);

    expiring<names> timed;
    timed.change(first, 0, [](names& value) { return value.add(first, "tea"); });
    BOOST_TEST((timed.has_writes_of(first) && !timed.has_writes_of(second)));
}

BOOST_AUTO_TEST_CASE(the_latest_concurrent_deadline_wins_and_a_change_after_expiry_starts_from_zero) {
    expiring<folding_counter> mine;
    const auto count = [](folding_counter& counter) {
        return counter.increment(first, 2);
    };
    mine.change(first, 0, count);
    expiring<folding_counter> theirs = mine;
    mine.expire_at(first, 10);
    mine.join(theirs.expire_at(other, 20));
    mine.change(first, 15, count);
    BOOST_TEST(mine.at(19).value() == 4);
    BOOST_TEST(mine.at(20).value() == 0);
    mine.change(first, 20, count);
    BOOST_TEST(mine.at(1000).value() == 2);
}

BOOST_AUTO_TEST_CASE(retiring_a_removed_object_drops_its_deadline_at_all_replicas) {
    expiring<names> mine;
    const auto add = [](names& set) {
        return set.add(first, "a");
    };
    mine.change(first, 0, add);
    mine.remove_all(first);
    mine.collect(mine, first);
    BOOST_TEST(!mine.is_bottom());
    expiring<names> theirs = mine;
    theirs.join(mine.retire(first, mine));
    mine = forgotten(mine, first);
    theirs.join(mine.change(first, 0, add));
    theirs.join(mine.expire_at(first, 10));
    BOOST_TEST(theirs.deadline() == 10U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
