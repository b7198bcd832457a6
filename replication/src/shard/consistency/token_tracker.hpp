// Issues this node's causal tokens (consistency.hpp), and waits until the node has reached other nodes' tokens.
//
//   const causal_token issued = tokens.issue();
//   co_await or_throw(tokens.reach(received, seconds(1)));
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/result.hpp>

#include "base/batch_vector.hpp"
#include "shard/consistency/quorum.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstdint>
#include <map>
#include <string>

namespace phoenix::replication::detail {

class token_tracker {
public:
    /// `owner` and `sync` must outlive the tracker.
    token_tracker(net::loop& owner, replicator& sync, const std::string& cluster);

    /// Puts all local writes into batches, and returns a token for everything that the node's objects contain.
    [[nodiscard]] causal_token issue();

    [[nodiscard]] bool has_reached(const causal_token& token) const { return find_missing(token).empty(); }

    /// True if `token` names retired batches, and it can no longer be proved that this node has them.
    [[nodiscard]] bool is_outdated(const causal_token& token) const;

    [[nodiscard]] net::task<result<>> reach(causal_token token, net::nanoseconds timeout);

    [[nodiscard]] const wait_totals& waits() const noexcept { return waits_; }

    [[nodiscard]] std::uint64_t issued() const noexcept { return issued_; }

    /// Resumes the waiting coroutines. Call it after each tick.
    void update() noexcept { ticked_.notify(); }

private:
    /// Raises `agreed_below_` as far as the members agree with `seen`.
    void raise_agreed(const batch_vector& seen);
    /// Describes the first part of `token` that this node lacks. Returns an empty text if it lacks nothing.
    [[nodiscard]] std::string find_missing(const causal_token& token) const;

    net::loop& loop_;
    replicator& delta_;
    const std::uint64_t cluster_;
    /// One incarnation for each node. All members have reported the same batches of that node's earlier incarnations.
    std::map<std::uint64_t, std::uint64_t> agreed_below_;
    change_signal ticked_;
    wait_totals waits_;
    std::uint64_t issued_ = 0;
};

} // namespace phoenix::replication::detail
