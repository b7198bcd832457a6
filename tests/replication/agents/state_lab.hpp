// Nodes with agents on simulated machines.
//
//   state_lab<worker_state> lab(3);
//   lab.bootstrap();
//   BOOST_TEST(lab.text_of(1, lab[1].region.set("north")) == "ok");
//   BOOST_TEST(lab.value_of(2, lab[2].region.read()) == "north");
#pragma once

#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "../../support/test_cluster.hpp"
#include "agents/fields/field_cell.hpp"

#include <boost/test/unit_test.hpp>

#include <exception>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

/// The result of a field's update.
using update_result = result<raft::operation_id>;

/// Checks that a text contains all parts.
[[nodiscard]] inline boost::test_tools::predicate_result says(const std::string& text,
                                                              const std::vector<std::string>& parts) {
    boost::test_tools::predicate_result found(
        std::ranges::all_of(parts, [&](const std::string& each) { return text.find(each) != text.npos; }));
    found.message() << "found: " << text;
    return found;
}

/// Returns the text of the exception that `work` throws, or "no error".
[[nodiscard]] inline std::string error_of(const std::function<void()>& work) {
    try {
        work();
    } catch (const std::exception& e) {
        return e.what();
    }
    return "no error";
}

/// Precondition: the field's node is one of its replicas.
[[nodiscard]] inline object_store& store_of(const agents::field_base& field) {
    return *agents::detail::field_access::bound_slot(field)->find_cell()->store();
}

/// For test_node::prepare: if `is_idle`, the process runs no node.
[[nodiscard]] inline net::task<> idle_if(bool is_idle) {
    if (is_idle) {
        co_await net::sleep_until(net::no_deadline);
    }
}

/// Nodes with the ids 1, 2, ... and disks. Each has the agent "7" of the kind "worker".
class any_state_lab : public test_cluster {
public:
    any_state_lab(std::uint64_t count, const std::function<void(agents::schema&)>& declare,
                  const net::sim::plan& plan = {})
        : test_cluster(1, plan) {
        for (test_node& each : add_mesh(count)) {
            for (node_id id = 1; id <= count; ++id) {
                each.options.members.push_back(id);
            }
            each.options.directory = "/";
            each.options.field_shards = 2;
            // Filling a simulated segment of the default size takes longer than most tests.
            each.options.tuning.durability.journal.segment_bytes = 64UL * 1024;
            each.options.tuning.raft.log.journal.segment_bytes = 64UL * 1024;
            each.declare = declare;
        }
    }

    /// Waits until the process runs.
    [[nodiscard]] replication::node& node(node_id id) {
        await([&] { return at(id).is_running(); });
        return *at(id);
    }

    /// Returns the number of objects in all shards of a node, including removed ones.
    [[nodiscard]] std::size_t cells_on(node_id id) {
        const node_status status = node(id).status();
        std::size_t count = status.objects;
        for (const keyspace_status& each : status.keyspaces) {
            count += each.objects;
        }
        return count;
    }

    /// The agent lasts until the process ends.
    template <class State>
    [[nodiscard]] agents::agent<State>& open(node_id id, const std::string& name = "7") {
        return at(id).keep<agents::agent<State>>(node(id).open_agent<State>(name));
    }

    /// Lets all nodes receive all changes.
    void propagate() { world.run_for(std::chrono::seconds(3)); }

    /// Bootstraps the group, and waits until all nodes are in it.
    void bootstrap() {
        machine(1).here().spawn(node(1).admin().bootstrap());
        for (node_id id = 1; id <= nodes().size(); ++id) {
            raft::group group = node(id).agents().group();
            await([&] { return group.status().members.all().size() == nodes().size(); });
        }
        world.run_for(std::chrono::milliseconds(500));
    }

    /// Runs a read, and returns its value or throws its error.
    template <class Value>
    Value value_of(node_id id, net::task<result<Value>> work) {
        return await(id, std::move(work)).value_or_throw();
    }

    /// Runs an update, and returns its result as text.
    template <class Value>
    [[nodiscard]] std::string text_of(node_id id, net::task<result<Value>> work) {
        return to_string(await(id, std::move(work)));
    }

    /// Runs an update that must succeed.
    template <class Value>
    void apply(node_id id, net::task<result<Value>> work) {
        BOOST_TEST_REQUIRE(text_of(id, std::move(work)) == "ok");
    }
};

template <class State>
class state_lab : public any_state_lab {
public:
    explicit state_lab(std::uint64_t count = 3, const net::sim::plan& plan = {})
        : any_state_lab(count, [](agents::schema& kinds) { kinds.add<State>("worker"); }, plan) {}

    [[nodiscard]] agents::agent<State>& operator[](node_id id) { return open<State>(id); }
};

} // namespace phoenix::replication::testing
