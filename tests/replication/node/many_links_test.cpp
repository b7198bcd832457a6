// Nodes with many links send fewer frames on each of them (base/pacing.hpp), and keep their guarantees.
#include <phoenix/replication/presence.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../telemetry/scrape.hpp"
#include "sim_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(many_links_test)

using namespace std::chrono_literals;

namespace {

/// The hub and each of its leaves dial each other. The hub has the highest id, so it keeps the accepted connections.
struct star : sim_lab {
    static constexpr std::size_t size = 24;

    star() {
        node_options centre = options(100);
        for (std::size_t number = 1; number <= size; ++number) {
            leaves_.push_back(
                &add(options(node_id(number), {"10.0.0." + std::to_string(size + 1) + ":7000"})));
            centre.peers.push_back("10.0.0." + std::to_string(number) + ":7000");
        }
        hub_ = &add(centre);
        all.run_for(1500ms);
        BOOST_TEST_REQUIRE(hub_->links() == size);
    }

    [[nodiscard]] sim_peer& hub() const { return *hub_; }

    [[nodiscard]] sim_peer& leaf(std::size_t number) const { return *leaves_.at(number - 1); }

    /// Returns the average number of frames that a protocol of the hub has sent on a link.
    [[nodiscard]] double frames_of(const std::string& name) const {
        return scrape(*hub()).value("phoenix_protocol_frames_total",
                                    {{"direction", "out"}, {"protocol", name}}) /
               size;
    }

private:
    std::vector<sim_peer*> leaves_;
    sim_peer* hub_ = nullptr;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(idle_links_cause_no_suspicion_and_no_handshakes_but_silence_is_noticed, star) {
    const std::uint64_t dialled = hub()->status(status_scope::brief).sessions.dialled;
    const auto is_any_suspected = [this] {
        return hub()->admin().is_suspected(1) || leaf(1)->admin().is_suspected(100);
    };
    BOOST_TEST(!all.run_until(is_any_suspected, 10s));
    BOOST_TEST(hub()->status(status_scope::brief).sessions.dialled == dialled);
    BOOST_TEST(!leaf(1)->status(status_scope::brief).is_time_provisional);

    all.cut(hub().machine(), leaf(1).machine());
    all.run_for(2s);
    BOOST_TEST(hub()->admin().is_suspected(1));
    BOOST_TEST(leaf(1)->admin().is_suspected(100));
}

BOOST_FIXTURE_TEST_CASE(late_peers_keep_their_links_only_while_many_links_are_new, star) {
    const auto has_lost_link = [this] {
        return hub().links() < size;
    };
    all.pause(leaf(1).machine(), 9s);
    BOOST_TEST(!all.run_until(has_lost_link, 8s));
    all.run_for(35s);
    BOOST_TEST(!has_lost_link());
    all.pause(leaf(1).machine(), 9s);
    BOOST_TEST(all.run_until(has_lost_link, 8s));
}

BOOST_FIXTURE_TEST_CASE(a_withheld_change_of_the_members_precedes_the_next_batch, star) {
    all.kill(leaf(1).machine());
    all.kill(leaf(2).machine());
    all.run_for(1s);
    const auto former = [this] {
        return std::ranges::count(leaf(3)->status().peers, false, &peer_status::is_member);
    };
    BOOST_TEST(hub().forget(1).is_ok());
    all.run_for(1ms);
    BOOST_TEST(hub().forget(2).is_ok());
    unstable::objects(*hub()).edit<crdt::grow_counter>("hits", [](auto counter) { counter.increment(); });
    BOOST_TEST(all.run_until([this] { return unstable::objects(*leaf(3)).size() == 1; }, 100ms));
    BOOST_TEST(former() == 2);
}

BOOST_FIXTURE_TEST_CASE(relayed_heartbeats_of_presence_share_their_frames, star) {
    auto lobby = leaf(size)->open_presence<std::string>("lobby");
    std::vector<decltype(lobby.join(""))> guests;
    for (std::size_t number = 1; number <= 5; ++number) {
        guests.push_back(leaf(number)->open_presence<std::string>("lobby").join("guest"));
        all.run_for(130ms);
    }
    const double before = frames_of("presence");
    BOOST_TEST(!all.run_until([&] { return lobby.size() != 5; }, 6s));
    BOOST_TEST(frames_of("presence") - before < 6 * 5);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
