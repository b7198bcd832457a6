// The readiness and the liveness of a node, for a load balancer or a supervisor.
//
//   replication::readiness_probe probe(loop, node);          // once, when the node starts
//   const replication::readiness now = probe.check();        // on the loop's thread
//   reply(now.is_ready() ? 200 : 503, to_string(now));
//
//   replication::liveness_probe watch(loop, 2s);
//   reply(watch.check(time_since_start()) ? 200 : 503);      // on another thread
//
// Readiness must decide only where clients go. Nodes need each other in order to become ready, so they must be able to
// find and dial each other before that.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication {

class node;
struct node_status;

/// A reason why a node should get no clients.
enum class unready_reason : std::uint8_t {
    loading,          ///< see node::is_loading()
    receiving_shards, ///< the node has not loaded its shards of keyspaces since it started
    fenced,           ///< see node::is_fenced()
    not_member,       ///< the node is leaving the Raft-managed member list, or is not in it
    stopping,
    banned, ///< see node::is_banned()
};

struct readiness {
    std::vector<unready_reason> reasons = {};
    /// See node::loading_obstacle().
    std::string loading_obstacle = {};

    [[nodiscard]] bool is_ready() const noexcept { return reasons.empty(); }
};

/// Returns "ready", or the names of the reasons, as in "loading, not_member". A colon and the obstacle may follow.
[[nodiscard]] std::string to_string(const readiness& state);

/// Use a probe only on the loop's thread. The loop and the node must outlive it.
///
/// Shards count only until a check has found them loaded. Later moves can affect all nodes at once, as when a member
/// leaves, and the nodes forward requests meanwhile. Once the node has caught up, missing peers and Raft groups without
/// a leader never count.
class readiness_probe {
public:
    /// The probe stops waiting for shards that make no progress for `stall_max` while a member is missing. Otherwise,
    /// a supervisor that starts one node after the other could wait for ever.
    readiness_probe(net::loop& owner, node& watched,
                    net::nanoseconds stall_max = std::chrono::seconds(30)) noexcept
        : loop_(owner), node_(watched), stall_max_(stall_max) {}

    /// Costs about as much as node::brief_status().
    [[nodiscard]] readiness check();

private:
    [[nodiscard]] bool awaits_shards(const node_status& status);

    net::loop& loop_;
    node& node_;
    net::nanoseconds stall_max_;
    /// False until awaits_shards() has returned false for a node that has caught up.
    bool has_shards_ = false;
    /// A number that grows while shards arrive, and the time at which a check first saw its present value.
    std::optional<std::uint64_t> progress_;
    net::monotonic_time progress_time_;
};

/// Tells other threads whether a loop is stuck. A node that is loading, fenced or cut off is alive, since a restart
/// would not help it. The loop must outlive the probe.
class liveness_probe {
public:
    liveness_probe(net::loop& watched, net::nanoseconds timeout) : loop_(watched), timeout_(timeout) {}

    /// Posts a call to the loop, unless one is waiting there. Returns false if that call has waited for the timeout, or
    /// if the loop's queue is full. So the first check of a stuck loop still passes. `now` is the time on a monotonic
    /// clock of your choice. Thread-safe, and never blocks.
    [[nodiscard]] bool check(net::nanoseconds now);

private:
    static constexpr net::nanoseconds no_call = net::nanoseconds::min();

    net::loop& loop_;
    net::nanoseconds timeout_;
    /// The time at which the waiting call was posted. That call may run after the probe is gone.
    std::shared_ptr<std::atomic<net::nanoseconds>> posted_ =
        std::make_shared<std::atomic<net::nanoseconds>>(no_call);
};

} // namespace phoenix::replication
