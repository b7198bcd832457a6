// Runs 500 random schedules, or 100 under AddressSanitizer, each with 3 to 5 nodes.
// `PHOENIX_TEST_CASES=100000` runs more schedules. `PHOENIX_TEST_SEED=<seed> PHOENIX_TEST_CASES=1` repeats one.
#include <phoenix/config.hpp>

#include "../../from_environment.hpp"
#include "schedule.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdlib>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(delta_schedules)

namespace {} // namespace

BOOST_AUTO_TEST_CASE(random_schedules_end_with_all_nodes_equal) {
    const std::uint64_t first = from_environment("PHOENIX_TEST_SEED", 1);
    const std::uint64_t cases = from_environment("PHOENIX_TEST_CASES", PHOENIX_UNDER_ASAN ? 100 : 500);
    schedule_counts counts;
    for (std::uint64_t seed = first; seed < first + cases; ++seed) {
        const std::string wrong = schedule(seed).run(counts);
        BOOST_TEST(wrong == "", "seed " << seed << ": " << wrong);
    }
    BOOST_TEST_MESSAGE("schedules " << counts.schedules << ", writes " << counts.writes << ", blocks "
                                    << counts.blocks << ", batches joined " << counts.batches_joined
                                    << ", redundant " << counts.batches_redundant << ", parts "
                                    << counts.parts << ", cuts " << counts.cuts << ", frames lost "
                                    << counts.frames_lost << ", doubled " << counts.frames_doubled
                                    << ", swapped " << counts.frames_swapped << ", refusals "
                                    << counts.refusals << ", restarts " << counts.restarts << ", evictions "
                                    << counts.evictions << ", transfers " << counts.transfers << ", broken "
                                    << counts.transfers_broken << ", published " << counts.published);
    if (cases >= 500) {
        BOOST_TEST(counts.transfers > 0U);
        BOOST_TEST(counts.transfers_broken > 0U);
        BOOST_TEST(counts.parts > 0U);
        BOOST_TEST(counts.restarts > 0U);
        BOOST_TEST(counts.evictions > 0U);
        BOOST_TEST(counts.frames_lost > 0U);
        BOOST_TEST(counts.published > 0U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
