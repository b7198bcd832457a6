#include <phoenix/net/deadline.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/rpc.hpp>

#include "../../support/test_cluster.hpp"
#include "../from_environment.hpp"
#include "../telemetry/scrape.hpp"
#include "agents/cache/cache_context.hpp"
#include "agents/cache/cache_service.hpp"

#include <boost/test/unit_test.hpp>

#include <deque>
#include <map>
#include <optional>
#include <random>

namespace phoenix::replication::agents {

using namespace std::chrono_literals;

namespace {

[[nodiscard]] std::vector<std::byte> cached_bytes(std::string_view text) {
    const auto bytes = key_bytes_of(text);
    return {bytes.begin(), bytes.end()};
}

[[nodiscard]] std::string cached_text(const std::optional<cache_entry>& found) {
    return found ? std::string(key_text(found->value)) : "miss";
}

/// Machines 1, 2, ... in a full mesh. Each process has a new cache_service.
class cache_lab : public testing::test_cluster {
public:
    explicit cache_lab(std::uint64_t count = 3, const cache_options& cache = {}, std::uint64_t seed = 1,
                       const net::sim::plan& network = {})
        : test_cluster(seed, network), initial_members_(count) {
        task_patience = 30s;
        while (nodes().size() < count) {
            add_cache(node_id(nodes().size() + 1), cache);
        }
    }

    ~cache_lab() { shut_down(); }

    void add_cache(node_id id, const cache_options& cache = {}) {
        testing::test_node& added = add(options(id, addresses(initial_members_)));
        const std::size_t number = nodes().size();
        added.options.bootstrap_expect = initial_members_ == 1 ? 1 : 0;
        caches[number] = cache;
        added.types = {};
        added.on_start = [this, number](node& self) {
            if (caches[number]) {
                self.admin().add_service(
                    services_[number].emplace_back(machine(number).here(), *caches[number]));
            }
        };
    }

    [[nodiscard]] cache_service& operator[](node_id id) { return services_.at(id).back(); }

    /// Lets the nodes link, load, and pass their grace periods.
    void warm_up() { world.run_for(5s); }

    /// Returns a key that this node owns, according to its own list.
    [[nodiscard]] std::string key_of(node_id id, int skipped = 0) {
        for (int number = 100; number < 1000; ++number) {
            std::string key = "k" + std::to_string(number);
            if ((*this)[id].owner_of(key) == id && skipped-- == 0) {
                return key;
            }
        }
        throw std::logic_error("the node owns no key");
    }

    [[nodiscard]] std::string put(node_id id, const std::string& key, std::string_view value,
                                  net::nanoseconds ttl = 0s, net::nanoseconds timeout = 5s) {
        return to_string(await(id, (*this)[id].put(key, cached_bytes(value), ttl, timeout)));
    }

    [[nodiscard]] std::string put_if(node_id id, const std::string& key, std::uint64_t version,
                                     std::string_view value) {
        const auto result = await(id, (*this)[id].put_if(key, version, cached_bytes(value), 0s, 5s));
        return result.error == errc::conflict ? "conflict" : to_string(result);
    }

    [[nodiscard]] std::string remove(node_id id, const std::string& key) {
        return to_string(await(id, (*this)[id].remove(key, 5s)));
    }

    [[nodiscard]] std::string get(node_id id, const std::string& key) {
        return cached_text(await(id, (*this)[id].get(key, 100ms)));
    }

    [[nodiscard]] std::string find(node_id id, const std::string& key) {
        const cache_entry* const found = (*this)[id].find(key);
        return found != nullptr ? cached_text(*found) : "miss";
    }

    /// Stores "old" under a key of node 1, gives node 3 a copy, and returns the key.
    [[nodiscard]] std::string lease_to_third() {
        warm_up();
        std::string key = key_of(1);
        BOOST_TEST_REQUIRE(put(1, key, "old") == "ok");
        BOOST_TEST_REQUIRE(get(3, key) == "old");
        BOOST_TEST_REQUIRE(find(3, key) == "old");
        return key;
    }

