// Handshakes over an in-memory transport, and the limits for connections that are not authenticated yet.
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sleep.hpp>

#include "memory_transport.hpp"
#include "simulated.hpp"
#include "transport/handshaker.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(handshaker_test)

namespace {

using namespace std::chrono_literals;

struct lone_node final : cluster_view {
    lone_node(net::loop& owner, node_id id) : doorman(owner, who, options, *this, counters) {
        who.self = {id, 1000 + id};
        who.cluster = "lab";
        who.secret = "a secret of some length";
        options.unauthenticated_max = 3;
    }

    [[nodiscard]] std::uint64_t highest_incarnation(node_id /*node*/) const override { return highest; }

    [[nodiscard]] std::uint64_t kept_time() const override { return 0; }

    /// The result of highest_incarnation() for every node.
    std::uint64_t highest = 0;
    handshake_options who;
    session_options options;
    mesh_counters counters;
    handshaker doorman;
};

/// One side of a connection, and the outcome of its handshake.
struct party {
    party(lone_node& node, std::unique_ptr<transport> connection)
        : self(node), frames(std::move(connection), node.who.frames) {}

    [[nodiscard]] net::task<> greet(handshake::side side) {
        const handshaker::admission admit = [this](const crdt::replica_id& peer) {
            admitted = peer;
            return std::optional<handshake_refused>();
        };
        const greeting met = co_await self.doorman.greet(frames, side, 0, admit);
        outcome = met;
    }

    lone_node& self;
    frame_stream frames;
    crdt::replica_id admitted{};
    std::optional<greeting> outcome;
};

net::task<> meet(net::loop& here) {
    lone_node one(here, 1);
    lone_node two(here, 2);
    auto [near, far] = memory_transport::connect(1 << 16);
    party dialer(one, std::move(near));
    party acceptor(two, std::move(far));
    net::scope both(here);
    both.spawn(dialer.greet(handshake::side::dialer));
    both.spawn(acceptor.greet(handshake::side::acceptor));
    co_await net::sleep_for(1ms);
    BOOST_TEST(both.empty());
    BOOST_TEST_REQUIRE((dialer.outcome && acceptor.outcome));
    BOOST_TEST_REQUIRE((dialer.outcome->welcomed && acceptor.outcome->welcomed));
    BOOST_TEST((dialer.outcome->welcomed->replica == two.who.self));
    BOOST_TEST((acceptor.outcome->welcomed->replica == one.who.self));
    BOOST_TEST((dialer.admitted == two.who.self));
    BOOST_TEST((acceptor.admitted == one.who.self));
    BOOST_TEST(two.doorman.strangers() == 0U);
}

/// Node 1 switches to incarnation 5000 in mid-handshake. `known` is node 2's highest known incarnation of node 1.
net::task<> begin_another(net::loop& here, std::uint64_t known) {
    lone_node one(here, 1);
    lone_node two(here, 2);
    two.highest = known;
    auto [near, far] = memory_transport::connect(1 << 16);
    party dialer(one, std::move(near));
    net::scope both(here);
    both.spawn(dialer.greet(handshake::side::dialer));
    co_await net::sleep_for(1ms);
    one.who.self.incarnation = 5000;
    party acceptor(two, std::move(far));
    both.spawn(acceptor.greet(handshake::side::acceptor));
    co_await net::sleep_for(1ms);
    BOOST_TEST_REQUIRE((dialer.outcome && dialer.outcome->refusal));
    BOOST_TEST((dialer.outcome->refusal->reason() == close_reason::replaced));
    BOOST_TEST(!dialer.outcome->welcomed.has_value());
    // If the refusal named node 1's own incarnation 5000, node 1 would believe that another process uses its id.
    BOOST_TEST(dialer.outcome->refusal->highest_incarnation() == 0U);
}

net::task<> begin_another_incarnation(net::loop& here) {
    co_await begin_another(here, 0);
    co_await begin_another(here, 5000);
}

net::task<> say_nothing(net::loop& here) {
    lone_node one(here, 1);
    auto [near, far] = memory_transport::connect(1 << 16);
    party acceptor(one, std::move(near));
    frame_stream silent(std::move(far), one.who.frames);
    net::scope running(here);
    running.spawn(acceptor.greet(handshake::side::acceptor));
    co_await net::sleep_for(one.options.handshake_deadline - 1ms);
    BOOST_TEST(!acceptor.outcome.has_value());
    BOOST_TEST(one.doorman.strangers() == 1U);
    co_await net::sleep_for(2ms);
    BOOST_TEST_REQUIRE(acceptor.outcome.has_value());
    const auto error = failure_as<std::system_error>(acceptor.outcome->failure);
    BOOST_TEST((error && error->code() == net::errc::timed_out));
    BOOST_TEST(one.doorman.strangers() == 0U);

    const auto hello = co_await silent.read();
    BOOST_TEST((hello && hello->kind() == codec::frame_kind::hello));
    const auto bye = co_await silent.read();
    BOOST_TEST_REQUIRE((bye && bye->kind() == codec::frame_kind::bye));
    BOOST_TEST(codec::decode<codec::bye>(bye->payload(), {}).code ==
               static_cast<std::uint16_t>(close_reason::too_slow));
}

net::task<> crowd(net::loop& here) {
    lone_node one(here, 1);
    std::list<std::unique_ptr<transport>> silent;
    std::list<party> parties;
    net::scope running(here);
    for (std::size_t each = 0; each < one.options.unauthenticated_max + 2; ++each) {
        auto [near, far] = memory_transport::connect(1 << 16);
        silent.push_back(std::move(far));
        party& added = parties.emplace_back(one, std::move(near));
        running.spawn(added.greet(handshake::side::acceptor));
        co_await net::sleep_for(1ms);
    }
    BOOST_TEST(one.doorman.strangers() == one.options.unauthenticated_max);
    BOOST_TEST(one.counters.evicted == 2U);
    std::string open;
    for (const party& each : parties) {
        open += each.frames.connection().is_open() ? "+" : "-";
    }
    BOOST_TEST(open == "--+++");
    running.cancel();
    co_await running.drain();
    BOOST_TEST(one.doorman.strangers() == 0U);
}

} // namespace

BOOST_AUTO_TEST_CASE(two_nodes_with_the_same_secret_welcome_each_other) {
    run_simulated(&meet);
}

BOOST_AUTO_TEST_CASE(a_handshake_of_an_earlier_incarnation_is_refused) {
    run_simulated(&begin_another_incarnation);
}

BOOST_AUTO_TEST_CASE(a_silent_stranger_is_refused_after_the_deadline) {
    run_simulated(&say_nothing);
}

BOOST_AUTO_TEST_CASE(too_many_strangers_evict_the_oldest) {
    run_simulated(&crowd);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
