// The *trials* of the scenario `removals`. Each puts one promise to the test, in a small cluster of its own.
//
// The main part of the scenario loses disks and removes nodes, so it must excuse the loss of any write. A trial causes
// only the faults that its promise covers, and thus knows what each read must show. It uses only the public API.
#pragma once

#include "scenario_nodes.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <system_error>
#include <tuple>
#include <vector>

namespace phoenix::simulation::removals {

[[nodiscard]] net::sim::outcome try_renewals(const net::sim::run_options& run);
[[nodiscard]] net::sim::outcome try_early_writes(const net::sim::run_options& run);
[[nodiscard]] net::sim::outcome try_batches(const net::sim::run_options& run);
[[nodiscard]] net::sim::outcome try_suspensions(const net::sim::run_options& run);

/// The cluster of a trial, and the history of its objects. Make it the last member, like a scenario_cluster.
class trial {
public:
    /// judge(node) reads the objects of a node. It is called after each event that changes them, and at intervals.
    trial(const net::sim::run_options& run, std::string name, std::function<void(const test_node&)> judge);

    /// Adds a node that names the first `count` machines. The node has the default types, and perhaps a disk.
    test_node& add_node(std::size_t count);

    /// Waits until all nodes are linked, have the same changes, and trust the cluster time.
    void settle();

    /// Lets time pass. Like all waits, it returns at once if the trial has failed.
    void pass(net::nanoseconds time);

    /// Lets a random time pass.
    void pass(std::chrono::milliseconds shortest, std::chrono::milliseconds longest);

    /// Lets time pass until `is_done` returns true. Fails the trial after a minute.
    void await(const std::string& what, const std::function<bool()>& is_done);

    /// Calls `action` in the loop of a node, and waits for that. Returns the replication::errc that it throws, if any.
    std::error_code run_on(const test_node& own, const std::function<void()>& action);

    /// Adds a line to the history of an object.
    void record(const std::string& key, const test_node& own, const std::string& event);

    /// Fails the trial, and writes the history of the object to the journal.
    void fail(const std::string& key, const test_node& own, const std::string& fault);

    [[nodiscard]] bool has_disks() const noexcept { return has_disks_; }

    [[nodiscard]] net::sim::outcome conclude();

    net::sim::random_source random;
    std::map<std::string, std::uint64_t> tallies;

private:
    /// Judges the nodes whose objects or readiness have changed, or all nodes.
    void look(bool judges_all);

    const std::string name_;
    const std::function<void(const test_node&)> judge_;
    const bool has_disks_;
    std::map<std::string, std::vector<std::string>> histories_;
    /// For each node at the last look: its process, its number of changes, and whether it was loading.
    std::map<node_id, std::tuple<std::uint32_t, std::uint64_t, bool>> versions_;

public:
    scenario_cluster<> cluster;
};

} // namespace phoenix::simulation::removals
