// Tests for the rules of collection in gc.hpp. Simpler rules would lose or resurrect data here.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>

#include <boost/test/unit_test.hpp>

#include <string>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(gc_test)

namespace {

using names = or_set<std::string>;

/// Three incarnations of one node, and another node.
constexpr replica_id first{1, 10};
constexpr replica_id second{1, 20};
constexpr replica_id third{1, 30};
constexpr replica_id other{2, 10};

static_assert(removable<names> && collectable<rw_set<int>> && foldable<expiring<resettable_counter>>);

/// Returns a copy of the state, made by encoding and decoding it.
template <class T>
[[nodiscard]] T sent(const T& state) {
    return decode<T>(encode(state));
}

/// Forgets all of `state`, as if every replica had seen it. Returns the empty object that takes its place.
/// Precondition: the clock of `here` is in scope.
template <class T>
[[nodiscard]] T forgotten(T state, const replica_id& here) {
    state.collect(state, here);
    BOOST_TEST(is_bottom(state));
    dot_clock::of(here)->close();
    return T();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_recreated_object_does_not_reuse_the_dots_of_the_forgotten_one) {
    dot_clock clock{.writer = first};
    const dot_clock::scope writing(clock);
    names remembers;
    remembers.add(first, "old");
    remembers.remove_all(other);
    names again = forgotten(remembers, first);
    remembers.join(sent(again.add(first, "new")));
    BOOST_TEST(remembers.contains("new"));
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

BOOST_AUTO_TEST_CASE(a_collected_removal_does_not_hide_later_additions_at_another_replica) {
    dot_clock clock{.writer = first};
    const dot_clock::scope writing(clock);
    rw_set<int> mine;
    mine.add(first, 1);
    mine.remove(first, 1);
    rw_set<int> theirs = mine;
    theirs.join(sent(mine.collect(mine, first)));
    theirs.join(sent(forgotten(mine, first).add(first, 1)));
    BOOST_TEST(theirs.contains(1));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
