// A node measures its objects, and keeps them within its memory limit.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../../net/heap_in_use.hpp"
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
/// The number of such entries that fit below seven eighths of the limit.
constexpr std::size_t entries_max = 123;

struct limited_mesh : test_cluster {
    limited_mesh() {
        for (test_node& each : add_mesh(3)) {
            each.options.memory_max = 16UL << 20;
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

    /// Counts the keys with this prefix and the numbers from `first` to before `end`.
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

BOOST_FIXTURE_TEST_CASE(a_full_node_can_shrink_an_object_and_wait_for_a_level, limited_node) {
    const test_node& other = add();
    settle();
    for (std::size_t count = 0; count < 100 && put("all", count); ++count) {
        world.run_for(10ms);
    }
    settle();
    object<names> all = peer->open<names>("all");
    const auto remove_first = [](auto set) {
        set.remove(text_number(0));
    };
    BOOST_TEST((await(peer, all.update(remove_first, consistency_level::all)).error == errc::memory_full));
    BOOST_TEST(other->open<names>("all")->contains(text_number(0)));
    BOOST_TEST(to_string(await(peer, all.shrink(remove_first, consistency_level::all))) == "ok");
    BOOST_TEST(!other->open<names>("all")->contains(text_number(0)));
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

BOOST_FIXTURE_TEST_CASE(a_limit_that_is_set_later_refuses_writes_and_drops_nothing, limited_mesh) {
    for (test_node& each : nodes()) {
        each.options.memory_max = 0;
    }
    settle();
    fill(1, "kept:", 200);
    at(2)->admin().set_memory_max(16UL << 20);
    world.run_for(3s);
    BOOST_CHECK_EXCEPTION(put(2, "more"), std::system_error,
                          [](const std::system_error& e) { return e.code() == errc::memory_full; });
    BOOST_TEST(count(2, "kept:", 0, 200) == 200U);
}

BOOST_FIXTURE_TEST_CASE(a_minority_has_its_whole_limit_for_objects_and_delivers_them, limited_mesh) {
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
    BOOST_TEST(of_minority == of_majority);
    heal();
    settle();
    world.run_for(2s);
    BOOST_TEST(count(3, "one:", 0, of_majority) == of_majority);
    BOOST_TEST(count(1, "three:", 0, of_minority) == of_minority);
    const auto auxiliary = at(3)->status().memory.auxiliary;
    BOOST_TEST(auxiliary.total() == auxiliary.raft_logs);
}

BOOST_FIXTURE_TEST_CASE(full_nodes_refuse_writes_and_drop_nothing_even_from_a_cache, limited_mesh) {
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
    fill(1, "kept:", 20);
    std::size_t accepted = 0;
    result<> written;
    for (; accepted < 200; ++accepted) {
        written =
            await(1, pages[1]->update(operations[0], std::to_string(accepted), text_number(0, entry_bytes),
                                      call_options(consistency_level::all, 1s)));
        if (!written) {
            break;
        }
        world.run_for(5ms);
    }
    BOOST_TEST((written.error == errc::memory_full));
    BOOST_TEST(20 + accepted > entries_max);
    world.run_for(1s);
    BOOST_TEST(count(2, "kept:", 0, 20) == 20U);
    for (std::size_t number = 0; number < accepted; ++number) {
        const names* const found = pages[2]->find_here<names>(std::to_string(number));
        BOOST_TEST((found != nullptr && found->size() == 1), number);
    }
    shut_down();
}

BOOST_FIXTURE_TEST_CASE(the_tombstones_of_small_objects_are_freed_at_once_without_an_absent_member,
                        limited_mesh) {
    settle();
    fill(1, "kept:", entries_max);
    world.kill(machine(3));
    constexpr std::size_t keys = 12'000;
    for (std::size_t number = 0; number < keys; ++number) {
        put(1, "small:" + std::to_string(number), 10);
        if (number >= 1000) {
            at(1)->open<names>("small:" + std::to_string(number - 1000)).remove();
        }
        if (number % 200 == 0) {
            world.run_for(5ms);
        }
    }
    world.run_for(50ms);
    const gc_status status = at(1)->status().gc;
    BOOST_TEST(status.early_collections > 0U);
    BOOST_TEST(status.removed_objects < 2000U);
    BOOST_TEST(count(2, "small:", keys - 1000, keys) == 1000U);
}

BOOST_FIXTURE_TEST_CASE(a_node_that_is_short_of_memory_frees_expired_objects_instead_of_refusing_writes,
                        limited_mesh) {
    // The others, including the first member, have no reason to hurry.
    at(1).options.memory_max = at(2).options.memory_max = 0;
    settle();
    fill(3, "kept:", 80);
    const auto put_expiring = [&](std::size_t number, std::chrono::milliseconds lifetime) {
        auto entry = at(3)->open<crdt::expiring<names>>(std::to_string(number));
        entry.update([](auto set) { set.add(text_number(0, entry_bytes)); });
        entry.expire_after(lifetime);
    };
    for (std::size_t number = 0; number < 150; ++number) {
        put_expiring(number, 200ms);
        world.run_for(10ms);
    }
    BOOST_TEST(at(3)->status().gc.expired_objects > 100U);

    // A node that is short of memory rests while no deadline has passed.
    fill(3, "more:", 45);
    put_expiring(0, 1h);
    world.run_for(5s);
    const std::uint64_t sent = at(3)->status().links.at(0).totals.sent_bytes;
    world.run_for(10s);
    BOOST_TEST(at(3)->status().links.at(0).totals.sent_bytes - sent < 5000U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
