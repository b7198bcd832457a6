// Nodes forget removed objects and former incarnations, but only when no member can bring them back any more.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/sequence.hpp>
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

BOOST_AUTO_TEST_SUITE(gc_test)

namespace {

using namespace std::chrono_literals;
using names = crdt::or_set<std::string>;
using tally = crdt::resettable_counter;
using timed_tally = crdt::expiring<tally>;
using price_list = crdt::lww_map<std::string, int>;
using item_list = crdt::sequence<char>;

void add(const test_node& peer, const std::string& key, const std::string& name = "tea") {
    peer->open<names>(key).update([&](auto set) { set.add(name); });
}

void count(const test_node& peer, std::int64_t amount = 1) {
    peer->open<tally>("hits").update([&](auto counter) { counter.increment(amount); });
}

[[nodiscard]] std::int64_t counted(const test_node& peer) {
    return peer->open<tally>("hits")->value();
}

/// Returns the number of entries in the counter. A fold leaves two: its sum, and the share that anchors it.
[[nodiscard]] std::size_t shares(const test_node& peer) {
    return peer->open<tally>("hits")->live().count();
}

/// Three nodes that dial each other, and have finished loading.
struct trio : test_cluster {
    explicit trio(void (*adjust)(node_options&) = [](node_options&) {}) {
        for (test_node& each : add_mesh(3)) {
            adjust(each.options);
            each.types.add<tally>("tally");
            each.types.add<timed_tally>("timed tally");
            each.types.add<price_list>("price list");
            each.types.add<item_list>("item list");
        }
        world.run_for(1s);
    }

    void restart_and_load(node_id id) {
        restart_at_once(at(id));
        world.run_for(4s);
    }

    /// Isolates node 3.
    void send_away() {
        world.run_for(1s);
        world.isolate(at(3).machine());
        world.run_for(7s);
    }

    void let_return() {
        world.run_for(5s);
        world.rejoin(at(3).machine());
        world.run_for(15s);
    }

    [[nodiscard]] bool all_have(std::size_t objects) const {
        return std::ranges::all_of(nodes(),
                                   [&](const test_node& each) { return each->status().objects == objects; });
    }
};

/// The node keeps no tombstones for absent members.
void without_room(node_options& options) {
    options.gc.pinned_bytes_max = 1;
}

void with_disk(node_options& options) {
    options.directory = "/";
    options.tuning.durability.journal.segment_bytes = 16'384;
    options.tuning.durability.snapshot_after_bytes = 4096;
}

/// Node 3 removes two objects of node 1, and is then isolated. Node 1 loses power, so only node 3 keeps the batches
/// that added the objects. The other nodes get only the removals.
void leave_additions_with_absent_remover(trio& here) {
    here.world.clog(here[1].machine(), here[2].machine());
    add(here[1], "basket");
    count(here[1], 5);
    here.world.run_for(5ms);
    BOOST_TEST(here[3]->open<names>("basket").remove());
    BOOST_TEST(here[3]->open<tally>("hits").remove());
    here.world.run_for(5ms);
    here.world.isolate(here[3].machine());
    here.world.lose_power(here[1].machine());
    here.world.run_for(10s);
    here.world.unclog(here[1].machine(), here[2].machine());
    here.restart_and_load(1);
    BOOST_TEST_REQUIRE(here[2]->status().has.size() == 1U);
    here.world.run_for(10s);
    BOOST_TEST_REQUIRE(here[2]->status().gc.removed_objects == 2U);
}

/// Node 1 adds the objects "0" to "19", each in a batch of its own.
void add_large_objects(trio& here) {
    for (int i = 0; i < 20; ++i) {
        add(here[1], std::to_string(i), std::string(30'000, 'x'));
        here.world.run_for(10ms);
    }
}

/// Node 3 is isolated in the middle of a state transfer, so it has objects without their batches.
void interrupt_transfer(trio& here) {
    here.world.kill(here[3].machine());
    add_large_objects(here);
    here.world.start(here[3].machine());
    here.await([&] { return here[3].is_running() && here[3]->status().objects > 0; }, 1s);
    here.world.isolate(here[3].machine());
    here.world.run_for(7s);
    BOOST_TEST_REQUIRE(here[3]->status().has.empty());
}

/// Node 1 is isolated while it sends the other nodes their first objects. They then
/// remove the objects "0" and "hits", although only node 1 has the batches that added them.
void remove_objects_of_absent_batches(trio& here) {
    here.world.kill(here[2].machine());
    count(here[1], 5);
    here.world.kill(here[3].machine());
    add_large_objects(here);
    here.world.start(here[3].machine());
    here.await([&] { return here[3].is_running() && here[3]->status().objects > 1; }, 1s);
    here.world.isolate(here[1].machine());
    here.world.start(here[2].machine());
    here.world.run_for(60s);
    // The node that took the transfer is not the only one that must know of the missing batches.
    here.restart_and_load(3);
    BOOST_TEST_REQUIRE(here[2]->open<names>("0").remove());
    BOOST_TEST_REQUIRE(here[2]->open<tally>("hits").remove());
    here.world.run_for(20s);
}

void with_slow_transfers(node_options& options) {
    without_room(options);
    options.tuning.delta.buffer_batches_max = 2;
    options.tuning.delta.transfer_window_bytes = 1;
    // The nodes open with the part of a transfer that they have received.
    options.life.starts_leniently = true;
}

} // namespace

BOOST_AUTO_TEST_CASE(trap_gone_members_cost_nothing) {
    trio here([](node_options& options) { options.tuning.gc.search_interval = 1s; });
    for (int life = 0; life < 10; ++life) {
        count(here[1]);
        add(here[1], "kept");
        add(here[1], "gone " + std::to_string(life));
        BOOST_TEST(here[1]->open<names>("gone " + std::to_string(life)).remove());
        here.world.run_for(100ms);
        here.restart_and_load(1);
    }
    BOOST_TEST(here.all_have(2));
    for (const test_node& each : here.nodes()) {
        BOOST_TEST(counted(each) == 10);
        BOOST_TEST(shares(each) == 2U);
        BOOST_TEST(each->open<names>("kept")->context().slot_count() == 1U);
    }
}

/// While there is room, a removal is not forgotten before a member has it, however long that member is unreachable.
BOOST_AUTO_TEST_CASE(trap_timed_tombstone_gc) {
    trio here;
    add(here[1], "basket");
    here.world.run_for(1s);
    here.world.isolate(here[3].machine());
    here[1]->open<names>("basket").remove();
    here.world.run_for(10min);
    const gc_status blocked = here[1]->status().gc;
    BOOST_TEST(blocked.blocked_by == 3U);
    BOOST_TEST(blocked.removed_objects == 1U);
    BOOST_TEST(blocked.pinned_bytes > 100U);
    BOOST_TEST(blocked.watermark.empty());
    here.let_return();
    BOOST_TEST(here.all_have(0));
    BOOST_TEST(here[1]->status().gc.blocked_by == 0U);
}

BOOST_AUTO_TEST_CASE(a_counter_that_changes_all_the_time_is_folded_too) {
    trio here;
    for (int life = 0; life < 3; ++life) {
        count(here[1]);
        here.world.run_for(100ms);
        here.restart_at_once(here[1]);
        for (int step = 0; step < 5000; ++step) {
            count(here[2]);
            here.world.run_for(200us);
        }
    }
    BOOST_TEST(counted(here[2]) == 15'003);
    BOOST_TEST(shares(here[2]) == 3U);
}

/// Node 3 returns after the others have forgotten some removals. Its new writes survive; the removed data stays gone.
BOOST_AUTO_TEST_CASE(trap_collected_below_vector) {
    trio here(without_room);
    add(here[3], "basket", "old");
    count(here[3], 5);
    here.send_away();
    here[1]->open<names>("basket").remove();
    here[1]->open<tally>("hits").remove();
    add(here[3], "basket", "new");
    count(here[3], 2);
    here.world.run_for(2s);
    // The counter keeps a floor for its absent writer.
    BOOST_TEST(here[2]->status().objects == 1U);
    const crdt::replica_id before = here[3]->self();
    here.let_return();
    for (const test_node& each : here.nodes()) {
        BOOST_TEST(each->open<names>("basket")->size() == 1U);
        BOOST_TEST(each->open<names>("basket")->contains("new"));
        BOOST_TEST(counted(each) == 2);
    }
    BOOST_TEST((here[3]->self() == before && !here[3]->is_loading()));
}

BOOST_AUTO_TEST_CASE(a_removal_that_arrived_before_the_addition_still_applies_after_the_remover_returns) {
    for (const bool forgets_other : {false, true}) {
        trio here(without_room);
        leave_additions_with_absent_remover(here);
        if (forgets_other) {
            add(here[1], "other");
            here[1]->open<names>("other").remove();
        }
        here.let_return();
        BOOST_TEST(here.all_have(0));
    }
}

BOOST_AUTO_TEST_CASE(such_a_removal_applies_at_a_peer_that_is_still_loading) {
    trio here([](node_options& options) { options.tuning.loading.links_max_beside_open = 10s; });
    leave_additions_with_absent_remover(here);
    here.restart_and_load(1);
    BOOST_TEST(here[1]->is_loading());
    here.world.rejoin(here[3].machine());
    here.world.cut(here[2].machine(), here[3].machine());
    here.world.run_for(15s);
    BOOST_TEST(here.all_have(0));
}

BOOST_AUTO_TEST_CASE(a_node_whose_batches_were_evicted_brings_only_its_own_data) {
    trio here([](node_options& options) {
        without_room(options);
        options.tuning.delta.buffer_batches_max = 2;
    });
    add(here[1], "basket", "old");
    add(here[1], "untouched");
    here.send_away();
    here[1]->open<names>("basket").remove();
    here[1]->open<names>("untouched").remove();
    for (int i = 0; i < 10; ++i) {
        add(here[3], "basket", std::to_string(i));
        here.world.run_for(100ms);
    }
    here.let_return();
    BOOST_TEST(here.all_have(1));
    BOOST_TEST(here[2]->open<names>("basket")->size() == 10U);
    BOOST_TEST(here[3]->open<names>("basket")->size() == 10U);
}

BOOST_AUTO_TEST_CASE(a_returning_node_does_not_publish_removed_objects_of_an_interrupted_transfer) {
    for (const bool is_stopping : {false, true}) {
        BOOST_TEST_CONTEXT("is_stopping: " << is_stopping) {
            trio here(with_slow_transfers);
            interrupt_transfer(here);
            for (int i = 0; i < 20; ++i) {
                here[1]->open<names>(std::to_string(i)).remove();
            }
            here.world.run_for(is_stopping ? 5s : 40s);
            BOOST_TEST_REQUIRE(here[2]->status().objects == 0U);
            here.world.after(1ms, [&] { here.world.rejoin(here[3].machine()); });
            if (is_stopping) {
                here.world.stop(here[3].machine());
            }
            here.world.run_for(15s);
            BOOST_TEST(here[2]->status().objects == 0U);
            BOOST_TEST(!here[3].has_said("no linked peer has"));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_stopping_node_waits_for_a_peer_to_publish_the_objects_of_an_interrupted_transfer) {
    trio here(with_slow_transfers);
    interrupt_transfer(here);
    const std::size_t only_here = here[3]->status().objects;
    here.world.kill(here[2].machine());
    here.restart_and_load(1);
    here.world.after(1ms, [&] { here.world.rejoin(here[3].machine()); });
    here.world.stop(here[3].machine());
    here.world.run_for(10s);
    BOOST_TEST(here[1]->status().objects == only_here);
    BOOST_TEST(!here[3].has_said("no linked peer has"));
}

/// The returning node has received the batches from their author, and is the only one that still has them.
BOOST_AUTO_TEST_CASE(a_returning_node_restores_only_the_objects_that_an_interrupted_transfer_had_missed) {
    trio here([](node_options& options) {
        without_room(options);
        if (options.id == 1) {
            with_slow_transfers(options);
        }
    });
    here.world.kill(here[2].machine());
    add_large_objects(here);
    here.send_away();
    here.world.start(here[2].machine());
    here.await([&] { return here[2].is_running() && here[2]->status().objects > 0; }, 1s);
    here.restart_and_load(1);
    here.world.run_for(40s);
    const std::size_t arrived = here[1]->status().objects;
    BOOST_TEST_REQUIRE((arrived > 0U && arrived < 20U));
    for (int i = 0; i < 20; ++i) {
        here[1]->open<names>(std::to_string(i)).remove();
    }
    here.world.run_for(5s);
    here.let_return();
    BOOST_TEST(here.all_have(20 - arrived));
}

BOOST_AUTO_TEST_CASE(
    a_returning_node_does_not_restore_removed_objects_that_had_arrived_without_their_batches) {
    trio here(with_slow_transfers);
    remove_objects_of_absent_batches(here);
    here.world.rejoin(here[1].machine());
    here.world.run_for(20s);
    for (const test_node& each : here.nodes()) {
        BOOST_TEST(each->status().objects == 19U);
        BOOST_TEST(each->status().gc.removed_objects == 0U);
        BOOST_TEST(each->open<names>("0")->size() == 0U);
        BOOST_TEST(counted(each) == 0);
    }
}

BOOST_AUTO_TEST_CASE(missing_batches_pin_only_their_objects_and_only_until_the_absent_node_is_dismissed) {
    trio here(with_slow_transfers);
    remove_objects_of_absent_batches(here);
    add(here[2], "basket");
    BOOST_TEST(here[2]->open<names>("basket").remove());
    here.world.run_for(5s);
    BOOST_TEST(here[3]->status().gc.removed_objects == 2U);
    BOOST_TEST(here.forget(here[2], 1, departure::with_loss, removal_mode::forced).is_ok());
    here.world.run_for(40s);
    BOOST_TEST(here[3]->status().gc.removed_objects == 0U);
    BOOST_TEST(here[3]->status().gc.blocked_by == 0U);
}

BOOST_AUTO_TEST_CASE(a_watermark_outlasts_a_restart_of_all_nodes) {
    trio here([](node_options& options) {
        with_disk(options);
        without_room(options);
    });
    add(here[1], "basket");
    here.send_away();
    here[1]->open<names>("basket").remove();
    here.world.run_for(3s);
    // These changes cause snapshots, which no longer contain the removal.
    for (int i = 0; i < 400; ++i) {
        add(here[1], "other", std::string(100, 'x'));
        here.world.run_for(20ms);
    }
    for (const node_id id : {1, 2, 3}) {
        here.world.lose_power(here[id].machine());
    }
    for (const node_id id : {1, 2, 3}) {
        here.world.start(here[id].machine());
    }
    here.let_return();
    BOOST_TEST(here.all_have(1));
    here.restart_and_load(3);
    BOOST_TEST(here.all_have(1));
}

/// A removal is not forgotten until every member has it on disk; an acknowledgement from memory is not enough.
BOOST_AUTO_TEST_CASE(trap_stability_from_volatile_ack) {
    trio here(with_disk);
    add(here[1], "basket");
    here.world.run_for(2s);
    here.world.stall_disk(here[3].machine(), 4s);
    here[1]->open<names>("basket").remove();
    here.world.run_for(3s);
    BOOST_TEST(here[1]->status().gc.blocked_by == 3U);
    here.world.run_for(3s);
    BOOST_TEST(here.all_have(0));
}

BOOST_AUTO_TEST_CASE(folds_wait_for_a_member_that_may_return_with_a_removal) {
    for (const bool is_removed : {false, true}) {
        trio here;
        count(here[1]);
        here.send_away();
        for (int life = 0; life < 3; ++life) {
            here.restart_and_load(1);
            count(here[1]);
            here.world.run_for(100ms);
        }
        here.restart_and_load(1);
        BOOST_TEST(shares(here[2]) == 4U);
        BOOST_TEST(here[1]->status().gc.fold_blocked_by == 3U);
        if (is_removed) {
            BOOST_TEST(here.forget(here[1], 3, departure::with_loss, removal_mode::forced).is_ok());
        } else {
            here[3]->open<tally>("hits").remove();
            here.let_return();
        }
        here.world.run_for(5s);
        BOOST_TEST(shares(here[2]) == 2U);
        BOOST_TEST(counted(here[2]) == (is_removed ? 4 : 3));
    }
}

BOOST_AUTO_TEST_CASE(a_fenced_process_is_refused_once_its_share_was_folded) {
    trio here;
    count(here[3], 1);
    here.world.run_for(100ms);
    here.restart_and_load(3);
    count(here[3], 10);
    here.world.run_for(100ms);
    here.world.isolate(here[3].machine());
    count(here[3], 100);
    test_node& successor = here.add(here.options(3, {"10.0.0.1:7000", "10.0.0.2:7000"}));
    successor.types = here[3].types;
    here.world.run_for(10s);
    BOOST_TEST(shares(here[1]) == 2U);
    here.let_return();
    BOOST_TEST(counted(successor) == 11);
    BOOST_TEST(!successor->admin().is_fenced());
    // The old process of node 3 was superseded and gets no more changes, so it must not take writes.
    BOOST_CHECK_THROW(count(here[3]), std::system_error);
    add(here[1], "basket");
    here[1]->open<names>("basket").remove();
    here.world.run_for(3s);
    BOOST_TEST(here[1]->status().objects == 1U);
}

BOOST_AUTO_TEST_CASE(a_standalone_node_joins_after_both_sides_have_forgotten_removals) {
    trio here;
    add(here[1], "gone");
    here[1]->open<names>("gone").remove();
    test_node& alone = here.add(here.options(4));
    alone.types = here[1].types;
    here.world.run_for(4s);
    add(alone, "kept");
    add(alone, "gone too");
    alone->open<names>("gone too").remove();
    here.world.run_for(2s);
    BOOST_TEST(alone->status().objects == 1U);
    here.world.after(0s, [&] { alone.machine().here().post([&] { alone->admin().dial("10.0.0.1:7000"); }); });
    here.world.run_for(10s);
    BOOST_TEST(here.all_have(1));
}

BOOST_AUTO_TEST_CASE(an_object_is_hidden_at_its_deadline_and_forgotten_later) {
    trio here;
    auto visits = here[2]->open<timed_tally>("visits");
    std::vector<std::int64_t> seen;
    const subscription watching = visits.on_change([&](const tally& all) { seen.push_back(all.value()); });
    BOOST_TEST(!visits.expire_after(1s));
    visits.update([](auto counter) { counter.increment(3); });
    BOOST_TEST(visits.expire_after(1s));
    here.world.run_for(990ms);
    BOOST_TEST(here[3]->open<timed_tally>("visits")->value() == 3);
    BOOST_TEST((here[3]->open<timed_tally>("visits").deadline() == visits.deadline()));
    here.world.run_for(20ms);
    BOOST_TEST(here[3]->open<timed_tally>("visits")->value() == 0);
    BOOST_TEST((!visits.persist() && !visits.remove() && !visits.deadline()));
    here.world.run_for(30s);
    BOOST_TEST(here.all_have(0));
    seen.erase(std::ranges::unique(seen).begin(), seen.end());
    BOOST_TEST(seen == (std::vector<std::int64_t>{3, 0}), boost::test_tools::per_element());
    visits.update([](auto counter) { counter.increment(); });
    BOOST_TEST(visits->value() == 1);
}

BOOST_AUTO_TEST_CASE(a_deadline_that_was_extended_on_an_absent_member_still_holds) {
    trio here;
    here[1]->open<timed_tally>("visits").update([](auto counter) { counter.increment(3); });
    here[1]->open<timed_tally>("visits").expire_after(2s);
    here.world.run_for(1s);
    here.world.isolate(here[3].machine());
    BOOST_TEST(here[3]->open<timed_tally>("visits").persist());
    here.world.run_for(1min);
    here.let_return();
    BOOST_TEST(here[1]->open<timed_tally>("visits")->value() == 3);
}

BOOST_AUTO_TEST_CASE(a_map_whose_last_key_was_removed_is_forgotten) {
    trio here;
    auto prices = here[1]->open<price_list>("prices");
    prices.update([&](price_list& all, const auto& self) {
        return all.put(self, "tea", 3, unstable::objects(*here[1]).stamp());
    });
    prices.update([&](price_list& all, const auto& self) {
        return all.remove(self, "tea", unstable::objects(*here[1]).stamp());
    });
    here.world.run_for(70s);
    BOOST_TEST(here.all_have(0));
}

BOOST_AUTO_TEST_CASE(short_list_grows_for_ever) {
    trio here;
    auto newest = here[1]->open<item_list>("newest");
    for (int item = 0; item < 5000; ++item) {
        newest.update([&](auto all) {
            all.insert(0, static_cast<char>('a' + item % 26));
            if (item >= 100) {
                all.erase(100);
            }
        });
    }
    const std::string expected = newest->text();
    here.world.run_for(70s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here[id]->open<item_list>("newest")->text() == expected);
        BOOST_TEST(here[id]->open<item_list>("newest")->passage_count() == 101U);
    }
    BOOST_TEST(newest.remove());
    here.world.run_for(5s);
    BOOST_TEST(here.all_have(0));
}

BOOST_AUTO_TEST_CASE(a_busy_queue_is_collected_although_it_is_always_empty) {
    trio here([](node_options& options) { options.tuning.gc.search_interval = 20ms; });
    auto queue = here[1]->open<item_list>("queue");
    for (int item = 0; item < 2000; ++item) {
        queue.update([](auto all) {
            all.insert(0, 'x');
            all.erase(0);
        });
        here.world.run_for(100us);
    }
    BOOST_TEST(queue->passage_count() < 1000U);
}

BOOST_AUTO_TEST_CASE(an_insertion_of_an_absent_member_survives_the_removal_of_its_neighbour) {
    trio here([](node_options& options) { options.tuning.gc.search_interval = 2s; });
    here[1]->open<item_list>("list").update([](auto all) { all.insert(0, "ab"); });
    here.send_away();
    here[3]->open<item_list>("list").update([](auto all) { all.insert(2, "cd"); });
    here[1]->open<item_list>("list").update([](auto all) { all.erase(1); });
    here.world.run_for(5s);
    BOOST_TEST(here[2]->status().gc.blocked_by == 3U);
    std::string shown;
    const subscription watching =
        here[1]->open<item_list>("list").on_change([&](const item_list& all) { shown = all.text(); });
    here.let_return();
    BOOST_TEST(shown == "acd");
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here[id]->open<item_list>("list")->text() == "acd");
    }
}

BOOST_AUTO_TEST_CASE(a_forged_dot_in_one_object_does_not_exhaust_the_dots_of_others) {
    trio here;
    names forged;
    {
        crdt::dot_clock clock{.writer = here[1]->self(), .floor = crdt::detail::max_counter - 2};
        const crdt::dot_clock::scope forging(clock);
        static_cast<void>(forged.add(clock.writer, "tea"));
    }
    here[2]->open<names>("forged").update(
        [&](names& state, const crdt::replica_id&) { return state = forged; });
    here.world.run_for(1s);
    add(here[1], "forged", "rum");
    here.world.run_for(1s);
    BOOST_CHECK_NO_THROW(add(here[1], "basket"));
}

BOOST_AUTO_TEST_CASE(forgetting_metadata_inside_an_object_increments_the_rebuild_counter) {
    trio here;
    add(here[1], "basket", "tea");
    add(here[2], "basket", "rum");
    here.world.run_for(1s);
    here[1]->open<names>("basket").update([](auto set) { set.remove("rum"); });
    const std::uint64_t before = unstable::objects(*here[1]).table().rebuilds();
    here.world.run_for(70s);
    BOOST_TEST(here[1]->open<names>("basket")->context().count() == 1U);
    BOOST_TEST(unstable::objects(*here[1]).table().rebuilds() > before);
}

BOOST_AUTO_TEST_CASE(writes_reuse_no_dots_after_an_object_is_replaced_by_a_copy_without_its_history) {
    trio here([](node_options& options) { options.tuning.gc.is_enabled = false; });
    add(here[1], "basket", "old");
    count(here[1], 5);
    here[1]->open<names>("basket").remove();
    here[1]->open<tally>("hits").remove();
    here.world.run_for(1s);
    object_store& objects = unstable::objects(*here[1]);
    objects.restore(objects.types().at<names>().id(), "basket", crdt::encode(names()));
    objects.restore(objects.types().at<tally>().id(), "hits", crdt::encode(tally()));
    add(here[1], "basket", "new");
    count(here[1], 2);
    here.world.run_for(1s);
    BOOST_TEST(here[2]->open<names>("basket")->contains("new"));
    BOOST_TEST(counted(here[2]) == 2);
}

BOOST_AUTO_TEST_CASE(a_node_that_has_skipped_objects_keeps_others_from_forgetting) {
    trio here;
    add(here[1], "basket");
    unstable::objects(*here[3]).skip_type(unstable::objects(*here[3]).types().at<names>().id());
    here[1]->open<names>("basket").remove();
    here.world.run_for(5s);
    BOOST_TEST(here[1]->status().gc.blocked_by == 3U);
}

BOOST_AUTO_TEST_CASE(the_memory_limit_is_divided_among_the_buffers) {
    constexpr std::size_t limit = 64UL * 1024 * 1024;
    const trio here([](node_options& options) {
        with_disk(options);
        options.memory_max = limit;
    });
    const memory_status memory = here[1]->status().memory;
    BOOST_TEST(memory.batches.share == limit / 8);
    BOOST_TEST(memory.journal.share == limit / 8);
    BOOST_TEST(memory.batches.share + memory.journal.share + memory.gc.share + memory.objects_share == limit);
    node_options tiny = test_cluster::options(1);
    tiny.memory_max = 1000;
    BOOST_CHECK_THROW(tiny.validate(), std::system_error);
}

BOOST_AUTO_TEST_CASE(a_node_that_never_searches_for_tombstones_goes_on_working) {
    test_cluster cluster;
    test_node& only = cluster.add();
    only.options.tuning.gc.search_interval = net::nanoseconds::max();
    cluster.settle();
    only->open<crdt::or_set<std::string>>("basket").update([](auto set) { set.add("tea"); });
    cluster.world.run_for(10s);
    BOOST_TEST(only.is_running());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
