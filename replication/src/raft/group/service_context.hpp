// The objects that all groups of a raft_service share.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include "raft/group/apply_budget.hpp"
#include "raft/group/cluster_view.hpp"
#include "raft/group/peer_links.hpp"
#include "raft/group/saved_group.hpp"
#include "raft/group/service_settings.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication::raft {

/// The time for which all groups together apply entries in one turn of the loop. The last entry may exceed it.
/// This is not background work: requests wait for these entries.
inline constexpr net::nanoseconds apply_turn_max = std::chrono::milliseconds(2);

class service_context {
public:
    service_context(net::loop& owner, node_id node, service_settings settings, std::function<void()> wake)
        : loop(owner), options(std::move(settings)), self(node, 0), request_tick(std::move(wake)),
          links(request_tick), cluster(request_tick) {}

    net::loop& loop;
    const service_settings options;
    apply_budget applying{apply_turn_max};
    /// The disk id is 0 until the service has read its directory.
    member_id self;
    /// Makes the node call the service's tick() at the end of this turn.
    const std::function<void()> request_tick;
    /// See raft_service::set_scheduler().
    std::function<void(std::function<void()>)> defer;
    /// See raft_service::set_cluster_clock().
    std::function<std::uint64_t()> cluster_time;
    peer_links links;
    cluster_view cluster;
    /// The size of the entries at which a group takes a snapshot for the sake of node_options::memory_max. As much may
    /// stay in its log afterwards.
    std::size_t log_share = SIZE_MAX;
    /// True if the directory has files that were set aside because of damage.
    bool has_damaged_files = false;
    /// True if this node has left a log that a leader contradicted, until the operator removes the copy of that log.
    bool was_contradicted = false;

    /// Set if the directory was separated from another cluster: the disk id that it had there, or 0.
    std::optional<std::uint64_t> former_disk;

    /// See raft_service::restore_from(). May be empty.
    saved_group_finder find_saved;

    [[nodiscard]] std::optional<saved_group> saved(const std::string& name) const {
        return find_saved ? find_saved(name) : std::nullopt;
    }

    /// Returns the alarm for `was_contradicted`.
    [[nodiscard]] std::string describe_loss() const {
        return "a Raft group has lost entries that this node had committed, probably because a voter's disk "
               "was "
               "rolled back. " +
               (options.directory.empty()
                    ? "This node has no directory for a copy; restart it to end this alarm"
                    : "The files " + options.directory +
                          "/contradicted-* hold a copy; move them away to end this alarm");
    }

    /// Accounts for `bytes` of snapshot data, and waits long enough to keep the rate within
    /// `service_options::snapshot_bytes_per_second`, and the work within the loop's time for background work. Always
    /// yields to other work on the loop.
    [[nodiscard]] net::sleep_awaiter pace(std::size_t bytes) noexcept {
        // If a timer fires late, the following waits are shortened to catch up, by at most `credit_max` in total.
        constexpr net::nanoseconds credit_max = std::chrono::milliseconds(10);
        const net::nanoseconds length(bytes * 1'000'000'000 / options.snapshot_bytes_per_second);
        paced_until_ = net::later(std::max(paced_until_, loop.now() - credit_max), length);
        // The bytes were encoded or read, and then written or sent.
        const bool must_pause =
            net::background_slice(loop.background()).spend(2 * net::background_slice::steps_for_bytes(bytes));
        if (paced_until_ > loop.now()) {
            return net::sleep_until(paced_until_);
        }
        return must_pause ? net::next_turn() : net::yield();
    }

    /// Limits the number of snapshots that are sent to one node at a time.
    [[nodiscard]] net::semaphore& transfers_to(node_id node) {
        return transfers_.try_emplace(node, 4).first->second;
    }

private:
    net::monotonic_time paced_until_;
    std::map<std::uint64_t, net::semaphore> transfers_;
};

} // namespace phoenix::replication::raft
