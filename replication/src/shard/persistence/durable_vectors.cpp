#include "shard/persistence/durable_vectors.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <limits>

namespace phoenix::replication {

namespace {

/// Minimum interval between messages, since each of thousands of disk syncs per second can change the vector.
constexpr net::nanoseconds between_messages = std::chrono::microseconds(200);

} // namespace

std::span<const codec::frame_kind> durable_vectors::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::durable_batches, codec::frame_kind::sync_request};
    return all;
}

void durable_vectors::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    peers_[peer.replica] = &links_.try_emplace(link, link_state{peer.replica}).first->second;
    sent_promptly_ = 0;
    has_new_requests_ = has_asked_peers_;
}

void durable_vectors::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    if (const auto gone = links_.extract(link)) {
        peers_.erase(gone.mapped().peer);
    }
    waiting_.erase(link);
    ++changes_;
}

void durable_vectors::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    const auto found = links_.find(link);
    if (found == links_.end()) {
        return;
    }
    if (frame.kind() == codec::frame_kind::sync_request) {
        if (!found->second.wanted) {
            sent_promptly_ = 0;
        }
        found->second.wanted = codec::decode<codec::sync_request>(frame, frames_).last;
        waiting_.insert(link);
    } else {
        const auto message = codec::decode<codec::durable_batches>(frame, frames_);
        guard_.check_vector(found->second.peer, message.has, found->second.has);
        found->second.has.merge(from_wire(message.has));
        found->second.has_disk = true;
        ++changes_;
    }
}

void durable_vectors::request_sync(std::uint64_t last, bool asks_peers) {
    wanted_here_.advance(self_, last);
    if (asks_peers) {
        wanted_elsewhere_.advance(self_, last);
        has_asked_peers_ = has_new_requests_ = true;
    }
    request_tick();
}

bool durable_vectors::is_sync_wanted() const noexcept {
    return own_ != nullptr &&
           (!is_durable_here(wanted_here_) ||
            std::ranges::any_of(waiting_, [this](link_id id) { return is_unmet(links_.at(id)); }));
}

void durable_vectors::send_requests(protocol_output& out) {
    const std::uint64_t last = wanted_elsewhere_.at(self_);
    for (auto& [id, link] : links_) {
        if (!link.requested || *link.requested < last) {
            link.requested = last;
            out.send(id, codec::encode(codec::sync_request{last}, frames_));
        }
    }
}

void durable_vectors::tick(net::monotonic_time now, protocol_output& out) {
    next_tick_ = net::no_deadline;
    if (has_new_requests_) {
        send_requests(out);
        has_new_requests_ = false;
    }
    if (own_ == nullptr || links_.empty()) {
        return;
    }
    const std::uint64_t revision = own_->revision();
    if (sent_promptly_ == revision && (sent_to_all_ == revision || now < rounds_.next())) {
        next_tick_ = sent_to_all_ == revision ? net::no_deadline : rounds_.next();
        return;
    }
    if (const net::monotonic_time due = net::later(last_sent_, between_messages); now < due) {
        next_tick_ = due;
        return;
    }
    std::erase_if(waiting_, [this](link_id id) { return !is_unmet(links_.at(id)); });
    const bool is_round = rounds_.try_begin(now, links_.size());
    for (auto& [id, link] : links_) {
        if (link.sent != revision && (is_round || link.wanted || !link.sent)) {
            send_vector(id, link, out);
            last_sent_ = now;
        }
    }
    sent_promptly_ = revision;
    if (is_round) {
        sent_to_all_ = revision;
    } else {
        next_tick_ = rounds_.next();
    }
}

void durable_vectors::send_vector(link_id id, link_state& link, protocol_output& out) {
    codec::durable_batches message;
    const auto send = [&] {
        out.send(id, codec::encode(message, frames_));
        message.has.clear();
    };
    own_->visit_changes(link.sent.value_or(0), [&](const crdt::replica_id& origin, std::uint64_t number) {
        message.has.push_back({to_wire(origin), number});
        if (message.has.size() == frames_.vector_entries_max) {
            send();
        }
    });
    if (!message.has.empty() || !link.sent) {
        send();
    }
    link.sent = own_->revision();
}

bool durable_vectors::is_durable_at(const crdt::replica_id& peer,
                                    const batch_vector& batches) const noexcept {
    const auto found = peers_.find(peer);
    return found != peers_.end() && found->second->has_disk && batches.leq(found->second->has);
}

std::uint64_t durable_vectors::last_durable_at(node_id node, const crdt::replica_id& origin) const noexcept {
    std::uint64_t last = 0;
    // The latest process of the node comes last.
    for (const auto& [peer, link] : peers_) {
        if (peer.node == node) {
            last = link->has.at(origin);
        }
    }
    return last;
}

std::uint64_t durable_vectors::last_durable_at_all(const crdt::replica_id& origin) const noexcept {
    std::uint64_t last = std::numeric_limits<std::uint64_t>::max();
    for (const auto& [id, link] : links_) {
        if (link.has_disk) {
            last = std::min(last, link.has.at(origin));
        }
    }
    return last;
}

} // namespace phoenix::replication
