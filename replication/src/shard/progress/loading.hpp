// The loading phase of a node: decides when it has caught up with its peers.
//
//   loading start(acks, options, now);
//   if (start.is_done(now, named)) { ... }          // after each tick, and at the time next()
//
// A node has caught up once it is linked with all of its configured peers and has joined everything that they had when
// the last link came up. Peers that are still loading count as well, so nodes that start together finish loading at
// about the same time. The wait is limited if a peer is unreachable, or if a link breaks before this node has joined
// everything that the peer had. A node without configured peers waits for an incoming link, with a shorter timeout.
// The wait has no limit while the node must not open alone, or lacks evidence (start_evidence.hpp) and does not start
// leniently. Apart from that, a linked peer that makes no progress is skipped (stall_watch.hpp). Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/options.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/peer_table.hpp"
#include "shard/progress/stall_watch.hpp"

#include <cstddef>
#include <map>
#include <optional>

namespace phoenix::replication {

class loading {
public:
    /// `acks` must outlive this object.
    loading(ack_exchange& acks, const loading_options& options, net::monotonic_time now) noexcept
        : acks_(acks), options_(options), stalls_(acks, options, now), began_(now) {}

    /// While `needs_open_peer` is true, loading ends only if a linked peer is open. It never ends while
    /// `lacks_evidence` is true.
    [[nodiscard]] bool is_done(net::monotonic_time now, const named_peers& named,
                               bool needs_open_peer = false, bool lacks_evidence = false);

    /// True if the wait for links has reached its time limit, and the node keeps loading although no data is on its way.
    [[nodiscard]] bool is_blocked() const noexcept { return is_blocked_ || has_drained_sources_; }

    void link_down(const peer_link& gone);

    [[nodiscard]] stall_watch& stalls() noexcept { return stalls_; }

    /// The time at which to call is_done() again if no event occurs earlier.
    [[nodiscard]] net::monotonic_time next() const noexcept { return next_; }

private:
    [[nodiscard]] bool is_beside_open() const noexcept;
    /// True if a linked peer has loaded, and is not stalled.
    [[nodiscard]] bool has_source() const noexcept;
    [[nodiscard]] net::monotonic_time links_due(const named_peers& named) const noexcept;
    /// True if every batch in `promised_` is available, either on this node or on a linked peer.
    [[nodiscard]] bool is_promise_kept() const;
    void ask(net::monotonic_time now);
    /// If the links have changed, asks the linked peers again which batches they have. Restarts the wait for links
    /// after a link has broken, and ends the wait on timeout.
    void update_links(net::monotonic_time now, const named_peers& named);
    void check() const noexcept;

    ack_exchange& acks_;
    loading_options options_;
    stall_watch stalls_;
    /// When the wait for links began.
    net::monotonic_time began_;
    net::monotonic_time next_{};
    /// The value of ack_exchange::link_changes() when the linked peers were last asked what they have.
    std::optional<std::uint64_t> asked_among_;
    /// While many links are still coming up, the peers are not asked again before this time.
    net::monotonic_time next_ask_{};
    /// True if the wait for links has reached its time limit.
    bool waited_ = false;
    bool is_blocked_ = false;
    /// True if the wait for links is over, and evidence is still missing although this node has had all data of its peers.
    bool has_drained_sources_ = false;
    /// How often the link to each process has broken since the start.
    std::map<crdt::replica_id, std::size_t> breaks_;
    /// The batches that the peers with broken links had. Cleared when the wait for links reaches its time limit.
    batch_vector promised_;
    /// True if a newly broken link may start the wait for links again.
    bool may_wait_again_ = false;
    /// True while this node waits for batches that neither it nor a linked peer has.
    bool is_interrupted_ = false;
    /// The join of the vectors that the linked peers had when they answered.
    std::optional<batch_vector> wanted_;
};

} // namespace phoenix::replication
