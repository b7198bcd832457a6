// Nodes with many links send fewer frames on each of them (base/pacing.hpp), and keep their guarantees.
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(many_links_test)

using namespace std::chrono_literals;

namespace {

/// The hub and each of its leaves dial each other. The hub has the highest id, so it keeps the accepted connections.
struct star : test_cluster {
    static constexpr std::size_t size = 24;

    star() {
        while (nodes().size() < size) {
            add_dialling({size + 1});
        }
        add(options(100, addresses(size)));
        world.run_for(1500ms);
        BOOST_TEST_REQUIRE(hub().links() == size);
    }

    [[nodiscard]] const test_node& hub() const { return at(size + 1); }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(idle_links_cause_no_suspicion_and_no_handshakes_but_silence_is_noticed, star) {
    const std::uint64_t dialled = hub()->status(status_scope::brief).sessions.dialled;
    const auto is_any_suspected = [this] {
        return hub()->admin().is_suspected(1) || at(1)->admin().is_suspected(100);
    };
    BOOST_TEST(!world.run_until(is_any_suspected, 10s));
    BOOST_TEST(hub()->status(status_scope::brief).sessions.dialled == dialled);
    BOOST_TEST(!at(1)->status(status_scope::brief).is_time_provisional);

    world.cut(hub().machine(), at(1).machine());
    world.run_for(2s);
    BOOST_TEST(hub()->admin().is_suspected(1));
    BOOST_TEST(at(1)->admin().is_suspected(100));
}

BOOST_FIXTURE_TEST_CASE(late_peers_keep_their_links_only_while_many_links_are_new, star) {
    const auto has_lost_link = [this] {
        return hub().links() < size;
    };
    world.pause(at(1).machine(), 9s);
    BOOST_TEST(!world.run_until(has_lost_link, 8s));
    world.run_for(35s);
    BOOST_TEST(!has_lost_link());
    world.pause(at(1).machine(), 9s);
    BOOST_TEST(world.run_until(has_lost_link, 8s));
}

BOOST_FIXTURE_TEST_CASE(a_withheld_change_of_the_members_precedes_the_next_batch, star) {
    world.kill(at(1).machine());
    world.kill(at(2).machine());
    world.run_for(1s);
    const auto former = [this] {
        return std::ranges::count(at(3)->status().peers, false, &peer_status::is_member);
    };
    BOOST_TEST(forget(hub(), 1).is_ok());
    world.run_for(1ms);
    BOOST_TEST(forget(hub(), 2).is_ok());
    unstable::objects(*hub()).edit<crdt::grow_counter>("hits", [](auto counter) { counter.increment(); });
    BOOST_TEST(world.run_until([this] { return unstable::objects(*at(3)).size() == 1; }, 100ms));
    BOOST_TEST(former() == 2);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
