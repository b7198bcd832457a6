// A Raft configuration computes quorums. These tests compare its results with a simple count of the voters.
#include <phoenix/replication/raft/group.hpp>

#include "raft/consensus/consensus.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <numeric>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_configuration_test)

namespace {

/// The last index that each node has acknowledged. Node 1 comes first.
using acknowledgements = std::vector<std::uint64_t>;

std::vector<member> nodes_between(node_id first, std::uint64_t last) {
    std::vector<member> made;
    for (node_id node = first; node <= last; ++node) {
        made.push_back({{node, 1}});
    }
    return made;
}

bool majority_has(const std::vector<member>& voters, const acknowledgements& matched, std::uint64_t index) {
    const auto count =
        std::ranges::count_if(voters, [&](const member& each) { return matched[each.id.node - 1] >= index; });
    return 2 * static_cast<std::size_t>(count) > voters.size();
}

/// Checks that a quorum has acknowledged the commit index, and that no quorum has acknowledged the next index.
void check_commit_index(const configuration& group, const acknowledgements& matched) {
    const auto quorum_has = [&](std::uint64_t index) {
        return majority_has(group.voters, matched, index) &&
               (!group.is_joint() || majority_has(group.old_voters, matched, index));
    };
    const std::uint64_t index = group.reached([&](const member_id& id) { return matched[id.node - 1]; });
    if (!quorum_has(index) || quorum_has(index + 1)) {
        BOOST_FAIL("wrong commit index " << index << " for " << group.voters.size() << " voters and "
                                         << group.old_voters.size() << " old voters");
    }
}

/// Checks the commit index for every rotation of three lists of indexes: ascending, descending, and with duplicates.
void check_rotations(const configuration& group, std::size_t nodes) {
    acknowledgements ascending(nodes);
    std::iota(ascending.begin(), ascending.end(), 1);
    acknowledgements repeated = ascending;
    for (std::uint64_t& each : repeated) {
        each %= 3;
    }
    for (acknowledgements matched :
         {ascending, acknowledgements(ascending.rbegin(), ascending.rend()), repeated}) {
        for (std::size_t turns = 0; turns < nodes; ++turns) {
            std::ranges::rotate(matched, matched.begin() + 1);
            check_commit_index(group, matched);
        }
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(trap_unsorted_commit) {
    for (std::uint64_t size = 1; size <= configuration::voters_max; ++size) {
        configuration group;
        group.voters = nodes_between(1, size);
        group.learners = nodes_between(node_id(size + 1), size + 2);
        check_rotations(group, size + 2);
    }
    // Joint configurations of up to seven old and seven new voters, with each possible overlap.
    for (std::uint64_t old_size = 1; old_size <= 7; ++old_size) {
        for (std::uint64_t size = 1; size <= 7; ++size) {
            for (std::uint64_t first = 1; first <= old_size + 1; ++first) {
                configuration group;
                group.old_voters = nodes_between(1, old_size);
                group.voters = nodes_between(node_id(first), first + size - 1);
                check_rotations(group, old_size + size);
            }
        }
    }
    const configuration empty;
    BOOST_TEST(!empty.has_quorum([](const member_id& /*id*/) { return true; }));
}

BOOST_AUTO_TEST_CASE(a_group_has_at_most_32_voters_including_those_that_are_joining) {
    configuration full;
    for (node_id node = 1; node <= configuration::voters_max; ++node) {
        full.voters.push_back({{node, 1}});
    }
    full.learners.push_back({.id = {1, 2}, .is_joining = true}); // replaces a voter
    BOOST_CHECK_NO_THROW(full.validate());
    full.learners.push_back({.id = {99, 1}, .is_joining = true});
    BOOST_CHECK_THROW(full.validate(), std::system_error);
}

/// After a crash, the saved snapshot can have a later term than the saved vote.
BOOST_AUTO_TEST_CASE(a_member_starts_at_least_in_the_term_of_its_snapshot) {
    saved_state saved;
    saved.snapshot.index = log_index(7);
    saved.snapshot.term = term(3);
    const consensus member({1, 1}, saved, {}, 1, {});
    BOOST_TEST(member.vote().term.value == 3U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