    /// The cache of the next process on each machine; empty for none.
    std::map<std::size_t, std::optional<cache_options>> caches;

private:
    std::map<std::size_t, std::deque<cache_service>> services_;
    std::uint64_t initial_members_;
};

/// Returns true if the call was cancelled.
[[nodiscard]] net::task<bool> cancel_cache_call(net::task<std::optional<cache_entry>> call) {
    try {
        const auto found = co_await net::with_deadline(std::move(call), 10ms);
    } catch (const std::system_error& e) {
        co_return e.code() == net::errc::timed_out;
    }
    co_return false;
}

/// The calls of a randomized run. Each put stores its own index in `updates`.
struct cache_history {
    struct update {
        std::string key;
        net::nanoseconds began;
        net::nanoseconds ttl;
        net::nanoseconds ended = net::nanoseconds::max();
        replication::outcome outcome = outcome::unknown;
    };

    [[nodiscard]] net::task<> write(cache_service& cache, std::string key, net::nanoseconds ttl,
                                    bool is_put) {
        const std::size_t index = updates.size();
        updates.push_back({key, world.elapsed(), ttl});
        net::task<result<>> work =
            is_put ? cache.put(key, cached_bytes(std::to_string(index)), ttl, 1s) : cache.remove(key, 1s);
        const result<> result = co_await std::move(work);
        updates[index].outcome = result.outcome;
        if (result.outcome != outcome::unknown) {
            updates[index].ended = world.elapsed();
        }
        if (result) {
            ++done;
            last_done[key] = std::max(last_done[key], updates[index].began);
        }
    }

    [[nodiscard]] net::task<> read(cache_service& cache, std::string key) {
        // Every update that had ended before this time has been replaced.
        const net::nanoseconds floor = last_done[key];
        const std::optional<cache_entry> found = co_await cache.get(key, 1s);
        if (found) {
            const std::size_t index = std::stoul(cached_text(found));
            const update& source = updates.at(index);
            const bool has_expired = source.ttl > 0s && world.elapsed() - source.ttl > source.ended;
            const bool is_reused = versions.try_emplace(found->version, index).first->second != index;
            violations += source.key != key || source.ended < floor || has_expired || is_reused ||
                          source.outcome == outcome::rejected;
            ++hits;
        }
    }

