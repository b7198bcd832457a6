// The part of presence_service that talks to peers: it relays heartbeats, and fetches and serves entries.
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/cluster/failure_detector.hpp>
#include <phoenix/replication/cluster/member_list.hpp>
#include <phoenix/replication/presence/presence_service.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <tuple>
#include <utility>

namespace phoenix::replication {

namespace {

/// Applying a page of this size takes less than a millisecond.
constexpr std::size_t presence_page_bytes = 32UL * 1024;

/// Nothing is sent to a peer while more bytes than this wait in the link's control lane.
constexpr std::size_t presence_backlog_max = 256UL * 1024;

/// A peer has one unanswered request for each owner, and few for owners that it has deleted in the meantime.
constexpr std::size_t presence_requests_max = 4 * presence_service::owners_max;

} // namespace

std::span<const codec::frame_kind> presence_service::kinds() const noexcept {
    using enum codec::frame_kind;
    static constexpr std::array all{presence_owners, presence_neighbours, presence_fetch, presence_page};
    return all;
}

void presence_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    observe_self();
    if (lowered(frames_, peer.capabilities).frame_bytes_max < codec::presence_frame_bytes_min) {
        return;
    }
    link_state& added = links_.emplace(link, link_state{peer}).first->second;
    for (const auto& [id, owner] : owners_) {
        schedule_row(added, id);
    }
    has_work_ = has_link_changes_ = true;
}

void presence_service::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
    for (auto& [id, owner] : owners_) {
        owner.offers.erase(link);
        if (owner.asked == link) {
            owner.asked.reset();
        }
    }
    has_work_ = has_link_changes_ = true;
}

// --- Receiving.

void presence_service::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    const auto found = links_.find(link);
    if (found == links_.end()) {
        throw_error(errc::protocol_violation,
                    "expected presence messages only between nodes that announce presence, found " +
                        std::string(codec::to_string(frame.kind())));
    }
    link_state& from = found->second;
    has_work_ = true;
    // A list of neighbours does not show that an entry exists. Peers send it until they stop.
    is_used_ = is_used_ || frame.kind() != codec::frame_kind::presence_neighbours;
    if (frame.kind() == codec::frame_kind::presence_owners) {
        const auto message = codec::decode<codec::presence_owners>(frame.payload(), frames_);
        for (const codec::presence_owner& row : message.rows) {
            receive_row(now, link, row);
        }
    } else if (frame.kind() == codec::frame_kind::presence_neighbours) {
        from.neighbours = codec::decode<codec::presence_neighbours>(frame.payload(), frames_).processes;
        for (const auto& [id, owner] : owners_) {
            schedule_row(from, id);
        }
    } else if (frame.kind() == codec::frame_kind::presence_page) {
        receive_page(link, codec::decode<codec::presence_page>(frame.payload(), frames_));
    } else if (from.requests.size() < presence_requests_max) {
        from.requests.push_back(codec::decode<codec::presence_fetch>(frame.payload(), frames_));
    } else {
        throw_error(errc::limit_exceeded, "expected at most " + std::to_string(presence_requests_max) +
                                              " unanswered presence_fetch messages, found more");
    }
}

void presence_service::receive_row(net::monotonic_time now, link_id link, const codec::presence_owner& row) {
    const crdt::replica_id id = from_wire(row.owner);
    const bool has_left = (row.flags & codec::presence_owner::has_left) != 0;
    const std::chrono::milliseconds age(row.age_ms);
    if (id == self_) {
        links_.at(link).knows_of_stop |= has_left;
        return;
    }
    owner_state* const owner = is_current(id) && age < options_.timeout ? find_or_add(id) : nullptr;
    if (owner != nullptr && !has_left) {
        reset_if_refuted(now, row, *owner);
    }
    if (owner == nullptr || owner->has_left) {
        return;
    }
    owner->version = std::max(owner->version, row.version);
    if (has_left) {
        drop_entries(id, *owner);
        owner->offers.clear();
        owner->heard = now - age;
        owner->is_alive = false;
        owner->has_left = true;
        // The owner gets the row too, as an acknowledgement.
        spread(id);
        return;
    }
    owner->offers[link] = {row.offered_version, row.offered_bytes};
    // Each heartbeat counts only once. Otherwise, nodes could keep a dead owner alive by passing its row around.
    if (row.heartbeat > owner->heartbeat) {
        owner->heartbeat = row.heartbeat;
        owner->heard = std::max(owner->heard, now - age);
        owner->deadline = std::max(owner->deadline, owner->heard + options_.timeout);
        if (!std::exchange(owner->is_alive, true)) {
            owner->version_to_show = std::max<std::uint64_t>(owner->version, 1);
        }
        spread(id, link);
    }
}

