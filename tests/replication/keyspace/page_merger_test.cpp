// Pages that are merged from several shards: their keys, and the number of keys that are fetched for them.
#include "keyspace/page_merger.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <functional>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(page_merger_test)

namespace {

/// Lists 3,000 keys, and returns the highest number of keys that one page has fetched.
std::size_t most_fetched(std::uint32_t shards, std::size_t limit,
                         const std::function<std::size_t(std::size_t)>& shard_of) {
    constexpr std::size_t reply_keys_max = 200;
    std::vector<std::string> all;
    std::vector<std::set<std::string>> stored(shards);
    while (all.size() < 3000) {
        all.push_back(std::to_string(10'000 + all.size()));
        stored[shard_of(all.size()) % shards].insert(all.back());
    }
    std::size_t most = 0;
    key_page page;
    do {
        const std::size_t expected = page.keys.size() + std::min(limit, all.size() - page.keys.size());
        replication::detail::page_merger merger({0, shards}, std::exchange(page.next, std::nullopt), limit);
        std::size_t fetched = 0;
        for (auto asked = merger.take_questions(); !asked.empty(); asked = merger.take_questions()) {
            for (const auto& each : asked) {
                const std::set<std::string>& keys = stored[each.shard];
                auto next = keys.upper_bound(each.after.value_or(""));
                std::size_t count = 0;
                for (; next != keys.end() && count < std::min(each.limit, reply_keys_max); ++count) {
                    merger.add(*next++);
                }
                if (next != keys.end()) {
                    merger.resume(each, count, *std::prev(next));
                }
                fetched += count;
            }
        }
        while (!merger.move_keys(page, 70)) {
        }
        BOOST_REQUIRE(page.keys.size() == expected && page.next.has_value() == (expected < all.size()));
        most = std::max(most, fetched);
    } while (page.next);
    BOOST_TEST((page.keys == all));
    return most;
}

} // namespace

BOOST_AUTO_TEST_CASE(pages_are_full_and_ascend_and_fetch_few_keys_in_vain) {
    std::mt19937_64 random(1);
    for (const std::uint32_t shards : {1U, 4U, 100U}) {
        for (const std::size_t limit : {30U, 500U, 3000U}) {
            BOOST_TEST_INFO_SCOPE(shards << " shards, pages of " << limit);
            const std::size_t bound = shards == 1 ? limit : 3 * limit + 2 * shards;
            BOOST_TEST(most_fetched(shards, limit, [&](std::size_t) { return random(); }) <= bound);
            // Keys with the same tag are neighbours, and are in the same shard.
            BOOST_TEST(most_fetched(shards, limit, [](std::size_t number) { return number / 400; }) <= bound);
        }
    }
    BOOST_TEST(most_fetched(4, ~std::size_t{0}, std::identity()) == 3000U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
