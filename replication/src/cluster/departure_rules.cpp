#include "cluster/departure_rules.hpp"

#include <phoenix/replication/error.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <span>
#include <tuple>

namespace phoenix::replication {

namespace {

/// All answers about one shard.
struct surveyed_shard {
    bool is_held = false;
    std::set<node_id> vouching;
    std::set<node_id> counted;
    /// The size of the largest copy.
    std::uint64_t bytes = 0;
};

/// The name, the factor and the number of shards. Nodes share a keyspace only if all three are equal.
using surveyed_layout = std::tuple<std::string, std::uint32_t, std::size_t>;
using shard_survey = std::map<surveyed_layout, std::vector<surveyed_shard>>;

[[nodiscard]] surveyed_layout surveyed_layout_of(const keyspace_inventory& space) {
    return {space.name, space.factor, space.shards.size()};
}

[[nodiscard]] shard_survey survey_shards(const inventories& answers) {
    shard_survey all;
    for (const auto& [node, answer] : answers) {
        for (const keyspace_inventory& space : answer.spaces) {
            std::vector<surveyed_shard>& shards = all[surveyed_layout_of(space)];
            shards.resize(space.shards.size());
            for (std::size_t number = 0; number < shards.size(); ++number) {
                const shard_inventory& reported = space.shards[number];
                surveyed_shard& sum = shards[number];
                sum.is_held = sum.is_held || reported.is_held;
                sum.counted.insert(reported.counted.begin(), reported.counted.end());
                sum.bytes = std::max(sum.bytes, reported.bytes);
                if (reported.vouches) {
                    sum.vouching.insert(node);
                }
            }
        }
    }
    return all;
}

/// True if `node` and other nodes that do not vouch for the shard may have been the majority that confirmed a write.
[[nodiscard]] bool may_hide_write(const surveyed_shard& shard, node_id node, std::uint32_t factor) {
    const auto is_silent = [&shard](node_id each) {
        return !shard.vouching.contains(each);
    };
    // The record of a minority may be outdated, so then any holder may be counted.
    return (shard.is_held || shard.counted.contains(node)) &&
           std::ranges::count_if(shard.counted, is_silent) > factor / 2;
}

/// Appends a text such as "shards 3, 7 of 'carts'", unless there are no shards.
void list_shards(const std::vector<std::size_t>& numbers, const std::string& space,
                 std::vector<std::string>& to) {
    constexpr std::size_t listed_max = 64;
    if (numbers.empty()) {
        return;
    }
    const auto listed = std::span(numbers).first(std::min(numbers.size(), listed_max));
    const std::size_t more = numbers.size() - listed.size();
    to.push_back(fmt::format("shard{} {}{} of '{}'", numbers.size() > 1 ? "s" : "", fmt::join(listed, ", "),
                             more > 0 ? fmt::format(" and {} more", more) : "", space));
}

/// Names the data that the removal of `node` may lose. Returns an empty string if there is none.
[[nodiscard]] std::string describe_loss(node_id node, const inventories& answers, bool lacks_majority) {
    std::vector<std::string> whole;
    std::vector<std::string> recent;
    if (std::ranges::none_of(answers, [](const auto& each) { return each.second.has_objects; })) {
        whole.emplace_back("the ordinary objects");
    } else if (lacks_majority) {
        recent.emplace_back("the ordinary objects");
    }
    for (const auto& [layout, shards] : survey_shards(answers)) {
        std::vector<std::size_t> without_copy;
        std::vector<std::size_t> without_majority;
        for (std::size_t number = 0; number < shards.size(); ++number) {
            const surveyed_shard& shard = shards[number];
            // Silence is no evidence of a copy. An absent node may never return, so only the answers count.
            if (shard.vouching.empty() && (shard.is_held || shard.counted.contains(node))) {
                without_copy.push_back(number);
            } else if (may_hide_write(shard, node, std::get<1>(layout))) {
                without_majority.push_back(number);
            }
        }
        list_shards(without_copy, std::get<0>(layout), whole);
        list_shards(without_majority, std::get<0>(layout), recent);
    }
    std::vector<std::string> losses;
    if (!whole.empty()) {
        losses.push_back(
            fmt::format("all data of {} (no reachable member has an open copy)", fmt::join(whole, "; ")));
    }
    if (!recent.empty()) {
        losses.push_back(
            fmt::format("recent writes to {} (too few copies are reachable)", fmt::join(recent, "; ")));
    }
    for (const auto& [member, answer] : answers) {
        if (!answer.unopened.empty()) {
            losses.push_back(
                fmt::format("data of a keyspace that node {} has not opened (it has {} on its disk)", member,
                            answer.unopened));
            break;
        }
    }
    return fmt::format("{}", fmt::join(losses, ", and "));
}

} // namespace

result<> judge_copies(const departure_plan& plan, const inventories& answers, bool lacks_majority) {
    const std::string loss = describe_loss(plan.node, answers, lacks_majority);
    if (loss.empty()) {
        return {};
    }
    if (plan.kind == departure::with_loss) {
        return {.reason = fmt::format(
                    "unless another absent node returns with a copy, the removal of node {} loses {}",
                    plan.node, loss)};
    }
    return result<>::rejected(
        errc::invalid_request,
        fmt::format("removing node {} may lose {}. Bring the absent nodes back, or accept the loss: repeat "
                    "the removal with departure::with_loss",
                    plan.node, loss));
}

result<> judge_room(const inventory_query& query, const inventories& answers) {
    const shard_survey all = survey_shards(answers);
    for (const auto& [node, answer] : answers) {
        // Shards that the node gives up do not count: it frees them only after others have loaded them.
        std::uint64_t gain = 0;
        for (const keyspace_inventory& space : answer.spaces) {
            const std::vector<surveyed_shard>& shards = all.at(surveyed_layout_of(space));
            for (std::size_t number = 0; number < shards.size(); ++number) {
                const shard_inventory& own = space.shards[number];
                gain += own.would_be_replica && !own.vouches ? shards[number].bytes - own.bytes : 0;
            }
        }
        // The sizes are estimates, and a copy also needs tables and buffers.
        gain += gain / 8;
        if (gain > 0 && answer.bytes_max != 0 && answer.used_bytes + gain > answer.bytes_max &&
            !std::ranges::binary_search(query.departing, node)) {
            constexpr double mebibyte = 1024 * 1024;
            return result<>::rejected(
                errc::memory_full,
                fmt::format(
                    "without node {}, node {} would run out of memory: it uses {:.1f} of {:.1f} MiB, and "
                    "would take over about {:.1f} MiB of shards. Add a node, raise the memory limit, or "
                    "delete data first",
                    fmt::join(query.departing, " and node "), node,
                    static_cast<double>(answer.used_bytes) / mebibyte,
                    static_cast<double>(answer.bytes_max) / mebibyte, static_cast<double>(gain) / mebibyte));
        }
    }
    return {};
}

} // namespace phoenix::replication
