// A node measures its objects, and keeps them within its memory limit.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/replication/detail/agents/cell.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../net/heap_in_use.hpp"
#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(memory_test)

namespace {

using namespace std::chrono_literals;
using names = crdt::or_set<std::string>;

constexpr std::size_t value_bytes = 200'000;

[[nodiscard]] std::string text_number(std::size_t number, std::size_t bytes = value_bytes) {
    return std::to_string(number) + std::string(bytes, 'x');
}

template <class T, class Add>
void compare_with_malloc(Add add) {
    for (const std::size_t bytes : {1U, 100U}) {
        const std::size_t before = net::testing::heap_in_use_bytes();
        T state;
        for (std::size_t number = 0; number < 5000; ++number) {
            add(state, text_number(number, bytes));
        }
        const std::size_t used = net::testing::heap_in_use_bytes() - before;
        BOOST_TEST(crdt::heap_meter()(state) > used / 4 * 3);
        BOOST_TEST(crdt::heap_meter()(state) < used / 3 * 4);
    }
}

struct limited_node : test_cluster {
    limited_node() {
        peer.options.memory_max = 16UL << 20;
        world.run_for(2s);
    }

    /// Returns false if the memory is full.
    bool put(const std::string& key, std::size_t number) const {
        try {
            peer->open<names>(key).update([&](auto set) { set.add(text_number(number)); });
            return true;
        } catch (const std::system_error& e) {
            BOOST_TEST((e.code() == errc::memory_full));
            return false;
        }
    }

    [[nodiscard]] memory_status memory() const { return peer->status().memory; }

    test_node& peer = add();
};

constexpr std::size_t entry_bytes = 100'000;
/// The number of such entries that fit below the mark for evictions.
constexpr std::size_t entries_max = 123;

/// Three nodes, whose keys with the prefix "cache:" are a cache.
struct caching_nodes : test_cluster {
    caching_nodes() {
        for (test_node& each : add_mesh(3)) {
            each.options.memory_max = 16UL << 20;
            each.options.cache_prefixes = {"cache:"};
            each.types.add<crdt::expiring<names>>("page");
        }
    }

    /// Throws if the write is refused.
    void put(std::size_t node, const std::string& key, std::size_t bytes = entry_bytes) const {
        at(node)->open<names>(key).update([&](auto set) { set.add(std::string(bytes, 'x')); });
    }

    /// Writes the keys with this prefix and the numbers below `count`, with a pause after each.
    void fill(std::size_t node, const std::string& prefix, std::size_t count) {
        for (std::size_t number = 0; number < count; ++number) {
            put(node, prefix + std::to_string(number));
            world.run_for(5ms);
        }
    }

    /// Counts the keys with this prefix and the numbers from `first` to before `end`. That is no read.
    [[nodiscard]] std::size_t count(std::size_t node, const std::string& prefix, std::size_t first,
                                    std::size_t end) const {
        const object_store& objects = unstable::objects(*at(node));
        std::size_t present = 0;
        for (; first < end; ++first) {
            const stored_object* const found =
                objects.find_object(objects.types().at<names>(), prefix + std::to_string(first));
            present += found != nullptr && !found->is_removed() ? 1U : 0U;
        }
        return present;
    }

