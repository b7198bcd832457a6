// A `protocol_host` runs a node's protocols. If one protocol throws, the others still run. The host does not send a
// frame that the peer would refuse.
#include <phoenix/net/loop.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "../transport/memory_transport.hpp"
#include "transport/protocol_host.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(protocol_host_test)

namespace {

using namespace std::chrono_literals;

/// A protocol that sends `payload` to each peer in every tick(), and then throws if `complaint` is not empty.
class greeting_protocol final : public protocol {
public:
    explicit greeting_protocol(codec::frame_kind kind) : kind_(kind) {}

    void greet() const { request_tick(); }

    std::string complaint;
    std::size_t ticks = 0;
    std::vector<std::byte> payload;
    codec::lane lane = codec::lane::control;
    std::uint64_t window = 0;

private:
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {&kind_, 1}; }

    [[nodiscard]] std::uint64_t bulk_window() const noexcept override { return window; }

    void link_up(net::monotonic_time, link_id link, const link_peer&) override { links_.insert(link); }

    void link_down(net::monotonic_time, link_id link) noexcept override { links_.erase(link); }

    void receive(net::monotonic_time, link_id, const codec::received_frame&) override {}

    void tick(net::monotonic_time, protocol_output& out) override {
        ++ticks;
        for (const link_id link : links_) {
            out.send(link, codec::frame::of(kind_, lane, payload));
        }
        if (!complaint.empty()) {
            throw std::runtime_error(complaint);
        }
    }

    codec::frame_kind kind_;
    std::set<link_id> links_;
};

session_peer peer_with(node_id id, std::uint32_t frame_bytes_max) {
    session_peer made;
    made.replica = {id, 1};
    made.frames.frame_bytes_max = frame_bytes_max;
    return made;
}

/// A session that does not run, so its frames stay queued.
struct idle_session {
    idle_session(net::loop& owner, node_id id, std::uint32_t frame_bytes_max = 0)
        : ends(memory_transport::connect(1024)),
          talk(owner, session_id{std::uint64_t{id}}, frame_stream(std::move(ends.first), codec::limits()),
               peer_with(id, frame_bytes_max), {handshake::side::dialer, "memory"}, options) {}

    session_options options;
    std::pair<std::unique_ptr<transport>, std::unique_ptr<transport>> ends;
    session talk;
};

void keep_open(session& /*which*/, const protocol_output::failed_link& failed) {
    BOOST_ERROR("a session was closed: " << failed.why);
}

} // namespace

BOOST_AUTO_TEST_CASE(a_peer_without_features_gets_optional_frames) {
    net::loop here;
    greeting_protocol own(codec::frame_kind{200});
    detail::protocol_host protocols(here);
    protocols.add(own);
    idle_session peer(here, 3);
    protocols.link_up(here.now(), peer.talk);
    BOOST_TEST(protocols.tick(here.now(), keep_open));
    BOOST_TEST(peer.talk.queued_bytes() > 0U);
}

BOOST_AUTO_TEST_CASE(frames_larger_than_the_peer_accepts_are_not_sent) {
    net::loop here;
    greeting_protocol own(codec::frame_kind{200});
    detail::protocol_host protocols(here);
    protocols.add(own);
    idle_session strict(here, 2, 1000);
    protocols.link_up(here.now(), strict.talk);
    own.payload.resize(1001);
    protocols.tick(here.now(), keep_open);
    BOOST_TEST(strict.talk.queued_bytes() == 0U);
    own.payload.resize(1000);
    protocols.tick(here.now(), keep_open);
    BOOST_TEST(strict.talk.queued_bytes() > 0U);
}

