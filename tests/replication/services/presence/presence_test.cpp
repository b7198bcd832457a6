#include <phoenix/replication/error.hpp>
#include <phoenix/replication/presence.hpp>
#include <phoenix/replication/testing.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../telemetry/scrape.hpp"
#include "cluster/failure_detector.hpp"
#include "services/presence/entry_table.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

using namespace std::chrono_literals;

BOOST_AUTO_TEST_SUITE(presence_test)

namespace {

using user = presence_handle<std::string>;

[[nodiscard]] presence<std::string> lobby(const test_node& at) {
    return at->open_presence<std::string>("lobby");
}

[[nodiscard]] std::vector<user> crowd(const test_node& at, std::size_t size) {
    std::vector<user> made;
    while (made.size() < size) {
        made.push_back(lobby(at).join("user " + std::to_string(made.size())));
    }
    return made;
}

/// Records the events of the lobby, as in "+Ann ~Anne -Anne ".
struct lobby_log {
    explicit lobby_log(const test_node& at)
        : watching(lobby(at).on_change([this](presence_event what, const presence_entry<std::string>& entry) {
              text += "+~-"[static_cast<std::size_t>(what)] + entry.value + " ";
          })) {}

    /// Returns the events since the last call.
    std::string take() { return std::exchange(text, {}); }

    std::string text;
    subscription watching;
};

struct presence_lab : test_cluster {
    /// Adds a node that dials the given ones.
    test_node& start(const std::vector<std::size_t>& dialled, const presence_options& limits = {}) {
        test_node& added = add_dialling(dialled);
        added.options.presence = limits;
        world.run_for(100ms);
        return added;
    }
};

struct trio : presence_lab {
    test_node& one = start({});
    test_node& two = start({1});
    test_node& three = start({1, 2});
};

[[nodiscard]] double hidden_entries(const test_node& at) {
    return scrape(*at).value("phoenix_presence_entries", {{"state", "hidden"}});
}

[[nodiscard]] std::string join_error(presence<std::string> room, const std::string& value) {
    try {
        room.join(value).leave();
        return "accepted";
    } catch (const std::system_error& e) {
        return e.what();
    }
}

} // namespace

BOOST_FIXTURE_TEST_CASE(an_entry_lives_as_long_as_its_handle, trio) {
    lobby_log far(three);
    user ann = lobby(one).join("Ann");
    const user elsewhere = one->open_presence<std::string>("kitchen").join("Bob");
    BOOST_TEST(lobby(one).size() == 1U);
    world.run_for(50ms);
    BOOST_TEST_REQUIRE(lobby(three).entries().size() == 1U);
    BOOST_TEST((lobby(three).entries().front().owner == one->self()));
    ann.update("Anne");
    world.run_for(50ms);
    ann = lobby(one).join("Anne"); // another entry with the same value
    world.run_for(1min);
    BOOST_TEST(far.take() == "+Ann ~Anne +Anne -Anne ");
    ann = {};
    world.run_for(50ms);
    BOOST_TEST(far.take() == "-Anne ");
}

BOOST_FIXTURE_TEST_CASE(the_entries_of_a_killed_node_are_hidden_everywhere_within_six_seconds, presence_lab) {
    const std::vector<test_node*> peers{&start({}), &start({1}), &start({1, 2}), &start({1, 2, 3}),
                                        &start({1, 2, 3, 4})};
    std::vector<std::vector<user>> users;
    users.reserve(peers.size());
    for (const test_node* const each : peers) {
        users.push_back(crowd(*each, 1000));
    }
    const auto expect_four_to_show = [&](std::size_t entries) {
        for (std::size_t index = 0; index < 4; ++index) {
            BOOST_TEST(lobby(*peers[index]).size() == entries);
        }
    };
    world.run_for(1s);
    world.kill(peers.back()->machine());
    world.run_for(4700ms);
    expect_four_to_show(5000);
    world.run_for(400ms);
    expect_four_to_show(4000);

    // A hidden owner causes no traffic: all that remains is four heartbeats per second for each of the three links.
    const auto frames = [&] {
        return scrape(**peers[0])
            .value("phoenix_protocol_frames_total", {{"direction", "out"}, {"protocol", "presence"}});
    };
    const double before = frames();
    world.run_for(2s);
    BOOST_TEST(frames() - before == 2 * 4 * 3);
}

