#include "rivals.hpp"

#include <algorithm>
#include <map>
#include <memory>
#include <span>
#include <stdexcept>
#include <tuple>
#include <utility>
#include <vector>

namespace phoenix::bench::meshes {

namespace {

/// The rivals' nodes have incarnations and timestamps of the same size as Phoenix's.
constexpr std::uint64_t start_us = 1'700'000'000'000'000;

[[nodiscard]] std::size_t elements_of(const counter_type& state) {
    return state.decompose().size();
}

template <class State>
[[nodiscard]] std::size_t elements_of(const State& state) {
    return state.size();
}

/// The objects of one type on all nodes.
template <class State>
class replicas {
public:
    replicas(algorithm method, const topology& links)
        : options_(method), links_(links), nodes_(links.size()) {}

    /// Calls mutate(state), which returns its delta.
    template <class Mutate>
    void change(std::size_t node, const std::string& key, const Mutate& mutate) {
        buffer(node, key, node, std::make_shared<const State>(mutate(nodes_[node].objects[key])));
    }

    void synchronize(std::size_t node, traffic& sent) {
        const std::span<const std::size_t> neighbours = links_[node];
        if (options_ == algorithm::state_based) {
            for (const auto& [key, state] : nodes_[node].objects) {
                send(node, neighbours, key, std::make_shared<const State>(state), sent);
            }
        }
        for (const auto& [key, deltas] : std::exchange(nodes_[node].buffers, {})) {
            if (options_ == algorithm::classic_deltas) {
                send(node, neighbours, key, join_except(deltas, nodes_.size()), sent);
                continue;
            }
            for (const std::size_t& to : neighbours) {
                send(node, {&to, 1}, key, join_except(deltas, to), sent);
            }
        }
    }

    [[nodiscard]] bool has_converged() const {
        return std::ranges::all_of(nodes_,
                                   [&](const replica& each) { return each.objects == nodes_[0].objects; });
    }

private:
    using shared_state = std::shared_ptr<const State>;

    struct buffered {
        std::size_t from;
        shared_state delta;
    };

    struct replica {
        std::map<std::string, State> objects;
        std::map<std::string, std::vector<buffered>> buffers;
    };

    [[nodiscard]] static shared_state join_except(const std::vector<buffered>& deltas, std::size_t sender) {
        State joined;
        for (const buffered& each : deltas) {
            if (each.from != sender) {
                joined.join(*each.delta);
            }
        }
        return std::make_shared<const State>(std::move(joined));
    }

    void buffer(std::size_t node, const std::string& key, std::size_t from, shared_state delta) {
        if (options_ != algorithm::state_based) {
            nodes_[node].buffers[key].push_back({from, std::move(delta)});
        }
    }

    void send(std::size_t from, std::span<const std::size_t> receivers, const std::string& key,
              const shared_state& message, traffic& sent) {
        if (message->is_bottom()) {
            return;
        }
        sent.elements += receivers.size() * elements_of(*message);
        sent.bytes += receivers.size() * (key.size() + crdt::encode(*message).size());
        for (const std::size_t to : receivers) {
            State news = nodes_[to].objects[key].delta_and_merge(*message);
            if (!news.is_bottom()) {
                buffer(to, key, from,
                       options_ == algorithm::bp_rr ? std::make_shared<const State>(std::move(news))
                                                    : message);
            }
        }
    }

    algorithm options_;
    const topology& links_;
    std::vector<replica> nodes_;
};

} // namespace

traffic run_rival(algorithm method, const topology& links, const workload& events) {
    replicas<set_type> sets(method, links);
    replicas<counter_type> counters(method, links);
    replicas<map_type> maps(method, links);
    traffic sent;
    const auto synchronize = [&](std::size_t node) {
        sets.synchronize(node, sent);
        counters.synchronize(node, sent);
        maps.synchronize(node, sent);
    };
    for (const event& each : events) {
        const crdt::replica_id here{node_id(each.node + 1), start_us};
        crdt::timestamp time{start_us + static_cast<std::uint64_t>(each.at.count()), 0};
        for (const element_write& one : each.writes) {
            if (one.what == element_write::kind::add) {
                sets.change(each.node, one.key, [&](set_type& set) { return set.add(here, one.item); });
            } else if (one.what == element_write::kind::increment) {
                counters.change(each.node, one.key,
                                [&](counter_type& counter) { return counter.increment(here); });
            } else {
                maps.change(each.node, one.key,
                            [&](map_type& map) { return map.put(here, one.item, one.value, time); });
                ++time.logical;
            }
        }
        synchronize(each.node);
    }
    // Each further round takes every change at least one hop.
    for (std::size_t round = 0; round < links.size(); ++round) {
        if (sets.has_converged() && counters.has_converged() && maps.has_converged()) {
            return sent;
        }
        for (const event& each : std::span(events).last(links.size())) {
            synchronize(each.node);
        }
    }
    throw std::runtime_error("the nodes of a rival have not converged");
}

} // namespace phoenix::bench::meshes
