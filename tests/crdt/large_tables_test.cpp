// No single operation on a large set or map does work in proportion to its size. The tests count work instead of time.
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>

#include "replicas.hpp"
#include "test_memory.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <new>
#include <vector>

namespace phoenix::crdt::testing {

/// A key that counts how often any key is hashed or destroyed.
struct counted_key {
    counted_key(std::uint64_t given = 0) noexcept : number(given) {}

    counted_key(const counted_key&) = default;
    counted_key& operator=(const counted_key&) = default;

    ~counted_key() { ++work; }

    friend auto operator<=>(const counted_key&, const counted_key&) = default;

    void write(byte_writer& out) const { out.write_varint(number); }

    [[nodiscard]] static counted_key read(byte_reader& in) { return in.read_varint(); }

    inline static std::size_t work = 0;
    std::uint64_t number;
};

} // namespace phoenix::crdt::testing

template <>
struct std::hash<phoenix::crdt::testing::counted_key> {
    std::size_t operator()(const phoenix::crdt::testing::counted_key& key) const noexcept {
        ++phoenix::crdt::testing::counted_key::work;
        return key.number;
    }
};

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(large_tables_test)

namespace {

using testing::alice;
using testing::bob;
using testing::counted_key;
using counted_set = or_set<counted_key>;
using counted_sets = or_map<counted_key, or_set_store<counted_key>>;

constexpr std::uint64_t many = 12'000;
constexpr std::size_t little_work = 300;

template <class Call>
std::size_t work_of(Call&& call) {
    const std::size_t before = counted_key::work;
    call();
    return counted_key::work - before;
}

/// Returns the numbers below `size`. Every third is added again, which leaves gaps between the live dots.
counted_set filled(std::uint64_t size = many) {
    counted_set made;
    for (const std::uint64_t step : {1U, 3U}) {
        for (std::uint64_t number = 0; number < size; number += step) {
            (void)made.add(alice, number);
        }
    }
    return made;
}

/// Scans a set that keeps the numbers below `lasting`, and calls change(step) between the steps.
template <class Set, class Change>
void expect_exact_scan(const Set& set, std::uint64_t lasting, Change&& change) {
    constexpr std::size_t count = 50;
    std::vector<std::uint64_t> visited;
    std::uint64_t cursor = 0;
    for (std::uint64_t step = 0; step == 0 || cursor != 0; ++step) {
        const std::size_t before = visited.size();
        cursor = set.scan(cursor, count, [&](const counted_key& each) { visited.push_back(each.number); });
        BOOST_TEST_REQUIRE(visited.size() - before <= count + 1);
        change(step);
    }
    std::ranges::sort(visited);
    BOOST_TEST((std::ranges::adjacent_find(visited) == visited.end()));
    BOOST_TEST(visited.at(lasting - 1) == lasting - 1);
}

} // namespace

BOOST_AUTO_TEST_CASE(a_scan_visits_lasting_elements_once_while_the_set_grows_and_shrinks) {
    counted_set set = filled(1000);
    expect_exact_scan(set, 1000, [&](std::uint64_t step) {
        for (std::uint64_t i = 0; step < 40 && i < 500; ++i) {
            const counted_key key = 1000 + step % 20 * 500 + i;
            (void)(step < 20 ? set.add(alice, key) : set.remove(alice, key));
        }
    });
    BOOST_TEST(set.size() == 1000U);
    expect_exact_scan(filled(5), 5, [](std::uint64_t) {});
}

BOOST_AUTO_TEST_CASE(a_grow_set_grows_by_one_segment_at_a_time) {
    grow_set<counted_key> set;
    std::size_t most = 0;
    for (std::uint64_t number = 0; number < many; ++number) {
        most = std::max(most, work_of([&] { (void)set.add(alice, number); }));
    }
    BOOST_TEST(most < many / 2);
    BOOST_TEST((decode<grow_set<counted_key>>(encode(set)) == set));
    expect_exact_scan(set, many, [&](std::uint64_t step) {
        for (std::uint64_t i = 0; i < 10; ++i) {
            (void)set.add(alice, many + 10 * step + i);
        }
    });
}

