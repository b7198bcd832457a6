#include <phoenix/replication/keyspace/detail/group_channels.hpp>

#include <fmt/format.h>

#include <vector>

namespace phoenix::replication::placement::detail {

void update_channel(net::monotonic_time now, space_state& space, group_domain& domain, shard_peers& peers,
                    link_id link) {
    shard_peer& peer = peers.at(link);
    const codec::channel_address address{space.id, peer.theirs.group, peer.offer, peer.theirs.offer};
    if (peer.channel == address) {
        return;
    }
    if (std::exchange(peer.channel, std::nullopt)) {
        domain.link_down(now, link);
    }
    if (peer.offer == 0 || peer.theirs.offer == 0) {
        return;
    }
    // A copy outlives a reload of its node, so it can appear on the node's new link before the old link has closed.
    for (auto& [id, other] : peers) {
        if (other.channel && other.node == peer.node && other.theirs.incarnation == peer.theirs.incarnation) {
            domain.link_down(now, id);
            other.channel.reset();
            other.theirs = {};
            space.shared.out.fail(id, fmt::format("node {} has another link", peer.node));
        }
    }
    try {
        domain.link_up(now, link, space.shared.links.at(link), peer.theirs.incarnation);
        peer.channel = address;
    } catch (const std::exception& e) {
        // The peer regards the channel as open, so the link must be closed.
        domain.link_down(now, link);
        peer.theirs = {};
        space.shared.out.fail(link, e.what(), true);
    }
}

void send_in_envelopes(const service_state& shared, const shard_peers& peers, const protocol_output& produced,
                       protocol_output& out) {
    std::vector<codec::frame> frames;
    for (const auto& [link, peer] : peers) {
        if (!peer.channel) {
            continue;
        }
        const codec::limits bounds = lowered(shared.node.delta.frames, shared.links.at(link).capabilities);
        const std::size_t filled = shared.node.delta.filled(bounds).frame_bytes_max;
        std::size_t bytes = codec::placement_envelope::table_bytes;
        const auto flush = [&, &to = link, &address = *peer.channel] {
            if (!frames.empty()) {
                out.send(to, codec::encode_envelope(address, frames, bounds));
            }
            frames.clear();
            bytes = codec::placement_envelope::table_bytes;
        };
        // The control lane goes first, since bulk frames must never overtake control frames.
        for (const codec::lane lane : {codec::lane::control, codec::lane::bulk}) {
            for (const protocol_output::outgoing& each : produced.frames) {
                if (each.link != link || each.frame.on() != lane) {
                    continue;
                }
                if (bytes + each.frame.bytes().size() > filled) {
                    flush();
                }
                bytes += each.frame.bytes().size();
                frames.push_back(each.frame);
            }
            flush();
        }
    }
}

const batch_vector* vector_probe::find(group_domain& domain, link_id link, const shard_peer& peer) {
    if (!peer.channel) {
        return nullptr;
    }
    ack_exchange& reports = domain.delta().acks();
    const auto found = asked_.find(link);
    if (found == asked_.end() || found->second.channel != *peer.channel) {
        std::erase_if(asked_, [&](const auto& each) { return !reports.links().contains(each.first); });
        asked_[link] = {*peer.channel, reports.ask(link)};
        return nullptr;
    }
    sent_probe& asked = found->second;
    const peer_link& reported = reports.link(link);
    if (!asked.answer && reported.has_acked && reported.probes.is_answered(asked.number)) {
        asked.answer = reported.has;
    }
    return asked.answer ? &*asked.answer : nullptr;
}

} // namespace phoenix::replication::placement::detail