void presence_service::reset_if_refuted(net::monotonic_time now, const codec::presence_owner& row,
                                        owner_state& owner) {
    if (!owner.has_left && row.heartbeat >= owner.heartbeat &&
        row.version >= std::max(owner.version, owner.entries.next_fetch().target - 1)) {
        owner.doubted_since = net::no_deadline;
        return;
    }
    const bool continues = std::exchange(owner.doubted_last, now) > now - options_.timeout / 2;
    owner.doubted_since = continues ? std::min(owner.doubted_since, now) : now;
    if (now - owner.doubted_since > options_.timeout) {
        drop_entries(from_wire(row.owner), owner);
        owner = {};
    }
}

void presence_service::receive_page(link_id link, codec::presence_page page) {
    const auto found = owners_.find(from_wire(page.owner));
    if (found == owners_.end() || found->second.asked != link || found->second.fetch_number != page.number) {
        return; // the entries were dropped after the request
    }
    auto& [id, owner] = *found;
    owner.asked.reset();
    if (page.latest == 0) {
        owner.offers.erase(link);
        return;
    }
    resets_ += page.is_reset && owner.entries.version() > 0 ? 1 : 0;
    owner.entries.apply(std::move(page), notifier_of(id, owner));
    if (!make_room(id, owner.entries.bytes())) {
        drop_entries(id, owner);
    } else if (owner.entries.is_complete()) {
        owner.version = std::max(owner.version, owner.entries.version());
        owner.reserved_bytes = 0;
        spread(id, link);
    }
}

presence_service::owner_state* presence_service::find_or_add(const crdt::replica_id& id) {
    if (owners_.size() >= owners_max && !owners_.contains(id)) {
        const auto oldest = std::ranges::min_element(owners_, {}, [this](const auto& each) {
            return each.second.is_alive || each.first == self_ ? net::no_deadline : each.second.heard;
        });
        if (oldest->second.is_alive || oldest->first == self_) {
            return nullptr;
        }
        owners_.erase(oldest);
    }
    return &owners_[id];
}

// --- Fetching.

void presence_service::fetch(net::monotonic_time now, const crdt::replica_id& id, owner_state& owner,
                             protocol_output& out) {
    if (owner.asked) {
        return;
    }
    codec::presence_fetch request = owner.entries.next_fetch();
    // Prefers a peer that is not suspected, then the latest copy, then the owner itself.
    std::tuple best_rank(false, std::uint64_t{0}, false);
    std::optional<link_id> best;
    for (const auto& [link, offered] : owner.offers) {
        if (offered.version >= request.target) {
            const crdt::replica_id& peer = links_.at(link).peer.replica;
            const std::tuple rank(!detector_->is_suspected(now, peer.node), offered.version, peer == id);
            if (rank > best_rank) {
                best_rank = rank;
                best = link;
            }
        }
    }
    if (!best) {
        return;
    }
    const std::uint64_t bytes = owner.offers.at(*best).bytes;
    if (!make_room(id, bytes)) {
        if (!std::exchange(owner.is_refused, true)) {
            // The present copy would never learn of removals.
            drop_entries(id, owner);
            out.log(net::log_level::warning, "presence_refused",
                    "the presence entries of node " + to_string(id) + " are not shown: their " +
                        std::to_string(bytes) + " bytes do not fit into presence_options::others_bytes_max",
                    {{"peer", id.node}, {"bytes", bytes}});
        }
        return;
    }
    request.owner = to_wire(id);
    request.number = ++fetches_;
    out.send(*best, codec::encode(request, frames_));
    owner.asked = best;
    owner.fetch_number = request.number;
    owner.reserved_bytes = bytes;
    owner.is_refused = false;
}

