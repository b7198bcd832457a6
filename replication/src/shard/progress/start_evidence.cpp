#include "shard/progress/start_evidence.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <vector>

namespace phoenix::replication {

void start_evidence::observe(const peer_link& link) {
    if (link.has_loaded && !link.has_more) {
        sources_.try_emplace(link.peer, link.has);
    }
}

empty_start start_evidence::update(bool misses_peer) {
    for (const auto& [id, link] : acks_.links()) {
        observe(link);
    }
    empty_start heard{.has_source = std::ranges::any_of(
                          sources_, [this](const auto& each) { return each.second.leq(acks_.joined()); }),
                      .unfinished = find_sources(),
                      .misses_peer = misses_peer};
    if (heard.has_source || !heard.unfinished.empty() || misses_peer) {
        acks_.set_empty_hops(0);
        return heard;
    }
    const std::uint32_t needed = distance_max();
    std::uint32_t hops = needed;
    for (const auto& [id, link] : acks_.links()) {
        if (link.empty_hops < needed) {
            hops = std::min(hops, link.empty_hops + 1);
            heard.undecided.push_back(link.peer.node);
        }
    }
    std::ranges::sort(heard.undecided);
    acks_.set_empty_hops(hops);
    return heard;
}

std::vector<node_id> start_evidence::find_sources() const {
    std::vector<node_id> nodes;
    for (const auto& [source, batches] : sources_) {
        const bool is_empty_now = std::ranges::any_of(acks_.links(), [node = source.node](const auto& each) {
            return each.second.peer.node == node && each.second.has_acked && !each.second.has_loaded;
        });
        if (!is_empty_now && acks_.others().members().is_listed(source.node) &&
            (nodes.empty() || nodes.back() != source.node)) {
            nodes.push_back(source.node);
        }
    }
    return nodes;
}

std::uint32_t start_evidence::distance_max() const {
    // A peer sends its new rows before an ack, so the list has all nodes that the reported hops cover, and their peers.
    // At worst, those without a link to this node form a chain.
    const member_list& members = acks_.others().members();
    const auto is_distant = [&](const auto& each) {
        return each.first != members.self() && each.second.listing % 2 == 0 &&
               !acks_.others().is_linked(each.first);
    };
    return 1 + static_cast<std::uint32_t>(std::ranges::count_if(members.rows(), is_distant));
}

} // namespace phoenix::replication
