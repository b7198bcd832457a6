// The time at which a member starts an election.
#include "raft/consensus/election_timer.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_election_timer)

BOOST_AUTO_TEST_CASE(a_wait_shrinks_with_the_timeout_including_its_random_part) {
    using namespace std::chrono_literals;
    const net::monotonic_time start{};
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        election_timer timer(200ms, seed, start);
        timer.set_timeout(2s);
        timer.restart(start, false);
        timer.set_timeout(200ms);
        BOOST_TEST((timer.due() >= start + 200ms && timer.due() < start + 300ms), "seed " << seed);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
