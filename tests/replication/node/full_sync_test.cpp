// Full syncs on request, and the ratio of converged members.
#include <phoenix/net/deadline.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "../telemetry/scrape.hpp"

#include <boost/test/unit_test.hpp>

#include <memory>
#include <optional>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(full_sync_test)

namespace {

using namespace std::chrono_literals;
using basket = crdt::or_set<std::string>;
using pending_sync = testing::pending<result<transfer_status>>;

net::task<> keep_timely_result(net::task<result<transfer_status>> work, net::nanoseconds timeout,
                               pending_sync pending) {
    try {
        const result<transfer_status> result = co_await net::with_deadline(std::move(work), timeout);
        *pending = result;
    } catch (const std::system_error& e) {
        BOOST_TEST((e.code() == net::errc::timed_out), e.what());
    }
}

/// Three linked nodes without automatic repairs. All have the objects "0" to "9", which take several round trips to
/// transfer.
struct sync_lab : test_cluster {
    explicit sync_lab(void (*adjust)(node_options&) = [](node_options&) {}) {
        for (test_node& each : add_mesh(3)) {
            each.options.repair.interval = each.options.tuning.repair.scrub_interval = 0s;
            each.options.tuning.delta.transfer_window_bytes = 1;
            adjust(each.options);
        }
        world.run_for(1s);
        for (int key = 0; key < 10; ++key) {
            put(2, std::to_string(key), std::string(30'000, 'x'));
        }
        world.run_for(3s);
    }

    void put(node_id id, const std::string& key, const std::string& element) const {
        at(id)->open<basket>(key).update([&](auto set) { set.add(element); });
    }

    [[nodiscard]] bool has(node_id id, const std::string& key) const {
        return !at(id)->open<basket>(key)->empty();
    }

    /// Empties an object of node 1, as if its changes had never arrived.
    void lose(const std::string& key) const {
        object_store& objects = unstable::objects(*at(1));
        objects.restore(objects.types().at<basket>().id(), key, crdt::encode(basket()));
    }

    /// Makes node 1 request a full sync.
    pending_sync start(node_id peer, net::nanoseconds timeout = 10min) const {
        auto pending = std::make_shared<std::optional<result<transfer_status>>>();
        at(1).machine().here().spawn(
            keep_timely_result(at(1)->admin().request_full_sync(peer), timeout, pending));
        return pending;
    }

    /// Returns when about half of the objects of node 2 have arrived.
    pending_sync start_and_reach_middle() {
        pending_sync pending = start(2);
        const auto is_halfway = [](const link_status& link) {
            return link.incoming_transfer && link.incoming_transfer->objects >= 5;
        };
        await([&] { return std::ranges::any_of(at(1)->status().links, is_halfway); }, 1s);
        return pending;
    }

    /// The result of the last finish().
    result<> last;

    [[nodiscard]] std::string finish(const pending_sync& pending) {
        await([&] { return pending->has_value(); });
        const result<transfer_status>& synced = pending->value();
        last = synced;
        return synced ? "received " + std::to_string(synced.value.objects) + " objects" : synced.reason;
    }

    [[nodiscard]] std::string sync(node_id peer) { return finish(start(peer)); }
};

} // namespace

BOOST_AUTO_TEST_CASE(a_full_sync_brings_all_objects_although_the_vectors_are_equal) {
    sync_lab lab;
    for (const char* const key : {"0", "9"}) {
        lab.lose(key);
        lab.world.run_for(3s);
        BOOST_TEST((lab[1]->status().has == lab[2]->status().has));
        BOOST_TEST(!lab.has(1, key));
        BOOST_TEST(lab.sync(2) == "received 10 objects");
        BOOST_TEST(lab.has(1, key));
    }
}

BOOST_AUTO_TEST_CASE(a_full_sync_needs_a_link) {
    sync_lab lab;
    BOOST_TEST(lab.sync(9).starts_with("expected a link to node 9"));
    BOOST_TEST((lab.last.error == errc::not_linked && lab.last.outcome == outcome::rejected));
    BOOST_TEST(lab.sync(1).starts_with("expected a link to node 1"));
}

BOOST_AUTO_TEST_CASE(a_second_request_is_refused_while_the_first_goes_on) {
    sync_lab lab;
    const pending_sync first = lab.start_and_reach_middle();
    BOOST_TEST(lab.sync(3).starts_with("expected one state transfer at a time"));
    BOOST_TEST((lab.last.error == errc::busy && lab.last.outcome == outcome::rejected));
    BOOST_TEST(lab.finish(first) == "received 10 objects");
}

BOOST_AUTO_TEST_CASE(a_broken_link_is_reported_and_the_next_full_sync_starts_anew) {
    sync_lab lab;
    const pending_sync first = lab.start_and_reach_middle();
    testing::cut(*lab[2], 1);
    BOOST_TEST(lab.finish(first).starts_with("the link to node 2 ended"));
    BOOST_TEST((lab.last.error == errc::closed && lab.last.outcome == outcome::unknown));
    testing::heal(*lab[2], 1);
    lab.world.run_for(15s);
    BOOST_TEST(lab.sync(2) == "received 10 objects");
}

BOOST_AUTO_TEST_CASE(the_transfer_outlives_a_cancelled_wait) {
    sync_lab lab;
    lab.lose("9");
    const pending_sync cancelled = lab.start(2, 1us);
    lab.world.run_for(1s);
    BOOST_TEST(!cancelled->has_value());
    BOOST_TEST(lab.has(1, "9"));
}

BOOST_AUTO_TEST_CASE(concurrent_writes_and_removals_hold_and_survive_a_power_loss) {
    sync_lab lab([](node_options& options) {
        options.directory = "/";
        options.tuning.durability.journal.segment_bytes = 65'536;
        options.tuning.session.splices_max = 0; // a detour would replace the clogged link
    });
    const pending_sync pending = lab.start_and_reach_middle();
    lab.world.clog(lab[2].machine(), lab[1].machine());
    for (int key = 0; key < 10; ++key) {
        BOOST_TEST(lab[1]->open<basket>(std::to_string(key)).remove());
    }
    lab.put(1, "mine", "tea");
    lab.put(2, "theirs", "milk");
    lab.world.run_for(2s);
    lab.world.unclog(lab[2].machine(), lab[1].machine());
    BOOST_TEST(lab.finish(pending).starts_with("received "));
    lab.world.run_for(10s);
    lab.restart_at_once(lab[1], net::sim::ending::lost_power);
    lab.world.run_for(15s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST((lab.has(id, "mine") && lab.has(id, "theirs")));
        BOOST_TEST(lab[id]->status().objects == 2U);
    }
}

BOOST_AUTO_TEST_CASE(removals_that_only_the_peer_remembers_are_not_published_again) {
    sync_lab lab([](node_options& options) { options.tuning.gc.is_enabled = options.id != 2; });
    BOOST_TEST(lab[2]->open<basket>("0").remove());
    lab.world.run_for(5s);
    BOOST_TEST(lab[1]->status().objects == 9U);
    BOOST_TEST(lab.sync(2) == "received 10 objects");
    lab.world.run_for(5s);
    BOOST_TEST(lab[1]->status().objects == 9U);
    BOOST_TEST(lab[1]->status().delta.objects_published == 0U);
}

BOOST_AUTO_TEST_CASE(a_peer_that_has_missed_a_forgotten_removal_does_not_undo_it) {
    sync_lab lab([](node_options& options) { options.gc.pinned_bytes_max = 1; });
    lab.world.isolate(lab[3].machine());
    lab.world.run_for(7s);
    BOOST_TEST(lab[1]->open<basket>("0").remove());
    lab.await([&] { return lab[1]->status().objects == 9; }, 2min);
    lab.world.rejoin(lab[3].machine());
    lab.await([&] { return lab[1].is_linked(3); }, 1min);
    std::string last;
    for (int attempt = 0; attempt < 200 && !last.starts_with("received"); ++attempt) {
        last = lab.sync(3);
        BOOST_TEST_REQUIRE(!lab.has(1, "0"));
        lab.world.run_for(attempt * attempt * 5us);
    }
    BOOST_TEST(last.starts_with("received"));
    lab.await([&] { return !lab.has(3, "0"); }, 30s);
}

BOOST_AUTO_TEST_CASE(an_object_that_has_outgrown_the_limit_does_not_fail_the_sync) {
    sync_lab lab([](node_options& options) {
        options.tuning.delta.frames.frame_bytes_max = 131'072;
        options.tuning.delta.frames.object_bytes_max = 131'072;
    });
    for (const char letter : {'a', 'b', 'c'}) {
        lab.put(2, "0", std::string(50'000, letter));
        lab.world.run_for(1s);
    }
    static_cast<void>(lab.sync(2));
    BOOST_TEST(lab.last.is_ok(), lab.last.reason);
    BOOST_TEST(unstable::objects(*lab[1]).skipped_types().empty());
}

BOOST_AUTO_TEST_CASE(only_linked_members_that_were_found_equal_count_as_converged) {
    sync_lab lab;
    const auto ratio = [&] {
        lab.world.run_for(7s);
        const double found = lab[1]->status().convergence.converged_ratio();
        BOOST_TEST(scrape(*lab[1]).value("phoenix_repair_converged_ratio") == found);
        return found;
    };
    BOOST_TEST(ratio() == 0);
    lab[1]->admin().repair_now(2);
    BOOST_TEST(ratio() == 0.5);
    lab[1]->admin().repair_now();
    BOOST_TEST(ratio() == 1);
    lab.world.kill(lab[3].machine());
    BOOST_TEST(ratio() == 0.5);
    lab.world.kill(lab[2].machine());
    BOOST_TEST(ratio() == 0);
    for (const node_id gone : {2, 3}) {
        BOOST_TEST(lab.forget(lab[1], gone, departure::with_loss, removal_mode::forced).is_ok());
    }
    BOOST_TEST(ratio() == 1);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