    net::sim::world& world;
    std::vector<update> updates = {};
    std::map<std::string, net::nanoseconds> last_done = {};
    std::map<std::uint64_t, std::size_t> versions = {};
    int done = 0;
    int hits = 0;
    int violations = 0;
};

/// Injects one fault, which ends within 600 ms.
void disturb_cache(cache_lab& lab, std::mt19937_64& random) {
    const std::uint64_t first = random() % 4;
    net::sim::node& one = lab.machine(node_id(1 + first));
    net::sim::node& other = lab.machine(node_id(1 + (first + 1 + random() % 3) % 4));
    net::sim::world& world = lab.world;
    const std::chrono::milliseconds time(random() % 600);
    switch (random() % 6) {
    case 0:
        world.cut(one, other);
        return world.after(time, [&] { world.heal(one, other); });
    case 1:
        world.clog(one, other);
        return world.after(time, [&] { world.unclog(one, other); });
    case 2:
        world.isolate(one);
        return world.after(time, [&] { world.rejoin(one); });
    case 3:
        return world.pause(one, time);
    case 4:
        return static_cast<void>(world.reset_connection(one, other));
    default:
        world.kill(one);
        return world.after(time / 8, [&] { world.start(one); });
    }
}

} // namespace

BOOST_AUTO_TEST_SUITE(cache_tier)

BOOST_AUTO_TEST_CASE(concurrent_misses_share_a_request_and_leave_a_copy) {
    cache_lab lab(5);
    lab.warm_up();
    BOOST_TEST(lab[1].owner_of("price") == 2U); // the example in codec/schema/cache.fbs
    const std::string key = lab.key_of(1);
    BOOST_TEST(lab.put(2, key, "tea") == "ok");
    const auto first = lab.spawn(lab.at(3), lab[3].get(key, 1s));
    const auto second = lab.spawn(lab.at(3), lab[3].get(key, 1s));
    BOOST_TEST(cached_text(lab.await(first)) == "tea");
    BOOST_TEST(cached_text(lab.await(second)) == "tea");
    BOOST_TEST(lab.get(3, key) == "tea");
    const testing::scrape metrics(*lab.at(3));
    BOOST_TEST(metrics.value("phoenix_cache_requests_total") == 1);
    BOOST_TEST(metrics.value("phoenix_cache_reads_total", {{"outcome", "hit"}}) == 3);

    lab.world.run_for(10s);
    BOOST_TEST(lab.find(1, key) == "tea");
    BOOST_TEST(lab.find(3, key) == "miss");
}

// Hazelcast issue 2065: a near cache returned a value that its client had just removed.
BOOST_AUTO_TEST_CASE(an_update_removes_all_copies_without_waiting_for_their_leases) {
    cache_lab lab;
    const std::string key = lab.lease_to_third();
    BOOST_TEST(lab.get(2, key) == "old");
    const net::nanoseconds began = lab.world.elapsed();
    BOOST_TEST(lab.remove(2, key) == "ok");
    BOOST_TEST((lab.world.elapsed() - began < 100ms));
    for (const node_id id : {2, 3, 1}) {
        BOOST_TEST(lab.find(id, key) == "miss");
    }
}

// Hazelcast issue 11671: a client missed an invalidation while it was disconnected, and kept the old value.
BOOST_AUTO_TEST_CASE(updates_wait_for_the_lease_of_a_disconnected_holder) {
    cache_lab lab;
    lab.caches[3]->lease = 1h; // the shorter lease of the owner applies
    const std::string key = lab.lease_to_third();
    lab.world.isolate(lab.machine(3));
    BOOST_TEST(lab.world.reset_connection(lab.machine(1), lab.machine(3)));
    BOOST_TEST(lab.put(2, key, "new", 0s, 100ms).starts_with("unconfirmed"));
    BOOST_TEST(lab.put(1, key, "newer", 0s, 0s).starts_with("unconfirmed"));
    BOOST_TEST(lab.find(3, key) == "old");
    BOOST_TEST(lab.put(2, key, "newest") == "ok");
    BOOST_TEST(lab.find(3, key) == "miss");
}

// Lettuce issue 3481: the reply to a read crossed an invalidation, and its value stayed in the client's cache.
BOOST_AUTO_TEST_CASE(a_late_reply_serves_no_read_that_began_after_an_update) {
    cache_lab lab;
    lab.warm_up();
    const std::string key = lab.key_of(1);
    BOOST_TEST(lab.put(1, key, "old") == "ok");
    lab.world.clog(lab.machine(1), lab.machine(3));
    const auto early = lab.spawn(lab.at(3), lab[3].get(key, 5s));
    lab.await([&] { return lab[1].status().leases == 1; }, 30s);
    BOOST_TEST(lab.put(2, key, "new") == "ok");
    const auto late = lab.spawn(lab.at(3), lab[3].get(key, 5s));
    lab.world.run_for(1ms);
    lab.world.unclog(lab.machine(1), lab.machine(3));
    BOOST_TEST(cached_text(lab.await(early)) == "old");
    BOOST_TEST(cached_text(lab.await(late)) == "new");
}

// Hazelcast issue 9669: a near cache served an entry after its TTL.
BOOST_AUTO_TEST_CASE(a_ttl_ends_on_all_nodes_and_frees_the_memory) {
    cache_lab lab;
    lab.warm_up();
    BOOST_TEST((lab[1].next_tick() == net::no_deadline));
    const std::string key = lab.key_of(1);
    BOOST_TEST(lab.put(1, key, "tea", 300ms) == "ok");
    BOOST_TEST(lab.get(3, key) == "tea");
    lab.world.clog(lab.machine(1), lab.machine(2));
    const auto delayed = lab.spawn(lab.at(2), lab[2].get(key, 5s));
    lab.world.run_for(300ms);
    BOOST_TEST(lab.find(1, key) == "miss");
    BOOST_TEST(lab.find(3, key) == "miss");
    lab.world.unclog(lab.machine(1), lab.machine(2));
    BOOST_TEST(cached_text(lab.await(delayed)) == "miss");
    lab.warm_up();
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(lab[id].status().bytes == 0U);
        BOOST_TEST((lab[id].next_tick() == net::no_deadline));
    }
}

