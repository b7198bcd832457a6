// One session over an in-memory transport: which frames it sends first, its timeouts, and each way in which it can end.
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/codec/error.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>

#include "lone_session.hpp"
#include "simulated.hpp"
#include "transport/session.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(session_test)

namespace {

using namespace std::chrono_literals;

void check_end(const std::exception_ptr& end, close_reason reason, bool is_by_peer) {
    const auto closed = failure_as<session_closed>(end);
    BOOST_TEST_REQUIRE(closed.has_value(), net::message_of(end));
    BOOST_TEST((closed->reason() == reason), closed->what());
    BOOST_TEST(closed->is_by_peer() == is_by_peer);
}

void check_bye(const codec::frame& sent, close_reason reason, const std::string& text) {
    BOOST_TEST_REQUIRE(!sent.empty());
    BOOST_TEST_REQUIRE((sent.kind() == codec::frame_kind::bye));
    const auto told = codec::decode<codec::bye>(sent.payload(), {});
    BOOST_TEST(told.code == static_cast<std::uint16_t>(reason));
    BOOST_TEST(told.text.contains(text), told.text);
}

/// A control frame overtakes queued bulk frames, but not frames that are already in the transport or in write().
net::task<> overtake(net::loop& here) {
    lone_session one(here, {}, 20);
    // Smaller frames would share one write.
    const std::string filling(3000, '.');
    for (const char* const name : {"1", "2", "3"}) {
        one->send(bulk(name + filling));
    }
    co_await net::sleep_for(1ms);
    BOOST_TEST(one->queued_bytes() == bulk("3" + filling).bytes().size());
    one->send(control("urgent"));
    std::string order;
    for (int each = 0; each < 4; ++each) {
        const codec::frame sent = co_await one.next_sent();
        const std::string text = text_of(sent);
        order += text.substr(0, text.find('.')) + " ";
    }
    BOOST_TEST(order == "1 2 urgent 3 ");
    BOOST_TEST(one->queued_bytes() == 0U);
    co_await one.stop();
}

net::task<> receive(net::loop& here) {
    lone_session one(here);
    co_await one.peer().write(control("a"));
    co_await one.peer().write(bulk("b"));
    co_await net::sleep_for(1ms);
    BOOST_TEST((one.received_texts == std::vector<std::string>{"a", "b"}));
    co_await one.stop();
}

/// Each frame takes 0.1 ms, and each turn has `other_work`.
net::task<> receive_backlog(net::sim::node& machine, net::nanoseconds other_work,
                            std::size_t* most_in_a_turn) {
    constexpr std::size_t frames = 1000;
    lone_session one(machine.here(), {}, 4 << 20);
    std::map<std::uint64_t, std::size_t> by_turn;
    one.on_frame = [&] {
        machine.block_for(100us);
        *most_in_a_turn = std::max(*most_in_a_turn, ++by_turn[machine.here().statistics().turns]);
    };
    for (std::size_t each = 0; each < frames; ++each) {
        BOOST_TEST_REQUIRE(one.peer().try_write(bulk(std::string(2000, 'x'))));
    }
    while (one.received_texts.size() < frames) {
        machine.block_for(other_work);
        co_await net::next_turn();
    }
    co_await one.stop();
}

net::task<> ping(net::loop& here) {
    lone_session one(here);
    const codec::frame question = codec::encode(codec::ping{42});
    co_await one.peer().write(question);
    const codec::frame answer = co_await one.next_sent();
    BOOST_TEST((answer.kind() == codec::frame_kind::pong));
    BOOST_TEST(codec::decode<codec::pong>(answer.payload(), {}).token == 42U);

    const std::optional<codec::received_frame> asked = co_await one.peer().read();
    BOOST_TEST_REQUIRE((asked && asked->kind() == codec::frame_kind::ping));
    const auto token = codec::decode<codec::ping>(asked->payload(), {}).token;
    co_await net::sleep_for(20ms);
    const codec::frame reply = codec::encode(codec::pong{token});
    co_await one.peer().write(reply);
    co_await net::sleep_for(1ms);
    BOOST_TEST((one->round_trip() == 20ms));
    co_await one.stop();
}

net::task<> reassemble(net::loop& here) {
    const codec::frame whole = bulk("in two halves");
    const codec::frame first = codec::encode(codec::fragment{whole.bytes().first(20)});
    const codec::frame second = codec::encode(codec::fragment{whole.bytes().subspan(20)});
    std::vector<std::byte> too_long(whole.bytes().begin(), whole.bytes().end());
    too_long.emplace_back();
    const std::vector<std::vector<codec::frame>> violations{
        {first, whole},
        {codec::encode(codec::fragment{too_long})},
        {codec::encode(codec::fragment{first.bytes()})},
        {codec::encode(codec::fragment{control("a").bytes()})}};
    for (const std::vector<codec::frame>& violation : violations) {
        lone_session one(here);
        for (const codec::frame& each : {first, control("between"), second}) {
            BOOST_TEST(one.peer().try_write(each));
        }
        for (const codec::frame& each : violation) {
            BOOST_TEST(one.peer().try_write(each));
        }
        const codec::frame sent = co_await one.next_sent();
        check_bye(sent, close_reason::protocol_violation, "fragment");
        BOOST_TEST((one.received_texts == std::vector<std::string>{"between", "in two halves"}));
        co_await one.stop();
    }
}

net::task<> stay_silent(net::loop& here) {
    session_options options;
    options.silence_max = 5s;
    lone_session one(here, options);
    const net::monotonic_time began = here.now();
    const std::exception_ptr end = co_await one.ended();
    check_end(end, close_reason::too_slow, false);
    BOOST_TEST((here.now() - began >= 5s));
    BOOST_TEST((here.now() - began <= 5s + 2 * options.ping_interval));
    const codec::frame nothing = co_await one.next_sent();
    BOOST_TEST(nothing.empty());
}

net::task<> leave_out_pings(net::loop& here) {
    lone_session one(here, {}, 1 << 20, 0, handshake::side::acceptor);
    one.is_one_of_many = true;
    const codec::frame question = codec::encode(codec::ping{42});
    for (int each = 0; each < 24; ++each) {
        co_await one.peer().write(question);
        co_await net::sleep_for(500ms);
    }
    co_await one.stop();
    int pings = 0;
    for (bool is_open = true; is_open;) {
        const std::optional<codec::received_frame> sent = co_await one.peer().read();
        is_open = sent && sent->kind() != codec::frame_kind::bye;
        pings += is_open && sent->kind() == codec::frame_kind::ping ? 1 : 0;
    }
    BOOST_TEST(pings == 2);
}

net::task<> close_here(net::loop& here) {
    lone_session one(here);
    one->send(bulk("dropped"));
    one->send(control("kept"));
    one->end(session_closed(close_reason::replaced, "a better connection"));
    one->send(control("too late"));
    BOOST_TEST(one->is_ending());
    const codec::frame first = co_await one.next_sent();
    BOOST_TEST(text_of(first) == "kept");
    const codec::frame second = co_await one.next_sent();
    check_bye(second, close_reason::replaced, "a better connection");
    const std::exception_ptr end = co_await one.ended();
    check_end(end, close_reason::replaced, false);
    const codec::frame nothing = co_await one.next_sent();
    BOOST_TEST(nothing.empty());
}

net::task<> close_as_peer_hangs_up(net::loop& here) {
    lone_session one(here, {}, 20);
    one->send(control("fills the transport"));
    co_await net::sleep_for(1ms);
    one->end(session_closed(close_reason::replaced, "a better connection"));
    one.hang_up();
    const std::exception_ptr end = co_await one.ended();
    check_end(end, close_reason::replaced, false);
}

net::task<> close_unread(net::loop& here) {
    session_options options;
    options.close_timeout = 3s;
    options.silence_max = 1h;
    lone_session one(here, options, 20);
    one->send(control("fills the transport"));
    co_await net::sleep_for(1ms);
    const net::monotonic_time began = here.now();
    one->end(session_closed(close_reason::cut, "an operator"));
    const std::exception_ptr end = co_await one.ended();
    check_end(end, close_reason::cut, false);
    BOOST_TEST((here.now() - began >= 3s));
    BOOST_TEST((here.now() - began < 4s));
}

net::task<> close_there(net::loop& here) {
    lone_session one(here);
    co_await one.peer().write(session_closed(close_reason::fenced, "a later process", 99).bye());
    const std::exception_ptr end = co_await one.ended();
    check_end(end, close_reason::fenced, true);
    BOOST_TEST(failure_as<session_closed>(end)->highest_incarnation() == 99U);
}

net::task<> hang_up(net::loop& here) {
    lone_session one(here);
    co_await net::sleep_for(1ms);
    one.hang_up();
    const std::exception_ptr end = co_await one.ended();
    const auto error = failure_as<std::system_error>(end);
    BOOST_TEST_REQUIRE(error.has_value());
    BOOST_TEST((error->code() == net::errc::end_of_stream), error->what());
}

net::task<> leave_unread(net::loop& here) {
    session_options options;
    options.control_bytes_max = 1000;
    options.silence_max = 1h;
    lone_session one(here, options, 20);
    const std::string text(84, 'x');
    for (int each = 0; each < 9; ++each) {
        one->send(control(text));
        co_await net::sleep_for(1ms);
    }
    // The transport holds one frame, and another one waits in write().
    BOOST_TEST(one->queued_bytes() == 7 * control(text).bytes().size());
    BOOST_TEST(!one->is_ending());
    for (int each = 0; each < 3; ++each) {
        one->send(control(text));
    }
    BOOST_TEST(one->is_ending());
    const std::exception_ptr end = co_await one.ended();
    check_end(end, close_reason::too_slow, false);
}

net::task<> send_noise(net::loop& here) {
    lone_session one(here);
    std::array<std::byte, 64> noise{};
    noise.fill(std::byte{0xa5});
    co_await one.peer().connection().write(noise);
    const std::exception_ptr end = co_await one.ended();
    const auto error = failure_as<std::system_error>(end);
    BOOST_TEST_REQUIRE(error.has_value());
    BOOST_TEST((error->code().category() == codec::category()), error->what());
}

net::task<> complain(net::loop& here) {
    lone_session one(here);
    one.complaint = "not like this";
    co_await one.peer().write(bulk("wrong"));
    const codec::frame sent = co_await one.next_sent();
    check_bye(sent, close_reason::protocol_violation, "not like this");
    const std::exception_ptr end = co_await one.ended();
    check_end(end, close_reason::protocol_violation, false);
}

net::task<> stop(net::loop& here) {
    lone_session one(here);
    co_await net::sleep_for(1ms);
    co_await one.stop();
    const std::exception_ptr end = co_await one.ended();
    BOOST_TEST(net::loop::is_cancellation(end));
    const codec::frame sent = co_await one.next_sent();
    check_bye(sent, close_reason::leaving, "the program is stopping the node");
}

/// Sends or receives 4 MiB in frames of one kind. Returns the number of turns of the loop that this takes.
net::task<int> turns_for(net::loop& here, codec::frame_kind kind, bool is_sent) {
    constexpr std::size_t frames = 32;
    const codec::frame each = frame_of(kind, std::string(128UL * 1024, 'x'));
    lone_session one(here, {}, 2 * frames * each.bytes().size());
    for (std::size_t count = 0; count < frames; ++count) {
        if (is_sent) {
            one->send(each);
        } else {
            BOOST_TEST_REQUIRE(one.peer().try_write(each));
        }
    }
    int turns = 0;
    for (; is_sent ? one->queued_bytes() > 0 : one.received_texts.size() < frames; ++turns) {
        co_await net::next_turn();
    }
    co_await one.stop();
    co_return turns;
}

net::task<> limit_turns(net::loop& here) {
    for (const bool is_sent : {true, false}) {
        for (const codec::frame_kind kind :
             {codec::frame_kind::batch_part, codec::frame_kind::transfer_part}) {
            const int turns = co_await turns_for(here, kind, is_sent);
            BOOST_TEST((turns >= 7 && turns <= 9), "512 KiB in each turn, but found " << turns << " turns");
        }
        const int turns = co_await turns_for(here, codec::frame_kind::batch, is_sent);
        BOOST_TEST(turns <= 2);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(control_frames_overtake_queued_bulk_frames) {
    run_simulated(&overtake);
}

BOOST_AUTO_TEST_CASE(control_frames_and_bulk_frames_reach_the_receiver) {
    run_simulated(&receive);
}

BOOST_AUTO_TEST_CASE(a_backlog_takes_a_millisecond_of_each_turn_or_nearly_as_long_as_the_other_work) {
    const auto most_in_a_turn = [](net::nanoseconds other_work) {
        std::size_t most = 0;
        net::sim::world all(1);
        all.add_node([&](net::sim::node& machine) { return receive_backlog(machine, other_work, &most); });
        all.run_for(10s);
        return most;
    };
    BOOST_TEST(most_in_a_turn(10us) <= 20U);
    BOOST_TEST(most_in_a_turn(10ms) >= 75U);
    BOOST_TEST(most_in_a_turn(10ms) <= 85U);
}

BOOST_AUTO_TEST_CASE(pings_are_answered_and_measure_the_round_trip) {
    run_simulated(&ping);
}

BOOST_AUTO_TEST_CASE(fragments_must_add_up_to_one_bulk_frame) {
    run_simulated(&reassemble);
}

BOOST_AUTO_TEST_CASE(a_silent_peer_ends_the_session) {
    run_simulated(&stay_silent);
}

BOOST_AUTO_TEST_CASE(a_closed_session_drops_bulk_frames_and_sends_the_reason) {
    run_simulated(&close_here);
}

BOOST_AUTO_TEST_CASE(a_peer_that_does_not_read_delays_the_end_only_until_the_timeout) {
    run_simulated(&close_unread);
}

BOOST_AUTO_TEST_CASE(a_closed_session_keeps_its_reason_if_the_peer_hangs_up_first) {
    run_simulated(&close_as_peer_hangs_up);
}

BOOST_AUTO_TEST_CASE(a_session_ends_with_the_reason_that_the_peer_sent) {
    run_simulated(&close_there);
}

BOOST_AUTO_TEST_CASE(a_connection_that_ends_without_a_reason_is_an_error) {
    run_simulated(&hang_up);
}

BOOST_AUTO_TEST_CASE(a_backlog_of_control_frames_above_the_limit_ends_the_session) {
    run_simulated(&leave_unread);
}

BOOST_AUTO_TEST_CASE(an_acceptor_with_many_links_leaves_most_pings_to_the_dialer) {
    run_simulated(&leave_out_pings);
}

BOOST_AUTO_TEST_CASE(a_malformed_frame_ends_the_session) {
    run_simulated(&send_noise);
}

BOOST_AUTO_TEST_CASE(an_exception_of_the_receiver_is_sent_to_the_peer) {
    run_simulated(&complain);
}

BOOST_AUTO_TEST_CASE(a_stopped_session_tells_the_peer_that_the_node_leaves) {
    run_simulated(&stop);
}

BOOST_AUTO_TEST_CASE(only_the_parts_of_large_objects_are_limited_in_each_turn) {
    run_simulated(&limit_turns);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
