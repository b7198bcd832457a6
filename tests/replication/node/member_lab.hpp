// Nodes with a Raft-managed member list, on simulated machines.
#pragma once

#include <phoenix/crdt/folding_counter.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include "base/part_options.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::listed {

using namespace std::chrono_literals;
using names = crdt::or_set<std::string>;
using ids = std::vector<node_id>;

/// `disk` is a disk for the list and its Raft group. With `disk_with_data`, the objects are on disk, too.
enum class equipment : std::uint8_t { disk, disk_with_data, memory, no_service };

struct placed_counters {
    placed_counters(node& host, std::uint32_t factor, bool is_cache)
        : space(
              host.open_keyspace({.name = "placed", .shards = 16, .factor = factor, .is_cache = is_cache})) {}

    keyspace& space;
    keyspace_operation<crdt::folding_counter, std::uint32_t> increment =
        space.define<crdt::folding_counter, std::uint32_t>(
            "increment", [](auto counter, std::uint32_t amount) { counter.increment(amount); });
    keyspace_operation<names, std::string> add =
        space.define<names, std::string>("add", [](auto set, const std::string& name) { set.add(name); });
};

/// A simulated machine. Its settings apply from the next start on.
struct host {
    node_id id = 0;
    equipment has = equipment::disk;
    std::vector<std::string> peers = {};
    std::uint16_t port = 7000;
    /// Changing the directory empties the disk.
    std::string directory = "/first";
    /// The directory for the objects of a node with other equipment than `disk_with_data`; empty for none.
    std::string data_directory = {};
    /// If true, the file with the member list is deleted.
    bool forgets_list = false;
    delta_options delta = {};
    /// The factor of the keyspace; 0 for a node without one.
    std::uint32_t factor = 0;
    bool is_cache = false;
    std::size_t memory_max = 0;
    /// See node_options::members and node_options::incarnation.
    ids configured = {};
    std::uint64_t incarnation = 0;
    /// If false, the node does not know the type of hits().
    bool can_count = true;
    bool admits_restrictive_nodes = false;
    bool starts_leniently = false;
    net::sim::node* machine = nullptr;
    node* self = nullptr;
    member_service* members = nullptr;
    placed_counters* placed = nullptr;
    /// A further protocol for the next process, which the caller owns.
    protocol* own_protocol = nullptr;
    decltype(member_options::before_leaving) before_leaving = {};
    /// The events of all log records.
    std::set<std::string> events = {};

    [[nodiscard]] std::string address() const {
        return "10.0.0." + std::to_string(id) + ":" + std::to_string(port);
    }

    [[nodiscard]] bool has_disk() const { return has == equipment::disk || has == equipment::disk_with_data; }

    [[nodiscard]] ids listed() const {
        ids all;
        for (const members_status::member& each : members->status().members) {
            all.push_back(each.node);
        }
        return all;
    }

    void write(const std::string& key) const {
        self->open<names>(key).update([](auto set) { set.add("tea"); });
    }

    [[nodiscard]] bool holds(const std::string& key) const { return self->open<names>(key)->contains("tea"); }

    [[nodiscard]] object<crdt::folding_counter> hits() const {
        return self->open<crdt::folding_counter>("hits");
    }

    [[nodiscard]] std::size_t links() const { return self->status().links.size(); }

    [[nodiscard]] bool has_logged(const std::string& event) const { return events.contains(event); }
};

/// Runs one process of a machine.
net::task<> run_host(net::loop& here, host* own);

inline net::task<> store_outcome(net::task<result<std::uint64_t>> change,
                                 std::optional<result<std::uint64_t>>* into) {
    *into = co_await std::move(change);
}

struct lab {
    explicit lab(std::uint64_t seed = 1) : all(seed) {}

    /// Starts a node that knows at most one address.
    host& add(equipment has, const host* through = nullptr) {
        host& added = hosts.emplace_back(host{node_id(hosts.size() + 1), has});
        added.delta = delta;
        added.factor = factor;
        added.is_cache = is_cache;
        added.memory_max = memory_max;
        added.can_count = can_count;
        added.admits_restrictive_nodes = admits_restrictive_nodes;
        if (through != nullptr) {
            added.peers = {through->address()};
        }
        net::loop_options logged;
        logged.log.sink = [&added](const net::log_record& each) {
            added.events.emplace(each.event);
        };
        added.machine =
            &all.add_node([&added](net::sim::node& on) { return run_host(on.here(), &added); }, logged);
        all.run_for(1s);
        return added;
    }

    /// Bootstraps a list on node 1, and lets further nodes join through it.
    void bootstrap(std::initializer_list<equipment> others) {
        const host& first = add(equipment::disk);
        BOOST_REQUIRE(finish(first, first.members->bootstrap()).is_ok());
        for (const equipment has : others) {
            add(has, &first);
        }
        all.run_for(4s);
    }

    result<std::uint64_t> finish(const host& on, net::task<result<std::uint64_t>> change) {
        std::optional<result<std::uint64_t>> found;
        on.machine->here().spawn(store_outcome(std::move(change), &found));
        BOOST_REQUIRE(all.run_until([&] { return found.has_value(); }, 1min));
        return found.value();
    }

    void restart(const host& which) {
        all.kill(*which.machine);
        all.run_for(10ms);
        all.start(*which.machine);
    }

    host& operator[](std::size_t id) { return hosts.at(id - 1); }

    /// These apply to the nodes that are added from now on.
    delta_options delta;
    std::uint32_t factor = 0;
    bool is_cache = false;
    std::size_t memory_max = 0;
    bool can_count = true;
    bool admits_restrictive_nodes = false;
    std::deque<host> hosts;
    net::sim::world all;
};

[[nodiscard]] inline bool is_outcome(const result<std::uint64_t>& found, outcome kind,
                                     std::string_view reason) {
    BOOST_TEST(found.is_ok() == !found.error);
    BOOST_TEST_INFO(found.reason);
    return found.outcome == kind && found.reason.find(reason) != std::string::npos;
}

using enum equipment;
using enum outcome;

} // namespace phoenix::replication::listed