BOOST_AUTO_TEST_CASE(a_restarted_owner_outwaits_the_leases_that_it_forgot) {
    cache_lab lab(3, {.lease = 4s});
    const std::string key = lab.lease_to_third();
    const std::uint64_t version = lab[3].find(key)->version;
    // Node 1 gets its next promise from node 2, which must not remember the previous one.
    for (const node_id id : {1, 2}) {
        lab.world.kill(lab.machine(id));
        lab.caches[id] = {.lease = 100ms, .previous_lease = 4s};
    }
    lab.world.run_for(1ms);
    lab.world.start(lab.machine(1));
    lab.world.start(lab.machine(2));
    lab.world.run_for(1ms);
    BOOST_TEST(lab.put(1, key, "new", 0s, 10s) == "ok");
    BOOST_TEST(lab.find(3, key) == "miss");
    BOOST_TEST(lab.put_if(3, key, version, "newer") == "conflict");
}

BOOST_AUTO_TEST_CASE(leases_grow_with_the_round_trip_and_a_restarted_owner_outwaits_them) {
    net::sim::plan network;
    network.latency = 150ms;
    cache_lab lab(3, {.lease = 100ms, .lease_max = 10s}, 1, network);
    lab.warm_up();
    const std::string key = lab.key_of(1);
    BOOST_TEST_REQUIRE(lab.put(1, key, "old", 0s, 15s) == "ok");
    lab.world.run_for(5s);
    BOOST_TEST(cached_text(lab.await(3, lab[3].get(key, 1s))) == "old");
    BOOST_TEST(lab.find(3, key) == "old");

    lab.world.kill(lab.machine(1));
    lab.world.run_for(1ms);
    lab.world.start(lab.machine(1));
    lab.world.run_for(1ms);
    BOOST_TEST(lab.put(1, key, "new", 0s, 10s).starts_with("rejected"));
    BOOST_TEST(lab.put(1, key, "new", 0s, 10s) == "ok");
}

BOOST_AUTO_TEST_CASE(a_restarted_owner_outwaits_the_grown_lease_of_a_removed_holder) {
    net::sim::plan network;
    network.latency = 150ms;
    cache_lab lab(2, {.lease = 100ms}, 1, network);
    lab.warm_up();
    const std::string key = lab.key_of(1);
    BOOST_TEST_REQUIRE(lab.put(1, key, "old") == "ok");
    BOOST_TEST(cached_text(lab.await(2, lab[2].get(key, 1s))) == "old");

    lab.world.isolate(lab.machine(2));
    lab.world.kill(lab.machine(1));
    lab.at(1).options.members = {1};
    lab.at(1).options.peers.clear();
    lab.at(1).options.tuning.loading.links_max_beside_open = 10ms;
    lab.world.run_for(1ms);
    lab.world.start(lab.machine(1));
    lab.world.run_for(1ms);
    BOOST_TEST(lab.find(2, key) == "old");
    BOOST_TEST(lab.put(1, key, "new") == "ok");
    BOOST_TEST(lab.find(2, key) == "miss");
}

