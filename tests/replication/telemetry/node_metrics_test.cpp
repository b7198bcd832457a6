// The metrics of simulated nodes name the reason why a peer lags.
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/telemetry.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "scrape.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(node_metrics_test)

namespace {

using namespace std::chrono_literals;
using telemetry::label_set;

/// Node 2 dials node 1. Options may be changed before link().
struct two_nodes : test_cluster {
    two_nodes() { one.options.links.compression = link_compression::none; }

    void link() {
        world.run_for(2s);
        BOOST_TEST_REQUIRE((one.is_running() && two.is_running()));
        BOOST_TEST_REQUIRE(scrape(*one).reason() == "idle");
    }

    /// Writes new objects of about `bytes` each at node 1.
    void write(std::size_t objects, std::size_t bytes = 1000) {
        for (std::size_t each = 0; each < objects; ++each) {
            one->open<crdt::or_set<std::string>>(std::to_string(++written)).update([&](auto set) {
                set.add(std::string(bytes, 'x'));
            });
        }
    }

    /// Runs the world in steps until node 1 gives this reason for node 2.
    [[nodiscard]] bool reaches(std::string_view reason, net::nanoseconds step = 100ms) {
        for (int steps = 0; steps < 300 && scrape(*one).reason() != reason; ++steps) {
            world.run_for(step);
        }
        return scrape(*one).reason() == reason;
    }

    test_node& one = add();
    test_node& two = add();
    std::size_t written = 0;
};

/// Greets each new peer with one frame, and has a metric of its own.
class greeting_protocol final : public protocol {
    static constexpr std::array own_kinds{codec::frame_kind{200}};

    [[nodiscard]] std::string_view name() const noexcept override { return "greeting"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return own_kinds; }

    void link_up(net::monotonic_time, link_id link, const link_peer&) override { new_link_ = link; }

    void link_down(net::monotonic_time, link_id) noexcept override {}

    void receive(net::monotonic_time, link_id, const codec::received_frame&) override { ++heard_; }

    void tick(net::monotonic_time, protocol_output& out) override {
        if (const std::optional<link_id> link = std::exchange(new_link_, std::nullopt)) {
            out.send(*link,
                     codec::frame::of(own_kinds[0], codec::lane::control, std::array<std::byte, 40>()));
        }
    }

    void write_metrics(telemetry::metric_writer& out) const override {
        out.counter("greetings_total", "Greetings that were heard.").add(heard_);
    }