BOOST_AUTO_TEST_CASE(unread_bulk_frames_end_a_session_once_they_exceed_the_windows_and_the_margin) {
    const std::size_t frame = codec::frame_bytes(0);
    net::loop here;
    greeting_protocol first(codec::frame_kind{200});
    greeting_protocol second(codec::frame_kind{201});
    first.lane = second.lane = codec::lane::bulk;
    first.window = second.window = 4 * frame;
    detail::protocol_host protocols(here);
    protocols.add(first);
    protocols.add(second);
    idle_session peer(here, 2);
    peer.options.bulk_bytes_max = 2 * frame;
    protocols.link_up(here.now(), peer.talk);
    for (int ticks = 0; ticks < 5; ++ticks) {
        protocols.tick(here.now(), keep_open);
    }
    BOOST_TEST(peer.talk.queued_bytes() == 10 * frame);
    protocols.tick(here.now(), keep_open);
    BOOST_TEST(peer.talk.is_ending());
    BOOST_TEST(peer.talk.queued_bytes() == peer.talk.queued_control_bytes());
}

BOOST_AUTO_TEST_CASE(batches_within_their_window_need_no_margin) {
    using words = crdt::or_set<std::string>;
    test_cluster here;
    test_node& one = here.add(test_cluster::options(1));
    const test_node& two = here.add(test_cluster::options(2, {"10.0.0.1:7000"}));
    one.options.tuning.session.bulk_bytes_max = 1;
    here.world.run_for(1s);
    const std::string large(500'000, 'x');
    one->open<words>("words").update([&](auto set) { set.add(large); });
    here.world.run_for(1s);
    BOOST_TEST(two->open<words>("words")->contains(large));
    BOOST_TEST(!one.has_said("left unread"));
}

BOOST_AUTO_TEST_CASE(writes_do_not_tick_the_protocols_that_they_do_not_concern) {
    test_cluster here;
    test_node& one = here.add(test_cluster::options(1));
    test_node& two = here.add(test_cluster::options(2, {"10.0.0.1:7000"}));
    const auto bystander = std::make_shared<greeting_protocol>(codec::frame_kind{200});
    two.on_start = [&](node& peer) {
        peer.admin().add_service(bystander);
    };
    here.world.run_for(2500ms);
    for (test_node* const writer : {&one, &two}) {
        const std::size_t before = bystander->ticks;
        for (int round = 0; round < 20; ++round) {
            (*writer)->open<crdt::grow_counter>("hits").update([](auto count) { count.increment(); });
            here.world.run_for(200us);
        }
        here.world.run_for(50ms);
        BOOST_TEST(bystander->ticks - before < 10U);
    }
    BOOST_TEST(two->open<crdt::grow_counter>("hits")->value() == 40);
}

BOOST_AUTO_TEST_CASE(a_protocol_that_throws_does_not_stop_the_others) {
    net::loop here;
    const net::monotonic_time now = here.now();
    greeting_protocol broken(codec::frame_kind{200});
    greeting_protocol sound(codec::frame_kind{201});
    detail::protocol_host protocols(here);
    protocols.add(broken);
    protocols.add(sound);
    idle_session peer(here, 2);
    protocols.link_up(now, peer.talk);
    broken.complaint = "out of order";
    BOOST_TEST(protocols.tick(now, keep_open));
    BOOST_TEST(peer.talk.queued_bytes() == 2 * codec::frame_bytes(0));
    BOOST_TEST((protocols.next_tick() == now + 1s));
    broken.complaint.clear();
    protocols.tick(now, keep_open);
    BOOST_TEST((protocols.next_tick() == net::no_deadline));
}

BOOST_AUTO_TEST_CASE(protocols_with_reserved_frame_kinds_are_refused) {
    net::loop here;
    detail::protocol_host protocols(here);
    greeting_protocol of_session(codec::frame_kind::ping);
    greeting_protocol unknown(codec::frame_kind{100});
    BOOST_CHECK_THROW(protocols.add(of_session), std::system_error);
    BOOST_CHECK_THROW(protocols.add(unknown), std::system_error);
}

BOOST_AUTO_TEST_CASE(a_protocol_can_outlive_its_node) {
    net::loop here;
    greeting_protocol own(codec::frame_kind{200});
    {
        detail::protocol_host protocols(here);
        protocols.add(own);
        own.set_host([] { BOOST_ERROR("a protocol called its node after the node was destroyed"); });
    }
    own.greet();
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
