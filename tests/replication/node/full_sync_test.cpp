// Full syncs on request, and the ratio of converged members.
#include <phoenix/net/deadline.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../telemetry/scrape.hpp"
#include "sim_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <memory>
#include <optional>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(full_sync_test)

namespace {

using namespace std::chrono_literals;
using basket = crdt::or_set<std::string>;
using pending_sync = std::shared_ptr<std::optional<result<transfer_status>>>;

net::task<> keep_result(net::task<result<transfer_status>> work, net::nanoseconds timeout,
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
struct sync_lab : sim_lab {
    explicit sync_lab(void (*adjust)(node_options&) = [](node_options&) {}) {
        for (const node_id id : {1, 2, 3}) {
            node_options chosen = options(id, {"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"});
            chosen.repair.interval = chosen.tuning.repair.scrub_interval = 0s;
            chosen.tuning.delta.transfer_window_bytes = 1;
            adjust(chosen);
            peers.push_back(&add(chosen));
        }
        all.run_for(1s);
        for (int key = 0; key < 10; ++key) {
            put(2, std::to_string(key), std::string(30'000, 'x'));
        }
        all.run_for(3s);
    }

    [[nodiscard]] sim_peer& at(node_id id) const { return *peers[id - 1]; }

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
        at(1).machine().here().spawn(keep_result(at(1)->admin().request_full_sync(peer), timeout, pending));
        return pending;
    }

    /// Returns when about half of the objects of node 2 have arrived.
    pending_sync start_and_reach_middle() {
        pending_sync pending = start(2);
        const auto is_halfway = [](const link_status& link) {
            return link.incoming_transfer && link.incoming_transfer->objects >= 5;
        };
        BOOST_TEST_REQUIRE(
            all.run_until([&] { return std::ranges::any_of(at(1)->status().links, is_halfway); }, 1s));
        return pending;
    }

    /// The result of the last finish().
    result<> last;

    [[nodiscard]] std::string finish(const pending_sync& pending) {
        BOOST_TEST_REQUIRE(all.run_until([&] { return pending->has_value(); }, 60s));
        const result<transfer_status>& synced = pending->value();
        last = synced;
        return synced ? "received " + std::to_string(synced.value.objects) + " objects" : synced.reason;
    }

    [[nodiscard]] std::string sync(node_id peer) { return finish(start(peer)); }

    std::vector<sim_peer*> peers;
};

} // namespace

BOOST_AUTO_TEST_CASE(a_full_sync_brings_all_objects_although_the_vectors_are_equal) {
    sync_lab nodes;
    for (const char* const key : {"0", "9"}) {
        nodes.lose(key);
        nodes.all.run_for(3s);
        BOOST_TEST((nodes.at(1)->status().has == nodes.at(2)->status().has));
        BOOST_TEST(!nodes.has(1, key));
        BOOST_TEST(nodes.sync(2) == "received 10 objects");
        BOOST_TEST(nodes.has(1, key));
    }
}

BOOST_AUTO_TEST_CASE(a_full_sync_needs_a_link) {
    sync_lab nodes;
    BOOST_TEST(nodes.sync(9).starts_with("expected a link to node 9"));
    BOOST_TEST((nodes.last.error == errc::not_linked && nodes.last.outcome == outcome::rejected));
    BOOST_TEST(nodes.sync(1).starts_with("expected a link to node 1"));
}

BOOST_AUTO_TEST_CASE(a_second_request_is_refused_while_the_first_goes_on) {
    sync_lab nodes;
    const pending_sync first = nodes.start_and_reach_middle();
    BOOST_TEST(nodes.sync(3).starts_with("expected one state transfer at a time"));
    BOOST_TEST((nodes.last.error == errc::busy && nodes.last.outcome == outcome::rejected));
    BOOST_TEST(nodes.finish(first) == "received 10 objects");
}

BOOST_AUTO_TEST_CASE(a_broken_link_is_reported_and_the_next_full_sync_starts_anew) {
    sync_lab nodes;
    const pending_sync first = nodes.start_and_reach_middle();
    testing::cut(*nodes.at(2), 1);
    BOOST_TEST(nodes.finish(first).starts_with("the link to node 2 ended"));
    BOOST_TEST((nodes.last.error == errc::closed && nodes.last.outcome == outcome::unknown));
    testing::heal(*nodes.at(2), 1);
    nodes.all.run_for(15s);
    BOOST_TEST(nodes.sync(2) == "received 10 objects");
}

BOOST_AUTO_TEST_CASE(the_transfer_outlives_a_cancelled_wait) {
    sync_lab nodes;
    nodes.lose("9");
    const pending_sync cancelled = nodes.start(2, 1us);
    nodes.all.run_for(1s);
    BOOST_TEST(!cancelled->has_value());
    BOOST_TEST(nodes.has(1, "9"));
}

BOOST_AUTO_TEST_CASE(concurrent_writes_and_removals_hold_and_survive_a_power_loss) {
    sync_lab nodes([](node_options& options) {
        options.directory = "/";
        options.tuning.durability.journal.segment_bytes = 65'536;
    });
    const pending_sync pending = nodes.start_and_reach_middle();
    nodes.all.clog(nodes.at(2).machine(), nodes.at(1).machine());
    for (int key = 0; key < 10; ++key) {
        BOOST_TEST(nodes.at(1)->open<basket>(std::to_string(key)).remove());
    }
    nodes.put(1, "mine", "tea");
    nodes.put(2, "theirs", "milk");
    nodes.all.run_for(2s);
    nodes.all.unclog(nodes.at(2).machine(), nodes.at(1).machine());
    BOOST_TEST(nodes.finish(pending).starts_with("received "));
    nodes.all.run_for(10s);
    nodes.all.lose_power(nodes.at(1).machine());
    nodes.all.start(nodes.at(1).machine());
    nodes.all.run_for(15s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST((nodes.has(id, "mine") && nodes.has(id, "theirs")));
        BOOST_TEST(nodes.at(id)->status().objects == 2U);
    }
}

BOOST_AUTO_TEST_CASE(removals_that_only_the_peer_remembers_are_not_published_again) {
    sync_lab nodes([](node_options& options) { options.tuning.gc.is_enabled = options.id != 2; });
    BOOST_TEST(nodes.at(2)->open<basket>("0").remove());
    nodes.all.run_for(5s);
    BOOST_TEST(nodes.at(1)->status().objects == 9U);
    BOOST_TEST(nodes.sync(2) == "received 10 objects");
    nodes.all.run_for(5s);
    BOOST_TEST(nodes.at(1)->status().objects == 9U);
    BOOST_TEST(nodes.at(1)->status().delta.objects_published == 0U);
}

BOOST_AUTO_TEST_CASE(a_peer_that_has_missed_a_forgotten_removal_is_not_asked) {
    sync_lab nodes;
    nodes.all.isolate(nodes.at(3).machine());
    nodes.all.run_for(7s);
    BOOST_TEST_REQUIRE(nodes.at(1).forget(3).is_ok());
    BOOST_TEST(nodes.at(1)->open<basket>("0").remove());
    nodes.all.run_for(5s);
    BOOST_TEST_REQUIRE(nodes.at(1)->status().objects == 9U);
    nodes.all.rejoin(nodes.at(3).machine());
    BOOST_TEST_REQUIRE(nodes.all.run_until([&] { return nodes.at(1).is_linked(3); }, 30s));
    std::string results;
    for (int attempt = 0; attempt < 200 && results.find("received") == std::string::npos; ++attempt) {
        results += nodes.sync(3);
        BOOST_TEST_REQUIRE(!nodes.has(1, "0"));
        nodes.all.run_for(attempt * attempt * 5us);
    }
    BOOST_TEST(results.find("lacks removals") != std::string::npos);
    BOOST_TEST(results.ends_with("received 9 objects"));
}

BOOST_AUTO_TEST_CASE(an_object_that_is_too_large_fails_the_sync_but_leaves_the_node_complete) {
    sync_lab nodes([](node_options& options) {
        options.tuning.delta.frames.frame_bytes_max = 131'072;
        options.tuning.delta.frames.object_bytes_max = 131'072;
    });
    for (const char letter : {'a', 'b', 'c'}) {
        nodes.put(2, "0", std::string(50'000, letter));
        nodes.all.run_for(1s);
    }
    BOOST_TEST(nodes.sync(2).starts_with("expected all data from node 2"));
    BOOST_TEST((nodes.last.error == errc::incomplete));
    BOOST_TEST(unstable::objects(*nodes.at(1)).skipped_types().empty());
}

BOOST_AUTO_TEST_CASE(only_linked_members_that_were_found_equal_count_as_converged) {
    sync_lab nodes;
    const auto ratio = [&] {
        nodes.all.run_for(7s);
        const double found = nodes.at(1)->status().convergence.converged_ratio();
        BOOST_TEST(scrape(*nodes.at(1)).value("phoenix_repair_converged_ratio") == found);
        return found;
    };
    BOOST_TEST(ratio() == 0);
    nodes.at(1)->admin().repair_now(2);
    BOOST_TEST(ratio() == 0.5);
    nodes.at(1)->admin().repair_now();
    BOOST_TEST(ratio() == 1);
    nodes.all.kill(nodes.at(3).machine());
    BOOST_TEST(ratio() == 0.5);
    nodes.all.kill(nodes.at(2).machine());
    BOOST_TEST(ratio() == 0);
    for (const node_id gone : {2, 3}) {
        BOOST_TEST(nodes.at(1).forget(gone, departure::for_now, removal_mode::forced).is_ok());
    }
    BOOST_TEST(ratio() == 1);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