    std::optional<link_id> new_link_;
    int heard_ = 0;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_healthy_link_shows_the_reasons_awaiting_ack_and_pacing_and_then_idle, two_nodes) {
    one.options.tuning.delta.batch_interval_min = 4ms;
    link();
    write(1);
    world.run_for(100us);
    BOOST_TEST(scrape(*one).reason() == "awaiting_ack");
    // These two batches use up the budget of changes that are sent at once.
    for (int burst = 0; burst < 2; ++burst) {
        write(16, 1);
        world.run_for(1us);
    }
    write(1);
    world.run_for(100us);
    BOOST_TEST(scrape(*one).reason() == "pacing");
    BOOST_TEST(scrape(*one).value("phoenix_peer_backlog_batches") == 3);
    BOOST_TEST(reaches("idle"));
    const scrape after(*one);
    BOOST_TEST(after.value("phoenix_peer_backlog_batches") == 0);
    BOOST_TEST(after.value("phoenix_peer_backlog_bytes") == 0);
    BOOST_TEST(after.value("phoenix_peer_backlog_age_seconds") == 0);
}

BOOST_FIXTURE_TEST_CASE(a_node_that_is_cut_off_is_silent_and_then_times_out, two_nodes) {
    link();
    write(5);
    world.run_for(1s);
    world.cut(one.machine(), two.machine());
    for (int batch = 0; batch < 3; ++batch) {
        write(1);
        world.run_for(1s);
    }
    world.run_for(500ms);
    const scrape silent(*one);
    BOOST_TEST(silent.reason() == "peer_silent");
    BOOST_TEST(scrape(*two).reason("1") == "peer_silent");
    BOOST_TEST(silent.value("phoenix_peer_backlog_batches") == 3);
    BOOST_TEST(silent.value("phoenix_peer_backlog_bytes") > 3000);
    BOOST_TEST(silent.value("phoenix_peer_backlog_bytes") == silent.value("phoenix_link_window_used_bytes"));
    BOOST_TEST(silent.value("phoenix_peer_backlog_age_seconds") == 3.5, boost::test_tools::tolerance(0.01));

    world.run_for(10s);
    const scrape gone(*one);
    BOOST_TEST(gone.reason() == "timed_out");
    BOOST_TEST(gone.value("phoenix_peer_linked") == 0);
    BOOST_TEST(gone.value("phoenix_peer_backlog_bytes") == silent.value("phoenix_peer_backlog_bytes"));
    BOOST_TEST(gone.value("phoenix_peer_backlog_age_seconds") == 13.5, boost::test_tools::tolerance(0.01));
    BOOST_TEST(gone.select("phoenix_link_sent_bytes_total").empty());
    BOOST_TEST(scrape(*two).value("phoenix_target_missing", {{"address", "10.0.0.1:7000"}}) == 1);

    world.heal(one.machine(), two.machine());
    BOOST_TEST(reaches("idle"));
}

BOOST_FIXTURE_TEST_CASE(the_age_of_a_backlog_keeps_growing_after_its_batches_were_evicted, two_nodes) {
    one.options.tuning.delta.buffer_batches_max = 16;
    link();
    write(1);
    world.run_for(1s);
    world.cut(one.machine(), two.machine());
    for (int batch = 0; batch < 60; ++batch) {
        write(1);
        world.run_for(500ms);
    }
    BOOST_TEST(scrape(*one).value("phoenix_peer_backlog_age_seconds") >= 29);
    BOOST_TEST(scrape(*one).value("phoenix_peer_backlog_age_seconds") <= 30);
    world.heal(one.machine(), two.machine());
    BOOST_TEST(reaches("idle"));
    BOOST_TEST(scrape(*one).value("phoenix_peer_backlog_age_seconds") == 0);
}

BOOST_FIXTURE_TEST_CASE(a_healed_link_no_longer_counts_as_cut, two_nodes) {
    link();
    testing::cut(*one, 2);
    world.run_for(1s);
    world.kill(two.machine());
    BOOST_TEST(scrape(*one).reason() == "cut");
    testing::heal(*one, 2);
    BOOST_TEST(scrape(*one).reason() != "cut");
}

BOOST_FIXTURE_TEST_CASE(each_way_of_losing_a_link_has_its_own_reason, two_nodes) {
    link();
    testing::cut(*two, 1);
    BOOST_TEST(reaches("cut"));
    BOOST_TEST(scrape(*two).reason("1") == "cut");
    testing::heal(*two, 1);
    BOOST_TEST(reaches("idle"));
    world.stop(two.machine());
    BOOST_TEST(reaches("peer_left"));
    world.run_for(2s);
    world.start(two.machine());
    await([&] { return two.links() == 1; }, 1s);
    BOOST_TEST(scrape(*two).reason("1") == "awaiting_report");
    BOOST_TEST(reaches("idle"));
    world.kill(two.machine());
    BOOST_TEST(reaches("connection_lost"));
    two.options.secret = "another secret of some length";
    world.start(two.machine());
    BOOST_TEST(reaches("refused"));
    BOOST_TEST(scrape(*one).value("phoenix_refused_nodes") == 1);
}

BOOST_FIXTURE_TEST_CASE(an_overloaded_peer_fills_the_window, two_nodes) {
    link();
    world.pause(two.machine(), 1s);
    for (int batch = 0; batch < 20; ++batch) {
        write(10);
        world.run_for(10ms);
    }
    const scrape full(*one);
    BOOST_TEST(full.reason() == "window_full");
    BOOST_TEST(full.value("phoenix_link_window_limit_bytes") == 32 * 1024);
    BOOST_TEST(full.value("phoenix_link_window_used_bytes") > 25'000);
    BOOST_TEST(full.value("phoenix_peer_backlog_batches") == 20);
    BOOST_TEST(full.value("phoenix_peer_backlog_bytes") > 200'000);
    BOOST_TEST(reaches("idle"));
}

BOOST_FIXTURE_TEST_CASE(an_overloaded_network_fills_the_socket, two_nodes) {
    link();
    world.clog(one.machine(), two.machine());
    write(20, 100'000);
    world.run_for(100ms);
    const scrape full(*one);
    BOOST_TEST(full.reason() == "socket_full");
    BOOST_TEST(full.value("phoenix_link_queued_bytes") > 0);
    world.unclog(one.machine(), two.machine());
    BOOST_TEST(reaches("idle"));
}

BOOST_FIXTURE_TEST_CASE(an_overloaded_disk_is_reported_by_its_node, two_nodes) {
    one.options.directory = "/";
    one.options.tuning.durability.journal.segment_bytes = 65'536;
    one.options.tuning.durability.journal.backlog_bytes_max = 1024 * 1024;
    link();
    BOOST_TEST(scrape(*one).value("phoenix_disk_behind") == 0);
    world.stall_disk(one.machine(), 5s);
    write(8, 100'000);
    world.run_for(100ms);
    const scrape behind(*one);
    BOOST_TEST(behind.value("phoenix_disk_behind") == 1);
    BOOST_TEST(behind.value("phoenix_buffer_used_bytes", {{"buffer", "journal"}}) > 500'000);
    BOOST_TEST(behind.value("phoenix_buffer_limit_bytes", {{"buffer", "journal"}}) == 1024 * 1024);
}

BOOST_FIXTURE_TEST_CASE(both_sides_of_a_transfer_show_its_progress, two_nodes) {
    one.options.tuning.delta.buffer_batches_max = 1;
    one.options.tuning.delta.transfer_window_bytes = 8192;
    link();
    world.kill(two.machine());
    write(200, 10'000);
    world.run_for(1s);
    world.start(two.machine());
    BOOST_TEST(world.run_until([&] { return scrape(*one).reason() == "needs_transfer"; }, 1s));
    await([&] { return unstable::objects(*two).size() >= 50; }, 1s);

    const scrape receiver(*two);
    const label_set incoming{{"direction", "in"}, {"peer", "1"}};
    BOOST_TEST(receiver.reason("1") == "receiving_transfer");
    BOOST_TEST(receiver.value("phoenix_node_phase", {{"phase", "loading"}}) == 1);
    BOOST_TEST(receiver.value("phoenix_transfer_objects", incoming) == receiver.value("phoenix_objects"));
    BOOST_TEST(receiver.value("phoenix_transfer_expected_objects", incoming) == 200);
    BOOST_TEST(receiver.value("phoenix_transfer_bytes", incoming) > 500'000);
    BOOST_TEST(receiver.value("phoenix_transfer_elapsed_seconds", incoming) > 0);
    const scrape sender(*one);
    BOOST_TEST(sender.reason() == "sending_transfer");
    const label_set outgoing{{"direction", "out"}, {"peer", "2"}};
    BOOST_TEST(sender.value("phoenix_transfer_objects", outgoing) >= 50);
    BOOST_TEST(sender.value("phoenix_transfer_objects", outgoing) < 200);
    BOOST_TEST(sender.value("phoenix_transfer_expected_objects", outgoing) == 200);
    BOOST_TEST(sender.value("phoenix_transfer_bytes", outgoing) >= receiver.value("phoenix_transfer_bytes"));

    BOOST_TEST(reaches("idle"));
    BOOST_TEST(scrape(*one).select("phoenix_transfer_objects").empty());
    BOOST_TEST(scrape(*two).value("phoenix_delta_transfers_total", {{"direction", "in"}}) == 1);
}

BOOST_FIXTURE_TEST_CASE(a_batch_of_a_third_node_is_expected_from_another_source, two_nodes) {
    test_node& three = add(test_cluster::options(3, {"10.0.0.1:7000", "10.0.0.2:7000"}));
    one.options.tuning.delta.acks.repeat_interval = 200ms;
    two.options.tuning.delta.switch_delay = 2s;
    link();
    world.clog(three.machine(), two.machine());
    three->open<crdt::grow_counter>("hits").update([](auto counter) { counter.increment(); });
    BOOST_TEST(reaches("other_source", 1ms));
    BOOST_TEST(scrape(*one).value("phoenix_peer_backlog_batches", {{"peer", "2"}}) == 0, "no report is due");
    world.run_for(300ms);
    BOOST_TEST(scrape(*one).reason() == "other_source");
    BOOST_TEST(scrape(*one).value("phoenix_peer_backlog_batches", {{"peer", "2"}}) == 1);
    BOOST_TEST(scrape(*one).value("phoenix_peer_backlog_batches", {{"peer", "3"}}) == 0);
}

BOOST_FIXTURE_TEST_CASE(counters_of_a_link_continue_after_a_reconnection_and_a_restart, two_nodes) {
    one.options.links.compression = link_compression::zlib;
    link();
    write(100);
    world.run_for(1s);
    const scrape first(*one);
    BOOST_TEST_REQUIRE(world.reset_connection(one.machine(), two.machine()));
    link();
    const scrape second(*one);
    restart_at_once(two);
    link();
    const scrape third(*one);
    BOOST_TEST(third.value("phoenix_link_sessions_total") == first.value("phoenix_link_sessions_total") + 2);
    for (const char* const name : {"phoenix_link_sent_bytes_total", "phoenix_link_received_bytes_total",
                                   "phoenix_link_compression_input_bytes_total"}) {
        BOOST_TEST(first.value(name) > 0, name);
        BOOST_TEST(second.value(name) > first.value(name), name);
        BOOST_TEST(third.value(name) > second.value(name), name);
    }
}

BOOST_FIXTURE_TEST_CASE(two_processes_with_one_id_share_their_series, two_nodes) {
    link();
    const double before = scrape(*one).value("phoenix_link_sessions_total");
    add(two.options);
    world.run_for(2s);
    BOOST_TEST_REQUIRE(one.links() == 2U);
    static_cast<void>(scrape(*one)); // a duplicate would be counted in the next scrape
    BOOST_TEST(scrape(*one).value("phoenix_link_sessions_total") == before + 1);
    BOOST_TEST(scrape(*two).value("phoenix_node_fenced") == 1);
}

BOOST_FIXTURE_TEST_CASE(absent_nodes_have_a_limited_number_of_series, two_nodes) {
    link();
    constexpr std::size_t absent = node_status::brief_unlinked_max + 3;
    test_node& guest = add(test_cluster::options(100, {"10.0.0.1:7000"}));
    for (std::size_t each = 0; each < absent; ++each) {
        world.start(guest.machine());
        world.run_for(100ms);
        world.kill(guest.machine());
        ++guest.options.id;
    }
    // Node 2 has the oldest incarnation, but its link is the last to end.
    world.kill(two.machine());
    world.run_for(1s);
    const scrape many(*one);
    BOOST_TEST(many.value("phoenix_peers", {{"state", "unlinked"}}) == static_cast<double>(absent + 1));
    BOOST_TEST(many.select("phoenix_peer_linked").size() == node_status::brief_unlinked_max);
    BOOST_TEST(many.reason("2") == "connection_lost");
    BOOST_TEST(one->status().peers.size() == absent + 1);

    BOOST_TEST_REQUIRE(forget(one, 2, departure::with_loss, removal_mode::forced).is_ok());
    BOOST_TEST(scrape(*one).select("phoenix_peer_linked", {{"peer", "2"}}).empty());
    BOOST_TEST(scrape(*one).value("phoenix_peers", {{"state", "former"}}) == 1);
}

BOOST_AUTO_TEST_CASE(an_added_protocol_is_counted_under_its_name) {
    std::array<greeting_protocol, 2> greetings;
    two_nodes both;
    both.one.start_with(greetings[0]);
    both.two.start_with(greetings[1]);
    both.one.options.members = {1};
    both.link();
    const scrape seen(*both.one);
    for (const char* const direction : {"in", "out"}) {
        const label_set own{{"direction", direction}, {"protocol", "greeting"}};
        BOOST_TEST(seen.value("phoenix_protocol_frames_total", own) == 1);
        BOOST_TEST(seen.value("phoenix_protocol_bytes_total", own) == 16 + 40);
        BOOST_TEST(seen.value("phoenix_protocol_frames_total",
                              {{"direction", direction}, {"protocol", "delta"}}) > 0);
    }
    BOOST_TEST(seen.value("greetings_total") == 1);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
