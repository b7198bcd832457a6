// Nodes with a directory keep their objects through crashes and power failures.
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(durable_node_test)

namespace {

using namespace std::chrono_literals;

[[nodiscard]] node_options durable(node_id id, std::vector<std::string> peers = {}) {
    node_options options = test_cluster::options(id, std::move(peers));
    options.directory = "/";
    options.tuning.durability.journal.segment_bytes = 16'384;
    options.tuning.durability.snapshot_after_bytes = 65'536;
    return options;
}

void count(const test_node& peer, std::uint64_t amount = 1) {
    peer->open<crdt::grow_counter>("hits").update(
        [&](auto& counter, auto& here) { return counter.increment(here, amount); });
}

[[nodiscard]] std::uint64_t counted(const test_node& peer) {
    return peer->open<crdt::grow_counter>("hits")->value();
}

/// Returns random bytes, which take their full size in a snapshot.
[[nodiscard]] std::string incompressible(const test_node& peer, std::size_t size) {
    std::string bytes(size, '\0');
    for (char& each : bytes) {
        each = static_cast<char>(peer.machine().here().random());
    }
    return bytes;
}

[[nodiscard]] bool is_open(const test_node& peer) {
    return peer.is_running() && !peer->is_loading();
}

[[nodiscard]] net::task<> confirm(node& writer, std::uint64_t& confirmed) {
    co_await or_throw(writer.until_durable());
    ++confirmed;
}

/// Keeps the loop busy with requests for 10 ms in each turn, and writes 16 KB in each.
[[nodiscard]] net::task<> saturate(const test_node* peer) {
    for (;;) {
        peer->machine().block_for(10ms);
        (*peer)->open<crdt::or_set<std::string>>("note").update(
            [&](auto note) { note.add(incompressible(*peer, 16'000)); });
        co_await net::next_turn();
    }
}

/// Three nodes with disks, whose logs keep few batches that nobody needs.
struct logging_trio : test_cluster {
    static constexpr std::size_t kept_bytes = 4096;

    logging_trio() {
        await([&] { return is_open(one) && is_open(two) && is_open(three); }, 20s);
    }

    [[nodiscard]] static node_options keeping_little(node_options given) {
        given.tuning.delta.buffer_bytes_kept = kept_bytes;
        return given;
    }

    /// Makes one batch of about 1 KB for each of `count` objects, within 20 ms each.
    void write(int count) {
        for (int index = 0; index < count; ++index) {
            one->open<crdt::or_set<std::string>>(std::to_string(index)).update([](auto set) {
                set.add(std::string(1000, 'x'));
            });
            world.run_for(20ms);
        }
    }

    const test_node& one = add(keeping_little(durable(1)));
    const test_node& two = add(keeping_little(durable(2, {"10.0.0.1:7000"})));
    const test_node& three = add(keeping_little(durable(3, {"10.0.0.1:7000", "10.0.0.2:7000"})));
};

} // namespace

BOOST_AUTO_TEST_CASE(a_forgotten_removal_reaches_an_absent_node_after_a_restart) {
    using tags = crdt::or_set<std::string>;
    test_cluster here;
    node_options first = durable(1);
    first.gc.pinned_bytes_max = 1;
    first.repair.interval = 0s;
    const test_node& one = here.add(first);
    const test_node& two = here.add(durable(2, {"10.0.0.1:7000"}));
    here.await([&] { return is_open(one) && is_open(two); }, 20s);
    one->open<tags>("removed").update([](auto set) { set.add("tea"); });
    here.world.run_for(2s);
    BOOST_TEST_REQUIRE(two->open<tags>("removed")->contains("tea"));
    here.world.isolate(two.machine());
    one->open<tags>("removed").remove();
    here.await([&] { return unstable::objects(*one).size() == 0; }, 2min);
    // A snapshot replaces the batch of the removal.
    for (int round = 0; round < 20; ++round) {
        one->open<tags>("filler").update([&](auto set) { set.add(incompressible(one, 10'000)); });
        here.world.run_for(200ms);
    }
    here.restart(one, net::sim::ending::lost_power, 1s);
    here.await([&] { return is_open(one); }, 1min);
    BOOST_TEST_REQUIRE(unstable::objects(*one).size() == 1U);
    here.world.rejoin(two.machine());
    here.await([&] { return !two->open<tags>("filler")->empty(); }, 2min);
    here.world.run_for(5s);
    BOOST_TEST(two->open<tags>("removed")->empty());
    BOOST_TEST(one->open<tags>("removed")->empty());
}

BOOST_AUTO_TEST_CASE(snapshots_keep_up_with_the_journal_under_a_saturating_load) {
    node_options options = durable(1);
    options.tuning.durability.journal.segment_bytes = 1024UL * 1024;
    test_cluster here;
    const test_node& one = here.add(options);
    here.await([&] { return is_open(one); }, 10s);
    for (int key = 0; key < 4000; ++key) {
        one->open<crdt::or_set<std::string>>(std::to_string(key)).update([](auto text) {
            text.add(std::string(1000, 'x'));
        });
        if (key % 100 == 0) {
            here.world.run_for(100ms);
        }
    }
    const std::uint64_t before = one->status().durability->snapshots;
    one.machine().here().spawn(saturate(&one));
    here.await([&] { return one->status().durability->snapshots >= before + 2; }, 20s);
    BOOST_TEST(one->status().durability->accepts_changes);
}

BOOST_AUTO_TEST_CASE(a_lone_node_keeps_its_objects_through_a_loss_of_power) {
    test_cluster here;
    const test_node& one = here.add(durable(1));
    here.await([&] { return is_open(one); }, 10s);
    for (std::uint64_t round = 1; round <= 3; ++round) {
        count(one);
        here.world.run_for(2s);
        here.restart(one, net::sim::ending::lost_power, 1s);
        here.await([&] { return is_open(one); }, 10s);
        BOOST_TEST(counted(one) == round);
    }
}

BOOST_AUTO_TEST_CASE(a_node_that_is_still_reading_its_directory_reports_no_full_disk) {
    test_cluster here;
    const test_node& one = here.add(durable(1));
    here.await([&] { return one.is_running(); }, 10s);
    BOOST_TEST_REQUIRE(one->status().durability->journal_bytes == 0U);
    BOOST_TEST(one->status().durability->accepts_changes);
}

BOOST_AUTO_TEST_CASE(all_nodes_lose_power_at_once_and_nothing_durable_is_lost) {
    test_cluster here;
    const std::vector<std::string> all{"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"};
    std::vector<const test_node*> peers;
    for (node_id id = 1; id <= 3; ++id) {
        peers.push_back(&here.add(durable(id, all)));
    }
    const auto are_open = [&] {
        return std::ranges::all_of(peers, [](const test_node* each) { return is_open(*each); });
    };
    here.await(are_open, 20s);
    for (const test_node* const each : peers) {
        count(*each);
    }
    here.world.run_for(2s);
    for (const test_node* const each : peers) {
        here.world.lose_power(each->machine());
    }
    here.world.run_for(1s);
    for (const test_node* const each : peers) {
        here.world.start(each->machine());
    }
    here.await(are_open, 20s);
    for (const test_node* const each : peers) {
        BOOST_TEST(counted(*each) == 3U);
    }
}

BOOST_AUTO_TEST_CASE(a_restarted_node_receives_only_what_has_changed) {
    test_cluster here;
    const test_node& one = here.add(durable(1));
    const test_node& two = here.add(durable(2, {"10.0.0.1:7000"}));
    here.await([&] { return is_open(one) && is_open(two); }, 20s);
    const auto add = [&](int index) {
        unstable::objects(*one).edit<crdt::or_set<std::string>>(
            std::to_string(index), [](auto set) { set.add(std::string(1000, 'x')); });
    };
    for (int index = 0; index < 500; ++index) {
        add(index);
    }
    here.world.run_for(3s);
    here.world.kill(two.machine());
    here.world.run_for(1s);
    for (int index = 500; index < 510; ++index) {
        add(index);
    }
    here.world.start(two.machine());
    here.await([&] { return is_open(two); }, 20s);
    BOOST_TEST(unstable::objects(*two).size() == 510U);
    BOOST_TEST(two->status().links.front().received_bytes < 30'000U);
    BOOST_TEST(two->status().delta.transfers_joined == 0U);
}

BOOST_FIXTURE_TEST_CASE(the_log_evicts_the_batches_that_all_peers_have_on_disk, logging_trio) {
    write(100);
    world.run_for(10s);
    BOOST_TEST(one->status().buffered_bytes <= kept_bytes);
    BOOST_TEST(two->status().buffered_bytes <= kept_bytes);
}

BOOST_FIXTURE_TEST_CASE(the_log_keeps_the_batches_that_a_peer_loses_in_a_crash, logging_trio) {
    world.stall_disk(two.machine(), 3s);
    write(100);
    BOOST_TEST_REQUIRE(unstable::objects(*two).size() == 100U);
    restart(two, net::sim::ending::lost_power, 20s);
    await([&] { return is_open(two); }, 1min);
    BOOST_TEST(unstable::objects(*two).size() == 100U);
    BOOST_TEST(two->status().delta.transfers_joined == 0U);
}

BOOST_AUTO_TEST_CASE(a_full_disk_refuses_changes_until_there_is_space_again) {
    test_cluster here;
    const test_node& one = here.add(durable(1));
    here.await([&] { return is_open(one); }, 10s);
    net::sim::disk_plan small;
    small.capacity_bytes = 400'000;
    here.world.change_disk(one.machine(), small);
    std::uint64_t accepted = 0;
    const auto fill = [&] {
        // Elements are never removed, so snapshots cannot free their space.
        unstable::objects(*one).edit<crdt::or_set<std::string>>(
            "basket", [&](auto set) { set.add(incompressible(one, 2000)); });
    };
    while (accepted < 1000 && one->status().durability->accepts_changes) {
        fill();
        ++accepted;
        here.world.run_for(20ms);
    }
    BOOST_TEST(accepted > 20U);
    BOOST_TEST(accepted < 1000U);
    BOOST_CHECK_EXCEPTION(fill(), std::system_error,
                          [](const auto& e) { return e.code() == errc::storage_full; });
    BOOST_TEST(unstable::objects(*one).read<crdt::or_set<std::string>>("basket").size() == accepted);

    here.world.change_disk(one.machine(), {});
    BOOST_TEST(here.world.run_until([&] { return one->status().durability->accepts_changes; }, 10s));
    fill();
    here.world.run_for(2s);
    here.restart_at_once(one, net::sim::ending::lost_power);
    here.await([&] { return is_open(one); }, 10s);
    BOOST_TEST(unstable::objects(*one).read<crdt::or_set<std::string>>("basket").size() == accepted + 1);
}

BOOST_AUTO_TEST_CASE(restarts_on_a_full_disk_do_not_use_up_the_reserved_segment) {
    test_cluster here;
    const test_node& one = here.add(durable(1));
    here.await([&] { return is_open(one); }, 10s);
    // Make enough changes that all segments contain old records when the disk becomes full.
    for (int round = 0; round < 100; ++round) {
        unstable::objects(*one).edit<crdt::or_set<std::string>>("churn", [&](auto set) {
            set.clear();
            set.add(std::to_string(round) + std::string(4000, 'x'));
        });
        here.world.run_for(20ms);
    }
    BOOST_TEST(one->status().durability->snapshots > 1U);
    net::sim::disk_plan small;
    small.capacity_bytes = 400'000;
    here.world.change_disk(one.machine(), small);
    for (int added = 0; added < 1000 && one->status().durability->accepts_changes; ++added) {
        unstable::objects(*one).edit<crdt::or_set<std::string>>(
            "basket", [&](auto set) { set.add(incompressible(one, 2000)); });
        here.world.run_for(20ms);
    }
    BOOST_TEST_REQUIRE(!one->status().durability->accepts_changes);
    for (std::int64_t restart = 1; restart <= 10; ++restart) {
        // This type is registered with `durability::memory`, so it accepts changes although the disk is full.
        one->open<crdt::pn_counter>("restarts").update([](auto& counter, auto& self) {
            return counter.increment(self, 1);
        });
        here.world.run_for(3s);
        here.restart_at_once(one, net::sim::ending::lost_power);
        here.await([&] { return is_open(one); }, 10s);
        BOOST_TEST(one->open<crdt::pn_counter>("restarts")->value() == restart);
    }
}

BOOST_AUTO_TEST_CASE(a_slow_disk_is_noticed_before_changes_are_refused) {
    test_cluster here;
    node_options options = durable(1);
    options.tuning.durability.journal.backlog_bytes_max = 65'536;
    const test_node& one = here.add(options);
    here.await([&] { return is_open(one); }, 10s);
    net::sim::disk_plan slow;
    slow.operation = 2s;
    here.world.change_disk(one.machine(), slow);
    BOOST_TEST(!one->admin().is_disk_behind());
    for (int added = 0; added < 100; ++added) {
        unstable::objects(*one).edit<crdt::or_set<std::string>>(
            "basket", [&](auto set) { set.add(std::to_string(added) + std::string(2000, 'x')); });
        here.world.run_for(10ms);
        // A real program would await until_durable() instead of polling.
        here.await([&] { return !one->admin().is_disk_behind(); });
    }
    BOOST_TEST(one->status().durability->interruptions == 0U);
    BOOST_TEST(one->status().durability->accepts_changes);
}

BOOST_AUTO_TEST_CASE(a_burst_from_a_peer_delays_durable_writes_but_does_not_fail_them) {
    test_cluster here;
    node_options options = durable(1);
    options.tuning.durability.journal.backlog_bytes_max = 65'536;
    const test_node& one = here.add(options);
    const test_node& two = here.add(test_cluster::options(2, {"10.0.0.1:7000"}));
    here.await([&] { return is_open(one) && is_open(two); }, 10s);
    net::sim::disk_plan slow;
    slow.operation = 500ms;
    here.world.change_disk(one.machine(), slow);

    std::uint64_t written = 0;
    std::uint64_t confirmed = 0;
    for (int round = 0; round < 20; ++round) {
        if (one->status().durability->accepts_changes) {
            count(one);
            ++written;
        }
        one.machine().here().spawn(confirm(*one, confirmed));
        unstable::objects(*two).edit<crdt::or_set<std::string>>(
            std::to_string(round), [](auto set) { set.add(std::string(10'000, 'x')); });
        here.world.run_for(10ms);
    }
    BOOST_TEST(one->status().durability->interruptions > 0U);
    here.world.kill(two.machine());
    here.await([&] { return confirmed == 20; }, 600s);

    here.world.lose_power(one.machine());
    here.world.change_disk(one.machine(), {});
    here.world.run_for(1s);
    here.world.start(one.machine());
    here.await([&] { return is_open(one); });
    BOOST_TEST(counted(one) == written);
}

BOOST_AUTO_TEST_CASE(a_node_with_damaged_data_opens_only_if_a_peer_can_replace_the_data) {
    for (const bool has_peer : {false, true}) {
        test_cluster here;
        const test_node& one = here.add(
            durable(1, has_peer ? std::vector<std::string>{"10.0.0.2:7000"} : std::vector<std::string>()));
        if (has_peer) {
            here.add(durable(2, {"10.0.0.1:7000"}));
        }
        here.await([&] { return is_open(one); }, 20s);
        for (int round = 0; round < 20; ++round) {
            count(one);
            here.world.run_for(1100ms);
        }
        net::sim::disk_plan damaging;
        damaging.corrupt_rate = 1'000'000;
        here.world.change_disk(one.machine(), damaging);
        // Each read flips a bit, but not always in a part of the file that matters.
        for (int start = 0; start < 50 && !one.has_said("is damaged"); ++start) {
            here.restart(one, net::sim::ending::killed, 100ms);
            here.world.run_for(1s);
        }
        here.world.run_for(20s);
        BOOST_TEST(one.has_said("is damaged"));
        BOOST_TEST(is_open(one) == has_peer);
        if (has_peer) {
            BOOST_TEST(counted(one) == 20U);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_node_warns_once_about_the_directory_of_another_id) {
    test_cluster here;
    test_node& one = here.add(durable(1));
    one.options.life.starts_leniently = true; // the former id remains a known node
    here.await([&] { return is_open(one); }, 10s);
    const auto warns_as = [&](node_id id) {
        count(one);
        here.world.run_for(2s);
        here.world.kill(one.machine());
        here.world.run_for(1s);
        one.options.id = id;
        one.said.clear();
        here.world.start(one.machine());
        here.await([&] { return is_open(one); }, 30s);
        return one.has_said("found that of node 1");
    };
    BOOST_TEST(!warns_as(1));
    BOOST_TEST(warns_as(2));
    BOOST_TEST(!warns_as(2));
    BOOST_TEST(counted(one) == 3U);
}

BOOST_AUTO_TEST_CASE(a_fresh_node_needs_4_megabytes_and_reserves_more_as_it_grows) {
    test_cluster here;
    node_options options = durable(1);
    options.tuning.durability = {};
    const test_node& one = here.add(options);
    here.world.change_disk(one.machine(), {.capacity_bytes = 4'000'000});
    const auto lacks_reserve = [&] {
        return std::ranges::any_of(one.said,
                                   [](const std::string& line) { return line.contains("space in reserve"); });
    };
    here.world.run_for(5s);
    BOOST_TEST(one->status().durability->accepts_changes);
    BOOST_TEST(!lacks_reserve());
    here.world.change_disk(one.machine(), {.capacity_bytes = 5'000'000});
    for (int round = 0; round < 6; ++round) {
        unstable::objects(*one).edit<crdt::or_set<std::string>>(
            "basket", [&](auto set) { set.add(incompressible(one, 100'000)); });
        here.world.run_for(2s);
    }
    BOOST_TEST(lacks_reserve());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
