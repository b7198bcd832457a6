// The functions of node_impl that keep a single peer from stopping this node's writes or its start.
#include <phoenix/replication/detail/node_impl.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string>

namespace phoenix::replication::detail {

bool node_impl::is_established() const noexcept {
    const ack_exchange& acks = delta_.acks();
    return has_past_ || acks.has_opened() || std::ranges::any_of(acks.links(), [](const auto& each) {
               return each.second.has_reported && each.second.phase == codec::node_phase::open;
           });
}

codec::admission_terms node_impl::terms_for(node_id node, handshake::side side) const {
    using codec::admission_terms;
    const member_list& members = others().members();
    const codec::limits lowest = members.lowest_limits(delta_.options().frames);
    admission_terms terms;
    terms.shared = {types_.ids(), lowest.object_bytes_max, lowest.frame_bytes_max, lowest.entries_max,
                    lowest.key_bytes_max};
    std::erase_if(terms.shared.types, [&](std::uint64_t id) { return members.find_without(id) != 0; });

    const auto row = members.rows().find(node);
    const bool is_known = row != members.rows().end() && row->second.frame_bytes_max != 0;
    const bool is_member = members.is_listed(node) && (is_known || !members.configured().empty());
    const bool is_dialer = side == handshake::side::dialer;
    const bool is_blank = members.rows().size() <= 1 && objects_.size() == 0;
    // A starting node looks for its cluster at the addresses that it was given, if there are any.
    const bool seeks_cluster = is_established() ? is_dialer && is_blank : is_dialer || !expects_peers();
    terms.flags = (is_known ? admission_terms::knows_receiver : 0) |
                  (is_established() ? admission_terms::is_established : 0) |
                  (seeks_cluster ? admission_terms::seeks_cluster : 0);
    if (admits_restrictive_nodes_) {
        return terms;
    }
    terms.flags |= is_member ? 0 : admission_terms::checks_receiver;
    for (const auto& type : types_.all()) {
        for (const std::uint64_t id : {type->id(), type->previous_id()}) {
            if (std::ranges::binary_search(terms.shared.types, id)) {
                terms.written_types.push_back(id);
                break;
            }
        }
    }
    std::ranges::sort(terms.written_types);
    return terms;
}

void node_impl::record_loading_progress(const session& from, codec::frame_kind kind) {
    using codec::frame_kind;
    const auto link = delta_.links().find(protocol_host::link_of(from));
    if (link == delta_.links().end()) {
        return;
    }
    if ((kind == frame_kind::transfer_objects || kind == frame_kind::transfer_part) &&
        delta_.incoming().is_active_from(link->second.peer)) {
        // A node takes one transfer at a time, so the other peers have to wait.
        life_.record_progress(0);
    } else if ((kind == frame_kind::batch || kind == frame_kind::batch_part) &&
               link->second.receiver.held_bytes() > 0) {
        life_.record_progress(from.peer().replica.node);
    }
}

void node_impl::log_stalled_peers() {
    for (const auto& [node, fault] : life_.skipped_peers()) {
        loop_.log(net::log_level::warning, node_component, "loading_stalled",
                  fmt::format("loading ends without node {}, which is linked but {}: it may have more data, "
                              "so check its log",
                              node, fault),
                  {{"node", objects_.self().node}, {"peer", node}, {"reason", std::string(fault)}});
    }
}

} // namespace phoenix::replication::detail
