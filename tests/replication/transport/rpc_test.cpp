// Tests calls between nodes on simulated machines, and the protocol alone against a faulty peer.
#include <phoenix/codec/detail/generated/state.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/rpc.hpp>

#include "../../support/test_cluster.hpp"
#include "transport/rpc_service.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <random>
#include <ranges>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(rpc_test)

namespace {

using namespace std::chrono_literals;
using text_method = rpc_method<std::string, std::string>;
using text_result = result<std::string>;

constexpr text_method echo{"echo"};

/// Two linked nodes. Node 1 calls.
struct rpc_lab : test_cluster {
    rpc_lab() { world.run_for(1s); }

    ~rpc_lab() { shut_down(); }

    text_result call(node_id peer, const std::string& text = "tea", const text_method& method = echo) {
        return await(one, one->rpc().call(peer, method, text, 1s));
    }

    net::task<std::string> echo_after(net::nanoseconds delay, std::string text) {
        ++running;
        const scope_exit leave([this] { --running; });
        co_await net::sleep_for(delay);
        co_return text;
    }

    subscription serve(test_node& on, net::nanoseconds delay, const text_method& method = echo) {
        return on->rpc().serve(
            method, [this, delay](std::string text) { return echo_after(delay, std::move(text)); });
    }

    int running = 0;
    test_node& one = add();
    test_node& two = add();
};

boost::test_tools::assertion_result failed(const result<>& found, outcome kind, std::error_code error) {
    boost::test_tools::assertion_result verdict(found.outcome == kind && found.error == error);
    verdict.message() << to_string(found) << " (" << found.error.message() << ")";
    return verdict;
}

net::task<> pause_for(net::nanoseconds time) {
    co_await net::sleep_for(time);
}

net::task<std::string> echo_despite_cancellation(std::string text) {
    net::event ignored;
    co_await net::shielded(pause_for(2s), ignored);
    co_return text;
}

net::task<bool> abandon(net::task<text_result> work) {
    co_await net::when_any(std::move(work), pause_for(100ms));
    co_return true;
}

net::task<result<codec::rpc_body>> call_as_admin(test_node* peer) {
    const admin_options options{.cluster = peer->options.cluster, .secret = peer->options.secret};
    admin_client client(peer->machine().here(), options);
    const codec::rpc_body body = codec::encode(codec::rpc_value{crdt::encode(std::string("tea"))});
    co_await client.connect(net::endpoint::loopback_v4(7000));
    co_return co_await client.call(echo.name, body);
}

net::task<> run_late(net::loop* loop, text_result* early, text_result* late) {
    node_options options = test_cluster::options(9);
    options.listen.clear();
    node alone(*loop, {}, options);
    const subscription serving = alone.rpc().serve(echo, [](std::string text) { return text; });
    const std::string text = "tea";
    const auto answer = std::make_shared<std::optional<text_result>>();
    co_await net::when_any(keep_result(alone.rpc().call(9, echo, text, 1s), answer), alone.run());
    *early = answer->value();
    *late = co_await alone.rpc().call(9, echo, text, 1h);
}

} // namespace

BOOST_FIXTURE_TEST_CASE(functions_and_coroutines_answer_peers_and_their_own_node, rpc_lab) {
    for (test_node* const peer : {&one, &two}) {
        subscription serving = (*peer)->rpc().serve(echo, [](node_id caller, const std::string& text) {
            return text + " for " + std::to_string(caller);
        });
        BOOST_TEST(call(peer->options.id).value == "tea for 1");
        BOOST_CHECK_THROW((void)serve(*peer, 0s), std::system_error);
        serving.end();
        BOOST_TEST(failed(call(peer->options.id), outcome::rejected, errc::unknown_method));
        serving = serve(*peer, 10ms);
        BOOST_TEST(call(peer->options.id).value == "tea");
    }
    BOOST_CHECK_THROW((void)serve(one, 0s, {"phoenix.echo"}), std::system_error);
}

BOOST_FIXTURE_TEST_CASE(no_handler_starts_after_its_subscription_has_ended, rpc_lab) {
    for (test_node* const peer : {&one, &two}) {
        subscription serving;
        serving = (*peer)->rpc().serve(echo, [&](std::string text) {
            serving.end();
            return text;
        });
        const auto first = spawn(one, one->rpc().call(peer->options.id, echo, "tea", 1s));
        BOOST_TEST(failed(call(peer->options.id), outcome::rejected, errc::unknown_method));
        BOOST_TEST(await(first).value == "tea");
    }
}

