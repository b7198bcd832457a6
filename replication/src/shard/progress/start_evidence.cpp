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

empty_start start_evidence::update() {
    empty_start heard;
    for (const auto& [id, link] : acks_.links()) {
        observe(link);
        if (!link.is_empty) {
            heard.undecided.push_back(link.peer.node);
        }
    }
    std::ranges::sort(heard.undecided);
    heard.has_source =
        std::ranges::any_of(sources_, [this](const auto& each) { return each.second.leq(acks_.joined()); });
    heard.unfinished = find_sources();
    heard.absent = acks_.others().other_nodes();
    std::erase_if(heard.absent, [this](node_id node) { return acks_.others().is_linked(node); });
    return heard;
}

std::vector<node_id> start_evidence::find_sources() const {
    std::vector<node_id> nodes;
    for (const auto& [source, batches] : sources_) {
        const bool is_empty_now = std::ranges::any_of(acks_.links(), [node = source.node](const auto& each) {
            return each.second.peer.node == node && each.second.has_acked && !each.second.has_loaded;
        });
        if (!is_empty_now && acks_.others().members().is_known(source.node) &&
            (nodes.empty() || nodes.back() != source.node)) {
            nodes.push_back(source.node);
        }
    }
    return nodes;
}

} // namespace phoenix::replication
