// The shard map: its balance, the copies that move when the members change, and the zones.
#include "keyspace/rendezvous.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(rendezvous_test)

namespace {

using member_ids = std::vector<node_id>;
using zone_ids = std::vector<std::uint64_t>;

[[nodiscard]] member_ids first_members(std::size_t count) {
    member_ids members;
    while (members.size() < count) {
        members.emplace_back(members.size() + 1);
    }
    return members;
}

[[nodiscard]] std::map<node_id, std::size_t> loads_in(const shard_map& map) {
    std::map<node_id, std::size_t> loads;
    for (const member_ids& replicas : map) {
        for (const node_id node : replicas) {
            ++loads[node];
        }
    }
    return loads;
}

/// Returns the number of copies that `to` has and `from` lacks.
[[nodiscard]] double new_copies(const shard_map& from, const shard_map& to) {
    double count = 0;
    for (std::size_t shard = 0; shard < to.size(); ++shard) {
        for (const node_id node : to[shard]) {
            count += std::ranges::binary_search(from[shard], node) ? 0 : 1;
        }
    }
    return count;
}

[[nodiscard]] bool is_within_bound(std::size_t load, std::size_t copies, std::size_t members) {
    return 100 * load * members <= 115 * copies + 100 * members;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_assignment_is_that_of_the_specification) {
    BOOST_TEST(shard_of("cart:17", 64) == 14U);
    BOOST_TEST(assign_shards(keyspace_id("carts"), 64, first_members(5), 3)[14] == (member_ids{1, 2, 4}));
    BOOST_TEST((assign_shards(keyspace_id("carts"), 4, first_members(5), 2, zone_ids{7, 7, 7, 0, 0}) ==
                shard_map{{1, 5}, {3, 5}, {3, 4}, {2, 5}}));
}

/// The minimum is the share of the member that comes or goes. Its removal moves as many copies as its addition, since
/// the map depends only on the present members.
BOOST_AUTO_TEST_CASE(shards_are_spread_evenly_and_few_move_when_a_member_comes_or_goes) {
    constexpr std::size_t spaces = 20;
    for (const std::size_t factor : {1, 2, 3, 5}) {
        std::vector<double> ratios(18);
        double mean_ratio = 0;
        double fullest = 0;
        for (std::size_t number = 0; number < spaces; ++number) {
            const std::uint64_t space = keyspace_id("space " + std::to_string(number));
            member_ids members;
            shard_map before;
            for (std::uint32_t count = 1; count <= 21; ++count) {
                // The ids are consecutive in every second keyspace, and arbitrary in the others.
                const node_id added(number % 2 == 0 ? count : score_of(number, count, 0) >> 32U);
                members.insert(std::ranges::upper_bound(members, added), added);
                const shard_map after = assign_shards(space, 64, members, factor);
                const std::size_t copies = 64 * std::min<std::size_t>(factor, count);
                const double mean = static_cast<double>(copies) / count;
                for (const auto& [node, load] : loads_in(after)) {
                    BOOST_TEST_REQUIRE(is_within_bound(load, copies, count));
                    fullest = std::max(fullest, static_cast<double>(load - 1) / mean);
                }
                if (count > 3) {
                    const double ratio = new_copies(before, after) / mean / spaces;
                    ratios[count - 4] += ratio;
                    mean_ratio += ratio / 18;
                }
                before = after;
            }
        }
        const double worst_ratio = std::ranges::max(ratios);
        BOOST_TEST_MESSAGE("factor " << factor << ": at most " << fullest
                                     << " times the mean, plus one; moves " << mean_ratio
                                     << " times the minimum, and " << worst_ratio << " at the worst size");
        BOOST_TEST(mean_ratio <= 1.3);
        // With factor 1, the 15th and the 19th member lower the limit, which takes a shard from each full member.
        BOOST_TEST(worst_ratio <= (factor == 1 ? 2.3 : 1.5));
    }
}

BOOST_AUTO_TEST_CASE(every_shard_has_its_replicas_spread_over_the_zones) {
    const zone_ids zones{1, 1, 1, 3, 1, 3, 5, 0, 5, 1, 0};
    for (const std::uint32_t shards : {1U, 5U, 64U}) {
        for (std::size_t factor = 1; factor <= 7; ++factor) {
            for (std::size_t count = 0; count <= zones.size(); ++count) {
                const member_ids members = first_members(count);
                const shard_map map =
                    assign_shards(7, shards, members, factor, std::span(zones).first(count));
                BOOST_TEST_REQUIRE(map.size() == shards);
                const auto zone_of = [&](node_id node) {
                    return zones[node - 1] != 0 ? zones[node - 1] : 100 + std::uint64_t{node};
                };
                for (const member_ids& replicas : map) {
                    BOOST_TEST_REQUIRE(replicas.size() == std::min(factor, count));
                    BOOST_TEST_REQUIRE(std::set(replicas.begin(), replicas.end()).size() == replicas.size());
                    const auto in_zone_of = [&](node_id node) {
                        return std::ranges::count(replicas, zone_of(node), zone_of);
                    };
                    // No other member could improve the spread by taking a replica's place.
                    BOOST_TEST_REQUIRE(std::ranges::all_of(members, [&](node_id other) {
                        return std::ranges::binary_search(replicas, other) ||
                               std::ranges::all_of(replicas, [&](node_id replica) {
                                   return in_zone_of(replica) <= in_zone_of(other) + 1;
                               });
                    }));
                }
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(shards_are_spread_as_evenly_as_the_zones_allow) {
    for (std::uint64_t space = 0; space < 20; ++space) {
        // Each zone has all shards.
        const zone_ids unequal{1, 1, 3, 3, 3, 5, 5, 5, 5, 5, 5, 5};
        for (const auto& [node, load] : loads_in(assign_shards(space, 64, first_members(12), 3, unequal))) {
            BOOST_TEST(is_within_bound(load, 64, std::ranges::count(unequal, unequal[node - 1])));
        }
        const zone_ids equal{1, 1, 1, 3, 3, 3, 5, 5, 5, 7, 7, 7};
        for (const std::size_t factor : {1, 2, 3, 5}) {
            for (const auto& [node, load] :
                 loads_in(assign_shards(space, 64, first_members(12), factor, equal))) {
                BOOST_TEST(is_within_bound(load, 64 * factor, 12));
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_new_member_moves_nothing_in_other_zones_if_each_zone_has_all_shards) {
    const zone_ids zones{1, 3, 5, 1, 1, 3, 5, 1, 3, 5, 5, 1};
    for (std::uint64_t space = 0; space < 20; ++space) {
        shard_map before = assign_shards(space, 64, first_members(3), 3, std::span(zones).first(3));
        for (std::size_t count = 4; count <= zones.size(); ++count) {
            const shard_map after =
                assign_shards(space, 64, first_members(count), 3, std::span(zones).first(count));
            for (std::size_t shard = 0; shard < after.size(); ++shard) {
                BOOST_TEST_REQUIRE(std::ranges::all_of(after[shard], [&](node_id node) {
                    return zones[node - 1] == zones[count - 1] ||
                           std::ranges::binary_search(before[shard], node);
                }));
            }
            before = after;
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
