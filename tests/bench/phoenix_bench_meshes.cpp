// The traffic of simulated nodes in partial meshes, beside the algorithms of Enes et al. (meshes/rivals.hpp).
//
//   phoenix_bench_meshes [--cpu N] [--only WORDS] [--report-interval MILLISECONDS]
//
// Prints one line of JSON for each measurement. Everything runs in virtual time, so each run gives the same results.
#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../support/test_cluster.hpp"
#include "crdt/measure.hpp"
#include "meshes/rivals.hpp"
#include "meshes/workloads.hpp"
#include "program_options.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <exception>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace phoenix;
using namespace phoenix::bench::meshes;
using namespace std::chrono_literals;
using replication::testing::test_cluster;
using replication::testing::test_node;

void require(bool holds, const char* expected) {
    if (!holds) {
        throw std::runtime_error(std::string("expected ") + expected);
    }
}

/// Phoenix nodes on simulated machines. They have default options, except for `delta`.
class simulated_cluster {
public:
    simulated_cluster(const topology& links, const replication::delta_tuning& delta)
        : batches_(links.size()) {
        net::loop_options logged;
        logged.log.level = net::log_level::trace;
        logged.log.messages_per_window = 1'000'000;
        logged.log.sink = [this](const net::log_record& each) {
            if (each.event == "batch_received") {
                count_batch(std::string(each.message));
            }
        };
        for (std::size_t index = 0; index < links.size(); ++index) {
            test_node& added = cluster_.add(test_cluster::options(node_id(index + 1)), logged);
            added.options.cluster = "bench";
            added.options.secret = "the secret of a simulated cluster";
            added.options.tuning.delta = delta;
            for (const std::size_t other : links[index]) {
                added.options.peers.push_back(test_cluster::address_of(other + 1));
            }
            added.types = {};
            added.types.add<set_type>("set");
            added.types.add<counter_type>("counter");
            added.types.add<map_type>("map");
        }
        cluster_.world.run_for(5s);
    }

    /// Counts all bytes on all links, from the first event until every node knows that all others have all changes.
    [[nodiscard]] traffic run(const workload& events) {
        const net::nanoseconds start = cluster_.world.elapsed();
        const std::uint64_t bytes_before = cluster_.world.counted().bytes;
        for (const event& each : events) {
            cluster_.world.run_for(start + each.at - cluster_.world.elapsed());
            apply(each);
        }
        const auto has_converged = [](const test_node& each) {
            return each->admin().lag().has_converged();
        };
        for (int waits = 0; !std::ranges::all_of(cluster_.nodes(), has_converged); ++waits) {
            require(waits < 600, "the nodes to converge within a minute");
            cluster_.world.run_for(100ms);
        }
        check_count();
        return {elements_, cluster_.world.counted().bytes - bytes_before};
    }

private:
    void apply(const event& what) {
        replication::node& self = *cluster_.nodes()[what.node];
        for (const element_write& each : what.writes) {
            if (each.what == element_write::kind::add) {
                replication::unstable::objects(self).edit<set_type>(each.key,
                                                                    [&](auto set) { set.add(each.item); });
            } else if (each.what == element_write::kind::increment) {
                replication::unstable::objects(self).edit<counter_type>(
                    each.key, [](auto counter) { counter.increment(); });
            } else {
                replication::unstable::objects(self).edit<map_type>(
                    each.key, [&](auto map) { map.put(each.item, each.value, self.stamp()); });
            }
        }
        if (!what.writes.empty()) {
            batches_[what.node].push_back(what.writes.size());
        }
    }

    /// Counts the elements of a batch that has arrived at a node, even a redundant one. `line` begins like
    /// "batch 3/1700000000000000:17..17", for batch 17 of node 3.
    void count_batch(const std::string& line) {
        const std::size_t node = std::stoul(line.substr(line.find(' ')));
        const std::size_t number = std::stoul(line.substr(line.find(':') + 1));
        const bool is_known = node - 1 < batches_.size() && number - 1 < batches_[node - 1].size();
        elements_ += is_known ? batches_[node - 1][number - 1] : 0;
        arrivals_ += is_known ? 1 : 0;
    }

