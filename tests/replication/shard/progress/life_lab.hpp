// Extends the nodes of delta/lab.hpp so that they can start and stop. Each node has a list of configured peers.
//
//   life_lab bench(2);
//   bench.start(0);
//   bench.start(1);
//   bench.link(0, 1);
//   bench.run_until([&] { return bench.is_open(0); });
#pragma once

#include <phoenix/replication/detail/cluster_clock.hpp>

#include "../../task_runner.hpp"
#include "../delta/lab.hpp"
#include "shard/progress/life_cycle.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <memory>
#include <set>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

class life_lab {
public:
    /// At first, each node has all other nodes as configured peers. names() changes the peers of a node.
    explicit life_lab(std::size_t nodes, const delta_options& options = {})
        : lab_(nodes, options), lives_(nodes), names_(nodes) {
        for (std::size_t a = 0; a < nodes; ++a) {
            for (std::size_t b = 0; b < nodes; ++b) {
                if (a != b) {
                    names_[a].insert(b);
                }
            }
        }
    }

    [[nodiscard]] lab& bench() noexcept { return lab_; }

    [[nodiscard]] net::monotonic_time now() const noexcept { return lab_.now(); }

    void names(std::size_t node, std::set<std::size_t> others) { names_[node] = std::move(others); }

    /// Starts a new process of the node, without state and without links. It needs no evidence in order to open.
    void start(std::size_t node) {
        lives_[node].reset();
        lab_.restart(node);
        std::erase_if(links_, [&](const auto& each) { return each.first == node || each.second == node; });
        lives_[node] = std::make_unique<process>(*this, node);
        lab_.objects(node).set_wall_clock([this] { return clock_.at(now()); });
        life(node).begin();
    }

    /// Like start(), for a process that needs evidence.
    void start_without_data(std::size_t node) {
        start(node);
        life(node).set_has_data(false);
    }

    void stop(std::size_t node) {
        (void)lab_.machine(node).close_batch(now());
        lab_.machine(node).rejoin().publish_leftovers(now());
        life(node).stop();
    }

    void link(std::size_t a, std::size_t b) {
        lab_.connect(a, b);
        links_.insert({std::min(a, b), std::max(a, b)});
        life(a).link_up(lab_.replica(b).node);
        life(b).link_up(lab_.replica(a).node);
    }

    void unlink(std::size_t a, std::size_t b) {
        if (links_.erase({std::min(a, b), std::max(a, b)}) > 0) {
            for (const std::size_t node : {a, b}) {
                static_cast<void>(lives_[node]->founding());
                for (const auto& [id, link] : lab_.machine(node).acks().links()) {
                    if (link.peer.node == lab_.replica(node == a ? b : a).node) {
                        life(node).link_down(id);
                    }
                }
            }
            lab_.disconnect(a, b);
        }
    }

    [[nodiscard]] bool is_linked(std::size_t a, std::size_t b) const {
        return links_.contains({std::min(a, b), std::max(a, b)});
    }

    [[nodiscard]] bool runs(std::size_t node) const { return lives_[node] != nullptr; }

    [[nodiscard]] codec::node_phase phase(std::size_t node) const { return lives_[node]->life.phase(); }

    [[nodiscard]] bool is_open(std::size_t node) const {
        return runs(node) && phase(node) == codec::node_phase::open;
    }

    [[nodiscard]] life_cycle& life(std::size_t node) { return lives_[node]->life; }

    /// Advances the time by `length`. Ends the process of each stopping node once its handover has ended.
    void pass(net::nanoseconds length) {
        const net::monotonic_time end = now() + length;
        while (now() < end) {
            const auto step = std::min<net::nanoseconds>(end - now(), std::chrono::milliseconds(5));
            lab_.pass(step);
            for (std::size_t node = 0; node < lives_.size(); ++node) {
                advance(node, step);
            }
        }
    }

    /// Lets time pass until the condition holds, and returns how long that took. Fails the test after a minute.
    template <class Condition>
    net::nanoseconds run_until(Condition&& holds) {
        const net::monotonic_time began = now();
        while (!holds() && now() - began < std::chrono::minutes(1)) {
            pass(std::chrono::milliseconds(5));
        }
        BOOST_TEST_REQUIRE(holds());
        return now() - began;
    }

private:
    struct process final : life_host {
        process(life_lab& all, std::size_t index) : owner(all), node(index) { tasks.spawn(life.run()); }

        ~process() override { tasks.end(); }

        [[nodiscard]] named_peers expected_peers() const override {
            named_peers named;
            for (const std::size_t other : owner.names_[node]) {
                named.push_back({owner.lab_.replica(other).node, owner.is_linked(node, other)});
            }
            return named;
        }

        /// The lab has no lists. A node gets its cluster from a loaded peer, or founds one with all of its peers.
        [[nodiscard]] founding_stage founding() const override {
            const auto& links = owner.lab_.machine(node).acks().links();
            is_founded = is_founded || life.has_data() ||
                         std::ranges::all_of(expected_peers(), &named_peer::is_linked) ||
                         std::ranges::any_of(links, [](const auto& each) { return each.second.has_loaded; });
            return is_founded ? founding_stage::founded : founding_stage::pending;
        }

        /// The lab ticks after each step.
        void request_tick() override {}

        life_lab& owner;
        std::size_t node;
        mutable bool is_founded = false;
        task_runner tasks;
        life_cycle life{tasks.loop(), owner.lab_.machine(node).acks(), *this, {}};
    };

    void advance(std::size_t node, net::nanoseconds step) {
        if (!runs(node)) {
            return;
        }
        static_cast<void>(life(node).notice());
        lives_[node]->tasks.run_for(step);
        if (life(node).is_over()) {
            for (std::size_t other = 0; other < lives_.size(); ++other) {
                unlink(node, other);
            }
            lives_[node].reset();
        }
    }

    lab lab_;
    std::vector<std::unique_ptr<process>> lives_;
    cluster_clock clock_{now(), 1'000'000'000};
    std::vector<std::set<std::size_t>> names_;
    std::set<std::pair<std::size_t, std::size_t>> links_;
};

} // namespace phoenix::replication::testing
