// A reader of a table learns which keys have changed since its last visit, or that it must read everything again.
#include <phoenix/crdt/replica.hpp>

#include "base/change_log.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(change_log_test)

namespace {

using origins = std::vector<crdt::replica_id>;

const crdt::replica_id a{1, 1};
const crdt::replica_id b{2, 1};

/// Returns the keys that have changed since `seen`, or nothing if the log no longer reaches back that far.
[[nodiscard]] std::optional<origins> since(const change_log<crdt::replica_id>& changes, std::uint64_t seen) {
    origins visited;
    const bool is_complete = changes.visit_since(seen, [&](const auto& each) { visited.push_back(each); });
    return is_complete ? std::optional(visited) : std::nullopt;
}

} // namespace

BOOST_AUTO_TEST_CASE(changed_keys_are_returned_sorted_and_without_duplicates) {
    change_log<crdt::replica_id> changes;
    const std::uint64_t seen = changes.count();
    BOOST_TEST((since(changes, seen) == origins{}));
    changes.note(b);
    changes.note(a);
    changes.note(b);
    BOOST_TEST((since(changes, seen) == origins{a, b}));
    BOOST_TEST((since(changes, seen + 2) == origins{b}));
    BOOST_TEST((since(changes, changes.count()) == origins{}));
}

BOOST_AUTO_TEST_CASE(the_first_visit_reads_everything) {
    change_log<crdt::replica_id> changes;
    BOOST_TEST((since(changes, 0) == std::nullopt));
    changes.note(a);
    BOOST_TEST((since(changes, 0) == std::nullopt));
}

BOOST_AUTO_TEST_CASE(a_reader_whose_last_visit_is_no_longer_logged_reads_everything) {
    change_log<crdt::replica_id> changes;
    const std::uint64_t seen = changes.count();
    constexpr std::uint64_t kept = 128;
    for (node_id node = 1; node <= kept; ++node) {
        changes.note(a);
        changes.note({node, 1});
    }
    BOOST_TEST(since(changes, seen)->size() == kept);
    changes.note({node_id(kept + 1), 1});
    BOOST_TEST((since(changes, seen) == std::nullopt));
    BOOST_TEST((since(changes, changes.count() - 1) == origins{{node_id(kept + 1), 1}}));
    BOOST_TEST((since(changes, changes.count()) == origins{}));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
