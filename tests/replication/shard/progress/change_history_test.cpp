// A `change_history` uses a peer's version vector to determine which changes the peer lacks.
#include "shard/progress/change_history.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(change_history_test)

namespace {

/// The vector of a node that has the first `batches` batches of node 1.
crdt::version_vector has(std::uint64_t batches) {
    crdt::version_vector vector;
    vector.advance({1, 1}, batches);
    return vector;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_node_has_the_changes_that_its_batches_cover) {
    change_history history;
    BOOST_TEST(history.find(has(9)) == 0U);
    history.add(100, has(5));
    history.add(200, has(7));
    BOOST_TEST(history.find(has(4)) == 0U);
    BOOST_TEST(history.find(has(5)) == 100U);
    BOOST_TEST(history.find(has(6)) == 100U);
    BOOST_TEST(history.find(has(9)) == 200U);
    crdt::version_vector elsewhere;
    elsewhere.advance({2, 1}, 9);
    BOOST_TEST(history.find(elsewhere) == 0U);
}

BOOST_AUTO_TEST_CASE(a_returning_node_is_sent_few_redundant_changes) {
    change_history history;
    constexpr std::uint64_t last = 100'000;
    for (std::uint64_t batch = 1; batch <= last; ++batch) {
        history.add(10 * batch, has(batch));
    }
    for (const std::uint64_t batch : {99'990UL, 99'000UL, 90'000UL, 50'000UL, 10'000UL}) {
        const std::uint64_t found = history.find(has(batch));
        const auto lacking = static_cast<double>(10 * (last - batch));
        BOOST_TEST(found <= 10 * batch);
        BOOST_TEST(static_cast<double>(10 * last - found) <= 1.5 * lacking);
    }
}

BOOST_AUTO_TEST_CASE(former_incarnations_are_stored_once_and_may_be_summarized) {
    change_history history;
    batch_vector all;
    batch_vector early;
    constexpr std::uint64_t restarts = 200;
    for (std::uint64_t incarnation = 1; incarnation <= restarts; ++incarnation) {
        all.advance({1, incarnation}, 3);
        history.add(incarnation, all);
        early = incarnation == restarts - 1 ? all : early;
    }
    BOOST_TEST(history.entries() == restarts);
    const batch_vector whole = all;
    all.advance({1, 100}, all.summarize({1, 100}));
    history.add(1000, all);
    BOOST_TEST(history.find(all) == 1000U);
    BOOST_TEST(history.find(whole) == 1000U);
    BOOST_TEST((history.find(early) >= restarts - 3 && history.find(early) < restarts));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
