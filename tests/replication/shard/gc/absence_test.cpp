// Expiry and forgetting wait for every member, until an absent one pins too much memory and a majority goes on.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/folding_counter.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(absence_test)

namespace {

using namespace std::chrono_literals;
using ids = std::vector<node_id>;
using names = crdt::or_set<std::string>;
using page = crdt::expiring<names>;
using tally = crdt::folding_counter;
using price_list = crdt::lww_map<std::string, int>;

constexpr std::size_t bound = 100'000;

void add(const test_node& peer, const std::string& key, const std::string& name) {
    peer->open<names>(key).update([&](auto set) { set.add(name); });
}

void count(const test_node& peer, std::int64_t amount) {
    peer->open<tally>("hits").update([&](auto counter) { counter.increment(amount); });
}

void store(const test_node& peer, const std::string& key, std::size_t bytes, std::chrono::seconds lifetime) {
    object<page> stored = peer->open<page>(key);
    stored.update([&](auto set) { set.add(std::string(bytes, 'x')); });
    stored.expire_after(lifetime);
}

/// Returns the text of errc::members_absent if the node refuses a write; otherwise, an empty string.
[[nodiscard]] std::string refusal_of(const test_node& peer) {
    try {
        add(peer, "probe", "tea");
    } catch (const std::system_error& e) {
        BOOST_TEST((e.code() == errc::members_absent));
        return e.what();
    }
    return {};
}

/// Nodes that dial each other, and have finished loading.
struct cluster : test_cluster {
    explicit cluster(std::uint64_t size, const std::function<void(node_options&)>& adjust = {})
        : founders(size) {
        while (nodes().size() < size) {
            add_peer(adjust);
        }
        world.run_for(2s);
    }

    test_node& add_peer(const std::function<void(node_options&)>& adjust = {}) {
        test_node& added = add(options(node_id(nodes().size() + 1), addresses(founders)));
        added.options.gc.pinned_bytes_max = bound;
        if (adjust) {
            adjust(added.options);
        }
        added.types.add<page>("page");
        added.types.add<tally>("tally");
        added.types.add<price_list>("price list");
        return added;
    }

    [[nodiscard]] gc_status gc(node_id id) const { return at(id)->status().gc; }

    /// Lets more than `bound` expire on a node, and waits for the reaction.
    void exceed_bound(node_id id) {
        store(at(id), "page", 2 * bound, 1s);
        world.run_for(30s);
    }

    const std::size_t founders;
};

void with_disk(node_options& options) {
    options.directory = "/";
    options.tuning.durability.journal.segment_bytes = 65'536;
    options.tuning.durability.snapshot_after_bytes = 65'536;
}

void with_small_log(node_options& options) {
    options.tuning.delta.buffer_batches_max = 16;
    options.tuning.delta.window_bytes = options.tuning.delta.frames.frame_bytes_max = 8192;
    options.tuning.store.key_bytes_max = options.tuning.delta.frames.key_bytes_max = 64;
}

/// Node 3 writes while it is cut off, far more than its log holds. The others remove its earlier data, and forget that.
void overflow_log_while_excluded(cluster& here) {
    add(here[3], "basket", "old");
    count(here[3], 1000);
    here[3]->open<price_list>("prices").update(
        [&](auto& map, auto& self) { return map.put(self, "old", 1, here[3]->stamp()); });
    here.world.run_for(1s);
    // This write arrives, but node 3 never learns that.
    here.world.cut_one_way(here.machine(1), here.machine(3));
    here.world.cut_one_way(here.machine(2), here.machine(3));
    add(here[3], "basket", "in flight");
    here.world.run_for(100ms);
    BOOST_TEST_REQUIRE(here[1]->open<names>("basket")->size() == 2U);
    here.world.isolate(here.machine(3));
    here.world.heal_one_way(here.machine(1), here.machine(3));
    here.world.heal_one_way(here.machine(2), here.machine(3));
    for (int index = 0; index < 300; ++index) {
        add(here[3], "basket", std::to_string(index) + std::string(300, 'x'));
        count(here[3], 1);
        here[3]->open<price_list>("prices").update(
            [&](auto& map, auto& self) { return map.put(self, "new", index, here[3]->stamp()); });
        here.world.run_for(10ms);
    }
    here[1]->open<names>("basket").remove();
    here[1]->open<tally>("hits").remove();
    here[1]->open<price_list>("prices").update(
        [&](auto& map, auto& self) { return map.remove(self, "old", here[1]->stamp()); });
    here.exceed_bound(1);
    here.world.run_for(100s);
    BOOST_TEST_REQUIRE(here[1]->status().objects == 0U);
    BOOST_TEST(here.gc(3).unsent_deltas == 3U);
}

void expect_exact_handover(cluster& here) {
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    BOOST_TEST(here.gc(3).reloads == 1U);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here[id]->open<names>("basket")->size() == 300U);
        BOOST_TEST(here[id]->open<tally>("hits")->value() == 300);
        BOOST_TEST(here[id]->open<price_list>("prices")->size() == 1U);
        BOOST_TEST(here[id]->status().delta.stale_handovers == 0U);
        BOOST_TEST(here.gc(id).unsent_deltas == 0U);
    }
}

