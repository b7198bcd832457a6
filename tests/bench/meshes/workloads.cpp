#include "workloads.hpp"

#include "../crdt/measure.hpp"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>
#include <set>
#include <utility>

namespace phoenix::bench::meshes {

namespace {

using crdt::bench::random_numbers;

constexpr std::size_t rounds = 100;

/// Returns the events of all nodes, without writes.
[[nodiscard]] workload empty_events(std::size_t nodes) {
    random_numbers random(1);
    workload all;
    for (std::size_t node = 0; node < nodes; ++node) {
        const std::chrono::microseconds offset(random.below(1'000'000));
        for (std::size_t round = 0; round < rounds; ++round) {
            all.push_back({offset + std::chrono::seconds(round), node});
        }
    }
    std::ranges::sort(all, {}, [](const event& each) { return std::pair(each.at, each.node); });
    return all;
}

[[nodiscard]] std::string random_bytes(random_numbers& random, std::size_t count) {
    std::string made(count, '\0');
    std::ranges::generate(made, [&] { return static_cast<char>(random.next()); });
    return made;
}

} // namespace

topology binary_tree(std::size_t nodes) {
    topology made(nodes);
    for (std::size_t child = 1; child < nodes; ++child) {
        made[child].push_back((child - 1) / 2);
        made[(child - 1) / 2].push_back(child);
    }
    return made;
}

topology partial_mesh(std::size_t nodes) {
    topology made;
    for (std::size_t at = nodes; at < 2 * nodes; ++at) {
        made.push_back({(at - 4) % nodes, (at - 1) % nodes, (at + 1) % nodes, (at + 4) % nodes});
    }
    return made;
}

workload grow_set_workload(std::size_t nodes) {
    workload all = empty_events(nodes);
    for (event& each : all) {
        // The name of the node, and the number of its event.
        const std::string element = "node-6866@10.0." + std::to_string(10 + each.node) + ".2#" +
                                    std::to_string(1 + each.at / std::chrono::seconds(1));
        each.writes.push_back({element_write::kind::add, "events", element});
    }
    return all;
}

workload counter_workload(std::size_t nodes) {
    workload all = empty_events(nodes);
    for (event& each : all) {
        each.writes.push_back({element_write::kind::increment, "events"});
    }
    return all;
}

workload map_workload(std::size_t nodes, std::size_t percent) {
    constexpr std::size_t keys = 1000;
    const std::size_t keys_per_node = keys / nodes + 1;
    random_numbers random(2);
    workload all = empty_events(nodes);
    for (event& each : all) {
        const std::size_t first = each.node * keys_per_node;
        std::vector<std::size_t> left(std::min(keys_per_node, keys - first));
        std::iota(left.begin(), left.end(), first);
        while (!left.empty() && each.writes.size() <= percent * keys_per_node / 100) {
            std::swap(left[random.below(left.size())], left.back());
            each.writes.push_back({element_write::kind::put, "events", std::to_string(left.back())});
            left.pop_back();
        }
    }
    return all;
}

workload retwis_workload(std::size_t nodes, double exponent) {
    constexpr std::size_t users = 10'000;
    constexpr std::size_t post_bytes = 270;
    constexpr std::size_t post_id_bytes = 31;
    std::vector<double> cumulative;
    double total = 0;
    for (std::size_t rank = 1; rank <= users; ++rank) {
        total += std::pow(static_cast<double>(rank), -exponent);
        cumulative.push_back(total);
    }
    random_numbers random(3);
    const auto draw_user = [&] {
        const double drawn = total * std::ldexp(static_cast<double>(random.next() >> 11), -53);
        return std::to_string(std::ranges::lower_bound(cumulative, drawn) - cumulative.begin());
    };
    // A post goes to all users who have followed its author on any node, even if the posting node does not know yet.
    std::map<std::string, std::set<std::string>> followers;
    workload all = empty_events(nodes);
    for (event& each : all) {
        const std::uint64_t percentile = random.below(100);
        const std::string user = draw_user();
        if (percentile < 15) {
            if (const std::string follower = draw_user(); followers[user].insert(follower).second) {
                each.writes.push_back({element_write::kind::add, user + "_followers", follower});
            }
        } else if (percentile < 50) {
            const std::string id = random_bytes(random, post_id_bytes);
            each.writes.push_back(
                {element_write::kind::put, user + "_posts", id, random_bytes(random, post_bytes)});
            for (const std::string& follower : followers[user]) {
                each.writes.push_back(
                    {element_write::kind::put, follower + "_timeline", std::to_string(each.at.count()), id});
            }
        }
    }
    return all;
}

} // namespace phoenix::bench::meshes
