// The cluster of the tests in this folder: three nodes with disks, agents and a keyspace.
#pragma once

#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/types.hpp>

#include "../support/test_cluster.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <system_error>

namespace phoenix::replication::testing {

using names = set<std::string>;
using labels = map<std::string, std::string>;
using text = value<std::string>;
using plain_names = std::set<std::string>;
using plain_labels = std::map<std::string, std::string>;

struct worker {
    agents::field<int> local_number{agents::policy::local};
    agents::field<int> shared_number{agents::policy::crdt};
    agents::field<int> agreed_number{agents::policy::consensus};
    agents::field<int> cached_number{agents::policy::cache};
    agents::field<labels> local_labels{agents::policy::local};
    agents::field<labels> shared_labels{agents::policy::crdt};
    agents::field<labels> common_labels{agents::policy::crdt.on_all_nodes()};
};

[[nodiscard]] inline plain_names to_plain(const names& all) {
    plain_names made;
    for (const std::string& each : all) {
        made.insert(each);
    }
    return made;
}

[[nodiscard]] inline plain_labels to_plain(const labels& all) {
    plain_labels made;
    for (const auto& [key, label] : all) {
        made.emplace(key, label);
    }
    return made;
}

[[nodiscard]] inline std::error_code error_of(const std::function<void()>& call) {
    try {
        call();
    } catch (const std::system_error& e) {
        return e.code();
    }
    return {};
}

class stage : public test_cluster {
public:
    /// `on_start` runs for each new process, before node::run().
    explicit stage(std::uint64_t seed = 1, const std::function<void(node&)>& on_start = {})
        : test_cluster(seed) {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = "/data";
            each.options.members = {1, 2, 3};
            each.options.field_shards = 1;
            each.declare = [](agents::schema& schema) {
                schema.add<worker>("worker");
            };
            each.on_start = on_start;
        }
        settle();
        await(1, at(1)->admin().bootstrap());
        world.run_for(std::chrono::seconds(2));
    }
};

} // namespace phoenix::replication::testing
