// Tests for the dots that a dot_clock gives to causal types, and for the watermark that stands for their tombstones.
#include <phoenix/crdt/conflict/versioned.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/register.hpp>

#include "replicas.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(watermark_test)

namespace {

using testing::alice;
using testing::bob;
using numbers = or_set<int>;
using ranges = std::vector<std::pair<std::uint64_t, std::uint64_t>>;

template <class T>
[[nodiscard]] ranges dots_of(const T& state, const replica_id& writer = alice) {
    ranges found;
    state.context().for_each_interval(
        [&](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
            if (replica == writer) {
                found.emplace_back(first, last);
            }
        });
    return found;
}

[[nodiscard]] dot_vector up_to(const replica_id& writer, std::uint64_t counter) {
    dot_vector made;
    made.advance(writer, counter);
    return made;
}

} // namespace

/// Alice's clock, in scope.
struct clocked {
    /// Ends a batch, in which other objects have got dots up to `counter`.
    void skip_to(std::uint64_t counter) {
        clock.last = counter;
        clock.close();
    }

    dot_clock clock{.writer = alice};
    dot_clock::scope writing{clock};
};

BOOST_FIXTURE_TEST_CASE(a_delta_covers_the_gap_since_the_previous_dot, clocked) {
    numbers mine;
    skip_to(10);
    numbers theirs = mine.add(alice, 1);
    BOOST_CHECK((dots_of(theirs) == ranges{{11, 11}}));
    skip_to(50);
    const numbers delta = mine.add(alice, 2);
    BOOST_CHECK((dots_of(delta) == ranges{{12, 51}}));
    theirs.join(delta);
    BOOST_CHECK((dots_of(theirs) == ranges{{11, 51}} && theirs == mine && theirs.size() == 2));
}

BOOST_FIXTURE_TEST_CASE(a_watermark_does_not_shorten_the_gap_of_a_writer_with_a_live_dot, clocked) {
    numbers set;
    causal_register<int> cell;
    set.add(alice, 1);
    cell.set(alice, 1, {1, 0});
    skip_to(50);
    clock.forgotten = 40;
    set.add(alice, 2);
    causal_register<int> delta;
    cell.edit(alice, delta, [](auto editor) {
        editor.clear();
        editor.set(2, {2, 0});
    });
    BOOST_CHECK((dots_of(set) == ranges{{1, 51}} && dots_of(cell) == ranges{{1, 51}}));
}

BOOST_FIXTURE_TEST_CASE(a_gap_omits_a_forgotten_dot_whose_replacement_the_receiver_lacks, clocked) {
    numbers mine;
    mine.add(alice, 1);
    mine.add(alice, 2);
    numbers behind = mine;
    const numbers late_removal = numbers(mine).remove(bob, 1);
    mine.add(bob, 1);
    mine.add(bob, 2);
    skip_to(50);
    clock.forgotten = 40;
    mine.forget(mine, up_to(alice, 40));
    mine.join(late_removal);
    BOOST_CHECK((dots_of(mine) == ranges{{1, 1}}));
    behind.join(mine.add(alice, 3));
    BOOST_TEST((behind.contains(2) && behind.contains(3)));
}

BOOST_FIXTURE_TEST_CASE(a_key_that_is_removed_and_written_again_keeps_one_interval, clocked) {
    numbers mine;
    for (std::uint64_t round = 1; round <= 20; ++round) {
        mine.remove_all(alice);
        mine.add(alice, 1);
        BOOST_TEST(mine.has_garbage() == (round > 1));
        skip_to(100 * round);
        clock.forgotten = clock.floor;
        mine.forget(mine, up_to(alice, clock.floor));
        BOOST_TEST((dots_of(mine).size() == 1U && mine.contains(1) && !mine.has_garbage()));
    }
}

BOOST_FIXTURE_TEST_CASE(joins_skip_the_dots_of_a_gap, clocked) {
    or_map<int, causal_register_store<int>> mine;
    auto theirs = mine;
    // A join that visited each of these dots would not end.
    for (int key = 0; key < 6000; ++key) {
        skip_to(clock.last + (std::uint64_t{1} << 32));
        theirs.join(mine.update(alice, key % 5000, [&](auto cell) { cell.set(key, {1, 0}); }));
    }
    BOOST_TEST((theirs == mine && dots_of(theirs).size() == 1U && *theirs.find(7)->value() == 5007));
    theirs.join(decltype(mine)().forgotten(up_to(alice, dot_vector::closed)));
    BOOST_TEST(theirs.empty());
}

BOOST_AUTO_TEST_CASE(only_removals_in_the_earlier_state_and_in_the_watermark_are_forgotten) {
    numbers mine;
    mine.add(alice, 1);
    mine.add(alice, 2);
    const numbers live = mine;
    mine.remove_all(bob);
    mine.forget(live, up_to(alice, 2));
    mine.forget(mine, up_to(alice, 1));
    BOOST_CHECK((dots_of(mine) == ranges{{1, 2}}));
    mine.forget(mine, up_to(alice, 2));
    BOOST_TEST(mine.is_bottom());
}

BOOST_AUTO_TEST_CASE(a_watermark_removes_only_the_dots_under_it_that_the_state_lacks) {
    numbers absent;
    absent.add(alice, 1);
    const numbers mine = absent.add(alice, 2);
    absent.add(alice, 3);
    absent.add(alice, 4);
    absent.add(bob, 5);
    for (const numbers& delta : {mine.forgotten(up_to(alice, 3)), mine.forgotten(up_to(alice, 3), absent)}) {
        BOOST_CHECK((dots_of(delta) == ranges{{1, 1}, {3, 3}} && dots_of(delta, bob).empty()));
    }
    // A later incarnation's closed entry also covers Alice.
    absent.join(mine.forgotten(up_to({alice.node, alice.incarnation + 1}, dot_vector::closed), absent));
    BOOST_TEST((absent.size() == 2U && absent.contains(2) && absent.contains(5)));
}

BOOST_FIXTURE_TEST_CASE(a_watermark_does_not_make_a_concurrent_version_look_outdated, clocked) {
    using versions = mv_register<conflict::versioned<int>>;
    versions mine;
    versions theirs = mine.forgotten(up_to(alice, 30));
    skip_to(50);
    conflict::set(mine, alice, 1, {1, 0});
    mine.join(conflict::set(theirs, bob, 2, {2, 0}));
    BOOST_TEST(conflict::in_conflict(mine));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