BOOST_FIXTURE_TEST_CASE(a_cut_link_hides_nothing_if_a_third_node_relays_it, trio) {
    lobby_log events(three);
    user ann = lobby(one).join("Ann");
    world.run_for(2s);
    world.cut(one.machine(), three.machine());
    world.run_for(5s);
    ann.update("Anne");
    world.run_for(50ms);
    BOOST_TEST(events.take() == "+Ann ~Anne ");
    world.heal(one.machine(), three.machine());
    world.run_for(20s);
    BOOST_TEST(events.take().empty());
}

BOOST_FIXTURE_TEST_CASE(entries_are_hidden_from_a_node_that_would_need_two_relays, trio) {
    const test_node& four = start({1, 2, 3});
    const user ann = lobby(one).join("Ann");
    world.run_for(2s);
    BOOST_TEST(lobby(four).size() == 1U);
    // The line 1 - 2 - 3 - 4 remains.
    world.cut(one.machine(), three.machine());
    world.cut(one.machine(), four.machine());
    world.cut(two.machine(), four.machine());
    world.run_for(10s);
    BOOST_TEST(lobby(three).size() == 1U);
    BOOST_TEST(lobby(four).size() == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_returning_owner_shows_only_the_entries_that_it_still_has, trio) {
    lobby_log far(three);
    const user ann = lobby(one).join("Ann");
    user bob = lobby(one).join("Bob");
    world.run_for(1s);
    world.isolate(one.machine());
    world.run_for(1min);
    BOOST_TEST(far.take() == "+Ann +Bob -Ann -Bob ");
    BOOST_TEST(hidden_entries(three) == 2);
    BOOST_TEST(lobby(one).size() == 2U);
    bob.leave();
    world.rejoin(one.machine());
    world.run_for(5s);
    BOOST_TEST(far.take() == "+Ann ");
}

BOOST_FIXTURE_TEST_CASE(a_restart_leaves_no_ghosts, trio) {
    lobby_log far(three);
    const user ann = lobby(one).join("Ann");
    world.run_for(1s);
    restart_at_once(one);
    world.run_for(300ms);
    BOOST_TEST(far.take() == "+Ann -Ann ");
    BOOST_TEST(hidden_entries(three) == 0);
    BOOST_TEST(lobby(one).size() == 0U);
}

BOOST_FIXTURE_TEST_CASE(the_entries_of_a_removed_member_are_deleted, trio) {
    const user ann = lobby(one).join("Ann");
    world.run_for(1s);
    world.kill(one.machine());
    world.run_for(1s);
    BOOST_TEST(lobby(three).size() == 1U);
    BOOST_TEST_REQUIRE(forget(two, 1).is_ok());
    world.run_for(50ms);
    BOOST_TEST(lobby(three).size() == 0U);
    BOOST_TEST(hidden_entries(three) == 0);
}

BOOST_FIXTURE_TEST_CASE(an_orderly_stop_removes_the_entries_at_once, trio) {
    const presence<std::string> room = lobby(one);
    const user ann = lobby(one).join("Ann");
    world.run_for(5s);
    world.stop(one.machine());
    world.run_for(50ms);
    BOOST_TEST(!one.is_running());
    BOOST_TEST(lobby(three).size() == 0U);
    BOOST_TEST(hidden_entries(three) == 0);
    BOOST_TEST(join_error(room, "Bob").starts_with("presence: node 1 is stopping"));
}

BOOST_FIXTURE_TEST_CASE(a_room_that_outlives_its_node_is_empty, trio) {
    const presence<std::string> room = lobby(one);
    const user bob = lobby(two).join("Bob");
    world.run_for(5s);
    BOOST_TEST(room.size() == 1U);
    world.stop(one.machine());
    world.run_for(50ms);
    BOOST_TEST(room.size() == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_fenced_process_refuses_its_first_entry, trio) {
    world.run_for(5s);
    add(options(1, {"10.0.0.2:7000"}));
    world.run_for(1s);
    BOOST_TEST(join_error(lobby(one), "Ann").starts_with("presence: a later process runs as node 1"));
}

BOOST_FIXTURE_TEST_CASE(a_fenced_process_loses_its_entries, trio) {
    lobby_log here(one);
    lobby_log far(three);
    const user ann = lobby(one).join("Ann");
    world.run_for(5s);
    const test_node& later = add(options(1, {"10.0.0.2:7000", "10.0.0.3:7000"}));
    world.run_for(1s);
    const user bob = lobby(later).join("Bob");
    world.run_for(1s);
    BOOST_TEST(far.take() == "+Ann -Ann +Bob ");
    BOOST_TEST(here.take() == "+Ann -Ann ");
    BOOST_TEST(join_error(lobby(one), "Cy").starts_with("presence: a later process runs as node 1"));
}

BOOST_FIXTURE_TEST_CASE(a_stalled_node_hides_nobody_who_is_alive, trio) {
    lobby_log stalled(three);
    const user ann = lobby(one).join("Ann");
    const user bob = lobby(two).join("Bob");
    world.run_for(1s);
    for (const auto stall : {4900ms, 5100ms, 60'000ms}) {
        world.pause(three.machine(), stall);
        world.run_for(stall + 10s);
    }
    BOOST_TEST(stalled.take().size() == std::string("+Ann +Bob ").size());

    world.kill(one.machine());
    for (int stalls = 0; stalls < 40; ++stalls) {
        world.pause(three.machine(), 900ms);
        world.run_for(901ms);
    }
    BOOST_TEST(stalled.take() == "-Ann ");
}

BOOST_FIXTURE_TEST_CASE(a_subscriber_gets_each_entry_once_however_it_races_with_changes, trio) {
    lobby_log early(one);
    user ann = lobby(one).join("Ann");
    user bob = lobby(one).join("Bob");
    ann.leave();
    lobby_log late(one);
    const subscription hostile =
        lobby(one).on_change([&](presence_event, const presence_entry<std::string>&) {
            bob.leave();
            throw std::runtime_error("no tea");
        });
    BOOST_TEST(early.text.empty());
    world.run_for(1ms);
    BOOST_TEST(early.take() == "+Ann +Bob -Ann -Bob ");
    BOOST_TEST(late.take() == "+Bob -Bob ");
    BOOST_TEST(one.has_said("a subscriber's callback failed: no tea"));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_missed_too_many_removals_catches_up_without_flicker, trio) {
    std::vector<user> users = crowd(one, 1500);
    lobby_log far(three);
    world.run_for(1s);
    BOOST_TEST(far.take().ends_with("+user 1499 "));
    testing::cut(*three, 1);
    testing::cut(*three, 2);
    users[0].update("Ann"); // moves from the first page to the last
    users[1].leave();
    static_cast<void>(crowd(one, 1600));
    world.run_for(1s);
    testing::heal(*three, 1);
    testing::heal(*three, 2);
    world.run_for(1s);
    BOOST_TEST(far.take() == "~Ann -user 1 ");
    BOOST_TEST(scrape(*three).value("phoenix_presence_resets_total") == 1);
}

BOOST_FIXTURE_TEST_CASE(memory_is_bounded, presence_lab) {
    const test_node& one = start({}, {.own_bytes_max = 4000});
    const test_node& two = start({1}, {.others_bytes_max = 2000});
    const test_node& three = start({1, 2});
    BOOST_TEST(
        join_error(lobby(two), std::string(4096, 'x'))
            .starts_with("presence: expected a room and a value of at most 4096 bytes together, found 4104"));
    BOOST_TEST(join_error(one->open_presence<std::string>(""), "Ann")
                   .starts_with("presence: expected the name of a room"));
    const user ann = lobby(one).join("Ann");
    world.run_for(1s);
    BOOST_TEST(lobby(two).size() == 1U);

    std::vector<user> users = crowd(one, 11);
    BOOST_TEST(join_error(lobby(one), "Bob")
                   .starts_with("presence: expected this node's entries to take at most 4000 bytes"));
    world.run_for(6s);
    BOOST_TEST(lobby(three).size() == 12U);
    BOOST_TEST(scrape(*two).value("phoenix_presence_used_bytes", {{"owner", "others"}}) == 0);
    BOOST_TEST(scrape(*two).value("phoenix_presence_refused_owners") == 1);
    users.resize(4);
    world.run_for(1s);
    BOOST_TEST(lobby(two).size() == 5U);

    // Hidden entries make room for those of a living node.
    world.kill(one.machine());
    const std::vector<user> others = crowd(three, 3);
    world.run_for(6s);
    BOOST_TEST(lobby(two).size() == 3U);
    BOOST_TEST(hidden_entries(two) == 0);
}

BOOST_FIXTURE_TEST_CASE(an_entry_of_another_type_is_an_error, trio) {
    const auto number = one->open_presence<std::uint64_t>("lobby").join(77);
    lobby_log events(two);
    world.run_for(1s);
    BOOST_TEST(lobby(two).size() == 1U);
    BOOST_CHECK_EXCEPTION(static_cast<void>(lobby(two).entries()), std::system_error,
                          [](const std::system_error& e) { return e.code() == errc::schema_mismatch; });
    BOOST_TEST(events.take().empty());
    BOOST_TEST(two.has_said("entry of node 1"));
}

BOOST_FIXTURE_TEST_CASE(a_cluster_without_entries_sends_nothing_and_keeps_its_timeouts, trio) {
    const lobby_log events(two);
    const double sessions = scrape(*two).value("phoenix_link_sessions_total", {{"peer", "1"}});
    world.pause(one.machine(), 3500ms);
    world.run_for(10s);
    const scrape found(*two);
    BOOST_TEST(
        found.value("phoenix_protocol_frames_total", {{"direction", "out"}, {"protocol", "presence"}}) == 0);
    BOOST_TEST(found.value("phoenix_link_sessions_total", {{"peer", "1"}}) == sessions);
}

BOOST_FIXTURE_TEST_CASE(a_silent_link_is_replaced_after_two_seconds_so_a_short_cut_hides_nothing, trio) {
    lobby_log events(two);
    const user ann = lobby(one).join("Ann");
    world.run_for(5s);
    world.isolate(one.machine());
    world.run_for(1700ms);
    BOOST_TEST(two.is_linked(1));
    world.run_for(600ms);
    BOOST_TEST(!two.is_linked(1));
    world.run_for(699ms);
    world.rejoin(one.machine());
    world.run_for(10s);
    BOOST_TEST(events.take() == "+Ann ");
}

BOOST_FIXTURE_TEST_CASE(a_restarted_node_stays_idle_if_no_entry_is_left, trio) {
    const user ann = lobby(one).join("Ann");
    world.run_for(1s);
    restart_at_once(one);
    world.run_for(5s);
    const scrape found(*one);
    BOOST_TEST(
        found.value("phoenix_protocol_frames_total", {{"direction", "in"}, {"protocol", "presence"}}) == 0);
    BOOST_TEST(
        found.value("phoenix_protocol_frames_total", {{"direction", "out"}, {"protocol", "presence"}}) == 0);
}

BOOST_AUTO_TEST_CASE(nodes_whose_frames_are_too_small_for_presence_stay_linked) {
    test_cluster small;
    small.add();
    small.add();
    for (test_node& each : small.nodes()) {
        each.options.tuning.delta.frames.frame_bytes_max = 4096;
        each.options.tuning.store.key_bytes_max = each.options.tuning.delta.frames.key_bytes_max = 64;
    }
    small.settle();
    const double sessions = scrape(*small[2]).value("phoenix_link_sessions_total");
    BOOST_TEST(join_error(lobby(small[1]), "Bob").starts_with("presence: expected limits::frame_bytes_max"));
    small.world.run_for(20s);
    BOOST_TEST(lobby(small[2]).size() == 0U);
    BOOST_TEST(scrape(*small[2]).value("phoenix_link_sessions_total") == sessions);
}

BOOST_AUTO_TEST_CASE(a_page_that_does_not_continue_the_copy_is_refused) {
    const entry_table::observer ignore = [](presence_event, const entry_table::record&) {
    };
    entry_table original;
    entry_table copy;
    original.add("lobby", {}, ignore);
    original.add("lobby", {}, ignore);
    const codec::presence_page first = original.page_for(copy.next_fetch(), 40);
    copy.apply(first, ignore);
    BOOST_TEST(!copy.is_complete());
    BOOST_CHECK_THROW(copy.apply(first, ignore), std::system_error);
    copy.apply(original.page_for(copy.next_fetch(), 40), ignore);
    BOOST_TEST((copy.is_complete() && copy.size() == 2U));
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(failure_detector_test)

namespace {

/// A detector that is linked to node 2.
struct detector_lab {
    detector_lab() { detector.link_up(now, peer); }

    /// Lets time pass in which this node runs, but the peer is silent.
    void wait(std::chrono::milliseconds time) {
        for (const net::monotonic_time end = now + time; now < end;) {
            now += 10ms;
            detector.heartbeat_sent(now, peer);
        }
    }

    /// Receives 200 heartbeats, at two intervals in turn.
    void hear(std::chrono::milliseconds first, std::chrono::milliseconds second) {
        for (int count = 0; count < 200; ++count) {
            wait(count % 2 == 0 ? first : second);
            detector.heartbeat_received(now, peer);
        }
    }

    [[nodiscard]] double phi_after(std::chrono::milliseconds time) {
        wait(time);
        return detector.phi(now, 2);
    }

    const crdt::replica_id peer{2, 20};
    net::monotonic_time now{1h};
    failure_detector detector{1s};
};

} // namespace

BOOST_FIXTURE_TEST_CASE(phi_follows_the_normal_distribution_of_the_intervals, detector_lab,
                        *boost::unit_test::tolerance(0.001)) {
    hear(1500ms, 2500ms); // a mean of 2 s, and a standard deviation of 0.5 s
    BOOST_TEST(phi_after(2000ms) == 0.30103);
    BOOST_TEST(phi_after(500ms) == 0.79955);
    BOOST_TEST(phi_after(1000ms) == 2.86970);
    BOOST_TEST(phi_after(1min) == failure_detector::phi_max);
    BOOST_TEST(detector.phi(now, 3) == 0.0);
}

BOOST_FIXTURE_TEST_CASE(a_peer_that_never_sends_a_heartbeat_is_suspected, detector_lab) {
    BOOST_TEST(phi_after(1800ms) < 8);
    BOOST_TEST(phi_after(100ms) > 8);
}

BOOST_FIXTURE_TEST_CASE(an_outage_does_not_slow_down_later_detections, detector_lab) {
    hear(1s, 1s);
    detector.link_down(now, peer);
    BOOST_TEST(phi_after(1s) < 8);
    BOOST_TEST(phi_after(1min) > 8);
    detector.link_up(now, peer);
    BOOST_TEST(phi_after(500ms) < 1);
    detector.heartbeat_received(now, peer);
    BOOST_TEST(phi_after(1900ms) > 8);
}

BOOST_FIXTURE_TEST_CASE(a_later_incarnation_starts_with_an_empty_history, detector_lab) {
    hear(4s, 4s);
    detector.link_up(now, {2, 21});
    detector.link_down(now, {2, 21});
    hear(10ms, 10ms); // from the earlier process
    BOOST_TEST(detector.is_suspected(now, 2));
}

BOOST_FIXTURE_TEST_CASE(a_stall_of_this_node_is_not_blamed_on_the_peer, detector_lab) {
    hear(1s, 1s);
    now += 1min;
    BOOST_TEST(!detector.is_suspected(now, 2));
    BOOST_TEST(phi_after(10ms) < 8);
    for (int waiting = 0; waiting < 5; ++waiting) {
        detector.heartbeat_received(now, peer);
    }
    BOOST_TEST(phi_after(3s) > 8);
}

BOOST_FIXTURE_TEST_CASE(a_suspicion_shows_in_status_and_metrics_but_removes_no_member, presence_test::trio) {
    world.run_for(20s);
    BOOST_TEST(scrape(*two).value("phoenix_peer_suspected", {{"peer", "1"}}) == 0);
    world.pause(one.machine(), 1min);
    world.run_for(2s);
    BOOST_TEST(
        (two->admin().is_suspected(1) && !two->admin().is_suspected(3) && three->admin().is_suspected(1)));
    BOOST_TEST(scrape(*two).value("phoenix_peer_phi", {{"peer", "1"}}) > 8);
    world.run_for(57s);
    const peer_status frozen = two->status().peers.front();
    BOOST_TEST((frozen.is_suspected && frozen.is_member && !frozen.is_linked));
    BOOST_TEST(!one->admin().is_suspected(2));
    world.run_for(5s);
    BOOST_TEST(!two->admin().is_suspected(1));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