BOOST_AUTO_TEST_CASE(a_removed_owner_serves_nothing_and_returns_empty) {
    cache_lab lab;
    const std::string key = lab.lease_to_third();
    lab.world.isolate(lab.machine(1));
    lab.await([&] { return lab.at(2)->status().links.size() == 1; }, 30s);
    lab.world.run_for(2s);
    BOOST_TEST_REQUIRE(lab.forget(lab.at(2), 1).is_ok());
    BOOST_TEST(lab.put(2, key, "new") == "ok");
    BOOST_TEST(lab[1].owner_of(key) == 1U);
    BOOST_TEST(lab.find(1, key) == "miss");
    BOOST_TEST(lab.put(1, key, "lost", 0s, 100ms).starts_with("rejected"));

    // Only a new process can take the place of a removed one.
    lab.restart(lab.at(1));
    lab.world.rejoin(lab.machine(1));
    lab.await([&] { return lab[2].owner_of(key) == 1 && lab[3].owner_of(key) == 1; }, 30s);
    BOOST_TEST(lab.put(2, lab.key_of(1, 1), "other", 0s, 20s) == "ok");
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(lab.get(id, key) == "miss");
    }
}

BOOST_AUTO_TEST_CASE(a_stalled_owner_drops_its_entries) {
    cache_lab lab;
    const std::string key = lab.lease_to_third();
    lab.world.pause(lab.machine(1), 1500ms);
    lab.world.run_for(1400ms);
    BOOST_TEST(lab.find(1, key) == "miss");
    BOOST_TEST(lab.put(2, lab.key_of(1, 1), "other") == "ok");
    BOOST_TEST(lab.find(1, key) == "miss");
    BOOST_TEST(lab[1].status().flushes == 1U);
}

BOOST_AUTO_TEST_CASE(a_new_member_takes_over_a_key_only_after_its_former_owner_has_lost_authority) {
    // The new member's own grace period is too short to matter.
    cache_lab lab(3, {.lease = 20s});
    lab.at(1).options.raft_members = {.may_vote = false};
    lab.world.run_for(25s);
    std::vector<std::string> keys;
    for (int number = 0; number < 12; ++number) {
        BOOST_TEST(lab.put(1, keys.emplace_back(lab.key_of(1, number)), "old") == "ok");
    }
    lab.add_cache(4, {.lease = 100ms});
    // Node 1 is cut off before it has the new list.
    lab.await([&] { return lab.at(2)->admin().members()->status().members.size() == 4; });
    lab.world.isolate(lab.machine(1));
    lab.world.run_for(1s);
    const auto moved =
        std::ranges::find(keys, node_id(4), [&](const auto& key) { return lab[4].owner_of(key); });
    BOOST_TEST_REQUIRE((moved != keys.end()));
    BOOST_TEST(lab.find(1, *moved) == "old");
    BOOST_TEST(lab.put(4, *moved, "new", 0s, 29s) == "ok");
    BOOST_TEST(lab.find(1, *moved) == "miss");
}

BOOST_AUTO_TEST_CASE(a_fenced_process_stops_serving_before_its_successor_begins) {
    cache_lab lab(3, {.lease = 20s});
    lab.world.run_for(20s);
    const std::string key = lab.lease_to_third();
    lab.add_cache(1, {.lease = 100ms});
    // Node 1 hears nothing of its successor, and relies on the promises that it already has.
    for (const node_id id : {2, 3, 4}) {
        lab.world.clog(lab.machine(id), lab.machine(1));
    }
    lab.world.run_for(1ms);
    BOOST_TEST(lab.put(4, key, "new", 0s, 29s) == "ok");
    BOOST_TEST(lab.find(1, key) == "miss");
    BOOST_TEST(lab.find(3, key) == "miss");
}

BOOST_AUTO_TEST_CASE(a_lease_outlives_its_evicted_entry) {
    cache_lab lab(3, {.entries_max = 3});
    const std::string key = lab.lease_to_third();
    BOOST_TEST(lab.get(2, key) == "old");
    BOOST_TEST(lab.find(2, key) == "miss"); // there is no room for a second lease
    BOOST_TEST(lab.put(1, lab.key_of(1, 1), "a") == "ok");
    BOOST_TEST(lab.put(1, lab.key_of(1, 2), "b") == "ok");
    BOOST_TEST(lab.find(1, key) == "miss");
    BOOST_TEST(lab.find(3, key) == "old");
    BOOST_TEST(lab.remove(1, key) == "ok");
    BOOST_TEST(lab.find(3, key) == "miss");
}

