// The index returns objects in the order of their deadlines, and takes little memory.
#include <phoenix/replication/detail/store/deadline_index.hpp>

#include "../../../net/heap_in_use.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <utility>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(deadline_index_test)

BOOST_AUTO_TEST_CASE(each_object_is_returned_once_at_its_earliest_time) {
    std::mt19937_64 random(1);
    deadline_index deadlines;
    std::map<std::size_t, std::uint64_t> times;
    for (int step = 0; step < 20'000; ++step) {
        const std::size_t index = random() % 3000;
        if (const std::uint64_t time = random() % 1000 << 28; step % 3 != 0) {
            deadlines.set(index, time);
            std::uint64_t& earliest = times.try_emplace(index, time).first->second;
            earliest = std::min(earliest, time);
        } else {
            deadlines.erase(index);
            times.erase(index);
        }
    }
    std::set<std::pair<std::uint64_t, std::size_t>> order;
    for (const auto& [index, time] : times) {
        order.emplace(time, index);
    }
    for (const auto& each : order) {
        BOOST_REQUIRE(deadlines.earliest() == each.first);
        BOOST_REQUIRE(deadlines.pop(each.first) == each.second);
    }
    BOOST_TEST(deadlines.size() == 0U);
}

BOOST_AUTO_TEST_CASE(an_entry_takes_16_bytes_until_it_is_erased) {
    constexpr std::size_t count = 50'000;
    deadline_index deadlines;
    const std::size_t before = net::testing::heap_in_use_bytes();
    for (std::size_t index = 0; index < count; ++index) {
        deadlines.set(index, index);
    }
    BOOST_TEST(net::testing::heap_in_use_bytes() < before + 17 * count);
    while (deadlines.pop(count)) {
    }
    BOOST_TEST(net::testing::heap_in_use_bytes() < before + count);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
