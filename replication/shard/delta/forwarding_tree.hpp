// Decides which peers should delay an origin's batches, because this node gets them twice.
//
//   if (tree.should_prune(now, origin, first_sender, second_sender)) { ... send a `batch_prune` to the second ... }
//
// In a mesh with cycles, flooding delivers each batch over every link. A node therefore keeps one peer for each origin,
// its *parent*, and prunes the others: it asks them to delay that origin's batches. The links that remain form a
// spanning tree of the fastest paths. A pruned peer still sends every batch that this node has not reported within
// delta_options::forward_delay. After sending such a batch, the peer stops delaying (batch_sender.hpp). So a broken
// tree delays batches but loses none, and it repairs itself.
//
// Source: J. Leitão, J. Pereira, L. Rodrigues, Epidemic Broadcast Trees (2007). Acks take the place of its IHAVE and
// GRAFT messages. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <vector>

namespace phoenix::replication {

class forwarding_tree {
public:
    /// A parent is kept for at least `period`. Otherwise, two peers whose batches arrive almost together could both be
    /// pruned, since each is sometimes second.
    explicit forwarding_tree(net::nanoseconds period) noexcept : period_(period) {}

    /// Records that `second` has sent a batch of `origin` which `first` had already delivered; all three are node ids.
    /// Returns true if `second` is to be pruned. Does so at most once per period, origin and peer.
    [[nodiscard]] bool should_prune(net::monotonic_time now, std::uint64_t origin, node_id first,
                                    node_id second) {
        auto& [until, peers] = choices_[origin];
        if (until <= now) {
            until = net::later(now, period_);
            peers = {first};
        }
        if (std::ranges::find(peers, second) != peers.end()) {
            return false;
        }
        peers.push_back(second);
        return true;
    }

private:
    struct choice {
        net::monotonic_time until{};
        /// The parent, followed by the peers that were pruned in this period.
        std::vector<node_id> peers;
    };

    net::nanoseconds period_;
    /// At most one entry for each node id in this node's version vector.
    std::map<std::uint64_t, choice> choices_;
};

} // namespace phoenix::replication
