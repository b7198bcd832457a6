// Nodes on real sockets: they share objects, join and leave the cluster, and keep one session with each peer.
#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/testing.hpp>

#include "base/part_options.hpp"
#include "node_lab.hpp"

#include <stdexcept>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(nodes)

namespace {

using namespace std::chrono_literals;

net::task<> two_share(node_lab& here, node_log&) {
    loopback_node& a = here.start(1);
    loopback_node& b = here.start(2, {&a});
    a.count(3);
    a.add("ann");
    b.count(4);
    b.add("bob");
    here.expect("both have all writes", [&] {
        return a.counted() == 7 && b.counted() == 7 && *a->open<names>("guests") == *b->open<names>("guests");
    });
    co_await here.expected();
    BOOST_TEST(a->open<names>("guests")->size() == 2U);
    BOOST_TEST(a.links() == 1U);
    const node_status status = b->status();
    BOOST_TEST(status.links.at(0).dialled);
    BOOST_TEST(status.links.at(0).peer.node == 1U);
    BOOST_TEST(status.objects == 2U);
}

net::task<> alone(node_lab& here, node_log&) {
    loopback_node& a = here.start(1);
    here.expect("a node without peers opens", [&] { return !a->is_loading(); });
    co_await here.expected();
}

net::task<> both_dial(node_lab& here, node_log& log) {
    loopback_node& high = here.start(2);
    node_options options = options_of_node(1);
    options.peers = {high.address()};
    loopback_node& low = here.start(options);
    node_options third = options_of_node(3);
    third.peers = {low.address(), high.address()};
    loopback_node& other = here.start(third);
    node_options again = options_of_node(4);
    again.peers = {low.address(), low.address(), high.address()};
    loopback_node& doubled = here.start(again);
    here.expect("all are linked", [&] {
        return low.links() == 3 && high.links() == 3 && other.links() == 2 && doubled.links() == 2;
    });
    co_await here.expected();
    low.count();
    other.count();
    doubled.count();
    here.expect("all have all writes", [&] {
        return low.counted() == 3 && high.counted() == 3 && other.counted() == 3 && doubled.counted() == 3;
    });
    co_await here.expected();
    BOOST_TEST(!log.has("protocol violation"));
}

/// Starts node 2, waits for `between`, and starts node 1. They dial each other, must keep one connection, and must both
/// stop dialling. Which connection stays depends on whether the handshakes overlap, so mesh_test.cpp checks that in
/// simulated time.
net::task<> dial_each_other(node_lab& here, net::nanoseconds between) {
    // Each node needs the other's port before it starts. So start two temporary nodes, and reuse their ports. They
    // listen at an address that no other test uses, so that the ports stay free in between.
    const auto start_temporary = [&](node_id id) -> loopback_node& {
        node_options options = options_of_node(id);
        options.listen = {net::endpoint::parse("127.0.0.7:0")};
        return here.start(options);
    };
    loopback_node& first = start_temporary(7);
    loopback_node& second = start_temporary(8);
    const std::string to_first = first.address();
    const std::string to_second = second.address();
    co_await here.stop(first);
    co_await here.stop(second);
    co_await net::sleep_for(1ms);
    node_options low = options_of_node(1);
    low.listen = {net::endpoint::parse(to_first)};
    low.peers = {to_second};
    node_options high = options_of_node(2);
    high.listen = {net::endpoint::parse(to_second)};
    high.peers = {to_first};
    loopback_node& b = here.start(high);
    co_await net::sleep_for(between);
    loopback_node& a = here.start(low);
    here.expect("both ends have the same single session", [&] {
        const node_status ours = a->status();
        const node_status theirs = b->status();
        return !a->is_loading() && !b->is_loading() && ours.links.size() == 1 && theirs.links.size() == 1 &&
               ours.links[0].dialled != theirs.links[0].dialled;
    });
    co_await here.expected();
    a.count();
    here.expect("a change arrives over this session", [&] { return b.counted() == 1; });
    co_await here.expected();
    // One attempt to dial may still be due. A node that went on dialling would make about ten more.
    const std::uint64_t dialled_by_low = a->status().sessions.dialled;
    const std::uint64_t dialled_by_high = b->status().sessions.dialled;
    co_await net::sleep_for(200ms);
    BOOST_TEST(a->status().sessions.dialled <= dialled_by_low + 1);
    BOOST_TEST(b->status().sessions.dialled <= dialled_by_high + 1);
    BOOST_TEST(a->status().sessions.refused == 0U);
}

net::task<> crossing(node_lab& here, node_log&) {
    return dial_each_other(here, 0ms);
}

net::task<> higher_first(node_lab& here, node_log&) {
    return dial_each_other(here, 20ms);
}

net::task<> comes_back(node_lab& here, node_log&) {
    loopback_node& a = here.start(1);
    loopback_node* b = &here.start(2, {&a});
    b->count(5);
    here.expect("node 1 has the change", [&] { return a.counted() == 5; });
    co_await here.expected();
    const crdt::replica_id first_life = (*b)->self();
    co_await here.stop(*b);
    a.count(2);
    b = &here.start(2, {&a});
    BOOST_TEST(((*b)->self().incarnation > first_life.incarnation));
    here.expect("the restarted node has everything again", [&] { return b->counted() == 7; });
    co_await here.expected();
    b->count(1);
    here.expect("the increments of the restarted node count", [&] { return a.counted() == 8; });
    co_await here.expected();
}

net::task<> line_of_four(node_lab& here, node_log&) {
    loopback_node& a = here.start(1);
    loopback_node& b = here.start(2, {&a});
    loopback_node& c = here.start(3, {&b});
    loopback_node& d = here.start(4, {&c});
    a.count(1);
    d.count(10);
    here.expect("both ends of the chain have both writes",
                [&] { return a.counted() == 11 && d.counted() == 11; });
    co_await here.expected();
    // Node 1 is linked only to node 2, which relays the reports of nodes 3 and 4.
    const write_mark mark = a->mark();
    const result<acknowledgements> holders =
        co_await a->until_acknowledged(mark, call_options(consistency_level::others(3), 30s));
    BOOST_TEST(holders.value.others == 3U);
}

net::task<> who_holds(node_lab& here, node_log&) {
    loopback_node& a = here.start(1);
    a.count();
    const write_mark alone = a->mark();
    const result<acknowledgements> none =
        co_await a->until_acknowledged(alone, call_options(consistency_level::others(1), 20ms));
    BOOST_TEST(none.value.others == 0U);
    loopback_node& b = here.start(2, {&a});
    const result<acknowledgements> one =
        co_await a->until_acknowledged(alone, call_options(consistency_level::others(1), 30s));
    BOOST_TEST(one.value.others == 1U);
    BOOST_TEST(b.counted() == 1);
}

net::task<> cut_and_healed(node_lab& here, node_log& log) {
    loopback_node& a = here.start(1);
    loopback_node& b = here.start(2, {&a});
    here.expect("linked", [&] { return a.links() == 1 && b.links() == 1; });
    co_await here.expected();
    testing::cut(*a, 2);
    here.expect("cut", [&] { return a.links() == 0 && b.links() == 0; });
    co_await here.expected();
    a.count(1);
    b.count(1);
    here.expect("node 2 has logged the reason", [&] { return log.has("this link is cut"); });
    co_await here.expected();
    here.expect("further connections from node 2 are refused",
                [&] { return a->status().sessions.refused >= 3; });
    co_await here.expected();
    BOOST_TEST(a.counted() == 1);
    BOOST_TEST(b.counted() == 1);
    testing::heal(*a, 2);
    here.expect("healed", [&] { return a.counted() == 2 && b.counted() == 2; });
    co_await here.expected();
}

net::task<> told(node_lab& here, node_log& log) {
    loopback_node& a = here.start(1);
    loopback_node& b = here.start(2, {&a});
    std::vector<std::int64_t> seen;
    int all = 0;
    auto watching =
        b->open<counter>("hits").on_change([&](const counter& now) { seen.push_back(now.value()); });
    const auto wrong = b->on_any_change([&](const change& each) {
        ++all;
        BOOST_TEST((each.here || each.elsewhere));
        throw std::runtime_error("a callback that throws");
    });
    int from_others = 0;
    const auto others = b->on_any_change([&](const change&) { ++from_others; }, change_source::remote);
    // Three changes in one iteration of the event loop cause one notification.
    a.count();
    a.count();
    a.count();
    here.expect("the subscriber was notified of three changes",
                [&] { return !seen.empty() && seen.back() == 3; });
    co_await here.expected();
    BOOST_TEST(seen.size() == 1U);
    BOOST_TEST(from_others == 1);
    b.count();
    here.expect("the subscriber was notified of a local change", [&] { return seen.back() == 4; });
    co_await here.expected();
    BOOST_TEST(all >= 2);
    BOOST_TEST(from_others == 1);
    BOOST_TEST(log.has("a callback that throws"));
    watching.end();
    const std::size_t before = seen.size();
    a.count();
    here.expect("the change has arrived", [&] { return b.counted() == 5; });
    co_await here.expected();
    co_await net::yield();
    BOOST_TEST(seen.size() == before);
}

net::task<> one_id_twice(node_lab& here, node_log& log) {
    loopback_node& a = here.start(1);
    node_options options = options_of_node(2);
    options.peers = {a.address()};
    loopback_node& early = here.start(options);
    early.count(1);
    here.expect("linked", [&] { return a.counted() == 1 && !early->is_loading(); });
    co_await here.expected();
    loopback_node& late = here.start(options);
    here.expect("the earlier process knows that it was fenced", [&] { return early->admin().is_fenced(); });
    co_await here.expected();
    BOOST_CHECK_EXCEPTION(early.count(1), std::system_error,
                          [](const auto& e) { return e.code() == errc::fenced; });
    BOOST_TEST(log.has("another process runs as node 2"));
    late.count(1);
    here.expect("increments of the later process count", [&] { return a.counted() == 2; });
    co_await here.expected();
    BOOST_TEST(!late->admin().is_fenced());
}

net::task<> clock_set_back(node_lab& here, node_log& log) {
    loopback_node& a = here.start(1);
    node_options options = options_of_node(2);
    options.peers = {a.address()};
    loopback_node& before = here.start(options);
    const std::uint64_t first_life = before->self().incarnation;
    before.count(1);
    here.expect("linked", [&] { return a.counted() == 1; });
    co_await here.expected();
    co_await here.stop(before);
    options.incarnation = first_life - 1'000'000;
    loopback_node& after = here.start(options);
    after.count(10);
    here.expect("both nodes have both increments",
                [&] { return a.counted() == 11 && after.counted() == 11; });
    co_await here.expected();
    BOOST_TEST((after->self().incarnation > first_life));
    BOOST_TEST(!after->admin().is_fenced());
    BOOST_TEST(log.has("the clock may have been set back"));
    after.count(100);
    here.expect("increments of the new incarnation count too", [&] { return a.counted() == 111; });
    co_await here.expected();
}

/// Node 2 restarts twice, and dials a different peer each time. Each peer knows only node 2's first incarnation, so
/// each time, node 2 chooses an incarnation above the first. The two new incarnations must differ.
net::task<> clock_set_back_twice(node_lab& here, node_log&) {
    loopback_node& a = here.start(1);
    loopback_node& c = here.start(3);
    node_options options = options_of_node(2);
    options.peers = {a.address(), c.address()};
    // An incarnation is usually the start time. This one is a minute too high, as if the clock had been fast.
    const std::uint64_t first_life = a->self().incarnation + 60'000'000;
    options.incarnation = first_life;
    loopback_node& before = here.start(options);
    here.expect("linked", [&] { return before.links() == 2; });
    co_await here.expected();
    co_await here.stop(before);
    options.incarnation = 0;

    std::vector<std::uint64_t> lives;
    for (loopback_node* const each : {&a, &c}) {
        options.peers = {each->address()};
        loopback_node& after = here.start(options);
        here.expect("linked anew", [&] { return after.links() == 1; });
        co_await here.expected();
        lives.push_back(after->self().incarnation);
        co_await here.stop(after);
    }
    BOOST_TEST((lives[0] > first_life));
    BOOST_TEST((lives[1] > first_life));
    BOOST_TEST((lives[0] != lives[1]));
}

net::task<> one_too_many(node_lab& here, node_log& log) {
    loopback_node& b = here.start(2);
    loopback_node& c = here.start(3);
    node_options options = options_of_node(1);
    options.tuning.delta.acks.nodes_max = 1;
    options.peers = {b.address(), c.address()};
    loopback_node& a = here.start(options);
    here.expect("one peer is refused", [&] { return log.has("nodes_max"); });
    co_await here.expected();
    b.count(1);
    c.count(10);
    here.expect("one peer's write arrives", [&] { return a.counted() == 1 || a.counted() == 10; });
    co_await here.expected();
    BOOST_TEST(a.links() == 1U);
}

net::task<> send_three_batches(node_lab& here, node_log& log) {
    loopback_node& one = here.start(1);
    loopback_node& two = here.start(2, {&one});
    here.expect("linked", [&] { return one.links() == 1 && two.links() == 1; });
    co_await here.expected();
    for (std::int64_t number = 1; number <= 3; ++number) {
        one.count();
        here.expect("counted", [&] { return two.counted() == number; });
        co_await here.expected();
        const std::string range = std::to_string(number) + ".." + std::to_string(number);
        BOOST_TEST(
            log.has("batch 1/" + std::to_string(one->self().incarnation) + ":" + range + " from node 1"));
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(two_nodes_share_what_they_write) {
    on_each_driver(two_share);
}

BOOST_AUTO_TEST_CASE(a_node_without_peers_finishes_loading) {
    on_each_driver(alone);
}

BOOST_AUTO_TEST_CASE(there_is_one_session_to_each_peer) {
    on_each_driver(both_dial);
}

BOOST_AUTO_TEST_CASE(two_nodes_that_dial_each_other_at_once_keep_one_session_and_stop_dialling) {
    on_each_driver(crossing);
}

BOOST_AUTO_TEST_CASE(a_node_that_dialled_in_vain_stops_once_its_peer_has_started_and_is_linked) {
    on_each_driver(higher_first);
}

BOOST_AUTO_TEST_CASE(trap_node_id_reuse_after_a_restart_gives_a_new_incarnation) {
    on_each_driver(comes_back);
}

BOOST_AUTO_TEST_CASE(changes_reach_both_ends_of_a_chain_of_four_nodes) {
    on_each_driver(line_of_four);
}

BOOST_AUTO_TEST_CASE(until_acknowledged_counts_the_other_nodes_that_have_the_write) {
    on_each_driver(who_holds);
}

BOOST_AUTO_TEST_CASE(a_link_is_cut_and_healed) {
    on_each_driver(cut_and_healed);
}

BOOST_AUTO_TEST_CASE(several_changes_in_one_turn_of_the_event_loop_cause_one_notification) {
    on_each_driver(told);
}

BOOST_AUTO_TEST_CASE(the_earlier_of_two_processes_with_the_same_id_can_no_longer_write) {
    on_each_driver(one_id_twice);
}

BOOST_AUTO_TEST_CASE(a_node_whose_clock_was_set_back_takes_a_higher_incarnation) {
    on_each_driver(clock_set_back);
}

BOOST_AUTO_TEST_CASE(trap_node_id_reuse_after_a_clock_was_set_back) {
    on_each_driver(clock_set_back_twice);
}

BOOST_AUTO_TEST_CASE(one_node_too_many_is_refused) {
    on_each_driver(one_too_many);
}

BOOST_AUTO_TEST_CASE(invalid_options_are_refused_and_the_error_names_the_option) {
    net::loop loop;
    const auto refused = [&](auto change, std::string_view name) {
        node_options options = options_of_node(1);
        change(options);
        BOOST_CHECK_EXCEPTION(node(loop, node_types(), options), std::system_error,
                              [&](const auto& e) { return std::string_view(e.what()).contains(name); });
    };
    refused([](node_options& options) { options.id = 0; }, "id");
    refused([](node_options& options) { options.cluster.clear(); }, "cluster");
    refused([](node_options& options) { options.secret = "short"; }, "node_options: expected secret");
    refused([](node_options& options) { options.peers = {"no-port"}; }, "node_options::peers");
    BOOST_CHECK_EXCEPTION(listen_addresses("no-port"), std::system_error, [](const auto& e) {
        return std::string_view(e.what()).starts_with("node_options::listen: ");
    });
    refused([](node_options& options) { options.peers = {"no-port"}; }, "HOST:PORT");
    refused([](node_options& options) { options.peers = {"::1:80"}; }, "brackets");
    refused([](node_options& options) { options.peers = {"host:66000"}; }, "port");
    refused([](node_options& options) { options.links.silence_max = options.tuning.session.ping_interval; },
            "node_options: expected links.silence_max");
    refused([](node_options& options) { options.tuning.delta.window_bytes = 0; },
            "node_options: expected tuning.delta.window_bytes");
    refused([](node_options& options) { options.slow_peers.lag_max = -1s; }, "expected slow_peers.lag_max");
    refused([](node_options& options) { options.elections.election_timeout = 3ms; },
            "expected elections.election_timeout");
    refused([](node_options& options) { options.raft.voters_max = 2; }, "expected raft.voters_max");
    refused([](node_options& options) { options.presence.timeout = 1ms; }, "expected presence.timeout");
    refused([](node_options& options) { options.field_shards = 0; }, "expected field_shards");
    refused([](node_options& options) { options.incarnation = ~std::uint64_t{0}; }, "expected incarnation");
    refused([](node_options& options) { options.software.assign(1025, 'x'); }, "expected software");
    refused([](node_options& options) { options.links.compression = link_compression{9}; },
            "expected links.compression");
    if (!codec::is_supported(codec::compression::snappy)) {
        refused([](node_options& options) { options.links.compression = link_compression::snappy; },
                "whose library was found");
    }
    refused([](node_options& options) { options.move_bytes_per_second_max = 0; },
            "expected move_bytes_per_second_max");
    refused([](node_options& options) { options.tuning.raft.log.journal.segment_bytes = 1; },
            "expected tuning.raft.log.journal.segment_bytes");
}

BOOST_AUTO_TEST_CASE(a_short_election_timeout_needs_no_tuning) {
    node_options options = options_of_node(1);
    options.elections.election_timeout = 20ms;
    options.validate();
    BOOST_TEST((service_options_of(options).group.heartbeat_interval() == 5ms));
}

BOOST_AUTO_TEST_CASE(the_trace_log_shows_the_numbers_of_batches) {
    node_log log;
    net::loop_options options;
    options.log.level = net::log_level::trace;
    options.log.sink = [&](const net::log_record& each) {
        log.lines.emplace_back(each.message);
    };
    net::loop loop(options);
    loop.run(run_nodes(&loop, [&](node_lab& here) { return send_three_batches(here, log); }));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