BOOST_AUTO_TEST_CASE(a_holder_that_never_confirms_revocations_gets_no_more_leases) {
    cache_lab lab(3, {.entries_max = 4});
    lab.caches[3].reset();
    lab.warm_up();
    rpc_service& holder = *lab.test_cluster::operator[](3)->rpc().service();
    std::size_t unconfirmed = 0;
    const subscription serving = holder.serve<codec::cache_revocation>(
        detail::revoke_method, [&](const auto&, const auto&) { ++unconfirmed; });
    const codec::cache_request get{.key = lab.key_of(1), .wait = 100ms};
    for (int round = 0; round < 8; ++round) {
        BOOST_TEST(lab.put(1, get.key, "tea") == "ok");
        const auto reply =
            lab.await(3, holder.call<codec::cache_reply>(holder.link_to(1).value(), {"phoenix.cache"}, get,
                                                         net::no_deadline));
        BOOST_TEST(reply.value.version != 0U);
    }
    BOOST_TEST(unconfirmed == 4U);
}

BOOST_AUTO_TEST_CASE(the_least_recently_used_entry_makes_room) {
    cache_lab lab(1, {.bytes_max = 4096, .value_bytes_max = 1024});
    lab.warm_up();
    const std::string large(1024, 'x');
    for (const char* const key : {"a", "b", "c"}) {
        BOOST_TEST(lab.put(1, key, large) == "ok");
    }
    BOOST_TEST(lab.find(1, "a") == large);
    BOOST_TEST(lab.put(1, "d", large) == "ok");
    BOOST_TEST(lab.find(1, "a") == large);
    BOOST_TEST(lab.find(1, "b") == "miss");
    BOOST_TEST(lab[1].status().bytes == 3U * (256 + 1 + 1024));
    BOOST_TEST(lab[1].status().evictions == 1U);
}

BOOST_AUTO_TEST_CASE(a_conflict_drops_the_outdated_copy) {
    cache_lab lab;
    const std::string key = lab.lease_to_third();
    const std::uint64_t version = lab[3].find(key)->version;
    BOOST_TEST(lab.put_if(3, key, 0, "new") == "conflict");
    BOOST_TEST(lab.find(3, key) == "miss");
    BOOST_TEST(lab.put_if(2, key, version, "new") == "ok");
    BOOST_TEST(lab.put_if(3, key, version, "newer") == "conflict");
    BOOST_TEST(lab.get(3, key) == "new");
    BOOST_TEST(lab.remove(3, key) == "ok");
    BOOST_TEST(lab.put_if(3, key, 0, "first") == "ok");
}

BOOST_AUTO_TEST_CASE(an_update_that_fails_says_why) {
    cache_lab lab;
    lab.caches[1]->value_bytes_max = 10;
    lab.caches[3].reset();
    lab.warm_up();
    const std::string key = lab.key_of(1);
    BOOST_TEST(lab.put(2, key, "a long value") ==
               "rejected: the key's owner, node 1, has a lower cache_options::value_bytes_max");
    BOOST_TEST(lab.put(1, key, "a long value").starts_with("rejected: expected a value of at most 10 bytes"));
    BOOST_TEST(lab.put(1, std::string(513, 'k'), "").starts_with("rejected: expected a key of at most 512"));
    BOOST_TEST(lab.put(1, key, "", -1s).starts_with("rejected: expected a TTL"));
    std::string orphan = "k";
    while (lab[1].owner_of(orphan) != 3) {
        orphan += 'k';
    }
    BOOST_TEST(lab.put(1, orphan, "", 0s, 100ms) ==
               "rejected: the key's owner, node 3, is not linked, or has no cache");
    BOOST_TEST(lab.put(2, key, "tea") == "ok");
    lab.world.cut(lab.machine(1), lab.machine(2));
    BOOST_TEST(lab.put(2, key, "", 0s, 100ms) == "unknown: node 1 did not answer in time");
    const auto error = [&](node_id id, const std::string& at, std::string_view value) {
        return lab.await(id, lab[id].put(at, cached_bytes(value), 0s, 100ms)).error;
    };
    BOOST_TEST((error(2, key, "") == net::errc::timed_out));
    BOOST_TEST((error(1, key, "a long value") == errc::limit_exceeded));
    BOOST_TEST((error(1, orphan, "") == errc::not_linked));
    BOOST_CHECK_THROW(cache_options{.bytes_max = 4096}.validate(), std::system_error);
}

