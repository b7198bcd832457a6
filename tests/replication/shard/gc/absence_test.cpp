// Expiry and forgetting wait for every member while there is room. A member that has missed them loses nothing.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/types.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../from_environment.hpp"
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
using tally = crdt::resettable_counter;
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

/// Returns the text of errc::memory_full if the node refuses a write; otherwise, an empty string.
[[nodiscard]] std::string refusal_of(const test_node& peer) {
    try {
        add(peer, "probe", "tea");
    } catch (const std::system_error& e) {
        BOOST_TEST((e.code() == errc::memory_full));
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
        added.types.add<map<std::string, counter>>("bills");
        added.types.add<value<std::string>>("value");
        added.types.add<set<std::string>>("default set");
        added.types.add<map<std::string, std::string>>("map");
        added.types.add<counter>("default counter");
        added.types.add<price_list>("price list");
        return added;
    }

    [[nodiscard]] gc_status gc(node_id id) const { return at(id)->status().gc; }

    /// Lets more than `bound` expire on a node, and waits for the reaction.
    void exceed_bound(node_id id) {
        store(at(id), "page", 2 * bound, 1s);
        world.run_for(30s);
    }

    /// Removes more objects than fit into `bound`, so that the nodes forget without their absent members.
    void force_collection(node_id id) {
        for (std::size_t index = 0; index < bound / 100; ++index) {
            absence_test::add(at(id), "filler " + std::to_string(index), "tea");
            BOOST_TEST_REQUIRE(at(id)->open<names>("filler " + std::to_string(index)).remove());
        }
        world.run_for(10s);
        BOOST_TEST_REQUIRE(gc(id).early_collections > 0U);
    }

    /// Makes a node's memory nearly full, and then writes to it for some seconds.
    void press(node_id id) {
        unstable::set_memory_gauge(*at(id), [] { return 15UL << 20; });
        for (int round = 0; round < 30; ++round) {
            absence_test::add(at(id), "probe", "tea");
            world.run_for(100ms);
        }
    }

    const std::size_t founders;
};

void with_disk(node_options& options) {
    options.directory = "/";
    options.tuning.durability.journal.segment_bytes = 65'536;
    options.tuning.durability.snapshot_after_bytes = 65'536;
}

void with_limit(node_options& options) {
    options.memory_max = 16UL << 20;
}

void with_small_log(node_options& options) {
    options.tuning.delta.buffer_batches_max = 16;
    options.tuning.delta.window_bytes = options.tuning.delta.frames.frame_bytes_max = 8192;
    options.tuning.store.key_bytes_max = options.tuning.delta.frames.key_bytes_max = 64;
}

/// Node 3 writes while it is cut off, far more than its log holds. The others remove its earlier data, and forget that.
void overflow_log_while_absent(cluster& here) {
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
    here.force_collection(1);
    const object_store& objects = unstable::objects(*here[1]);
    BOOST_TEST_REQUIRE(objects.find_object(objects.types().at<names>(), "basket") == nullptr);
}

void expect_exact_return(cluster& here) {
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here[id]->open<names>("basket")->size() == 300U);
        BOOST_TEST(here[id]->open<tally>("hits")->value() == 300);
        BOOST_TEST(here[id]->open<price_list>("prices")->size() == 1U);
    }
}

/// Adds 100 names to the basket, in more batches than a small log holds.
void fill_basket(cluster& here, node_id id, const std::string& prefix) {
    for (int index = 0; index < 100; ++index) {
        add(here[id], "basket", prefix + std::to_string(index) + std::string(300, 'x'));
        here.world.run_for(10ms);
    }
}

