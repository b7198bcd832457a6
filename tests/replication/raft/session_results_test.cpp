// Compares session_results with a `std::map`, on random histories.
#include <phoenix/net/sim/random.hpp>

#include "../from_environment.hpp"
#include "raft/group/session_results.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_session_results)

BOOST_AUTO_TEST_CASE(results_are_kept_like_in_a_map_whatever_their_order) {
    const std::uint64_t seed = replication::testing::from_environment("PHOENIX_TEST_SEED", 1);
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    net::sim::random_source random(seed, "session results");
    session_results results;
    std::map<std::uint64_t, log_index> model;
    std::uint64_t settled = 1;
    for (log_index index(1); index < log_index(3000); index = index.next()) {
        const std::uint64_t number = settled + random.below(30);
        const stored_result* const found = results.find(number);
        BOOST_REQUIRE((found != nullptr) == model.contains(number));
        BOOST_REQUIRE(found == nullptr || found->index == model.at(number));
        if (random.below(8) == 0) {
            settled = number + 1;
            results.forget_before(settled);
            model.erase(model.begin(), model.lower_bound(settled));
        } else {
            BOOST_REQUIRE(results.add(number, {index}).index == model.emplace(number, index).first->second);
        }
        std::vector<std::pair<const std::uint64_t, log_index>> listed;
        results.for_each(
            [&](std::uint64_t key, const stored_result& each) { listed.emplace_back(key, each.index); });
        BOOST_REQUIRE(std::ranges::equal(listed, model) && results.size() == model.size());
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
