// The loading phase of a node, in which it catches up with its peers.
//
//   loading start(acks, steps, host, evidence, options);
//   const loading_gaps gaps = co_await start.run();         // the node may open
//
// A node has caught up once it is linked with all of its configured peers and has joined everything that they had when
// the last link came up. Peers that are still loading count as well, so nodes that start together finish loading at
// about the same time. The wait is limited if a peer is unreachable, or if a link breaks before this node has joined
// everything that the peer had. A node without configured peers waits for an incoming link, with a shorter timeout.
// A linked peer that makes no progress is skipped (stall_watch.hpp). The wait has no limit while opening_rules.hpp
// names an obstacle. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include "base/batch_vector.hpp"
#include "base/part_options.hpp"
#include "base/procedure.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/life_host.hpp"
#include "shard/progress/opening_rules.hpp"
#include "shard/progress/stall_watch.hpp"
#include "shard/progress/start_evidence.hpp"

#include <cstddef>
#include <map>
#include <optional>

namespace phoenix::replication {

class loading {
public:
    /// `evidence` is empty if the node has data of its own. All arguments must outlive this object.
    loading(ack_exchange& acks, procedure& steps, life_host& host, std::optional<start_evidence>& evidence,
            const life_cycle_options& options) noexcept
        : acks_(acks), steps_(steps), host_(host), evidence_(evidence), options_(options),
          stalls_(acks, options.loading, steps.now()), began_(steps.now()) {}

    /// Returns once the node may open. The caller must open it before its next suspension.
    [[nodiscard]] net::task<loading_gaps> run();

    /// The verdict on the facts of the last tick.
    [[nodiscard]] const opening_verdict& verdict() const noexcept { return verdict_; }

    /// True if the wait for links has reached its time limit, and the node keeps loading although no data is on its way.
    [[nodiscard]] bool is_blocked() const noexcept { return block_ != block::none; }

    void link_down(const peer_link& gone);

    [[nodiscard]] stall_watch& stalls() noexcept { return stalls_; }

private:
    enum class block : std::uint8_t {
        none,
        without_source, ///< no linked peer has loaded, or accepts this node
        despite_source, ///< the node has all data of its peers, which is not enough
    };

    /// Returns true once this node has everything that its linked peers had; false if it must wait for links again.
    [[nodiscard]] net::task<bool> catch_up();

    /// Waits for the next tick, a time limit or `deadline`, and then calls observe().
    [[nodiscard]] net::task<> next_change(net::monotonic_time deadline = net::no_deadline);
    /// Updates the verdict, the stalled peers and the time limit.
    void observe();
    void judge();
    void set_block(block next);
    void restart_wait() noexcept;

    /// True while a missing link is worth waiting for.
    [[nodiscard]] bool awaits_links() const;
    [[nodiscard]] net::monotonic_time links_due() const noexcept;
    [[nodiscard]] bool are_all_linked() const noexcept;
    /// True if every batch in `promised_` is available, either on this node or on a linked peer.
    [[nodiscard]] bool is_promise_kept() const;
    /// True if a linked peer has loaded, and is not stalled.
    [[nodiscard]] bool has_source() const noexcept;
    [[nodiscard]] bool have_all_answered() const noexcept;

    ack_exchange& acks_;
    procedure& steps_;
    life_host& host_;
    std::optional<start_evidence>& evidence_;
    const life_cycle_options& options_;

    /// The state at the last observe().
    stall_watch stalls_;
    named_peers named_;
    opening_facts facts_;
    opening_verdict verdict_;
    block block_ = block::none;

    /// The beginning of the wait for links; empty once it has reached its time limit.
    std::optional<net::monotonic_time> began_;
    /// How often the link to each process has broken since the start.
    std::map<crdt::replica_id, std::size_t> breaks_;
    /// The batches that the peers with broken links had. Cleared when the wait for links reaches its time limit.
    batch_vector promised_;
    /// True if a newly broken link may start the wait for links again.
    bool may_wait_again_ = false;

    /// The value of ack_exchange::link_changes() when the linked peers were last asked what they have.
    std::optional<std::uint64_t> asked_among_;
    /// While many links are still coming up, the peers are not asked again before this time.
    net::monotonic_time next_ask_{};
    /// The join of the vectors that the linked peers had when they answered.
    std::optional<batch_vector> wanted_;
};

} // namespace phoenix::replication
