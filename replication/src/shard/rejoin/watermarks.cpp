#include "shard/rejoin/watermarks.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "shard/progress/ack_writer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum length of a list of watermarks. Any further watermark is joined into the last one. At worst, this causes
/// unnecessary reloads.
constexpr std::size_t marks_max = 8;

/// Adds `mark` to `all`, unless a watermark in `all` covers it. Drops the watermarks that `mark` covers.
void add_to(std::vector<batch_vector>& all, batch_vector mark) {
    if (mark.empty() || std::ranges::any_of(all, [&](const auto& each) { return mark.leq(each); })) {
        return;
    }
    std::erase_if(all, [&](const batch_vector& each) { return each.leq(mark); });
    if (all.size() == marks_max) {
        all.back().merge(mark);
    } else {
        all.push_back(std::move(mark));
    }
}

} // namespace

std::vector<codec::frame> encode_watermark(const batch_vector& mark, const codec::limits& frames) {
    std::vector<codec::frame> pages;
    codec::watermark page;
    for (const codec::vector_entry& each : to_wire(mark)) {
        if (page.has.size() == entries_per_frame(frames)) {
            page.has_more = true;
            pages.push_back(codec::encode(std::exchange(page, {}), frames));
        }
        page.has.push_back(each);
    }
    pages.push_back(codec::encode(page, frames));
    return pages;
}

std::span<const codec::frame_kind> watermarks::kinds() const noexcept {
    static constexpr codec::frame_kind all[] = {codec::frame_kind::watermark};
    return all;
}

void watermarks::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& /*peer*/) {
    links_[link] = {};
    is_unsettled_ = true;
}

void watermarks::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
}

void watermarks::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    const auto message = codec::decode<codec::watermark>(frame.payload(), frames_);
    link_state& from = links_.at(link);
    acks_.guard().check_vector(acks_.links().at(link).peer, message.has, from.partial);
    from.partial.merge(from_wire(message.has));
    if (!message.has_more) {
        if (!from.partial.leq(acks_.links().at(link).has)) {
            from.probe = acks_.ask(link);
        }
        add_to(from.theirs, std::exchange(from.partial, {}));
    }
    from.is_peer_stale = from.is_peer_stale || message.is_stale;
    is_unsettled_ = true;
}

void watermarks::raise(batch_vector mark) {
    PHOENIX_ASSERT(mark.leq(acks_.joined()), "a node has the batches of its watermarks", mark.size());
    add_to(own_, std::move(mark));
    ++revision_;
    is_unsettled_ = true;
    request_tick();
}

void watermarks::tick(net::monotonic_time /*now*/, protocol_output& out) {
    if (!is_unsettled_) {
        return;
    }
    for (auto& [id, link] : links_) {
        // Adopt the peer's watermarks once their batches are joined. If this node got its state from the peer, it also
        // lacks the removal records that the peer has collected.
        const std::size_t adopted = std::erase_if(link.theirs, [this](const batch_vector& mark) {
            const bool is_joined = mark.leq(acks_.joined());
            if (is_joined) {
                raise(mark);
            }
            return is_joined;
        });
        if (adopted > 0) {
            // The peer holds its batches back until it knows that this node has those of the watermark.
            acks_.schedule({}, acks_.link(id).peer);
        }
    }
    bool is_unsettled = false;
    for (auto& [id, link] : links_) {
        if (peer_link& peer = acks_.link(id); serve(peer, link, out)) {
            is_unsettled = true;
            acks_.agenda().wake(peer);
        }
    }
    is_unsettled_ = is_unsettled;
}

