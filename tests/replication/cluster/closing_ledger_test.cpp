// The rules by which a copy that has missed a closing is refused, and no other.
#include "cluster/closing_ledger.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <exception>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(closing_ledger_test)

namespace {

using enum closing_verdict;

struct ledger_copy {
    explicit ledger_copy(crdt::replica_id process, std::vector<crdt::replica_id> origins = {})
        : here{process, std::move(origins)} {
        ledger.meet(process);
    }

    [[nodiscard]] closing_verdict hear(const ledger_copy& peer) {
        return ledger.receive(here, closing_state::decode(peer.ledger.report(peer.here).encode()));
    }

    /// Returns the process that starts on this one's disk.
    [[nodiscard]] ledger_copy restarted(std::uint64_t incarnation) const {
        ledger_copy next({here.process.node, incarnation}, here.origins);
        next.ledger.restore(here.process.node, ledger.save(here.process));
        return next;
    }

    void promise(const closing& offer) { ledger.promise(here.process, offer); }

    void close(const closing& offer) {
        promise(offer);
        BOOST_TEST_REQUIRE(ledger.complete(offer.id));
    }

    copy_contents here;
    closing_ledger ledger;
};

/// Returns true if each of the two accepts the other.
[[nodiscard]] bool can_link(ledger_copy& one, ledger_copy& other) {
    const ledger_copy before = one;
    return one.hear(other) == accepted && other.hear(before) == accepted;
}

[[nodiscard]] closing closing_of(std::uint64_t number, std::vector<crdt::replica_id> holders,
                                 const std::vector<crdt::replica_id>& ended) {
    closing made{
        {holders.size() > 1 ? number : 0, number, {holders.front().node, holders.front().incarnation}}};
    made.holders = std::move(holders);
    for (const crdt::replica_id& each : ended) {
        made.horizon.advance(each, 5);
        made.ended.advance(each, crdt::dot_vector::closed);
    }
    return made;
}

/// Node 2 has restarted, and three holders take part in the closing of its first incarnation.
struct three_holders {
    ledger_copy one{{1, 10}, {{2, 10}}};
    ledger_copy snapshot{{2, 10}, {{2, 10}}};
    ledger_copy two = snapshot.restarted(20);
    ledger_copy three{{3, 10}, {{2, 10}}};
    const closing offer = closing_of(1, {{1, 10}, {2, 20}, {3, 10}}, {{2, 10}});
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_directory_from_before_a_closing_is_refused_even_without_objects, three_holders) {
    one.close(offer);
    for (const bool has_objects : {true, false}) {
        snapshot.here.origins.resize(has_objects ? 1 : 0);
        // A further restart does not make it younger.
        ledger_copy restored = snapshot.restarted(30).restarted(40);
        BOOST_TEST((one.hear(restored) == peer_is_outdated));
        BOOST_TEST((restored.hear(one) == self_is_outdated));
        BOOST_TEST(!restored.ledger.completed().exists());
    }
}

BOOST_FIXTURE_TEST_CASE(a_replaced_process_is_refused, three_holders) {
    one.close(offer);
    BOOST_TEST((one.hear(snapshot) == peer_is_outdated));
    BOOST_TEST((snapshot.hear(one) == self_is_outdated));
}

BOOST_FIXTURE_TEST_CASE(a_saved_promise_is_as_good_as_the_closing, three_holders) {
    two.promise(offer);
    one.close(offer);
    ledger_copy again = two.restarted(30);
    BOOST_TEST(can_link(one, again));
    BOOST_TEST((again.ledger.completed().id == offer.id));
    BOOST_TEST(again.ledger.completed().ended.is_closed({2, 10}));
}

BOOST_FIXTURE_TEST_CASE(a_late_report_of_a_holder_costs_nobody_anything, three_holders) {
    one.promise(offer);
    BOOST_TEST((one.hear(three) == accepted));
    BOOST_TEST(one.ledger.complete(offer.id));
    BOOST_TEST((one.hear(three) == accepted));
}

BOOST_FIXTURE_TEST_CASE(a_holder_that_has_promised_the_next_closing_has_not_missed_this_one, three_holders) {
    // Node 1 leaves the cluster before it can tell the others that its closing has completed.
    two.promise(offer);
    one.close(offer);
    const closing next = closing_of(2, {{2, 20}, {3, 10}}, {{1, 10}, {2, 10}});
    two.promise(next);
    // A newcomer inherits the closing from node 1, and brings it to the others.
    ledger_copy added({4, 30});
    BOOST_TEST_REQUIRE(can_link(one, added));
    BOOST_TEST(can_link(two, added));
    BOOST_TEST((two.ledger.completed().id == offer.id));
    BOOST_TEST(two.ledger.complete(next.id));
}

BOOST_FIXTURE_TEST_CASE(a_new_node_inherits_the_promise_and_gets_no_batches_from_before_it, three_holders) {
    one.promise(offer);
    three.close(offer);
    ledger_copy added({4, 30});
    BOOST_TEST(can_link(one, added));
    BOOST_TEST(one.ledger.withholds({4, 30}, {2, 10}, 5));
    BOOST_TEST(!one.ledger.withholds({4, 30}, {1, 10}, 1));
    BOOST_TEST(!one.ledger.withholds({3, 10}, {2, 10}, 5));
    added.here.origins = one.here.origins;
    BOOST_TEST(can_link(three, added));
}

BOOST_FIXTURE_TEST_CASE(a_holder_does_not_inherit_a_promise, three_holders) {
    one.promise(offer);
    three.here.origins.clear();
    BOOST_TEST(can_link(one, three));
    BOOST_TEST(!three.ledger.promised().exists());
}

BOOST_FIXTURE_TEST_CASE(an_emptied_node_is_new_unless_it_has_loaded_from_an_old_directory, three_holders) {
    one.close(offer);
    ledger_copy emptied({3, 30});
    ledger_copy misled({3, 30}, {{2, 10}});
    BOOST_TEST(can_link(one, emptied));
    BOOST_TEST((one.hear(misled) == peer_is_outdated));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_meets_an_old_directory_loses_its_promise_and_so_do_its_peers,
                        three_holders) {
    one.promise(offer);
    three.promise(offer);
    two.close(offer);
    ledger_copy restored = snapshot.restarted(30);
    BOOST_TEST(can_link(one, restored));
    BOOST_TEST(can_link(one, three));
    BOOST_TEST(!three.ledger.complete(offer.id));
    BOOST_TEST((two.hear(three) == peer_is_outdated));
    BOOST_TEST((three.hear(two) == self_is_outdated));
}

BOOST_FIXTURE_TEST_CASE(an_ended_process_cannot_void_a_promise, three_holders) {
    one.promise(offer);
    BOOST_TEST((one.hear(snapshot) == peer_has_ended));
    BOOST_TEST(one.ledger.complete(offer.id));
}

BOOST_FIXTURE_TEST_CASE(an_excuse_survives_a_restart_and_ends_with_the_next_promise, three_holders) {
    one.close(offer);
    ledger_copy restored = snapshot.restarted(30);
    restored.ledger.excuse();
    restored = restored.restarted(40);
    BOOST_TEST(can_link(one, restored));
    restored.close(closing_of(2, {{1, 10}, {2, 40}}, {{2, 30}}));
    one.close(closing_of(3, {{1, 10}, {2, 50}}, {{2, 40}}));
    BOOST_TEST((one.hear(restored.restarted(60)) == peer_is_outdated));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_was_alone_never_outranks_its_cluster, three_holders) {
    two.close(offer);
    ledger_copy emptied({1, 30});
    emptied.close(closing_of(9, {{1, 30}}, {}));
    BOOST_TEST(can_link(two, emptied));
    BOOST_TEST((emptied.ledger.completed().id == offer.id));

    ledger_copy restored = snapshot.restarted(30);
    three.close(offer);
    restored.close(closing_of(9, {{2, 30}}, {{2, 20}}));
    BOOST_TEST((three.hear(restored) == peer_is_outdated));
    BOOST_TEST((restored.hear(three) == self_is_outdated));
}

BOOST_AUTO_TEST_CASE(two_clusters_with_closings_of_their_own_can_merge) {
    ledger_copy one({1, 20}, {{1, 10}});
    ledger_copy two({2, 10}, {{1, 10}});
    ledger_copy three({3, 20}, {{3, 10}});
    const closing left = closing_of(1, {{1, 20}, {2, 10}}, {{1, 10}});
    one.close(left);
    two.close(left);
    three.close(closing_of(2, {{3, 20}, {4, 10}}, {{3, 10}}));
    BOOST_TEST(can_link(one, three));
    one.here.origins = three.here.origins = {{1, 10}, {3, 10}};
    BOOST_TEST(can_link(two, three));
    BOOST_TEST(can_link(one, two));
}

BOOST_FIXTURE_TEST_CASE(a_truncated_state_is_an_error, three_holders) {
    one.close(offer);
    std::vector<std::byte> bytes = one.ledger.report(one.here).encode();
    while (!bytes.empty()) {
        bytes.pop_back();
        BOOST_CHECK_THROW(static_cast<void>(closing_state::decode(bytes)), std::exception);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
