// Nodes with agents on simulated machines.
//
//   state_lab<worker_state> lab(3);
//   lab.bootstrap();
//   BOOST_TEST(lab.text_of(1, lab[1].region.set("north")) == "ok");
//   BOOST_TEST(lab.value_of(2, lab[2].region.read()) == "north");
#pragma once

#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "../node/sim_lab.hpp"
#include "agents/fields/field_cell.hpp"

#include <boost/test/unit_test.hpp>

#include <deque>
#include <exception>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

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

class agent_machine {
public:
    /// The settings for the next start.
    node_options options;
    /// If this is empty, the process runs no node.
    std::function<void(agents::schema&)> declare;
    std::function<void(replication::node&)> prepare;
    std::vector<std::string> said;
    net::sim::node* machine = nullptr;
    /// Null unless the process runs.
    replication::node* running = nullptr;
    /// The agents that the process has opened.
    std::vector<std::shared_ptr<void>> agents;

    [[nodiscard]] bool has_said(std::string_view text) const {
        return std::ranges::any_of(said,
                                   [text](const std::string& each) { return each.find(text) != each.npos; });
    }

    [[nodiscard]] static net::task<> run(net::sim::node& on, agent_machine& of) {
        struct presence {
            ~presence() {
                of.running = nullptr;
                of.agents.clear();
            }

            agent_machine& of;
        };

        if (!of.declare) {
            co_await net::sleep_until(net::no_deadline);
        }
        agents::schema kinds;
        of.declare(kinds);
        replication::node self(on.here(), of.options, kinds);
        if (of.prepare) {
            of.prepare(self);
        }
        const presence until_the_end{of};
        of.running = &self;
        co_await self.run();
    }
};

/// Nodes with the ids 1, 2, ... and disks. Each has the agent "7" of the kind "worker".
class any_state_lab {
public:
    any_state_lab(std::uint64_t nodes, const std::function<void(agents::schema&)>& declare,
                  const net::sim::plan& plan = {})
        : world(1, plan) {
        std::vector<std::string> addresses;
        std::vector<node_id> members;
        for (node_id id = 1; id <= nodes; ++id) {
            addresses.push_back("10.0.0." + std::to_string(id) + ":7000");
            members.push_back(id);
        }
        for (const node_id id : members) {
            agent_machine& added = machines_.emplace_back();
            added.options = sim_lab::options(id, addresses);
            added.options.members = members;
            added.options.directory = "/";
            added.options.field_shards = 2;
            // Filling a simulated segment of the default size takes longer than most tests.
            added.options.tuning.durability.journal.segment_bytes = 64UL * 1024;
            added.options.tuning.raft.log.journal.segment_bytes = 64UL * 1024;
            added.declare = declare;
            net::loop_options logged;
            logged.log.sink = [&added](const net::log_record& each) {
                added.said.emplace_back(each.message);
            };
            added.machine = &world.add_node(
                [&added](net::sim::node& on) { return agent_machine::run(on, added); }, logged);
        }
    }

    [[nodiscard]] agent_machine& at(node_id id) { return machines_.at(id - 1); }

    [[nodiscard]] net::sim::node& machine(node_id id) { return *at(id).machine; }

    [[nodiscard]] replication::node& node(node_id id) {
        run_until([&] { return at(id).running != nullptr; });
        return *at(id).running;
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
        const auto made = std::make_shared<agents::agent<State>>(node(id).open_agent<State>(name));
        at(id).agents.push_back(made);
        return *made;
    }

    void run_until(const std::function<bool()>& is_done) {
        BOOST_TEST_REQUIRE(world.run_until(is_done, std::chrono::seconds(60)));
    }

    /// Lets all nodes receive all changes.
    void settle() { world.run_for(std::chrono::seconds(3)); }

    /// Bootstraps the group, and waits until all nodes are in it.
    void bootstrap() {
        machine(1).here().spawn(node(1).admin().bootstrap());
        for (node_id id = 1; id <= machines_.size(); ++id) {
            raft::group group = node(id).agents().group();
            run_until([&] { return group.status().members.all().size() == machines_.size(); });
        }
        world.run_for(std::chrono::milliseconds(500));
    }

    void restart(node_id id) {
        world.lose_power(machine(id));
        world.run_for(std::chrono::milliseconds(10));
        world.start(machine(id));
    }

    /// Runs a task on a node, and returns its result or throws its exception.
    template <class Result>
    Result finish(node_id id, net::task<Result> work) {
        std::optional<Result> result;
        std::exception_ptr error;
        machine(id).here().spawn(keep(std::move(work), &result, &error));
        run_until([&] { return result || error; });
        if (error) {
            std::rethrow_exception(error);
        }
        return *std::move(result);
    }

    /// Runs a read, and returns its value or throws its error.
    template <class Value>
    Value value_of(node_id id, net::task<result<Value>> work) {
        return finish(id, std::move(work)).value_or_throw();
    }

    /// Runs an update, and returns its result as text.
    [[nodiscard]] std::string text_of(node_id id, net::task<result<>> work) {
        return to_string(finish(id, std::move(work)));
    }

    /// Runs an update that must succeed.
    void apply(node_id id, net::task<result<>> work) {
        BOOST_TEST_REQUIRE(text_of(id, std::move(work)) == "ok");
    }

    template <class Result>
    [[nodiscard]] static net::task<> keep(net::task<Result> work, std::optional<Result>* result,
                                          std::exception_ptr* error) {
        try {
            Result found = co_await std::move(work);
            result->emplace(std::move(found));
        } catch (...) {
            *error = std::current_exception();
        }
    }

private:
    // Declared before `world`, because the simulated nodes use the machines until `world` is destroyed.
    std::deque<agent_machine> machines_;

public:
    net::sim::world world;
};

template <class State>
class state_lab : public any_state_lab {
public:
    explicit state_lab(std::uint64_t nodes = 3, const net::sim::plan& plan = {})
        : any_state_lab(nodes, [](agents::schema& kinds) { kinds.add<State>("worker"); }, plan) {}

    [[nodiscard]] agents::agent<State>& operator[](node_id id) { return open<State>(id); }
};

} // namespace phoenix::replication::testing
