// The state of the acks that are exchanged on one link.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/probe_log.hpp"
#include "shard/progress/vector_ack.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

namespace phoenix::replication {

/// Adds `origin` to an ascending list, unless the list has it.
inline void insert_sorted(std::vector<crdt::replica_id>& origins, const crdt::replica_id& origin) {
    if (const auto next = std::ranges::lower_bound(origins, origin);
        next == origins.end() || *next != origin) {
        origins.insert(next, origin);
    }
}

struct peer_link {
    peer_link(link_id link, const crdt::replica_id& process) : id(link), peer(process) {}

    link_id id;
    crdt::replica_id peer;
    /// See link_peer::round_trip.
    std::function<net::nanoseconds()> round_trip = [] {
        return net::nanoseconds(0);
    };

    /// Only the link_agenda changes these two.
    bool is_awake = false;
    net::monotonic_time timer = net::no_deadline;

    // --- Reports by the peer.

    /// True if the peer has reported its own vector.
    bool has_acked = false;
    /// The batches that the peer has joined: those that it has reported or sent.
    batch_vector has;
    /// The entries of `has` in the ack that is being handled.
    batch_vector reported;
    codec::node_phase phase = codec::node_phase::loading;
    /// True if the peer is open, or was open before it began to stop.
    bool has_loaded = false;
    /// True for a guest that has passed ack_guard::check_loaded_guest(). Nothing that it lacks was folded.
    bool is_vetted = false;
    /// See codec::ack::is_empty.
    bool is_empty = false;
    /// False if the last ack has completed the peer's vector.
    bool has_more = true;
    /// The last codec::ack::links; 0 before the first.
    std::uint64_t links_hash = 0;

    /// Once this node has joined the batches in `until`, it has everything that the peer had at the time `joined_us`.
    struct joined_claim {
        batch_vector until;
        std::uint64_t joined_us = 0;
    };

    std::optional<joined_claim> claim;

    // --- Reports to the peer.

    /// True if the peer gets prompt reports of all batches. If the two nodes have different peers, one of them may need
    /// the other as a source. If one of them is not open, it waits for the other's vector.
    bool is_dependent = false;
    vector_ack own;
    /// The last batch of this process that was sent to the peer, or whose ack is scheduled.
    std::uint64_t last_own_told = 0;
    /// The origins of the batches that the peer has sent since the last ack to it, ascending.
    std::vector<crdt::replica_id> delivered;
    /// When these batches must be acknowledged.
    net::monotonic_time receipt_due = net::no_deadline;
    /// When the next ack is due; no_deadline if there is nothing to report.
    net::monotonic_time ack_due = net::no_deadline;
    /// When to repeat the next part of this node's version vector; no_deadline while the link sleeps.
    net::monotonic_time page_due{};
    /// True if the next page must be sent even if the link is idle.
    bool owes_page = true;
    /// True if the next ack must have the time, and if it must have codec::ack::wants_times.
    bool owes_time = false;
    bool wants_times = false;
    /// The number of times that `page_due` has passed.
    std::int64_t pages = 0;
    std::uint64_t reported_links_hash = 0;
    std::uint64_t reported_rival = 0;
    std::optional<codec::node_phase> reported_phase;
    bool reported_empty = false;

    probe_log probes;
    /// The number of the last probe that ack_exchange::ask_all() asked on this link.
    std::uint64_t last_of_all = 0;

    [[nodiscard]] bool is_guest() const noexcept { return codec::is_guest(peer.node); }

    /// True if the peer has answered that probe, and has reported its whole vector.
    [[nodiscard]] bool has_answered() const noexcept {
        return has_acked && !has_more && probes.is_answered(last_of_all);
    }
};

} // namespace phoenix::replication
