// Relays acks about other nodes to one peer. Each node is described by one row. Nodes with a link to the peer are
// left out, since they report to the peer directly. Each change is sent once. If the peer is new or its links have
// changed, the relay goes through all nodes, page by page, and sends the acks that the peer still lacks. The next
// page is sent once the peer has acknowledged the previous one. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include "shard/progress/neighbourhood.hpp"
#include "shard/progress/peer_table.hpp"
#include "shard/progress/probe_log.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace phoenix::replication {

/// Returns the approximate size of a row, not counting its vector. The unit is the size of one vector entry.
[[nodiscard]] inline std::size_t fixed_size(const codec::peer_ack& row) noexcept {
    return 2 + row.neighbours.size();
}

class relay {
public:
    /// `to` is the peer. `peers` and `around` must outlive the relay.
    relay(const crdt::replica_id& to, const peer_table& peers, const neighbourhood& around) noexcept
        : to_(to), peers_(peers), around_(around) {}

    /// Adds the rows of the next ack to `rows`. If another page follows, also sends the peer a probe
    /// (probe_log.hpp). The answer shows that the current page has arrived.
    ///
    /// A node that has just linked to this one will probably link to the others, too. So until the links to the peer
    /// and to a row's node are as old as `settling`, the row's vector has only the entry for the peer's own batches.
    void add_rows(net::monotonic_time now, probe_log& probes, std::vector<codec::peer_ack>& rows,
                  net::nanoseconds settling = {});

    /// True if another page follows.
    [[nodiscard]] bool has_more() const noexcept { return next_.has_value(); }

    /// True once the peer was told of every node that was known when its link came up.
    [[nodiscard]] bool has_sent_all() const noexcept { return has_sent_all_; }

    /// Goes through all nodes again, page by page, and sends the rows that the peer still lacks. If the relay is
    /// already doing so, it starts once more after the last page.
    void restart() noexcept {
        is_to_repeat_ = next_ > 0;
        next_ = next_.value_or(0);
    }

    /// Returns true if the peer was sent the latest known vector of the node `known`. Call this before a row
    /// from the peer is applied to `known`.
    [[nodiscard]] bool is_up_to_date(const known_peer& known);

    /// Records a row that the peer has sent, so that it is not sent back.
    void received(const known_peer& known, std::uint64_t joined_us, std::uint64_t stable_us,
                  bool was_up_to_date);

    /// Forgets which times the peer has, so that earlier times are relayed too.
    void forget_times() noexcept;

private:
    struct sent_state {
        std::uint64_t incarnation = 0;
        /// The peer has this revision of the node's vector; 0 if none was sent.
        std::uint64_t revision = 0;
        /// The entry for the peer's batches that was sent while the vector was withheld.
        std::uint64_t number = 0;
        std::uint64_t joined_us = 0;
        std::uint64_t stable_us = 0;
    };

    void add_row(net::monotonic_time now, const known_peer& known, std::vector<codec::peer_ack>& rows,
                 net::nanoseconds settling);
    /// True if the peer is linked to all nodes that this node knows.
    [[nodiscard]] bool is_unneeded() const noexcept;

    crdt::replica_id to_;
    const peer_table& peers_;
    const neighbourhood& around_;
    std::map<std::uint64_t, sent_state> sent_;
    std::uint64_t changes_seen_ = 0;
    /// The first node of the next page; empty if there is none.
    std::optional<node_id> next_ = 0;
    /// True if the relay must go through all nodes once more after the last page.
    bool is_to_repeat_ = false;
    bool has_sent_all_ = false;
    /// The earliest time at which a withheld vector may be sent.
    std::optional<net::monotonic_time> withheld_until_;
    /// The probe whose answer shows that the previous page has arrived.
    std::uint64_t page_probe_ = 0;
};

} // namespace phoenix::replication
