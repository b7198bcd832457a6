// A peer sends repair messages that are well-formed, but make no sense. The receiver may close the link, but must go
// on.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/protocol.hpp>

#include "../../codec/random_frames.hpp"
#include "../../net/random_seed.hpp"
#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <set>
#include <span>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(faulty_peer_test)

namespace {

using namespace std::chrono_literals;

/// Sends a random repair message every 10 ms, until `left` is 0.
class babbler final : public protocol {
public:
    explicit babbler(std::uint64_t seed) : random_(seed) {}

    int left = 1000;

private:
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void link_up(net::monotonic_time, link_id link, const link_peer&) override { links_.insert(link); }

    void link_down(net::monotonic_time, link_id link) noexcept override { links_.erase(link); }

    void receive(net::monotonic_time, link_id, const codec::received_frame&) override {}

    void tick(net::monotonic_time now, protocol_output& out) override {
        if (next_tick() <= now) {
            due_ = now + 10ms;
            --left;
            out.send(*links_.begin(), some_frame());
        }
    }

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override {
        return left > 0 && !links_.empty() ? due_ : net::no_deadline;
    }

    [[nodiscard]] codec::frame some_frame() {
        using codec::testing::some;
        switch (random_.below(6)) {
        case 0:
            return codec::encode(some<codec::state_digest>(random_));
        case 1:
            return codec::encode(some<codec::merkle_request>(random_));
        case 2:
            return codec::encode(some<codec::merkle_reply>(random_));
        case 3:
            return codec::encode(some<codec::object_request>(random_));
        case 4:
            return codec::encode(some<codec::object_offer>(random_));
        default:
            return codec::encode(some<codec::object_copies>(random_));
        }
    }

    codec::testing::random_frames random_;
    std::set<link_id> links_;
    net::monotonic_time due_{};
};

} // namespace

BOOST_AUTO_TEST_CASE(a_node_survives_random_repair_messages_and_keeps_its_objects) {
    using names = crdt::or_set<std::string>;
    babbler faulty(net::testing::random_seed());
    test_cluster here;
    node_options options = test_cluster::options(1, {"10.0.0.1:7000", "10.0.0.2:7000"});
    options.repair.interval = 2s;
    const test_node& victim = here.add(options);
    options.id = 2;
    test_node& sender = here.add(options);
    sender.start_with(faulty);
    here.world.run_for(1ms);
    victim->open<names>("basket").update([](auto set) { set.add("tea"); });
    BOOST_TEST(here.world.run_until([&] { return faulty.left == 0; }, 10h));
    here.world.run_for(1min);
    BOOST_TEST_REQUIRE((victim.is_running() && sender.is_running()));
    BOOST_TEST(victim.links() == 1U);
    BOOST_TEST(victim->open<names>("basket")->contains("tea"));
    BOOST_TEST(sender->open<names>("basket")->contains("tea"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
