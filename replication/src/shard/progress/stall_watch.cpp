#include "shard/progress/stall_watch.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum time between updates. A longer gap is a pause of this process, for which no peer is to blame.
constexpr net::nanoseconds stall_check_interval = std::chrono::milliseconds(500);

[[nodiscard]] std::string_view describe_stall(const peer_link& link) noexcept {
    if (!link.has_acked) {
        return "has sent no report";
    }
    return link.has_answered() ? "does not send the batches that it has reported"
                               : "does not answer which batches it has";
}

} // namespace

bool stall_watch::update(net::monotonic_time now) {
    const auto passed = std::min<net::nanoseconds>(now - std::exchange(updated_, now), stall_check_interval);
    std::erase_if(links_, [this](const auto& each) { return !acks_.links().contains(each.first); });
    // Two processes can have the same node id. The node is idle if either of them is.
    std::map<std::uint64_t, const peer_link*> idle_links;
    bool has_open_source = false;
    for (const auto& [id, link] : acks_.links()) {
        link_progress& progress = links_[id];
        if (!advance(link, progress)) {
            idle_links[link.peer.node] = &link;
        }
        has_open_source =
            has_open_source || (progress.has_delivered && link.phase == codec::node_phase::open);
    }
    for (const auto& [id, link] : acks_.links()) {
        if (!idle_links.contains(link.peer.node)) {
            idle_.erase(link.peer.node);
        }
    }
    stalled_peers found;
    for (const auto& [node, link] : idle_links) {
        const bool is_dispensable = has_open_source || !link->has_acked;
        idle_[node] += passed;
        if (idle_[node] >= (is_dispensable ? options_.stall_max : options_.stall_max_of_source)) {
            found.emplace(node, describe_stall(*link));
        }
    }
    stalled_.swap(found);
    return stalled_ != found;
}

bool stall_watch::advance(const peer_link& link, link_progress& progress) const {
    if (!link.has_answered()) {
        return false;
    }
    if (progress.missing == 0) {
        progress.awaited = link.has;
    }
    const std::uint64_t before = std::exchange(progress.missing, count_missing(progress.awaited));
    progress.has_delivered = progress.has_delivered || progress.missing == 0;
    return progress.missing == 0 || progress.missing < before;
}

std::uint64_t stall_watch::count_missing(const batch_vector& batches) const noexcept {
    // No honest peer is this far ahead. The cap keeps the sum from overflowing.
    constexpr std::uint64_t gap_max = std::uint64_t{1} << 40;
    std::uint64_t missing = 0;
    for (const auto& [origin, number] : batches) {
        missing += std::min(number - std::min(number, acks_.joined().at(origin)), gap_max);
    }
    return missing;
}

void stall_watch::record_progress(node_id node) noexcept {
    if (node == 0) {
        idle_.clear();
    } else {
        idle_.erase(node);
    }
}

net::monotonic_time stall_watch::next() const noexcept {
    return links_.empty() ? net::no_deadline : net::later(updated_, stall_check_interval);
}

} // namespace phoenix::replication