BOOST_AUTO_TEST_CASE(a_shrinking_set_fills_its_holes_one_by_one) {
    counted_set writer = filled();
    counted_set follower = writer;
    std::size_t most = 0;
    for (std::uint64_t step = 0; step < many; ++step) {
        const std::size_t work = work_of([&] { follower.join(writer.remove(alice, step * 7919 % many)); });
        most = writer.size() > 2500 ? std::max(most, work) : most;
        if (step % 10 == 0) {
            follower.join(writer.add(alice, many + step));
        }
        BOOST_TEST_REQUIRE(follower.size() == many - step + step / 10);
    }
    BOOST_TEST(most < little_work);
    BOOST_TEST((follower == writer));
}

BOOST_AUTO_TEST_CASE(a_large_set_is_removed_at_once_and_freed_in_steps) {
    counted_set writer = filled();
    counted_set follower = writer;
    counted_set concurrent = follower.add(bob, 7);
    concurrent.join(follower.add(bob, many));
    reclaimer garbage;
    const reclaimer::scope deferring(garbage);
    counted_set delta;
    BOOST_TEST(work_of([&] { delta = writer.clear(alice); }) < little_work);
    BOOST_TEST(encode(delta).size() < 32U);
    delta.join(writer.add(alice, 8));
    BOOST_TEST(work_of([&] { follower.join(delta); }) < little_work);
    writer.join(concurrent);
    BOOST_TEST(follower.size() == 3U);
    BOOST_TEST((follower == writer));
    std::size_t freed = 0;
    while (!garbage.empty()) {
        const std::size_t work = work_of([&] { garbage.free_some(); });
        BOOST_TEST(work <= 1024U);
        freed += work;
    }
    BOOST_TEST(freed >= 2 * many);
}

BOOST_AUTO_TEST_CASE(a_join_that_removes_most_elements_keeps_the_shared_ones_and_returns_the_exact_effect) {
    counted_set writer = filled(5000);
    counted_set follower = writer;
    counted_set removals;
    writer.edit(alice, removals, [](auto&& set) {
        for (std::uint64_t number = 20; number < 5000; ++number) {
            set.remove(number);
        }
    });
    BOOST_TEST((follower.delta_and_merge(writer) == removals));
    BOOST_TEST((follower == writer));
}

BOOST_AUTO_TEST_CASE(large_sets_in_a_large_map_are_removed_at_once) {
    counted_sets writer;
    for (std::uint64_t number = 0; number < many; ++number) {
        // The dots of set 0 are first consecutive, and then alternate with those of set 1 and of small sets.
        for (const std::uint64_t key : {std::uint64_t{0}, std::uint64_t{1}, number}) {
            if (key == 0 || number > many / 2) {
                (void)writer.update(alice, key, [&](auto&& set) { set.add(number); });
            }
        }
    }
    counted_sets follower = writer;
    reclaimer garbage;
    const reclaimer::scope deferring(garbage);
    BOOST_TEST(work_of([&] { follower.join(writer.remove(alice, 0)); }) < little_work);
    BOOST_TEST(!follower.contains(0));
    BOOST_TEST((follower == writer));
    // The effect is read from the outer index, which must have lost exactly the dots of set 0.
    const causal_context live = follower.live();
    counted_sets effect;
    BOOST_TEST(work_of([&] { effect = follower.delta_and_merge(writer.clear(alice)); }) < little_work);
    BOOST_TEST((effect.context() == live));
    BOOST_TEST(follower.empty());
    while (!garbage.empty()) {
        BOOST_TEST(work_of([&] { garbage.free_some(); }) < 4000U);
    }
}

BOOST_AUTO_TEST_CASE(growing_sets_free_the_backlog) {
    reclaimer garbage;
    const reclaimer::scope deferring(garbage);
    (void)filled();
    BOOST_TEST(!garbage.empty());
    const counted_set next = filled();
    BOOST_TEST(garbage.empty());
}

BOOST_AUTO_TEST_CASE(the_removal_of_a_large_set_survives_failed_allocations) {
    counted_set before = filled(4200);
    const counted_set removal = counted_set(before).clear(alice);
    for (std::uint64_t number = 0; number < 10; ++number) {
        (void)before.add(bob, number);
    }
    bool has_failed = true;
    for (int allocation = 0; has_failed; ++allocation) {
        counted_set mine = before;
        reclaimer garbage;
        const reclaimer::scope deferring(garbage);
        testing::end_memory_after(allocation, false);
        try {
            mine.join(removal);
        } catch (const std::bad_alloc&) {
            mine.join(removal);
        }
        has_failed = testing::restore_memory();
        BOOST_TEST_REQUIRE(mine.size() == 10U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