bool watermarks::serve(peer_link& peer, link_state& link, protocol_output& out) {
    if (!link.is_backed_by(peer) && peer.probes.is_answered(link.probe)) {
        out.fail(peer.id,
                 "node " + to_string(peer.peer) +
                     " sent a watermark: expected batches that it has reported, found further ones",
                 true);
        return false;
    }
    peer.has_further_watermark = !link.theirs.empty();
    peer.lacks_watermark = false;
    for (const batch_vector& mark : own_) {
        if (mark.leq(peer.has)) {
            continue;
        }
        peer.lacks_watermark = true;
        if (peer.has_acked && link.sent_revision != revision_) {
            for (codec::frame& each : encode_watermark(mark, frames_)) {
                out.send(peer.id, std::move(each));
            }
        }
    }
    link.sent_revision = peer.has_acked ? revision_ : 0;
    if (!link.has_sent_stale && is_stale_for(link)) {
        link.has_sent_stale = true;
        out.send(peer.id, codec::encode(codec::watermark{.is_stale = true}, frames_));
        if (!acks_.is_complete(peer)) {
            out.log(net::log_level::warning, "reload_waiting",
                    fmt::format("this node must load again, but node {} has skipped some objects: waiting "
                                "for a peer with all data",
                                peer.peer.node),
                    {{"peer", peer.peer.node}});
        }
    }
    return peer.lacks_watermark || peer.has_further_watermark;
}

bool watermarks::link_state::is_backed_by(const peer_link& peer) const {
    return std::ranges::all_of(theirs, [&](const auto& mark) { return mark.leq(peer.has); });
}

bool watermarks::covers(const crdt::replica_id& origin, std::uint64_t number) const noexcept {
    return std::ranges::any_of(own_, [&](const auto& mark) { return mark.at(origin) >= number; });
}

bool watermarks::is_stale_for(const link_state& link) const {
    return std::ranges::any_of(link.theirs, [this](const batch_vector& mark) {
        return sources_.is_stale_for(mark, acks_.joined());
    });
}

bool watermarks::accepts_transfer(link_id from) const {
    const auto found = links_.find(from);
    return found == links_.end() || found->second.is_peer_stale || !is_stale_for(found->second);
}

batch_vector watermarks::with_marks_of(link_id link, batch_vector has) const {
    if (const auto found = links_.find(link); found != links_.end()) {
        std::ranges::for_each(found->second.theirs, [&](const auto& mark) { has.merge(mark); });
    }
    return has;
}

std::optional<std::vector<crdt::replica_id>>
watermarks::writers_to_hand_over(std::optional<link_id> link) const {
    for (const auto& [id, each] : links_) {
        if (link.value_or(id) == id && is_stale_for(each)) {
            const peer_link& peer = acks_.links().at(id);
            // Retired writers cannot be listed. A peer that has lost their batches needs whole objects.
            const auto is_lost = [&](const batch_vector::entry& own) {
                return batch_vector::is_summary(own.counter) && peer.has.at(own.replica) == 0;
            };
            if (!each.is_backed_by(peer) || std::ranges::none_of(acks_.joined(), is_lost)) {
                return sources_.writers_beyond(peer.has, acks_.joined());
            }
        }
    }
    return std::nullopt;
}

bool watermarks::is_only_copy() const {
    const member_list& members = acks_.members();
    return !members.is_cluster() && acks_.has_opened() && members.find_skipped() == 0 &&
           acks_.other_members().empty();
}

bool watermarks::probe_staleness() {
    bool is_known = !acks_.links().empty() || is_only_copy();
    for (const auto& [id, peer] : acks_.links()) {
        // A peer sends its watermarks before it answers an ack. Each of them consists of batches that the peer has.
        const bool is_caught_up = peer.has_acked && !peer.has_more && peer.has.leq(acks_.joined());
        if (peer.probes.has_answer() || is_caught_up) {
            continue;
        }
        is_known = false;
        if (!peer.probes.has_asked()) {
            acks_.link(id).probes.ask();
            acks_.schedule({}, peer.peer);
        }
    }
    return is_known;
}

bool watermarks::can_catch_up_with(const batch_vector& mark) const {
    return std::ranges::any_of(links_, [&](const auto& each) {
        return mark.leq(acks_.links().at(each.first).has) && !is_stale_for(each.second);
    });
}

const peer_link* watermarks::find_source() const {
    if (!is_unsettled_) {
        return nullptr;
    }
    for (const auto& [id, link] : links_) {
        const peer_link& peer = acks_.links().at(id);
        if (!accepts_transfer(id) && link.is_backed_by(peer) && peer.phase == codec::node_phase::open &&
            acks_.is_complete(peer) &&
            !std::ranges::all_of(link.theirs, [this](const auto& mark) { return can_catch_up_with(mark); })) {
            return &peer;
        }
    }
    return nullptr;
}

} // namespace phoenix::replication
