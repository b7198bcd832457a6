// The checker must accept histories that keep the session guarantees, and name the guarantee that a history breaks.
#include "session_history.hpp"

#include <boost/test/unit_test.hpp>

#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(session_history_test)

namespace {

constexpr std::size_t ann = 1;
constexpr std::size_t bob = 2;
constexpr std::size_t eve = 3;

session_operation reads(std::size_t session, std::set<std::uint64_t> found, std::uint64_t winner) {
    return {session, 0, 0, std::move(found), winner};
}

session_operation writes(std::size_t session, std::uint64_t write, std::set<std::uint64_t> found = {}) {
    const std::uint64_t winner = found.empty() ? 0 : *found.rbegin();
    return {session, 0, write, std::move(found), winner};
}

std::string broken_by(const std::vector<session_operation>& history) {
    const std::string wrong = check_sessions(history);
    return wrong.substr(0, wrong.find(':'));
}

} // namespace

BOOST_AUTO_TEST_CASE(other_sessions_may_read_stale_states_and_concurrent_writes_may_win_in_any_order) {
    BOOST_TEST(broken_by({writes(ann, 1), reads(bob, {}, 0), writes(bob, 2), reads(ann, {1}, 1),
                          reads(eve, {2}, 2), reads(eve, {1, 2}, 1)}) == "");
    BOOST_TEST(broken_by({writes(ann, 1), {.session = ann, .key = 7}}) == "");
}

BOOST_AUTO_TEST_CASE(a_read_that_lacks_an_own_write_is_refused) {
    BOOST_TEST(broken_by({writes(ann, 1), writes(ann, 2, {1}), reads(ann, {2}, 2)}) == "read your writes");
}

BOOST_AUTO_TEST_CASE(a_read_that_lacks_an_earlier_result_is_refused) {
    BOOST_TEST(broken_by({writes(ann, 1), writes(eve, 2), reads(bob, {1}, 1), reads(bob, {2}, 2)}) ==
               "monotonic reads");
}

BOOST_AUTO_TEST_CASE(a_write_that_does_not_follow_an_own_write_is_refused) {
    BOOST_TEST(broken_by({writes(ann, 1), writes(ann, 2)}) == "monotonic writes");
    BOOST_TEST(broken_by({writes(ann, 1), writes(ann, 2, {1}), reads(eve, {1, 2}, 1)}) == "monotonic writes");
}

BOOST_AUTO_TEST_CASE(a_write_that_does_not_follow_a_read_is_refused) {
    BOOST_TEST(broken_by({writes(ann, 1), reads(bob, {1}, 1), writes(bob, 2)}) == "writes follow reads");
    BOOST_TEST(broken_by({writes(ann, 1), reads(bob, {1}, 1), writes(bob, 2, {1}), reads(eve, {1, 2}, 1)}) ==
               "writes follow reads");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