bool presence_service::make_room(const crdt::replica_id& id, std::uint64_t bytes) {
    std::uint64_t living = 0;
    std::uint64_t dead = 0;
    for (const auto& [other, owner] : owners_) {
        if (other != id && other != self_) {
            (owner.is_alive ? living : dead) +=
                std::max<std::uint64_t>(owner.entries.bytes(), owner.reserved_bytes);
        }
    }
    if (bytes > options_.others_bytes_max || living > options_.others_bytes_max - bytes) {
        return false;
    }
    if (dead > options_.others_bytes_max - bytes - living) {
        for (auto& [other, owner] : owners_) {
            if (other != id && other != self_ && !owner.is_alive) {
                drop_entries(other, owner);
            }
        }
    }
    return true;
}

// --- Sending.

void presence_service::spread(const crdt::replica_id& id, std::optional<link_id> except) {
    for (auto& [link, to] : links_) {
        if (link != except) {
            schedule_row(to, id);
        }
    }
}

void presence_service::schedule_row(link_state& to, const crdt::replica_id& id) const {
    const bool hears_directly =
        to.peer.replica == id || std::ranges::binary_search(to.neighbours, to_wire(id));
    if (id == self_ || !hears_directly || owners_.at(id).has_left) {
        to.rows_due.insert(id);
    }
}

void presence_service::update_neighbours(net::monotonic_time now) {
    std::vector<codec::identity> heard;
    for (const auto& [link, each] : links_) {
        if (!detector_->is_suspected(now, each.peer.replica.node)) {
            heard.push_back(to_wire(each.peer.replica));
        }
    }
    std::ranges::sort(heard);
    // Leaving out a neighbour is safe: its heartbeats then also arrive through other peers.
    heard.resize(std::min(heard.size(), codec::presence_rows_max));
    if (heard != neighbours_) {
        neighbours_ = std::move(heard);
        for (auto& [link, each] : links_) {
            each.has_own_neighbours = false;
        }
    }
}

bool presence_service::serve(net::monotonic_time now, link_id link, link_state& to, protocol_output& out) {
    if (to.peer.backlog && to.peer.backlog() > presence_backlog_max) {
        std::erase_if(to.rows_due, [this](const crdt::replica_id& id) { return !owners_.contains(id); });
        return false;
    }
    if (!to.has_own_neighbours) {
        out.send(link, codec::encode(codec::presence_neighbours{neighbours_}, frames_));
        to.has_own_neighbours = true;
    }
    send_rows(now, link, to, out);
    if (to.requests.empty()) {
        return false;
    }
    const codec::presence_fetch& asked = to.requests.front();
    const auto found = owners_.find(from_wire(asked.owner));
    const std::size_t bytes_max =
        std::min<std::size_t>(presence_page_bytes, lowered(frames_, to.peer.capabilities).frame_bytes_max) -
        codec::presence_overhead_bytes;
    out.send(link, codec::encode(found != owners_.end() ? found->second.entries.page_for(asked, bytes_max)
                                                        : codec::presence_page{asked.owner, asked.number},
                                 frames_));
    to.requests.pop_front();
    return !to.requests.empty();
}

void presence_service::send_rows(net::monotonic_time now, link_id link, link_state& to,
                                 protocol_output& out) {
    codec::presence_owners message;
    for (const crdt::replica_id& id : to.rows_due) {
        const auto found = owners_.find(id);
        if (found == owners_.end() || found->second.version == 0 ||
            found->second.heard <= now - options_.timeout) {
            continue;
        }
        const owner_state& owner = found->second;
        if (owner.is_refused && !owner.has_left) {
            continue; // the peer could not update its copy, and must not show it forever
        }
        message.rows.push_back(
            {.owner = to_wire(id),
             .heartbeat = owner.heartbeat,
             .version = owner.version,
             .offered_version = owner.entries.is_complete() ? owner.entries.version() : 0,
             .offered_bytes = owner.entries.bytes(),
             .age_ms = static_cast<std::uint32_t>((now - owner.heard) / std::chrono::milliseconds(1)),
             .flags = owner.has_left ? codec::presence_owner::has_left : 0});
        if (message.rows.size() == codec::presence_rows_max) {
            out.send(link, codec::encode(std::exchange(message, {}), frames_));
        }
    }
    if (!message.rows.empty()) {
        out.send(link, codec::encode(message, frames_));
    }
    to.rows_due.clear();
}

} // namespace phoenix::replication
