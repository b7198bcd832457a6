// The links that carry Raft messages. If there are several links to a node, the link to its latest process is used.
//
// Nodes greet each other with the ids of their data directories. A message to a member is sent only if the member's
// node has announced that member's directory id. All groups share the same frames. Each group limits its own data in
// flight, but many groups together could overload a link. So messages with entries are dropped while the link's backlog
// is large; Raft sends them again.
//
// A large entry takes the bulk lane, where it delays no control frame. Later appends and proposals must not overtake it,
// so they are held back until it has left. Meanwhile, the member gets heartbeats that name no entry.
#pragma once

#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "raft/consensus/message.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

class peer_links {
public:
    explicit peer_links(std::function<void()> request_tick) noexcept
        : request_tick_(std::move(request_tick)) {}

    void add(link_id link, const link_peer& to) {
        peers_.push_back({link, to.replica, to.backlog, to.round_trip, to.bulk_backlog});
    }

    void remove(link_id link) noexcept;

    /// Returns nullopt if the link is unknown.
    [[nodiscard]] std::optional<node_id> node_of(link_id link) const noexcept;

    /// Precondition: the link is known.
    void set_greeting(link_id link, const codec::raft_hello& greeting) noexcept;

    /// Returns null unless the node is linked and is running its groups.
    [[nodiscard]] const codec::raft_hello* greeting_of(node_id node) const noexcept;

    /// True if the node of `who` is linked, and has announced the disk id of `who`.
    [[nodiscard]] bool reaches(const member_id& who) const noexcept;

    /// Returns zero if the node is not linked.
    [[nodiscard]] net::nanoseconds round_trip_to(node_id node) const;

    /// See group_status::aliases.
    [[nodiscard]] std::vector<node_id> aliases_in(const configuration& members) const;

    /// Sets the greeting for all current and future links. A default-constructed greeting means that this node takes
    /// part in no group.
    void announce(const codec::raft_hello& own);

    /// Sets `is_leaving` in the present greeting, and in all later ones.
    void set_leaving(bool is_leaving);

    [[nodiscard]] const codec::raft_hello& own_greeting() const noexcept { return own_; }

    /// Tells a member that it has lost entries, and must join again.
    void send_doubt(const member_id& who);

    /// Queues the messages of a group for the next flush(), except those to unreachable members. Clears `messages`.
    void send(std::uint64_t group, std::uint64_t cluster_id, std::vector<message>& messages);

    /// Sends a frame with the next flush(), if the node is linked.
    void send(node_id node, codec::frame frame);

    void flush(net::monotonic_time now, protocol_output& out);

    [[nodiscard]] net::monotonic_time next_flush() const noexcept { return next_flush_; }

private:
    struct group_message {
        std::uint64_t group;
        std::uint64_t cluster_id;
        message content;
    };

    struct peer {
        link_id link;
        crdt::replica_id process;
        std::function<std::size_t()> backlog;
        std::function<net::nanoseconds()> round_trip;
        std::function<std::size_t(codec::frame_kind)> bulk_backlog;
        codec::raft_hello theirs = {};
        /// The last greeting that was sent.
        codec::raft_hello ours = {};
        std::vector<group_message> messages = {};
        /// The size of the messages in the bulk lane at the last flush. While there are any, others may be held back.
        std::size_t bulk_bytes = 0;
        std::vector<group_message> held = {};
        std::size_t held_bytes = 0;
        std::vector<codec::frame> frames = {};

        [[nodiscard]] bool has_disk(std::uint64_t disk) const noexcept {
            return disk != 0 && theirs.disk == disk;
        }
    };

    /// Returns the position in `peers_` of the link that is used for a node; nullopt if there is none.
    [[nodiscard]] std::optional<std::size_t> index_of(node_id node) const noexcept;
    void flush_messages(peer& to, protocol_output& out);

    static constexpr std::size_t backlog_max = 16UL * 1024 * 1024;

    const std::function<void()> request_tick_;
    codec::raft_hello own_;
    net::monotonic_time next_flush_ = net::no_deadline;
    /// Oldest first.
    std::vector<peer> peers_;
    /// The frame that flush_messages() fills. Kept between the calls only to reuse its memory.
    codec::raft_steps steps_;
};

} // namespace phoenix::replication::raft
