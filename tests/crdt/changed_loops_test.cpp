// A loop over a collection that changes throws, whatever the collection's size. remove_if() is the way to sweep.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/crdt/two_phase_set.hpp>

#include <boost/test/unit_test.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <system_error>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(changed_loops_test)

namespace {

constexpr replica_id here{1, 1};
constexpr std::array sizes{2, 5, 8, 9, 100, 5000};

using counters = or_map<int, resettable_counter_store>;
using prices = lww_map<int, int>;

[[nodiscard]] bool is_refused(const std::function<void()>& call) {
    try {
        call();
    } catch (const std::system_error& e) {
        return e.code() == errc::invalid_operation;
    }
    return false;
}

/// add(state, number) and remove(state, entry) change the collection.
template <class T, class Add, class Remove>
void expect_checked_loops(const Add& add, const Remove& remove) {
    for (const int size : sizes) {
        T state;
        for (int each = 0; each < size; ++each) {
            add(state, each);
        }
        BOOST_TEST(std::ranges::distance(state) == size);
        BOOST_TEST(is_refused([&] {
            int next = size;
            for ([[maybe_unused]] const auto& each : state) {
                add(state, next++);
            }
        }));
        if constexpr (!std::is_null_pointer_v<Remove>) {
            BOOST_TEST(is_refused([&] {
                for (const auto& each : state) {
                    remove(state, each);
                }
            }));
            BOOST_TEST(std::ranges::distance(state) == size);
        }
    }
}

constexpr auto add_element = [](auto& set, int each) {
    static_cast<void>(set.add(here, each));
};
constexpr auto remove_element = [](auto& set, int each) {
    static_cast<void>(set.remove(here, each));
};
constexpr auto add_counter = [](counters& map, int each) {
    static_cast<void>(map.update(here, each, [&](auto count) { count.increment(each + 1); }));
};
constexpr auto add_price = [](prices& map, int each) {
    static_cast<void>(map.put(here, each, each + 1, {1}));
};

/// sweep(editor) must remove the odd keys.
template <class T, class Add, class Sweep>
void expect_sweeps(const Add& add, const Sweep& sweep) {
    for (const int size : sizes) {
        T state;
        for (int each = 0; each < size; ++each) {
            add(state, each);
        }
        T other = state;
        T delta;
        edit(state, here, delta,
             [&](auto editor) { BOOST_TEST(sweep(editor) == static_cast<std::size_t>(size / 2)); });
        other.join(delta);
        BOOST_TEST((other == state));
        for (int each = 0; each < size; ++each) {
            BOOST_REQUIRE(state.contains(each) == (each % 2 == 0));
        }
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_loop_notices_that_its_collection_has_changed) {
    expect_checked_loops<or_set<int>>(add_element, remove_element);
    expect_checked_loops<two_phase_set<int>>(add_element, remove_element);
    expect_checked_loops<rw_set<int>>(add_element, nullptr);
    expect_checked_loops<grow_set<int>>(add_element, nullptr);
    expect_checked_loops<prices>(add_price, nullptr);
    expect_checked_loops<counters>(add_counter, [](counters& map, const auto& each) {
        static_cast<void>(map.remove(here, int(each.key)));
    });
    expect_checked_loops<append_log<int>>(
        [](auto& log, int each) { static_cast<void>(log.append(here, each)); },
        [](auto& log, int) { static_cast<void>(log.trim(log.size() - 1)); });
    expect_checked_loops<sequence<int>>(
        [](auto& list, int each) { static_cast<void>(list.insert(here, 0, each)); },
        [](auto& list, int) { static_cast<void>(list.erase(here, 0)); });
}

BOOST_AUTO_TEST_CASE(a_scan_notices_that_its_collection_has_changed) {
    or_set<int> set;
    for (int each = 0; each < 5; ++each) {
        add_element(set, each);
    }
    BOOST_TEST(is_refused(
        [&] { static_cast<void>(set.scan(0, 100, [&](int each) { remove_element(set, each); })); }));
}

BOOST_AUTO_TEST_CASE(a_loop_may_change_the_values_of_its_keys) {
    for (const int size : sizes) {
        counters map;
        for (int each = 0; each < size; ++each) {
            add_counter(map, each);
        }
        for (const auto& [key, count] : map) {
            add_counter(map, key);
        }
        BOOST_TEST(map.find(size - 1)->value() == 2 * size);
    }
}

BOOST_AUTO_TEST_CASE(editors_remove_by_a_predicate) {
    const auto sweep_set = [](auto set) {
        return set.remove_if([](int each) { return each % 2 == 1; });
    };
    expect_sweeps<or_set<int>>(add_element, sweep_set);
    expect_sweeps<rw_set<int>>(add_element, sweep_set);
    expect_sweeps<two_phase_set<int>>(add_element, sweep_set);
    expect_sweeps<counters>(add_counter, [](auto map) {
        return map.remove_if([](int, const auto& count) { return count.value() % 2 == 0; });
    });
    expect_sweeps<prices>(add_price, [](auto map) {
        return map.remove_if([](const auto& item) { return item.key % 2 == 1; }, timestamp{2});
    });
}

BOOST_AUTO_TEST_CASE(a_map_refuses_changes_inside_the_update_of_a_key) {
    counters map;
    counters delta;
    map.edit(here, delta, [](auto all) {
        all.update(1, [&](auto count) {
            count.increment();
            BOOST_TEST(is_refused([&] { all.update(2, [](auto other) { other.increment(); }); }));
            BOOST_TEST(is_refused([&] { all.remove(1); }));
            BOOST_TEST(is_refused([&] { all.clear(); }));
            count.increment();
        });
        all.update(3, [](auto count) { count.increment(); });
    });
    BOOST_TEST((map == delta));
    BOOST_TEST(map.size() == 2U);
    BOOST_TEST(map.find(1)->value() == 2);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