    [[nodiscard]] std::uint64_t evicted(std::size_t node) const {
        return at(node)->status().gc.evicted_objects;
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(estimates_are_close_to_the_memory_that_malloc_holds) {
    const crdt::replica_id here{1, 10};
    compare_with_malloc<names>([&](auto& state, const std::string& text) { (void)state.add(here, text); });
    compare_with_malloc<crdt::lww_map<std::string, int>>(
        [&](auto& state, const std::string& text) { (void)state.put(here, text, 1, crdt::timestamp()); });
    compare_with_malloc<crdt::sequence<std::string>>(
        [&](auto& state, const std::string& text) { (void)state.insert(here, state.size() / 2, text); });
}

BOOST_AUTO_TEST_CASE(one_huge_element_is_not_extrapolated) {
    std::vector<std::string> texts(2000);
    texts.front() = text_number(0);
    BOOST_TEST(crdt::heap_meter().elements(texts) / value_bytes == 1U);
}

BOOST_FIXTURE_TEST_CASE(a_burst_of_new_objects_ends_at_the_limit_and_removals_make_room, limited_node) {
    std::size_t count = 0;
    while (count < 100 && put(std::to_string(count), 0)) {
        ++count;
    }
    BOOST_TEST(count - memory().objects_share / value_bytes <= 1U);
    world.run_for(2s);
    const memory_status full = memory();
    BOOST_TEST(full.is_full);
    BOOST_TEST(full.objects_used / value_bytes == count);
    const type_memory largest = *std::ranges::max_element(full.types, {}, &type_memory::bytes);
    BOOST_TEST(largest.type == unstable::objects(*peer).types().at<names>().name());
    BOOST_TEST(largest.objects == count);
    for (std::size_t number = 0; number < count; ++number) {
        BOOST_TEST(peer->open<names>(std::to_string(number)).remove());
    }
    world.run_for(5s);
    BOOST_TEST(memory().objects_used == 0U);
    BOOST_TEST(put("again", 0));
}

BOOST_FIXTURE_TEST_CASE(a_full_set_can_shrink_and_a_batch_is_not_cut_short, limited_node) {
    std::size_t count = 0;
    for (; count < 100 && put("all", count); ++count) {
        world.run_for(10ms);
    }
    BOOST_TEST(count < 100U);
    peer->open<names>("all").shrink([](auto set) { set.remove(text_number(0)); });
    peer->batch([&] { BOOST_TEST((put("a", 0) && put("b", 0) && put("c", 0))); });
    peer->batch([&] { BOOST_TEST(!put("d", 0)); });
    unstable::set_memory_gauge(*peer, [] { return std::size_t{0}; });
    BOOST_TEST(put("d", 0));
}

BOOST_FIXTURE_TEST_CASE(the_limit_can_change_while_the_node_runs, limited_node) {
    constexpr std::size_t count = 100;
    peer->admin().set_memory_max(0);
    for (std::size_t number = 0; number < count; ++number) {
        BOOST_TEST(put(std::to_string(number), 0));
    }
    peer->admin().set_memory_max(16UL << 20);
    world.run_for(100ms);
    BOOST_TEST(!put("more", 0));
    BOOST_TEST(memory().objects_used / value_bytes == count);
    BOOST_TEST(memory().batches.used <= 2UL << 20);

    peer->admin().set_memory_max(32UL << 20);
    BOOST_TEST(put("more", 0));
    BOOST_CHECK_THROW(peer->admin().set_memory_max(1000), std::system_error);
    BOOST_TEST(memory().limit == 32UL << 20);
    BOOST_TEST(peer->admin().options().memory_max == 32UL << 20);
}

BOOST_FIXTURE_TEST_CASE(the_logs_of_raft_groups_share_a_part_of_a_limit_that_is_set_later, test_cluster) {
    test_node& only = add();
    only.options.directory = "data";
    only.options.bootstrap_expect = 1;
    only.options.bootstrap_delay = 0s;
    settle();
    const auto write = [&](int groups, int rounds) {
        for (int number = 0; number < groups * rounds; ++number) {
            raft::kv& map = only.keep<raft::kv>(only->open_kv(std::to_string(number % groups)));
            await(only, map.put("key", text_number(0, entry_bytes))).throw_if_failed();
        }
        world.run_for(1s);
        return only->status().memory.auxiliary.raft_logs;
    };
    BOOST_TEST(write(1, 170) > 16UL << 20);
    only->admin().set_memory_max(16UL << 20);
    world.run_for(1s);
    BOOST_TEST(only->status().memory.auxiliary.raft_logs < 2UL << 20);
    BOOST_TEST(write(10, 17) < 6UL << 20);
    shut_down();
}

BOOST_FIXTURE_TEST_CASE(a_cache_shrinks_to_a_limit_that_is_set_later, caching_nodes) {
    for (test_node& each : nodes()) {
        each.options.memory_max = 0;
    }
    settle();
    fill(1, "cache:", 200);
    BOOST_TEST(count(3, "cache:", 0, 200) == 200U);
    at(2)->admin().set_memory_max(16UL << 20);
    world.run_for(3s);
    BOOST_TEST(count(3, "cache:", 0, 200) < entries_max + 20);
    BOOST_TEST(count(3, "cache:", 100, 200) == 100U);
}

BOOST_FIXTURE_TEST_CASE(a_minority_counts_its_unsent_changes_and_delivers_them_before_it_catches_up,
                        caching_nodes) {
    settle();
    partition({3});
    world.run_for(10s);
    const auto fill_up = [&](std::size_t node, const std::string& prefix) {
        std::size_t number = 0;
        for (; !at(node)->status().memory.is_full; world.run_for(5ms)) {
            put(node, prefix + std::to_string(number++));
        }
        return number;
    };
    const std::size_t of_majority = fill_up(1, "one:");
    const std::size_t of_minority = fill_up(3, "three:");
    world.run_for(2s);
    const memory_status full = at(3)->status().memory;
    BOOST_TEST(full.auxiliary.unsent > of_minority * entry_bytes / 2);
    BOOST_TEST(full.objects_used + full.auxiliary.unsent < full.objects_share + 2 * entry_bytes);

    heal();
    await([&] { return count(3, "one:", 0, 1) == 1; });
    BOOST_TEST(at(3)->status().gc.unsent_deltas == 0U);
    settle();
    world.run_for(2s);
    BOOST_TEST(count(3, "one:", 0, of_majority) == of_majority);
    BOOST_TEST(count(1, "three:", 0, of_minority) == of_minority);
    BOOST_TEST(at(3)->status().memory.auxiliary.total() == 0U);
}

BOOST_FIXTURE_TEST_CASE(three_writers_evict_no_more_than_one_and_other_data_takes_the_room, caching_nodes) {
    settle();
    fill(1, "kept:", 20);
    at(1)->open<crdt::grow_counter>("cache:hits").update([](auto hits) { hits.increment(); });
    for (std::size_t number = 0; number < 300; ++number) {
        put(1 + number % 3, "cache:" + std::to_string(number));
        world.run_for(number % 3 == 2 ? 10ms : 0ms);
    }
    settle();
    const std::size_t left = count(2, "cache:", 0, 300);
    BOOST_TEST(left >= entries_max - 20 - 5);
    BOOST_TEST(left <= entries_max - 20 + 5);
    BOOST_TEST(count(2, "cache:", 205, 300) == 95U);
    // Writers that act at the same moment may evict the same object.
    BOOST_TEST(evicted(1) + evicted(2) + evicted(3) < 2 * (300 - left));

    std::size_t more = 0;
    const auto add_other_data = [&] {
        for (; more < 200; ++more) {
            put(2, "more:" + std::to_string(more));
            world.run_for(5ms);
        }
    };
    BOOST_CHECK_EXCEPTION(add_other_data(), std::system_error,
                          [](const std::system_error& e) { return e.code() == errc::memory_full; });
    BOOST_TEST(count(3, "cache:", 0, 300) == 0U);
    BOOST_TEST(count(3, "kept:", 0, 20) + count(3, "more:", 0, more) == 20 + more);
    BOOST_TEST(20 + more > entries_max);
    BOOST_TEST(at(3)->open<crdt::grow_counter>("cache:hits")->value() == 1U);
}

BOOST_FIXTURE_TEST_CASE(the_writer_spares_objects_that_it_has_read_but_not_for_ever, caching_nodes) {
    settle();
    fill(3, "cache:old", 20);
    for (int number = 0; number < 10; ++number) {
        BOOST_TEST(at(3)->open<names>("cache:old" + std::to_string(number))->size() == 1U);
    }
    fill(3, "cache:", 150);
    BOOST_TEST(count(1, "cache:old", 0, 10) == 10U);
    BOOST_TEST(count(1, "cache:old", 10, 20) == 0U);
    BOOST_TEST(evicted(1) + evicted(2) == 0U);
    // Other data leaves room for only a few entries, so the rounds of the hand are short.
    fill(3, "kept:", entries_max - 20);
    fill(3, "cache:new", 100);
    BOOST_TEST(count(1, "cache:old", 0, 10) == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_burst_evicts_at_once_and_spares_the_objects_in_use, caching_nodes) {
    settle();
    put(1, "cache:read");
    const names* const held = &at(1)->open<names>("cache:read").read();
    for (std::size_t number = 0; evicted(1) == 0; ++number) {
        put(1, "cache:" + std::to_string(number));
    }
    const std::uint64_t before = evicted(1);
    at(1)->open<names>("other").shrink([&](auto) {
        put(1, "cache:inner", 3 * entry_bytes);
        put(1, "cache:inner", 1);
    });
    BOOST_TEST(evicted(1) == before);
    for (std::size_t number = 0; number < 6 * entries_max; ++number) {
        put(1, "cache:more" + std::to_string(number));
    }
    BOOST_TEST(held->size() == 1U);
}

BOOST_FIXTURE_TEST_CASE(the_writes_of_a_callback_do_not_evict_the_object_that_it_is_shown, caching_nodes) {
    settle();
    fill(1, "kept:", entries_max - 2);
    std::size_t size = 0;
    const subscription watching = at(1)->open<names>("cache:shown").on_change([&](const names& shown) {
        if (size == 0) {
            for (const char* const key : {"a", "b", "c", "d"}) {
                put(1, key);
            }
            size = 1 + shown.size();
        }
    });
    put(1, "cache:shown");
    world.run_for(10ms);
    BOOST_TEST(size == 2U);
}

BOOST_FIXTURE_TEST_CASE(the_tombstones_of_small_objects_are_freed_at_once_without_an_absent_member,
                        caching_nodes) {
    settle();
    fill(1, "kept:", entries_max - 8);
    world.kill(machine(3));
    constexpr std::size_t keys = 12'000;
    for (std::size_t number = 0; number < keys; ++number) {
        put(1, "cache:" + std::to_string(number), 10);
        if (number % 200 == 0) {
            world.run_for(5ms);
        }
    }
    world.run_for(50ms);
    const gc_status status = at(1)->status().gc;
    BOOST_TEST(status.excluded == std::vector<node_id>{3});
    BOOST_TEST(status.evicted_objects > 5000U);
    BOOST_TEST(status.removed_objects < 2000U);
    BOOST_TEST(count(2, "cache:", keys - 1000, keys) == 1000U);
}

BOOST_FIXTURE_TEST_CASE(a_keyspace_that_is_a_cache_shares_one_order_with_the_ordinary_objects,
                        caching_nodes) {
    std::vector<keyspace*> pages(4);
    std::vector<keyspace_operation<names, std::string>> operations;
    for (test_node& each : nodes()) {
        each.on_start = [&](node& here) {
            keyspace& space = here.open_keyspace({.name = "pages", .shards = 4, .is_cache = true});
            pages[here.self().node] = &space;
            operations.push_back(space.define<names, std::string>(
                "add", [](auto set, const std::string& text) { set.add(text); }));
        };
    }
    settle();
    fill(1, "cache:", 20);
    for (std::size_t number = 0; number < 200; ++number) {
        BOOST_TEST_REQUIRE(
            await(1, pages[1]->update(operations[0], std::to_string(number), text_number(0, entry_bytes),
                                      consistency_level::majority, 1s))
                .is_ok());
        if (number == 0) {
            BOOST_TEST(await(1, pages[1]->read<names>("0", consistency_level::local, 1s)).is_ok());
        }
    }
    world.run_for(1s);
    const auto has_page = [&](std::size_t number) {
        const names* const found = pages[2]->find_here<names>(std::to_string(number));
        return found != nullptr && found->size() == 1;
    };
    BOOST_TEST(count(2, "cache:", 0, 20) == 0U);
    for (std::size_t number = 0; number < 200; ++number) {
        BOOST_TEST((has_page(number) == (number == 0 || number >= 85) || (number > 70 && number < 85)),
                   number);
    }
    BOOST_TEST(evicted(1) >= 220 - entries_max - 2);
    shut_down();
}

BOOST_FIXTURE_TEST_CASE(a_node_that_is_short_of_memory_frees_expired_objects_before_it_evicts,
                        caching_nodes) {
    // The others, including the first member, have no reason to hurry.
    at(1).options.memory_max = at(2).options.memory_max = 0;
    settle();
    fill(3, "cache:", 80);
    const auto put_expiring = [&](std::size_t number, std::chrono::milliseconds lifetime) {
        auto entry = at(3)->open<crdt::expiring<names>>(std::to_string(number));
        entry.update([](auto set) { set.add(text_number(0, entry_bytes)); });
        entry.expire_after(lifetime);
    };
    for (std::size_t number = 0; number < 150; ++number) {
        put_expiring(number, 200ms);
        world.run_for(10ms);
    }
    BOOST_TEST(evicted(3) == 0U);
    BOOST_TEST(at(3)->status().gc.expired_objects > 100U);

    // A full node rests while no deadline has passed.
    fill(3, "cache:more", 50);
    put_expiring(0, 1h);
    world.run_for(5s);
    const std::uint64_t sent = at(3)->status().links.at(0).totals.sent_bytes;
    world.run_for(10s);
    BOOST_TEST(at(3)->status().links.at(0).totals.sent_bytes - sent < 5000U);
}

BOOST_AUTO_TEST_CASE(the_fields_of_agents_are_not_evictable) {
    using field_cell = agents::detail::cell<names>;
    type_registry types;
    types.add<field_cell>("field");
    BOOST_TEST(types.at<field_cell>().is_removable());
    BOOST_TEST(!types.at<field_cell>().is_evictable());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
