// Runs a join or a mutator repeatedly, and makes a different allocation fail each time. In some runs, all later
// allocations fail, too. The state must stay valid, and repeating the call must complete the change.
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/rw_set.hpp>

#include "replicas.hpp"
#include "test_memory.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <new>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(end_of_memory_test)

namespace {

using testing::alice;
using testing::bob;

/// Runs `change`, and makes the allocation with the given index fail. If `for_good` is true, all later allocations
/// fail, too. Returns true if any allocation failed.
template <class Change>
bool ends_at(int allocation, bool for_good, Change&& change) {
    testing::end_memory_after(allocation, for_good);
    try {
        change();
    } catch (const std::bad_alloc&) {
        // Expected, but not required: a change may complete despite a failed allocation.
    }
    return testing::restore_memory();
}

template <class State>
void expect_whole(const State& state) {
    BOOST_TEST((decode<State>(encode(state)) == state));
    BOOST_TEST(state.size() == static_cast<std::size_t>(std::distance(state.begin(), state.end())));
}

template <class State>
State joined(State left, const State& right) {
    left.join(right);
    return left;
}

/// Checks the indexes of a set: lookups must find every element, and joining the removal of an element must remove it.
/// Callers should pass `mine` with `std::move`, because copying a set rebuilds its indexes.
template <class Set>
void expect_indexed(Set mine) {
    using element = typename Set::value_type;
    std::vector<element> all(mine.begin(), mine.end());
    // Errors in the indexes mostly affect the newest elements. Remove these elements first, because removing many
    // others could rebuild the indexes and hide the error.
    std::ranges::reverse(all);
    Set peer = mine;
    for (const element& each : all) {
        BOOST_TEST(mine.contains(each));
        mine.join(peer.remove(bob, each));
        BOOST_TEST(!mine.contains(each));
    }
    BOOST_TEST((mine == peer));
    BOOST_TEST(mine.size() == 0U);
}

/// Tells survives_joins() whether the joined dots (write ids) have gaps. Even a failed join must add its dots to the
/// causal context. With gaps, that can need memory, so `gaps::some` lets only one allocation fail per run. `gaps::none`
/// adds runs in which all later allocations fail, too.
enum class gaps { none, some };

template <class State>
void survives_joins(const State& before, const State& theirs, auto&& check, gaps left = gaps::some) {
    const State expected = joined(before, theirs);
    const std::vector<bool> modes = left == gaps::some ? std::vector{false} : std::vector{false, true};
    for (const bool for_good : modes) {
        bool ended = true;
        for (int allocation = 0; ended; ++allocation) {
            BOOST_TEST_CONTEXT("allocation " << allocation << (for_good ? " and all that follow" : "")) {
                const auto broken = [&](bool& has_ended) {
                    State made = before;
                    has_ended = ends_at(allocation, for_good, [&] { made.join(theirs); });
                    return made;
                };
                check(broken(ended));
                State mine = broken(ended);
                expect_whole(mine);
                BOOST_TEST(before.leq(mine));
                BOOST_TEST(mine.leq(expected));
                BOOST_TEST((joined(theirs, mine) == expected));
                mine.join(theirs);
                BOOST_TEST((mine == expected));
                check(std::move(mine));
            }
        }
    }
}

/// Makes the edit `change(editor)` run out of memory, and then repeats the edit. Both attempts write to one delta.
template <class State, class Change>
void survives_edits(const State& before, Change&& change, auto&& check) {
    for (const bool for_good : {false, true}) {
        bool ended = true;
        for (int allocation = 0; ended; ++allocation) {
            BOOST_TEST_CONTEXT("allocation " << allocation << (for_good ? " and all that follow" : "")) {
                State delta;
                const auto broken = [&](bool& has_ended) {
                    State made = before;
                    delta = State();
                    has_ended = ends_at(allocation, for_good, [&] { made.edit(alice, delta, change); });
                    return made;
                };
                check(broken(ended));
                State mine = broken(ended);
                expect_whole(mine);
                expect_whole(delta);
                BOOST_TEST(before.leq(mine));
                BOOST_TEST((joined(mine, delta) == mine));
                mine.edit(alice, delta, change);
                expect_whole(mine);
                BOOST_TEST((joined(mine, delta) == mine));
                check(std::move(mine));
            }
        }
    }
}

template <class Set, class Element>
void set_survives(Element element) {
    for (const int size : {0, 1, 4, 7, 8, 9, 26, 31, 62}) {
        BOOST_TEST_CONTEXT("set of " << size) {
            Set mine;
            for (int i = 0; i < size; ++i) {
                (void)mine.add(i % 2 == 0 ? alice : bob, element(i));
            }
            const auto check = [](Set each) {
                expect_indexed(std::move(each));
            };
            // Leave gaps: join only some of the additions and removals.
            Set theirs;
            Set writer = mine;
            for (int i = 0; i < size + 12; ++i) {
                Set delta = writer.add(bob, element(1000 + i));
                if (i % 4 == 1) {
                    delta = writer.remove(bob, element(i));
                }
                if (i % 3 != 2) {
                    theirs.join(delta);
                }
            }
            survives_joins(mine, theirs, check);
            survives_joins(mine, writer, check);
            survives_joins(mine, writer.add(bob, element(2000)), check, gaps::none);
            survives_edits(mine, [&](auto&& set) { set.add(element(3000)); }, check);
            survives_edits(mine, [&](auto&& set) { set.remove(element(size / 2)); }, check);
            survives_edits(mine, [&](auto&& set) { set.clear(); }, check);
            // Removals leave holes in the table. The first edit below reuses a hole; the second can rebuild the table.
            Set holed = mine;
            for (int i = 0; i < size / 2; ++i) {
                (void)holed.remove(alice, element(i));
            }
            survives_edits(holed, [&](auto&& set) { set.add(element(3000)); }, check);
            survives_edits(
                holed,
                [&](auto&& set) {
                    for (int i = size / 2; i < size - 2; ++i) {
                        set.remove(element(i));
                    }
                },
                check);
        }
    }
}

BOOST_AUTO_TEST_CASE(an_add_wins_set_of_numbers_survives_failed_allocations) {
    set_survives<or_set<int>>([](int number) { return number; });
}

BOOST_AUTO_TEST_CASE(an_add_wins_set_of_strings_survives_failed_allocations) {
    set_survives<or_set<std::string>>(
        [](int number) { return "an element that is long " + std::to_string(number); });
}

BOOST_AUTO_TEST_CASE(a_join_of_one_addition_survives_failed_allocations) {
    using set = or_set<std::string>;
    const auto element = [](int number) {
        return "an element that is long " + std::to_string(number);
    };
    // At these sizes, one more element makes the set allocate a larger table.
    for (const int size : {0, 1, 8, 12}) {
        set before;
        for (int i = 0; i < size; ++i) {
            (void)before.add(alice, element(i));
        }
        const auto survives = [&](const set& delta) {
            survives_joins(before, delta, expect_indexed<set>, gaps::none);
        };
        set writer = before;
        survives(writer.add(alice, element(size)));
        // Alice's next delta leaves a gap in the dots of `before`. Bob's delta is concurrent with all her additions.
        survives(writer.add(alice, element(size + 1)));
        survives(set().add(bob, element(0)));
    }
}

BOOST_AUTO_TEST_CASE(a_map_of_registers_survives_failed_allocations) {
    using map = or_map<int, mv_register_store<std::string>>;
    const auto no_more = [](const map&) {
    };
    for (const int size : {0, 1, 8, 9, 30}) {
        map mine;
        map theirs;
        for (int i = 0; i < size; ++i) {
            (void)mine.update(alice, i, [&](auto&& reg) { reg.set("by alice " + std::to_string(i)); });
            (void)theirs.update(bob, i + size / 2, [&](auto&& reg) { reg.set(std::string(40, 'b')); });
        }
        (void)theirs.remove(bob, size / 2);
        survives_joins(mine, theirs, no_more);
        survives_joins(joined(mine, theirs), theirs.update(bob, 1, [](auto&& reg) { reg.set("x"); }),
                       no_more);
        const std::string written(50, 'w');
        survives_edits(
            mine, [&](auto&& all) { all.update(99, [&](auto&& reg) { reg.set(written); }); }, no_more);
        survives_edits(
            mine, [&](auto&& all) { all.update(0, [&](auto&& reg) { reg.set(written); }); }, no_more);
        survives_edits(mine, [&](auto&& all) { all.remove(0); }, no_more);
        survives_edits(mine, [&](auto&& all) { all.clear(); }, no_more);
    }
}

BOOST_AUTO_TEST_CASE(a_remove_wins_set_survives_failed_allocations) {
    using set = rw_set<int>;
    const auto no_more = [](const set&) {
    };
    for (const int size : {0, 1, 8, 9, 30}) {
        set mine;
        set theirs;
        for (int i = 0; i < size; ++i) {
            (void)mine.add(alice, i);
            (void)theirs.remove(bob, i + size / 2);
        }
        survives_joins(mine, theirs, no_more);
        survives_edits(mine, [&](auto&& all) { all.add(99); }, no_more);
        survives_edits(mine, [&](auto&& all) { all.remove(0); }, no_more);
        survives_edits(joined(mine, theirs), [&](auto&& all) { all.clear(); }, no_more);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace
} // namespace phoenix::crdt
