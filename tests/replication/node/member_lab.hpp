// Nodes that join and leave the member list, on simulated machines.
#pragma once

#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "base/part_options.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::listed {

using namespace std::chrono_literals;
using testing::test_node;
using names = crdt::or_set<std::string>;
using ids = std::vector<node_id>;

/// `disk` is a disk for the list and its Raft group. With `disk_with_data`, the objects are on disk, too.
enum class equipment : std::uint8_t { disk, disk_with_data, memory, no_service };

struct placed_counters {
    placed_counters(node& host, std::uint32_t factor, bool is_cache)
        : space(
              host.open_keyspace({.name = "placed", .shards = 16, .factor = factor, .is_cache = is_cache})) {}

    keyspace& space;
    keyspace_operation<crdt::resettable_counter, std::uint32_t> increment =
        space.define<crdt::resettable_counter, std::uint32_t>(
            "increment", [](auto counter, std::uint32_t amount) { counter.increment(amount); });
    keyspace_operation<names, std::string> add =
        space.define<names, std::string>("add", [](auto set, const std::string& name) { set.add(name); });
};

// The next two functions apply from the next start of a process on.

void equip(test_node& which, equipment has);

/// Gives the list and its group another directory, which empties the disk. Precondition: the node has a list on disk.
inline void use_directory(test_node& which, const std::string& path) {
    which.options.raft.directory = which.options.raft_members.value().directory = path;
}

/// Creates the missing directories. With `forgets_list`, it deletes the file with the member list.
[[nodiscard]] net::task<> prepare_disk(node_options options, bool forgets_list = false);

[[nodiscard]] inline member_service& list_of(const test_node& which) {
    return *which->admin().members();
}

[[nodiscard]] inline ids listed_by(const test_node& which) {
    ids all;
    for (const members_status::member& each : list_of(which).status().members) {
        all.push_back(each.node);
    }
    return all;
}

inline void put(const test_node& on, const std::string& key) {
    on->open<names>(key).update([](auto set) { set.add("tea"); });
}

[[nodiscard]] inline bool holds(const test_node& which, const std::string& key) {
    return which->open<names>(key)->contains("tea");
}

[[nodiscard]] inline object<crdt::resettable_counter> hits_on(const test_node& which) {
    return which->open<crdt::resettable_counter>("hits");
}

[[nodiscard]] inline bool has_logged(const test_node& which, const std::string& event) {
    return which.has_event(R"("event":")" + event + '"');
}

class lab : public testing::test_cluster {
public:
    using test_cluster::test_cluster;

    /// Starts a node that knows at most one address.
    test_node& add_host(equipment has, const test_node* through = nullptr);

    /// Bootstraps a list on node 1, and lets further nodes join through it.
    void bootstrap(std::initializer_list<equipment> others) {
        const test_node& first = add_host(equipment::disk);
        BOOST_REQUIRE(await(first, list_of(first).bootstrap()).is_ok());
        for (const equipment has : others) {
            add_host(has, &first);
        }
        world.run_for(4s);
    }

    /// Precondition: the node runs, and has a keyspace.
    [[nodiscard]] placed_counters* placed(std::size_t number) const { return placed_.at(number); }

    // These apply to the nodes that are added from now on.

    node_options common = options(1);
    /// The factor of the keyspace; 0 for a node without one. With factor 1, the objects are on disk.
    std::uint32_t factor = 0;
    bool is_cache = false;
    /// If false, a node does not know the type of hits_on().
    bool can_count = true;

private:
    std::map<std::size_t, placed_counters*> placed_;
};

[[nodiscard]] inline bool is_outcome(const result<std::uint64_t>& found, outcome kind,
                                     std::string_view reason) {
    BOOST_TEST(found.is_ok() == !found.error);
    BOOST_TEST_INFO(found.reason);
    return found.outcome == kind && found.reason.contains(reason);
}

using enum equipment;
using enum outcome;

} // namespace phoenix::replication::listed