BOOST_AUTO_TEST_CASE(after_a_pause_an_answer_behind_a_backlog_beats_its_deadline) {
    net::sim::plan roomy;
    roomy.connection_bytes = 8UL << 20U;
    test_cluster cluster(1, roomy);
    test_node& one = cluster.add();
    test_node& two = cluster.add();
    // Otherwise, most of the backlog and the answer would wait at their sender.
    two.options.tuning.session.bulk_delay = 0s;
    cluster.world.run_for(1s);
    const subscription serving = two->rpc().serve(echo, &echo_despite_cancellation);
    const auto pending = cluster.spawn(one, one->rpc().call(2, echo, "tea", 3s));
    cluster.world.run_for(10ms);

    cluster.world.pause(one.machine(), 4s);
    std::mt19937 random(1);
    two->open<crdt::or_set<std::string>>("large").update([&](auto set) {
        for (std::string item(10'000, ' '); const int i : std::views::iota(0, 150)) {
            std::ranges::generate(item, [&] { return static_cast<char>(random()); });
            set.add(std::to_string(i) + item);
        }
    });
    const text_result answer = cluster.await(pending);
    BOOST_TEST(answer.value == "tea", answer.reason);
}

BOOST_FIXTURE_TEST_CASE(a_call_waits_for_run_and_is_rejected_afterwards, rpc_lab) {
    text_result early;
    text_result late;
    one.machine().here().spawn(run_late(&one.machine().here(), &early, &late));
    world.run_for(10s);
    BOOST_TEST(early.value == "tea");
    BOOST_TEST(failed(late, outcome::rejected, errc::stopping));
}

BOOST_FIXTURE_TEST_CASE(a_call_waits_for_its_link_and_is_rejected_without_one, rpc_lab) {
    BOOST_TEST(failed(call(3), outcome::rejected, errc::unavailable));
    const auto pending = spawn(one, one->rpc().call(3, echo, "tea", 10s));
    test_node& three = add(test_cluster::options(3, {"10.0.0.1:7000"}));
    await([&] { return three.is_running(); }, 1s);
    const subscription serving = serve(three, 0s);
    BOOST_TEST(await(pending).value == "tea");
}

BOOST_FIXTURE_TEST_CASE(the_result_of_a_handler_reaches_the_caller_and_an_exception_is_unknown, rpc_lab) {
    std::optional<text_result> next;
    const subscription serving = two->rpc().serve(echo, [&](const std::string&) { return next.value(); });
    BOOST_TEST(failed(call(2), outcome::unknown, errc::handler_failed));
    next = result<>::rejected(errc::invalid_request, "sold out");
    BOOST_TEST(to_string(call(2)) == "rejected: sold out");
    next = text_result(result<>::unconfirmed(net::errc::timed_out, "late"), "half");
    BOOST_TEST(failed(call(2), outcome::unconfirmed, net::errc::timed_out));
    BOOST_TEST(call(2).value == "half");
}

BOOST_FIXTURE_TEST_CASE(a_handler_is_cancelled_when_its_caller_gives_up, rpc_lab) {
    for (test_node* const peer : {&one, &two}) {
        const subscription serving = serve(*peer, 1h);
        BOOST_TEST(failed(call(peer->options.id), outcome::unknown, net::errc::timed_out));
        spawn(one, abandon(one->rpc().call(peer->options.id, echo, "tea", 1h)));
        world.run_for(50ms);
        BOOST_TEST(running == 1);
        world.run_for(100ms);
        BOOST_TEST(running == 0);
    }
}

BOOST_FIXTURE_TEST_CASE(a_lost_link_ends_a_call_on_both_sides, rpc_lab) {
    const subscription serving = serve(two, 1h);
    const auto pending = spawn(one, one->rpc().call(2, echo, "tea", 1h));
    await([&] { return running == 1; }, 1s);
    world.isolate(two.machine());
    BOOST_TEST(failed(await(pending), outcome::unknown, errc::closed));
    BOOST_TEST(world.run_until([&] { return running == 0; }, 30s));
}

BOOST_FIXTURE_TEST_CASE(a_stopping_node_cancels_its_handlers, rpc_lab) {
    const subscription serving = serve(two, 1h);
    const auto pending = spawn(one, one->rpc().call(2, echo, "tea", 1h));
    await([&] { return running == 1; }, 1s);
    world.stop(two.machine());
    BOOST_TEST((await(pending).outcome == outcome::unknown && running == 0));
}

BOOST_FIXTURE_TEST_CASE(both_sides_limit_the_calls_of_each_method, rpc_lab) {
    constexpr text_method single{"echo", {.calls_max = 1}};
    const subscription serving = serve(two, 500ms, single);
    const subscription other = serve(two, 0s, {"other", single.limits});
    const auto first = spawn(one, one->rpc().call(2, echo, "tea", 1s));
    BOOST_TEST(failed(call(2), outcome::rejected, errc::overloaded));
    BOOST_TEST(call(2, "tea", {"other", single.limits}).value == "tea");
    BOOST_TEST(await(first).value == "tea");

    // A call that was given up counts until the peer has answered it.
    world.clog(one.machine(), two.machine());
    BOOST_TEST(failed(call(2, "tea", single), outcome::unknown, net::errc::timed_out));
    BOOST_TEST(failed(call(2, "tea", single), outcome::rejected, errc::overloaded));
    world.unclog(one.machine(), two.machine());
    world.run_for(1s);
    BOOST_TEST(call(2, "tea", single).value == "tea");
}

BOOST_FIXTURE_TEST_CASE(values_of_the_wrong_size_or_type_fail_only_their_call, rpc_lab) {
    const subscription serving = two->rpc().serve(echo, [](const std::string& text) { return text + text; });
    constexpr text_method large{"echo", {.bytes_max = 10'000'000}};
    BOOST_TEST(failed(call(2, std::string(40'000, 'x')), outcome::unknown, errc::limit_exceeded));
    BOOST_TEST(failed(call(2, std::string(70'000, 'x')), outcome::rejected, errc::limit_exceeded));
    BOOST_TEST(failed(call(2, std::string(70'000, 'x'), large), outcome::rejected, errc::limit_exceeded));
    BOOST_TEST(failed(call(2, std::string(2'000'000, 'x'), large), outcome::rejected, errc::limit_exceeded));
    constexpr rpc_method<std::uint64_t, std::string> other_request{"echo"};
    constexpr rpc_method<std::string, std::uint64_t> other_reply{"echo"};
    BOOST_TEST(failed(await(one, one->rpc().call(2, other_request, 7, 1s)), outcome::rejected,
                      errc::invalid_request));
    BOOST_TEST(failed(await(one, one->rpc().call(2, other_reply, "tea", 1s)), outcome::unknown,
                      errc::protocol_violation));
    BOOST_TEST(one.warnings + two.warnings == 0U);
}

BOOST_FIXTURE_TEST_CASE(admin_clients_and_members_cannot_call_the_methods_of_each_other, rpc_lab) {
    const subscription for_members = serve(one, 0s);
    BOOST_TEST(failed(await(one, call_as_admin(&one)), outcome::rejected, errc::refused));
    const subscription for_admin =
        two->rpc().service()->serve<codec::rpc_value>({.name = "echo", .callers = rpc_callers::admin_clients},
                                                      [](const rpc_call&, const codec::rpc_value&) {});
    BOOST_TEST(failed(call(2), outcome::rejected, errc::refused));
}

BOOST_AUTO_TEST_CASE(a_method_serves_exactly_its_set_of_callers) {
    rpc_protocol calls(1, {});
    std::vector<node_id> served;
    const subscription serving = calls.serve<codec::rpc_value>(
        {.name = "echo", .callers = rpc_callers::members | rpc_callers::admin_clients},
        [&](const rpc_call& call, const auto&) { served.push_back(call.caller); });
    const codec::rpc_request request{1, "echo", 1s, codec::encode(codec::rpc_value{})};
    for (const std::uint64_t peer : {std::uint64_t{2}, codec::client_node, codec::admin_node}) {
        const link_id link{peer - 1};
        calls.link_up({}, link, {.replica = {node_id(peer), 1}});
        calls.receive({}, link, codec::encode(request));
    }
    BOOST_TEST((served == std::vector{node_id(2), node_id(codec::admin_node)}));
}

BOOST_AUTO_TEST_CASE(cancelled_calls_that_the_handler_still_holds_count_towards_the_limit) {
    constexpr link_id link{1};
    rpc_protocol calls(1, {});
    calls.link_up({}, link, {.replica = {2, 1}});
    int held = 0;
    const subscription serving =
        calls.serve<codec::rpc_value>({"echo", 2}, [&](const rpc_call& call, const auto&) {
            calls.ignore_cancel(call.id);
            ++held;
        });
    for (std::uint64_t id = 1; id <= 5; ++id) {
        calls.receive({}, link,
                      codec::encode(codec::rpc_request{id, "echo", 1s, codec::encode(codec::rpc_value{})}));
        calls.receive({}, link, codec::encode(codec::rpc_cancel{id}));
    }
    BOOST_TEST(held == 2);
}

BOOST_AUTO_TEST_CASE(only_a_call_without_a_timeout_has_none_at_its_receiver) {
    constexpr link_id link{1};
    rpc_protocol calls(1, {});
    calls.link_up({}, link, {.replica = {2, 1}});
    std::vector<net::nanoseconds> timeouts;
    const subscription serving = calls.serve<codec::rpc_value>(
        {"echo"}, [&](const rpc_call& call, const auto&) { timeouts.push_back(call.timeout); });
    for (const net::nanoseconds timeout : {no_timeout, net::nanoseconds(0)}) {
        calls.start<codec::rpc_value>(link, {"echo"}, codec::rpc_value{}, timeout, [](const auto&) {});
    }
    protocol_output out;
    calls.tick({}, out);
    for (const auto& [to, frame] : out.frames) {
        calls.receive({}, link, frame);
    }
    BOOST_TEST((timeouts == std::vector{no_timeout, net::nanoseconds(1)}));
}

BOOST_AUTO_TEST_CASE(a_faulty_peer_loses_its_link_and_leaves_no_caller_waiting) {
    constexpr link_id link{1};
    rpc_protocol calls(1, {});
    calls.link_up({}, link, {.replica = {2, 1}});
    const auto receive = [&](const auto& message) {
        calls.receive({}, link, codec::encode(message));
    };
    const codec::rpc_body value = codec::encode(codec::rpc_value{});
    const subscription serving = calls.serve<codec::rpc_value>({"echo"}, [](const auto&, const auto&) {});
    const codec::rpc_request request{1, "echo", 1s, value};
    receive(request);
    BOOST_CHECK_THROW(receive(request), std::system_error);

    result<> found;
    const call_id id = calls.start<codec::conflict_reply>(link, {"echo"}, codec::conflict_request{}, 1s,
                                                          [&](const result<>& reply) { found = reply; });
    BOOST_CHECK_THROW(receive(codec::rpc_reply{.id = id.number + 1, .body = value}), std::system_error);
    const codec::rpc_body garbage(8, std::byte{0xff});
    BOOST_CHECK_THROW(receive(codec::rpc_reply{.id = id.number, .body = garbage}), std::system_error);
    BOOST_TEST(failed(found, outcome::unknown, errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(a_call_uses_the_lane_of_its_method_and_the_frame_printer_shows_its_bodies) {
    constexpr link_id link{1};
    for (const codec::lane lane : {codec::lane::control, codec::lane::bulk}) {
        const wire_method method{.name = "phoenix.conflicts", .lane = lane};
        rpc_protocol calls(1, {});
        calls.link_up({}, link, {.replica = {2, 1}});
        const subscription serving =
            calls.serve<codec::conflict_request>(method, [&](const rpc_call& call, const auto&) {
                calls.reply(call.id, codec::conflict_reply{.omitted = 815});
            });
        calls.start<codec::conflict_reply>(link, method, codec::conflict_request{.ticket = 4711}, 1s,
                                           [](const result<>&) {});
        protocol_output out;
        calls.tick({}, out);
        calls.receive({}, link, out.frames.at(0).frame);
        calls.tick({}, out);
        const std::array<std::string_view, 2> bodies{"ticket=4711", "omitted=815"};
        for (std::size_t index = 0; index < bodies.size(); ++index) {
            const codec::frame& sent = out.frames.at(index).frame;
            BOOST_TEST((sent.on() == lane));
            const std::string text = frame_printer(printable_types()).print(sent);
            BOOST_TEST((text.find(method.name) != text.npos && text.find(bodies[index]) != text.npos), text);
        }
    }
}

BOOST_FIXTURE_TEST_CASE(a_cancelled_handler_counts_until_it_has_ended, rpc_lab) {
    constexpr text_method single{"echo", {.calls_max = 1}};
    const subscription serving = two->rpc().serve(single, &echo_despite_cancellation);
    await(one, abandon(one->rpc().call(2, echo, "tea", 1h)));
    BOOST_TEST(failed(call(2), outcome::rejected, errc::overloaded));
    world.run_for(3s);
    BOOST_TEST(await(one, one->rpc().call(2, single, "milk", 5s)).value == "milk");
}

BOOST_FIXTURE_TEST_CASE(the_id_of_a_cancelled_call_is_in_use_until_its_handler_has_ended, rpc_lab) {
    const subscription serving = two->rpc().serve(echo, &echo_despite_cancellation);
    rpc_service& calls = *two->rpc().service();
    const link_id link = calls.link_to(1).value();
    const codec::rpc_body body = codec::encode(codec::rpc_value{crdt::encode(std::string("tea"))});
    const codec::frame request = codec::encode(codec::rpc_request{7, "echo", 1h, body});
    two.machine().here().post([&] { calls.receive({}, link, request); });
    world.run_for(100ms);
    two.machine().here().post([&] { calls.receive({}, link, codec::encode(codec::rpc_cancel{7})); });
    world.run_for(100ms);
    BOOST_CHECK_EXCEPTION(
        calls.receive({}, link, request), std::system_error,
        [](const std::system_error& e) { return std::string_view(e.what()).contains("found 7 again"); });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
