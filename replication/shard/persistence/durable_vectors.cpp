#include <phoenix/replication/shard/persistence/durable_vectors.hpp>

#include <phoenix/codec/messages.hpp>
#include <phoenix/replication/core/identity.hpp>

#include <algorithm>
#include <array>
#include <chrono>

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
    links_.try_emplace(link, link_state{peer.replica});
    waiting_.insert(link);
    sent_to_waiting_.reset();
    has_unsent_requests_ = !wanted_elsewhere_.empty();
}

void durable_vectors::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
    waiting_.erase(link);
    ++changes_;
}

void durable_vectors::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    const auto found = links_.find(link);
    if (found == links_.end()) {
        return;
    }
    if (frame.kind() == codec::frame_kind::sync_request) {
        found->second.wanted = codec::decode<codec::sync_request>(frame, frames_).last;
        found->second.waits_until = net::later(now, acks_.pace().round());
        if (waiting_.insert(link).second && acks_.pace().takes_turns()) {
            sent_to_waiting_.reset();
        }
    } else {
        const auto message = codec::decode<codec::durable_batches>(frame, frames_);
        acks_.guard().check_vector(found->second.peer, message.has, found->second.has);
        found->second.has.merge(from_wire(message.has));
        found->second.has_disk = true;
        ++changes_;
    }
}

void durable_vectors::request_sync(std::uint64_t last, bool asks_peers) {
    wanted_here_.advance(self_, last);
    if (asks_peers) {
        wanted_elsewhere_.advance(self_, last);
        has_unsent_requests_ = true;
    }
    request_tick();
}

bool durable_vectors::is_sync_wanted() const noexcept {
    return own_ != nullptr &&
           (!is_durable_here(wanted_here_) || std::ranges::any_of(waiting_, [this](link_id id) {
               const link_state& link = links_.at(id);
               return link.wanted > own_->at(link.peer);
           }));
}

void durable_vectors::send_requests(protocol_output& out) {
    const std::uint64_t last = wanted_elsewhere_.at(self_);
    for (auto& [id, link] : links_) {
        if (link.requested < last) {
            link.requested = last;
            out.send(id, codec::encode(codec::sync_request{last}, frames_));
        }
    }
}

void durable_vectors::tick(net::monotonic_time now, protocol_output& out) {
    if (has_unsent_requests_) {
        send_requests(out);
        has_unsent_requests_ = false;
    }
    if (own_ == nullptr) {
        return;
    }
    const std::uint64_t revision = own_->revision();
    const auto next_due = [&] {
        if (sent_to_waiting_ != revision) {
            return net::later(last_sent_, between_messages);
        }
        return sent_to_all_ != revision ? next_round_ : net::no_deadline;
    };
    if (next_due() <= now) {
        last_sent_ = now;
        std::erase_if(waiting_, [&](link_id id) {
            link_state& link = links_.at(id);
            send_changes(id, link, out);
            return link.waits_until <= now && link.wanted <= own_->at(link.peer);
        });
        sent_to_waiting_ = revision;
        if (next_round_ <= now) {
            for (auto& [id, link] : links_) {
                send_changes(id, link, out);
            }
            sent_to_all_ = revision;
            next_round_ = net::later(now, acks_.pace().round());
        }
    }
    next_tick_ = next_due();
}

void durable_vectors::send_changes(link_id id, link_state& link, protocol_output& out) {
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
                                    const crdt::version_vector& batches) const noexcept {
    const peer_link* const link = acks_.find_link(peer);
    const auto found = link != nullptr ? links_.find(link->id) : links_.end();
    return found != links_.end() && found->second.has_disk && batches.leq(found->second.has);
}

} // namespace phoenix::replication
