// The checker must accept possible histories, and refuse impossible ones.
#include "linearizable.hpp"

#include <boost/test/unit_test.hpp>

#include <random>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(linearizable_test)

namespace {

register_operation read(std::uint64_t begin, std::uint64_t end, std::uint64_t value) {
    return {begin, end, operation_kind::read, value};
}

register_operation write(std::uint64_t begin, std::uint64_t end, std::uint64_t value) {
    return {begin, end, operation_kind::write, value};
}

register_operation swap(std::uint64_t begin, std::uint64_t end, std::uint64_t expected, std::uint64_t value,
                        bool done) {
    return {begin, end, operation_kind::swap, value, expected, done};
}

} // namespace

BOOST_AUTO_TEST_CASE(possible_histories_are_accepted) {
    BOOST_TEST(is_linearizable({}));
    BOOST_TEST(is_linearizable({write(1, 2, 7), read(3, 4, 7)}));
    // Concurrent operations can take effect in any order.
    BOOST_TEST(is_linearizable({write(1, 10, 7), read(2, 3, 0), read(4, 5, 7)}));
    BOOST_TEST(is_linearizable({write(1, 10, 7), write(1, 10, 8), read(11, 12, 7)}));
    // An operation of unknown outcome may take effect late, or never.
    BOOST_TEST(is_linearizable({write(1, 0, 7), read(20, 21, 0), read(30, 31, 7)}));
    BOOST_TEST(is_linearizable({write(1, 0, 7), read(20, 21, 0)}));
    BOOST_TEST(
        is_linearizable({write(1, 2, 7), swap(3, 4, 7, 8, true), swap(5, 6, 7, 9, false), read(7, 8, 8)}));
}

BOOST_AUTO_TEST_CASE(impossible_histories_are_refused) {
    // A stale read.
    BOOST_TEST(!is_linearizable({write(1, 2, 7), read(3, 4, 0)}));
    // A value that disappears after it was read.
    BOOST_TEST(!is_linearizable({write(1, 10, 7), read(2, 3, 7), read(4, 5, 0)}));
    // A write that was lost.
    BOOST_TEST(!is_linearizable({write(1, 2, 7), write(3, 4, 8), read(5, 6, 7)}));
    // A value that nobody wrote.
    BOOST_TEST(!is_linearizable({read(1, 2, 7)}));
    // A write that took effect twice.
    BOOST_TEST(!is_linearizable({write(1, 2, 7), write(3, 4, 8), read(5, 6, 8), read(7, 8, 7)}));
    // Two swaps that both saw the same value.
    BOOST_TEST(!is_linearizable({write(1, 2, 7), swap(3, 9, 7, 8, true), swap(3, 9, 7, 9, true)}));
    BOOST_TEST(!is_linearizable({write(1, 2, 7), swap(3, 4, 7, 8, false)}));
}

BOOST_AUTO_TEST_CASE(random_histories_of_a_real_register_are_accepted_until_one_read_is_changed) {
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        std::mt19937_64 random(seed);
        std::vector<register_operation> history;
        std::uint64_t present = 0;
        for (std::uint64_t at = 10; at < 2000; at += 10) {
            // Each operation takes effect at `at`. Its start and its end are each at most 29 time units from `at`.
            const std::uint64_t begin = at - std::min<std::uint64_t>(random() % 30, at - 1);
            const std::uint64_t end = at + random() % 30;
            if (random() % 2 == 0) {
                present = at;
                history.push_back(write(begin, end, present));
            } else {
                history.push_back(read(begin, end, present));
            }
        }
        BOOST_TEST(is_linearizable(history), "seed " << seed);
        history.push_back(read(3000, 3001, present + 1));
        BOOST_TEST(!is_linearizable(history), "seed " << seed);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