    /// Checks that count_batch() has seen all elements that were sent.
    void check_count() const {
        std::uint64_t sent = 0;
        for (std::size_t index = 0; index < cluster_.nodes().size(); ++index) {
            const replication::node_status status =
                cluster_.nodes()[index]->status(replication::status_scope::brief);
            require(status.delta.batches_made == batches_[index].size(), "one batch for each event");
            require(status.delta.transfers_sent == 0 && status.convergence.repaired == 0,
                    "no transfers and no repairs");
            require(status.objects == replication::unstable::objects(*cluster_.nodes()[0]).size(),
                    "the same objects on all nodes");
            sent += status.delta.batches_sent;
        }
        require(sent == arrivals_, "a log line for each batch that was sent");
    }

    /// For each node, the number of elements in each of its batches.
    std::vector<std::vector<std::size_t>> batches_;
    std::uint64_t elements_ = 0;
    std::uint64_t arrivals_ = 0;
    test_cluster cluster_;
};

struct scene {
    std::string name;
    topology links;
    workload events;
    /// As in the paper, Retwis is not run with whole states.
    bool has_state_based = true;
};

[[nodiscard]] std::vector<scene> all_scenes() {
    std::vector<scene> all;
    const auto add_both = [&](const std::string& name, const workload& events) {
        all.push_back({name + ", tree", binary_tree(15), events});
        all.push_back({name + ", mesh", partial_mesh(15), events});
    };
    add_both("GSet", grow_set_workload(15));
    add_both("GCounter", counter_workload(15));
    for (const std::size_t percent : {10U, 30U, 60U, 100U}) {
        add_both("GMap " + std::to_string(percent) + " %", map_workload(15, percent));
    }
    for (const std::string exponent : {"0.5", "0.75", "1.0", "1.25", "1.5"}) {
        all.push_back(
            {"Retwis, Zipf " + exponent, partial_mesh(50), retwis_workload(50, std::stod(exponent)), false});
    }
    return all;
}

void measure(const scene& what, const replication::delta_tuning& delta) {
    const traffic own = simulated_cluster(what.links, delta).run(what.events);
    const crdt::bench::report to(what.name);
    const auto compare = [&](const char* rival, algorithm method) {
        const traffic theirs = run_rival(method, what.links, what.events);
        to.line("elements", "elements", static_cast<double>(own.elements), rival,
                static_cast<double>(theirs.elements));
        to.line("bytes", "B", static_cast<double>(own.bytes), rival, static_cast<double>(theirs.bytes));
    };
    if (what.has_state_based) {
        compare("state-based", algorithm::state_based);
    }
    compare("classic deltas", algorithm::classic_deltas);
    compare("BP+RR", algorithm::bp_rr);
}

} // namespace

int main(int count, char** words) try {
    std::string only;
    replication::delta_tuning delta;
    const auto take = [&](std::string_view name, std::string value) {
        if (name == "--cpu") {
            bench::pin_to(std::stoi(value));
            return true;
        }
        if (name == "--report-interval") {
            delta.acks.interval = std::chrono::milliseconds(std::stoul(value));
            return true;
        }
        only = std::move(value);
        return name == "--only";
    };
    if (!bench::for_each_option(std::span(words, static_cast<std::size_t>(count)), take)) {
        std::fprintf(
            stderr,
            "usage: phoenix_bench_meshes [--cpu N] [--only WORDS] [--report-interval MILLISECONDS]\n");
        return 2;
    }
    for (const scene& each : all_scenes()) {
        if (each.name.find(only) != std::string::npos) {
            measure(each, delta);
        }
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_meshes: %s\n", error.what());
    return 1;
}