/// Adds 100 names to the basket, in more batches than a small log holds.
void fill_basket(cluster& here, node_id id, const std::string& prefix) {
    for (int index = 0; index < 100; ++index) {
        add(here[id], "basket", prefix + std::to_string(index) + std::string(300, 'x'));
        here.world.run_for(10ms);
    }
}

/// Five nodes, of which 1 to 3 have excluded 4 and 5. These two still reach each other.
struct divided_cluster : cluster {
    divided_cluster() : cluster(5, with_small_log) {
        // A node can only be stale if it shares some history with the others.
        count(at(1), 1);
        world.run_for(1s);
        for (const node_id id : {1, 2, 3}) {
            world.cut(machine(id), machine(4));
            world.cut(machine(id), machine(5));
        }
        exceed_bound(1);
        BOOST_TEST_REQUIRE(gc(1).excluded == (ids{4, 5}));
    }

    void bring_back(node_id returning) {
        for (const node_id id : {1, 2, 3}) {
            world.heal(machine(id), machine(returning));
        }
        world.run_for(20s);
    }

    /// Node 4 returns with the earlier writes of node 5, which are then removed. Node 5 returns with 100 more.
    void return_separately() {
        fill_basket(*this, 5, "shared");
        world.run_for(1s);
        world.cut(machine(4), machine(5));
        world.run_for(20s);
        fill_basket(*this, 5, "alone");
        bring_back(4);
        BOOST_TEST_REQUIRE(at(1)->open<names>("basket")->size() >= 100U);
        at(1)->open<names>("basket").remove();
        world.run_for(30s);
        bring_back(5);
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(lone_start_deletes_renewed_keys) {
    for (const bool is_alone : {true, false}) {
        cluster here(3, with_disk);
        store(here[2], "session", 10, 15s);
        here.world.run_for(2s);
        here.world.kill(here.machine(1));
        here.world.kill(here.machine(2));
        BOOST_TEST(here[3]->open<page>("session").expire_after(1h));
        here.world.run_for(20s);
        here.world.kill(here.machine(3));
        // Node 1 is the one that removes expired objects. Even together with node 2, it lacks the renewal.
        here.world.start(here.machine(1));
        if (!is_alone) {
            here.world.start(here.machine(2));
        }
        here.world.run_for(40s);
        BOOST_TEST(here[1]->open<page>("session")->size() == 0U);
        here.world.start(here.machine(2));
        here.world.start(here.machine(3));
        here.world.run_for(20s);
        for (const node_id id : {1, 2, 3}) {
            BOOST_TEST(here[id]->open<page>("session")->size() == 1U);
        }
    }
}

BOOST_AUTO_TEST_CASE(expiry_waits_for_a_named_peer_that_may_have_joined_during_the_downtime) {
    cluster here(2, [](node_options& options) {
        options.peers.push_back("10.0.0.3:7000");
        options.life.starts_leniently = true;
        if (options.id == 1) {
            with_disk(options);
        }
    });
    here.world.run_for(12s);
    store(here[1], "session", 10, 30s);
    here.world.run_for(2s);
    here.world.kill(here.machine(1));
    here.add_peer(with_disk);
    here.world.run_for(12s);
    BOOST_TEST(here[3]->open<page>("session").expire_after(1h));
    here.world.run_for(20s);
    // Node 2 has no disk, so it forgets both the renewal and node 3.
    here.world.kill(here.machine(2));
    here.world.kill(here.machine(3));
    here.world.start(here.machine(1));
    here.world.start(here.machine(2));
    here.world.run_for(40s);
    here.world.start(here.machine(3));
    here.world.run_for(20s);
    BOOST_TEST(here[1]->open<page>("session")->size() == 1U);
    BOOST_TEST(here[1]->admin().stable_time() > 0U);
}

BOOST_AUTO_TEST_CASE(an_address_that_never_answers_delays_expiry_only_within_the_bound) {
    cluster here(2, [](node_options& options) {
        options.peers.push_back("10.0.0.3:7000");
        options.life.starts_leniently = true;
        with_disk(options);
    });
    here.world.run_for(15s);
    here.world.kill(here.machine(1));
    here.world.start(here.machine(1));
    here.world.run_for(15s);
    here.exceed_bound(2);
    BOOST_TEST(here[1].has_said("expected 2 other nodes, found 1"));
    BOOST_TEST(here[2]->status().objects == 0U);
}

BOOST_AUTO_TEST_CASE(above_the_bound_a_majority_goes_on_although_its_clocks_disagree) {
    for (const std::chrono::seconds error : {3600s, 10s, -3600s}) {
        cluster here(3, with_disk);
        store(here[1], "session", 10, 30min);
        here.world.run_for(3s);
        for (const node_id id : {1, 2, 3}) {
            here.world.kill(here.machine(id));
        }
        here.world.run_for(20s);
        here.world.jump_clock(here.machine(2), error);
        here.world.start(here.machine(1));
        here.world.start(here.machine(2));
        here.world.run_for(30s);
        BOOST_TEST(here[1]->admin().is_time_provisional());
        here.exceed_bound(1);
        BOOST_TEST(here.gc(1).excluded == ids{3});
        BOOST_TEST(here[1]->status().objects == 1U);
        here.world.start(here.machine(3));
        here.world.run_for(30s);
        for (const node_id id : {1, 2, 3}) {
            BOOST_TEST(here[id]->open<page>("session")->size() == 1U);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_failed_disk_pins_removals_only_within_the_bound) {
    cluster here(3, with_disk);
    add(here[3], "basket", "old");
    add(here[3], "kept", "tea");
    here.world.run_for(3s);
    here.world.change_disk(here.machine(3), {.write_error_rate = 1'000'000});
    here[1]->open<names>("basket").remove();
    here.world.run_for(30s);
    BOOST_TEST(here.gc(1).removed_objects == 1U);
    for (std::size_t index = 0; index < bound / 200; ++index) {
        store(here[1], std::to_string(index) + std::string(200, 'k'), 1, 1s);
    }
    here.world.run_for(60s);
    BOOST_TEST(here.gc(1).removed_objects == 0U);

    here.world.kill(here.machine(3));
    here.world.change_disk(here.machine(3), {});
    here.world.start(here.machine(3));
    here.world.run_for(60s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here[id]->open<names>("basket")->size() == 0U);
        BOOST_TEST(here[id]->open<names>("kept")->size() == 1U);
    }
}

BOOST_AUTO_TEST_CASE(cache_with_peer_down) {
    for (const node_id down : {1, 3}) {
        cluster here(3, [&](node_options& options) { options.members = down == 1 ? ids{1, 2, 3} : ids{}; });
        here.world.kill(here.machine(down));
        for (int second = 0; second < 100; ++second) {
            store(here[2], std::to_string(second), bound / 10, 2s);
            here.world.run_for(1s);
            BOOST_TEST_REQUIRE(here[2]->status().objects < 25U);
        }
        BOOST_TEST(here.gc(2).excluded == ids{down});
        BOOST_TEST(here[2].has_said("a majority goes on without node " + std::to_string(down)));
        BOOST_TEST(here[2]->admin().acknowledged(here[2]->mark(), consistency_level::all).value.missing ==
                   ids{down});
        here.world.start(here.machine(down));
        here.world.run_for(5s);
        BOOST_TEST(here.gc(2).excluded.empty());
    }
}

BOOST_AUTO_TEST_CASE(below_the_bound_an_absent_member_is_awaited_and_named) {
    cluster here(3);
    store(here[1], "session", bound / 2, 10s);
    here.world.run_for(1s);
    here.world.isolate(here.machine(3));
    BOOST_TEST(here[3]->open<page>("session").persist());
    here.world.run_for(200s);
    BOOST_TEST(here.gc(1).absent == ids{3});
    BOOST_TEST(here.gc(1).blocked_by == 3U);
    BOOST_TEST(here.gc(1).pinned_bytes > bound / 2);
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    BOOST_TEST(here[1]->open<page>("session")->size() == 1U);
}

BOOST_AUTO_TEST_CASE(removal_records_inside_an_object_count_as_pinned) {
    cluster here(3);
    here.world.kill(here.machine(3));
    for (int index = 0; index < 200; ++index) {
        here[1]->open<price_list>("prices").update([&](auto& map, auto& self) {
            return map.remove(self, std::to_string(index) + std::string(1000, 'x'), here[1]->stamp());
        });
    }
    here.world.run_for(70s);
    BOOST_TEST(here.gc(1).excluded == ids{3});
}

BOOST_AUTO_TEST_CASE(a_program_that_is_short_of_memory_lowers_the_bound) {
    cluster here(3, [](node_options& options) {
        options.memory_max = 16UL << 20;
        options.gc.pinned_bytes_max = 0;
    });
    here.world.kill(here.machine(3));
    store(here[1], "page", 1UL << 20, 1s);
    here.world.run_for(20s);
    BOOST_TEST(here.gc(1).excluded.empty());
    unstable::set_memory_gauge(*here[1], [] { return 13UL << 20; });
    here.world.run_for(3s);
    BOOST_TEST(here.gc(1).excluded == ids{3});
}

BOOST_AUTO_TEST_CASE(a_member_that_may_be_restarting_is_excluded_only_if_memory_is_nearly_full) {
    cluster here(3, [](node_options& options) {
        options.memory_max = 16UL << 20;
        options.tuning.gc.absence_min = 60s;
    });
    unstable::set_memory_gauge(*here[1], [] { return 13UL << 20; });
    here.world.kill(here.machine(3));
    store(here[1], "page", 1UL << 20, 1s);
    here.world.run_for(20s);
    BOOST_TEST(here.gc(1).excluded.empty());
    unstable::set_memory_gauge(*here[1], [] { return 15UL << 20; });
    here.world.run_for(3s);
    BOOST_TEST(here.gc(1).excluded == ids{3});
}

BOOST_AUTO_TEST_CASE(a_member_that_another_node_reaches_is_not_excluded) {
    cluster here(5);
    here.world.kill(here.machine(5));
    for (const node_id id : {1, 2}) {
        here.world.cut(here.machine(id), here.machine(4));
    }
    here.exceed_bound(1);
    here.world.run_for(30s);
    BOOST_TEST(here.gc(1).excluded == ids{5});
    BOOST_TEST(!here[1].has_said("goes on without node 4"));
}

BOOST_AUTO_TEST_CASE(a_minority_refuses_writes_and_names_the_absent_members) {
    cluster here(5);
    here.world.kill(here.machine(4));
    here.world.kill(here.machine(5));
    here.exceed_bound(1);
    BOOST_TEST(here.gc(1).excluded == (ids{4, 5}));
    // Nodes 1 and 2 are a majority of the remaining three, but the excluded members still count.
    here.world.kill(here.machine(3));
    here.exceed_bound(1);
    BOOST_TEST(here.gc(1).excluded == (ids{4, 5}));
    BOOST_TEST(refusal_of(here[1]).find("absence of node 3") != std::string::npos);
    here.world.start(here.machine(5));
    here.world.run_for(30s);
    BOOST_TEST(here.gc(1).excluded == (ids{3, 4}));
    BOOST_TEST(refusal_of(here[1]) == "");
}

BOOST_AUTO_TEST_CASE(the_isolated_centre_of_a_star_is_no_majority) {
    cluster here(3, [](node_options& options) { options.peers = {"10.0.0.1:7000"}; });
    here.world.isolate(here.machine(1));
    here.exceed_bound(1);
    BOOST_TEST(refusal_of(here[1]).find("absence of nodes 2, 3") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(nodes_that_only_passed_through_do_not_count) {
    for (const std::uint64_t size : {2, 3}) {
        cluster here(size);
        while (here.nodes().size() < 6) {
            const test_node& visitor = here.add_peer();
            here.world.run_for(2s);
            here.world.kill(visitor.machine());
        }
        here.world.kill(here.machine(3));
        here.exceed_bound(1);
        BOOST_TEST(here.gc(1).excluded == (ids{3, 4, 5, 6}));
        BOOST_TEST(here[1]->status().objects == 0U);
    }
}

BOOST_AUTO_TEST_CASE(refusing_writes_keeps_the_renewals_of_an_absent_member) {
    cluster here(3, [](node_options& options) { options.gc.on_absence = absence_policy::refuse_writes; });
    store(here[1], "session", 10, 10s);
    here.world.run_for(1s);
    here.world.isolate(here.machine(3));
    BOOST_TEST(here[3]->open<page>("session").persist());
    here.exceed_bound(1);
    BOOST_TEST(refusal_of(here[2]).find("absence of node 3") != std::string::npos);
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    BOOST_TEST(refusal_of(here[2]) == "");
    BOOST_TEST(here[2]->open<page>("session")->size() == 1U);
}

BOOST_AUTO_TEST_CASE(an_excluded_member_hands_over_only_what_the_others_never_joined) {
    cluster here(3, with_small_log);
    overflow_log_while_excluded(here);
    expect_exact_handover(here);
}

BOOST_AUTO_TEST_CASE(unsent_changes_survive_a_restart) {
    // The restart replays the whole journal, or reads a snapshot from the middle or from the end of the writes.
    for (const std::uint64_t snapshot_after : {1UL << 30, 65'536UL, 4096UL}) {
        cluster here(3, [&](node_options& options) {
            with_small_log(options);
            with_disk(options);
            options.tuning.durability.snapshot_after_bytes = snapshot_after;
        });
        for (int index = 0; index < 100; ++index) {
            count(here[3], 1000);
            here.world.run_for(10ms);
        }
        overflow_log_while_excluded(here);
        here.world.lose_power(here.machine(3));
        here.world.run_for(1s);
        here.world.start(here.machine(3));
        here.world.run_for(15s);
        expect_exact_handover(here);
    }
}

BOOST_AUTO_TEST_CASE(unsent_changes_are_dropped_once_the_others_have_them) {
    cluster here(3, with_small_log);
    here.world.isolate(here.machine(3));
    for (int index = 0; index < 200; ++index) {
        add(here[3], std::to_string(index), "tea");
        add(here[1], std::to_string(index), "tea");
        here.world.run_for(10ms);
    }
    BOOST_TEST(here.gc(3).unsent_deltas > 0U);
    BOOST_TEST(here.gc(1).unsent_deltas == 0U);
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    BOOST_TEST(here.gc(3).unsent_deltas == 0U);
}

BOOST_AUTO_TEST_CASE(a_replay_drops_the_unsent_changes_of_an_earlier_absence) {
    cluster here(3, [](node_options& options) {
        with_small_log(options);
        with_disk(options);
        options.tuning.durability.snapshot_after_bytes = 1UL << 30;
    });
    here.world.isolate(here.machine(3));
    fill_basket(here, 3, "earlier");
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    here[3]->open<names>("basket").remove();
    overflow_log_while_excluded(here);
    here.world.lose_power(here.machine(3));
    here.world.run_for(1s);
    here.world.start(here.machine(3));
    here.world.run_for(15s);
    expect_exact_handover(here);
}

BOOST_AUTO_TEST_CASE(changes_that_another_node_of_the_minority_has_handed_over_are_not_repeated) {
    divided_cluster here;
    here.return_separately();
    BOOST_TEST(here[1]->open<names>("basket")->size() == 100U);
    BOOST_TEST(here[5]->status().delta.stale_handovers == 0U);
}

BOOST_AUTO_TEST_CASE(joined_deltas_that_overlap_the_state_of_the_others_cause_a_warning) {
    divided_cluster here;
    // Each lost link ends an interval, until their number reaches its limit.
    for (int round = 0; round < 9; ++round) {
        fill_basket(here, 5, "round");
        here.world.cut(here.machine(4), here.machine(5));
        here.world.run_for(15s);
        here.world.heal(here.machine(4), here.machine(5));
        here.world.run_for(15s);
    }
    here.return_separately();
    BOOST_TEST(here[5].has_said("already has a part"));
    BOOST_TEST(here[5]->status().delta.stale_handovers > 0U);
    BOOST_TEST(here[1]->open<names>("basket")->size() >= 100U);
}

BOOST_AUTO_TEST_CASE(changes_that_came_in_a_transfer_are_handed_over_as_whole_objects) {
    divided_cluster here;
    here.world.cut(here.machine(4), here.machine(5));
    here.world.run_for(20s);
    fill_basket(here, 5, "alone");
    here.world.heal(here.machine(4), here.machine(5));
    here.world.run_for(20s);
    here.world.kill(here.machine(5));
    here.bring_back(4);
    BOOST_TEST(here[4].has_said("hands over whole objects"));
    for (const node_id id : {1, 2, 3, 4}) {
        BOOST_TEST(here[id]->open<names>("basket")->size() == 100U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