BOOST_AUTO_TEST_CASE(a_cache_without_a_node_has_no_owner_to_ask) {
    cache_lab lab(1);
    lab.warm_up();
    cache_service idle(lab.machine(1).here(), {});
    BOOST_TEST(!lab.await(1, idle.get("price", 1s)).has_value());
}

BOOST_AUTO_TEST_CASE(a_cancelled_get_keeps_its_request_for_other_calls) {
    cache_lab lab(3, {.requests_max = 1});
    const std::string key = lab.lease_to_third();
    lab.world.clog(lab.machine(1), lab.machine(2));
    BOOST_TEST(lab.await(2, cancel_cache_call(lab[2].get(key, 1s))));
    BOOST_TEST(lab.get(2, lab.key_of(1, 1)) == "miss");
    const auto second = lab.spawn(lab.at(2), lab[2].get(key, 1s));
    lab.world.unclog(lab.machine(1), lab.machine(2));
    BOOST_TEST(cached_text(lab.await(second)) == "old");
    BOOST_TEST(lab[2].status().requests == 1U);
}

BOOST_AUTO_TEST_CASE(a_stopping_owner_finishes_its_waiting_updates) {
    cache_lab lab(3, {.lease = 500ms});
    const std::string key = lab.lease_to_third();
    lab.world.clog(lab.machine(1), lab.machine(3));
    const auto update = lab.spawn(lab.at(2), lab[2].remove(key, 5s));
    lab.await([&] { return lab[1].status().waiting_updates == 1; }, 30s);
    lab.world.stop(lab.machine(1));
    BOOST_TEST(to_string(lab.await(update)) == "ok");
    BOOST_TEST(lab.find(3, key) == "miss");
}

BOOST_AUTO_TEST_CASE(no_read_is_stale_under_random_faults) {
    const std::uint64_t first = testing::from_environment("PHOENIX_TEST_SEED", 1);
    for (std::uint64_t seed = first; seed < first + testing::from_environment("PHOENIX_TEST_CASES", 4);
         ++seed) {
        BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
        std::mt19937_64 random(seed);
        cache_lab lab(4, {.entries_max = 8}, seed);
        for (const node_id id : {1, 2, 3, 4}) {
            lab.at(id).options.members = {1, 2, 3};
            lab.caches[id]->lease = 100ms * (1 + random() % 4);
        }
        lab.at(4).options.members.push_back(4);
        lab.warm_up();
        cache_history history{lab.world};
        for (int step = 0; step < 3000; ++step) {
            // A rolling restart adds node 4 to the lists, so the nodes disagree about owners for a long time.
            if (const node_id next = step / 500; step % 500 == 0 && next >= 1 && next <= 3) {
                lab.at(next).options.members.push_back(4);
                lab.world.kill(lab.machine(next));
                lab.world.after(1ms, [&lab, next] { lab.world.start(lab.machine(next)); });
            }
            const node_id id = node_id(1 + random() % 4);
            const std::string key = "k" + std::to_string(random() % 6);
            const std::uint64_t choice = random() % 100;
            if (choice == 0) {
                disturb_cache(lab, random);
            } else if (lab.at(id).is_running()) {
                lab.machine(id).here().spawn(
                    choice < 15 ? history.write(lab[id], key, choice < 5 ? 150ms : 0ms, choice < 12)
                                : history.read(lab[id], key));
            }
            lab.world.run_for(5ms);
        }
        lab.warm_up();
        BOOST_TEST(history.violations == 0);
        BOOST_TEST(history.hits > 100);
        BOOST_TEST(history.done > 50);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents
