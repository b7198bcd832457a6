#include "raft/group/peer_links.hpp"

#include "raft/group/wire.hpp"

#include <algorithm>
#include <chrono>
#include <variant>

namespace phoenix::replication::raft {

namespace {

/// A link does not signal that a frame has left, so held messages are checked at this interval.
constexpr std::chrono::milliseconds held_check_interval(1);

[[nodiscard]] bool has_large_entry(const message& sent) noexcept {
    if (const auto* const request = std::get_if<append_request>(&sent.body)) {
        return std::ranges::any_of(request->entries, &entry::is_large);
    }
    const auto* const offered = std::get_if<proposal>(&sent.body);
    return offered != nullptr && offered->data.size() > entry::large_bytes;
}

/// Packs messages into the frames of one link and lane.
class step_packer {
public:
    /// `steps` serves as the buffer from add() until finish().
    step_packer(codec::raft_steps& steps, link_id link, codec::lane lane, protocol_output& out) noexcept
        : steps_(steps), link_(link), lane_(lane), out_(out) {}

    /// The bytes of the message's entries must live until finish().
    void add(std::uint64_t group, std::uint64_t cluster_id, const message& sent) {
        // A member sees no message until the whole frame has arrived. On a slow link, large frames would therefore make
        // it time out and start an election.
        constexpr std::size_t frame_bytes_wanted = 64UL * 1024;
        const std::size_t size = bytes_of(sent);
        if (bytes_ + size > frame_bytes_wanted) {
            finish();
        }
        if (bytes_ == 0) {
            clear_steps(steps_);
        }
        add_step(steps_, group, cluster_id, sent);
        bytes_ += size;
    }

    void finish() {
        if (std::exchange(bytes_, 0) > 0) {
            out_.send(link_, codec::encode(steps_, {}, lane_));
        }
    }

private:
    codec::raft_steps& steps_;
    const link_id link_;
    const codec::lane lane_;
    protocol_output& out_;
    std::size_t bytes_ = 0;
};

} // namespace

std::optional<node_id> peer_links::node_of(link_id link) const noexcept {
    const auto found = std::ranges::find(peers_, link, &peer::link);
    return found != peers_.end() ? std::optional(found->process.node) : std::nullopt;
}

void peer_links::remove(link_id link) noexcept {
    std::erase_if(peers_, [link](const peer& each) { return each.link == link; });
}

void peer_links::set_greeting(link_id link, const codec::raft_hello& greeting) noexcept {
    std::ranges::find(peers_, link, &peer::link)->theirs = greeting;
}

std::optional<std::size_t> peer_links::index_of(node_id node) const noexcept {
    // Do not rely on the order of the links. If a process has exited and was replaced, the handshake with the old
    // process can still finish after the handshake with the new one.
    std::optional<std::size_t> best;
    for (std::size_t at = 0; at < peers_.size(); ++at) {
        const crdt::replica_id& process = peers_[at].process;
        if (process.node == node && (!best || process.incarnation >= peers_[*best].process.incarnation)) {
            best = at;
        }
    }
    return best;
}

const codec::raft_hello* peer_links::greeting_of(node_id node) const noexcept {
    const std::optional<std::size_t> index = index_of(node);
    return index && peers_[*index].theirs.disk != 0 ? &peers_[*index].theirs : nullptr;
}

bool peer_links::reaches(const member_id& who) const noexcept {
    const std::optional<std::size_t> index = index_of(who.node);
    return index && peers_[*index].has_disk(who.disk);
}

net::nanoseconds peer_links::round_trip_to(node_id node) const {
    const std::optional<std::size_t> index = index_of(node);
    return index && peers_[*index].round_trip ? peers_[*index].round_trip() : net::nanoseconds(0);
}

std::vector<node_id> peer_links::aliases_in(const configuration& members) const {
    std::vector<node_id> nodes;
    for (const member& listed : members.all()) {
        for (const peer& each : peers_) {
            if (each.theirs.disk == listed.id.disk && each.process.node != listed.id.node) {
                nodes.push_back(each.process.node);
            }
        }
    }
    return nodes;
}

void peer_links::announce(const codec::raft_hello& own) {
    const bool is_leaving = own_.is_leaving;
    own_ = own;
    set_leaving(is_leaving);
}

void peer_links::set_leaving(bool is_leaving) {
    own_.is_leaving = is_leaving;
    request_tick_();
}

void peer_links::send_doubt(const member_id& who) {
    codec::raft_hello doubting = own_;
    doubting.doubted = who.disk;
    send(who.node, codec::encode(doubting));
}

void peer_links::send(std::uint64_t group, std::uint64_t cluster_id, std::vector<message>& messages) {
    for (message& each : messages) {
        const std::optional<std::size_t> index = index_of(each.to.node);
        if (index && peers_[*index].has_disk(each.to.disk)) {
            peers_[*index].messages.push_back({group, cluster_id, std::move(each)});
        }
    }
    messages.clear();
}

void peer_links::send(node_id node, codec::frame frame) {
    if (const std::optional<std::size_t> index = index_of(node)) {
        peers_[*index].frames.push_back(std::move(frame));
        request_tick_();
    }
}

void peer_links::flush(net::monotonic_time now, protocol_output& out) {
    next_flush_ = net::no_deadline;
    for (peer& each : peers_) {
        if (each.ours != own_) {
            each.ours = own_;
            out.send(each.link, codec::encode(own_));
        }
        if (!each.messages.empty() || !each.held.empty()) {
            flush_messages(each, out);
        }
        if (!each.held.empty()) {
            next_flush_ = net::later(now, held_check_interval);
        }
        for (codec::frame& frame : each.frames) {
            out.send(each.link, std::move(frame));
        }
        each.frames.clear();
    }
}

void peer_links::flush_messages(peer& to, protocol_output& out) {
    if (to.bulk_bytes > 0) {
        to.bulk_bytes = to.bulk_backlog(codec::raft_steps::kind);
    }
    std::size_t backlog = (to.backlog ? to.backlog() : 0) + to.bulk_bytes + to.held_bytes;
    step_packer control(steps_, to.link, codec::lane::control, out);
    std::vector<group_message> released;
    if (to.bulk_bytes == 0) {
        released.swap(to.held);
        to.held_bytes = 0;
    }
    for (const group_message& each : released) {
        control.add(each.group, each.cluster_id, each.content);
    }
    for (group_message& each : to.messages) {
        const message& sent = each.content;
        const auto* const request = std::get_if<append_request>(&sent.body);
        const bool is_large = to.bulk_backlog && has_large_entry(sent);
        const bool is_ordered = request != nullptr || std::holds_alternative<proposal>(sent.body);
        const bool is_delayed = is_large || (is_ordered && to.bulk_bytes > 0);
        // The round is answered without the entries. Otherwise, one large entry on a slow link would cause an election.
        if (is_delayed && request != nullptr && request->round != 0) {
            control.add(each.group, each.cluster_id,
                        {sent.from, sent.to, sent.term, request->bare_heartbeat()});
        }
        const std::size_t size = bytes_of(sent);
        if (backlog > backlog_max && (is_delayed || size > step_bytes)) {
            continue;
        }
        backlog += size;
        if (!is_delayed) {
            control.add(each.group, each.cluster_id, sent);
            continue;
        }
        to.held.push_back(std::move(each));
        to.held_bytes += size;
        if (is_large) {
            control.finish();
            step_packer bulk(steps_, to.link, codec::lane::bulk, out);
            for (const group_message& held : to.held) {
                bulk.add(held.group, held.cluster_id, held.content);
            }
            bulk.finish();
            to.held.clear();
            to.bulk_bytes += std::exchange(to.held_bytes, 0);
        }
    }
    control.finish();
    to.messages.clear();
}

} // namespace phoenix::replication::raft