/// Five nodes, of which 1 to 3 have gone on without 4 and 5. These two still reach each other.
struct divided_cluster : cluster {
    divided_cluster() : cluster(5, with_small_log) {
        count(at(1), 1);
        world.run_for(1s);
        for (const node_id id : {1, 2, 3}) {
            world.cut(machine(id), machine(4));
            world.cut(machine(id), machine(5));
        }
        force_collection(1);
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
        force_collection(1);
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

BOOST_AUTO_TEST_CASE(expiry_waits_for_a_member_that_may_have_renewed_during_the_downtime) {
    cluster here(2, [](node_options& options) {
        if (options.id == 1) {
            with_disk(options);
        }
    });
    here.add_peer(with_disk);
    here.world.run_for(12s);
    store(here[1], "session", 10, 30s);
    here.world.run_for(2s);
    here.world.kill(here.machine(1));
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

BOOST_AUTO_TEST_CASE(a_majority_that_is_out_of_memory_goes_on_although_its_clocks_disagree) {
    for (const std::chrono::seconds error : {3600s, 10s, -3600s}) {
        cluster here(3, [](node_options& options) {
            with_disk(options);
            with_limit(options);
        });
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
        for (int round = 0; round < 5; ++round) {
            here.press(1);
        }
        BOOST_TEST(here.gc(1).early_expirations == 1U);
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
    for (std::size_t index = 0; index < bound / 100; ++index) {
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

BOOST_AUTO_TEST_CASE(the_survivors_take_ten_times_their_limit_and_refuse_nothing) {
    for (const auto& [size, dead] :
         {std::pair(3U, 1U), std::pair(3U, 3U), std::pair(2U, 1U), std::pair(2U, 2U)}) {
        constexpr std::size_t limit = 16UL << 20;
        cluster here(size, [](node_options& options) {
            options.memory_max = limit;
            options.gc.pinned_bytes_max = 0;
        });
        here.world.run_for(5s);
        here.world.kill(here.machine(dead));
        const std::string text(30'000, 'x');
        for (std::size_t step = 0; 3 * step * text.size() < 10 * limit; ++step) {
            // The survivors take turns, so each removes counts of the other, too.
            const test_node& writer = here[(dead + step % (size - 1)) % size + 1];
            const auto use = [&]<class T>(std::type_identity<T>, auto edit) {
                object<T> written = writer->open<T>(std::to_string(step));
                written.update(edit);
                if (step % 4 < 2) {
                    written.expire_after(100ms);
                }
                if (step >= 7 && (step - 7) % 4 >= 2) {
                    BOOST_TEST_REQUIRE(writer->open<T>(std::to_string(step - 7)).remove());
                }
            };
            use(std::type_identity<value<std::string>>(), [&](auto edited) { edited.set(text); });
            use(std::type_identity<set<std::string>>(), [&](auto edited) { edited.add(text); });
            use(std::type_identity<map<std::string, std::string>>(),
                [&](auto edited) { edited.put("key", text); });
            use(std::type_identity<counter>(), [](auto edited) { edited.increment(); });
            here.world.run_for(5ms);
        }
        const auto has_warned = [](const test_node& each) {
            return each.has_said("expiry goes on without");
        };
        BOOST_TEST(std::ranges::any_of(here.nodes(), has_warned));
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

BOOST_AUTO_TEST_CASE(a_type_that_needs_all_members_refuses_writes_at_the_limit_and_names_the_absent_one) {
    cluster here(3, with_limit);
    here.world.kill(here.machine(3));
    for (int index = 0; index < 2000 && refusal_of(here[1]).empty(); ++index) {
        here[1]->open<price_list>(std::to_string(index)).update([&](auto& map, auto& self) {
            return map.remove(self, std::string(100'000, 'x'), here[1]->stamp());
        });
        here.world.run_for(100ms);
    }
    BOOST_TEST(refusal_of(here[1]).contains("absent node 3"));
    BOOST_TEST(here.gc(1).blocked_by == 3U);
    here.world.start(here.machine(3));
    here.world.run_for(20s);
    BOOST_TEST(refusal_of(here[1]) == "");
}

BOOST_AUTO_TEST_CASE(an_early_expiry_is_logged_even_if_only_two_other_members_lack_their_link) {
    cluster here(3, [](node_options& options) {
        with_limit(options);
        options.gc.pinned_bytes_max = 4UL << 20; // above the page, so that only the pressure frees it
        options.tuning.session.splices_max = 0;
    });
    here.cut_link(2, 3);
    store(here[1], "page", 1UL << 20, 1s);
    unstable::set_memory_gauge(*here[1], [] { return 15UL << 20; });
    here.world.run_for(40s);
    here.press(1);
    BOOST_TEST_REQUIRE(here.gc(1).early_expirations == 1U);
    BOOST_TEST(here[1].has_said("expiry goes on without node"));
}

BOOST_AUTO_TEST_CASE(only_a_write_that_finds_the_memory_nearly_full_causes_an_early_expiry) {
    cluster here(3, [](node_options& options) {
        with_limit(options);
        options.gc.pinned_bytes_max = 4UL << 20; // above the page
    });
    here.world.kill(here.machine(3));
    store(here[1], "page", 1UL << 20, 1s);
    unstable::set_memory_gauge(*here[1], [] { return 13UL << 20; });
    BOOST_TEST(refusal_of(here[1]) == "");
    here.world.run_for(20s);
    unstable::set_memory_gauge(*here[1], [] { return 15UL << 20; });
    here.world.run_for(20s);
    BOOST_TEST(here.gc(1).expired_objects == 0U);
    here.press(1);
    BOOST_TEST(here.gc(1).early_expirations == 1U);
}

BOOST_AUTO_TEST_CASE(a_gauge_that_wavers_around_a_threshold_does_not_hold_the_loop) {
    cluster here(3, with_limit);
    here.world.kill(here.machine(3));
    std::size_t readings = 0;
    for (std::size_t period = 2; period < 12; ++period) {
        // A real gauge does that when the collector's own allocations cross the threshold.
        unstable::set_memory_gauge(*here[1], [&readings, period] {
            return ++readings < 100'000 && readings % period == 0 ? 15UL << 20 : 1UL << 20;
        });
        for (int round = 0; round < 10; ++round) {
            add(here[1], "basket", std::string(20'000, 'x'));
            BOOST_TEST_REQUIRE(here[1]->open<names>("basket").remove());
            here.world.run_for(300ms);
        }
    }
    unstable::set_memory_gauge(*here[1],
                               [&readings] { return ++readings % 2 == 0 ? 15UL << 20 : 1UL << 20; });
    const bool is_short = unstable::is_memory_short(*here[1]);
    BOOST_TEST(unstable::is_memory_short(*here[1]) == is_short);
    BOOST_TEST(readings < 100'000U);
    unstable::set_memory_gauge(*here[1], nullptr);
}

BOOST_AUTO_TEST_CASE(a_minority_expires_nothing_that_a_majority_may_have_renewed) {
    cluster here(3, with_limit);
    store(here[1], "session", 10, 10s);
    here.world.run_for(1s);
    here.world.isolate(here.machine(1));
    BOOST_TEST(here[3]->open<page>("session").persist());
    here.world.run_for(20s);
    here.press(1);
    BOOST_TEST(here.gc(1).expired_objects == 0U);
    here.world.rejoin(here.machine(1));
    here.world.run_for(20s);
    BOOST_TEST(here[1]->open<page>("session")->size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_renewal_that_only_a_minority_has_seen_is_counted_if_it_comes_too_late) {
    cluster here(3, with_limit);
    store(here[1], "session", 10, 10s);
    here.world.run_for(1s);
    here.world.isolate(here.machine(3));
    BOOST_TEST(here[3]->open<page>("session").expire_after(1h));
    here.world.run_for(20s);
    here.press(1);
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    BOOST_TEST(here.gc(1).late_renewals + here.gc(3).late_renewals > 0U);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here[id]->open<page>("session")->size() == 0U);
        BOOST_TEST(here.gc(id).removed_objects == 0U);
    }
}

BOOST_AUTO_TEST_CASE(a_write_of_an_absent_member_to_an_expired_object_expires_too) {
    cluster here(3, with_limit);
    store(here[1], "window", 10, 10s);
    here.world.run_for(1s);
    here.world.isolate(here.machine(3));
    here[3]->open<page>("window").update([](auto set) { set.add("hit"); });
    here.world.run_for(20s);
    here.press(1);
    BOOST_TEST_REQUIRE(here.gc(1).early_expirations == 1U);
    here.force_collection(1);
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here[id]->open<page>("window")->size() == 0U);
    }
}

BOOST_AUTO_TEST_CASE(a_removed_count_stays_removed_when_its_absent_writer_counts_on) {
    cluster here(3, with_small_log);
    const auto bill = [&](node_id id, std::int64_t units) {
        here[id]->open<map<std::string, counter>>("bills").update(
            [&](auto bills) { bills.update("ann", [&](auto owed) { owed.increment(units); }); });
    };
    bill(3, 100);
    here.world.run_for(1s);
    here.world.isolate(here.machine(3));
    bill(3, 1);
    here[1]->open<map<std::string, counter>>("bills").update([](auto bills) { bills.remove("ann"); });
    here.force_collection(1);
    here.world.run_for(70s);
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    for (const node_id id : {1, 2, 3}) {
        const auto bills = here[id]->open<map<std::string, counter>>("bills");
        BOOST_TEST(bills->find("ann")->value() == 1);
    }
}

BOOST_AUTO_TEST_CASE(a_returning_member_keeps_its_own_writes_and_brings_nothing_back) {
    cluster here(3, with_small_log);
    overflow_log_while_absent(here);
    expect_exact_return(here);
}

BOOST_AUTO_TEST_CASE(the_same_holds_after_a_restart_of_all) {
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
        overflow_log_while_absent(here);
        here.black_out();
        here.world.run_for(1s);
        here.start_machines();
        here.world.run_for(15s);
        expect_exact_return(here);
    }
}

BOOST_AUTO_TEST_CASE(a_returning_member_serves_throughout) {
    cluster here(3, with_small_log);
    add(here[1], "kept", "tea");
    overflow_log_while_absent(here);
    here.world.rejoin(here.machine(3));
    for (int step = 0; step < 2000; ++step) {
        BOOST_TEST_REQUIRE((!here[3]->is_loading() && here[3]->open<names>("kept")->contains("tea")));
        BOOST_TEST_REQUIRE(refusal_of(here[3]) == "");
        here.world.run_for(5ms);
    }
    BOOST_TEST(here[3]->open<names>("basket")->size() == 300U);
}

// PHOENIX_TEST_CASES sets the number of keys, in thousands.
BOOST_AUTO_TEST_CASE(after_a_minute_a_large_store_serves_throughout_and_gets_only_what_differs) {
    const std::uint64_t keys = 1000 * from_environment("PHOENIX_TEST_CASES", 20);
    cluster here(3, [](node_options& options) { options.tuning.delta.buffer_batches_max = 64; });
    const auto open = [&](node_id id, std::uint64_t key) {
        return here[id]->open<value<std::string>>(std::to_string(key));
    };
    const auto read = [&](node_id id, std::uint64_t key) {
        const auto found = open(id, key);
        return found->get() != nullptr ? *found->get() : "";
    };
    const auto write = [&](node_id id, std::uint64_t key, const std::string& text) {
        open(id, key).update([&](auto edited) { edited.set(text); });
    };
    for (std::uint64_t key = 0; key < keys; ++key) {
        write(1, key, std::to_string(key * 0x9E37'79B9'7F4A'7C15));
        here.world.run_for(key % 500 == 499 ? 20ms : 0ms);
    }
    here.world.run_for(20s);
    BOOST_TEST_REQUIRE(here[3]->status().objects == keys);
    const std::uint64_t whole = here.world.counted().bytes / 2;

    for (const bool forgets : {false, true}) {
        const std::uint64_t first = forgets ? 300 : 0;
        here.world.isolate(here.machine(3));
        // Each side makes more batches than its log holds.
        for (std::uint64_t key = first; key < first + 300; key += 3) {
            write(1, key, "majority");
            write(3, key + 1, "minority");
            BOOST_TEST_REQUIRE(open(1, key + 2).remove());
            here.world.run_for(600ms);
        }
        if (forgets) {
            here.force_collection(1);
        }
        BOOST_TEST_REQUIRE((here.gc(1).early_collections > 0) == forgets);
        const std::uint64_t before = here.world.counted().bytes;
        here.world.rejoin(here.machine(3));
        const auto is_repaired = [&] {
            return read(3, first + 297) == "majority" && read(1, first + 298) == "minority" &&
                   read(3, first + 299).empty();
        };
        std::uint64_t sent = 0;
        for (std::uint64_t step = 0; step < 600; ++step) {
            BOOST_TEST_REQUIRE((!here[3]->is_loading() && !read(3, keys - 1 - step * (keys / 1000)).empty()));
            BOOST_TEST_REQUIRE(refusal_of(here[3]) == "");
            here.world.run_for(50ms);
            sent = sent == 0 && is_repaired() ? here.world.counted().bytes - before : sent;
        }
        for (std::uint64_t key = first; key < first + 300; key += 3) {
            BOOST_TEST_REQUIRE((read(3, key) == "majority" && read(2, key + 1) == "minority"));
            BOOST_TEST_REQUIRE(read(3, key + 2).empty());
        }
        const std::uint64_t in_all = here.world.counted().bytes - before;
        BOOST_TEST_MESSAGE("one copy: " << whole << " bytes; until repaired: " << sent
                                        << "; in 30 s: " << in_all);
        BOOST_TEST((forgets || sent < whole / 4));
    }
}

BOOST_AUTO_TEST_CASE(both_sides_of_a_partition_may_forget) {
    cluster here(3, with_small_log);
    for (const char* const key : {"left", "right", "kept"}) {
        add(here[2], key, "tea");
    }
    here.world.run_for(1s);
    here.world.isolate(here.machine(3));
    BOOST_TEST(here[1]->open<names>("left").remove());
    BOOST_TEST(here[3]->open<names>("right").remove());
    for (const node_id id : {1, 3}) {
        fill_basket(here, id, std::to_string(id) + ":");
        here.force_collection(id);
        BOOST_TEST_REQUIRE(here[id]->status().objects == 3U);
    }
    here.world.rejoin(here.machine(3));
    here.world.run_for(20s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here[id]->open<names>("basket")->size() == 200U);
        BOOST_TEST(here[id]->open<names>("kept")->size() == 1U);
        BOOST_TEST(here[id]->status().objects == 2U);
    }
}

BOOST_AUTO_TEST_CASE(changes_that_another_node_of_the_minority_has_brought_stay_removed) {
    divided_cluster here;
    here.return_separately();
    for (const node_id id : {1, 2, 3, 4, 5}) {
        BOOST_TEST(here[id]->open<names>("basket")->size() == 100U);
    }
}

BOOST_AUTO_TEST_CASE(changes_that_came_in_a_transfer_outlive_their_writer) {
    divided_cluster here;
    here.world.cut(here.machine(4), here.machine(5));
    here.world.run_for(20s);
    fill_basket(here, 5, "alone");
    here.world.heal(here.machine(4), here.machine(5));
    here.world.run_for(20s);
    here.world.kill(here.machine(5));
    here.bring_back(4);
    for (const node_id id : {1, 2, 3, 4}) {
        BOOST_TEST(here[id]->open<names>("basket")->size() == 100U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
