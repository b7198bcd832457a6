// One call of kv::with_lock(). It claims the lock with a new lease, renews that lease while it waits and while it
// works, and revokes it at the end. The state machine keeps the queue, and wakes only the claimant whose turn has come.
//
// kv::with_lease() is the same without a key: its turn comes as soon as it has the lease.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "raft/kv/kv_machine.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

namespace phoenix::replication::raft {

class kv_lock {
public:
    struct request {
        /// Nullopt for a lease without a lock.
        std::optional<std::string> key;
        std::string holder;
        std::chrono::milliseconds length;
        std::function<net::task<>(const kv::held_lock&)> work;
        /// The timeout limits the wait before the work.
        call_options options;
    };

    /// See kv::with_lock(). `machine` must be the state machine of `map`.
    [[nodiscard]] static net::task<result<>> run(kv map, std::shared_ptr<kv_machine> machine, request wanted);

    kv_lock(const kv_lock&) = delete;
    kv_lock& operator=(const kv_lock&) = delete;
    ~kv_lock();

private:
    kv_lock(kv& map, kv_machine& machine, const request& wanted);

    [[nodiscard]] net::task<> run_shielded();
    [[nodiscard]] net::task<> forward_cancellation();
    /// Logs the obstacle once, if a claim or a renewal fails for a long time. Ends only if it is cancelled.
    [[nodiscard]] net::task<> warn_of_delay();
    /// Claims the lock until `result_` is set, or is_stopped().
    [[nodiscard]] net::task<> try_until_done();
    /// Sets the lease, unless the claim fails.
    [[nodiscard]] net::task<> claim();
    [[nodiscard]] net::task<> keep_renewing();
    /// Sets `result_`, unless the claim ends before the work can begin.
    [[nodiscard]] net::task<> wait_and_work();
    [[nodiscard]] net::task<> until_lost();
    /// Returns a while after is_stopped(). This limits the time that a stop waits for the group.
    [[nodiscard]] net::task<> until_impatient();

    void set_lease(lease_id lease) noexcept;
    /// Records that the lease was granted or renewed by a command that was proposed at this time.
    void extend(net::monotonic_time proposed) noexcept;
    /// Looks at the state. Returns false if the claim has ended.
    [[nodiscard]] bool check_claim();
    /// Proposes one step, without settling an unknown outcome: the next renewal replaces it, or the lease runs out.
    [[nodiscard]] net::task<result<kv::receipt>> send(kv_action action, net::nanoseconds timeout);
    /// True if the work has not begun within the caller's timeout.
    [[nodiscard]] bool is_late() const noexcept;
    /// True if the caller has cancelled, if is_late(), or if this node cannot use the group any more.
    [[nodiscard]] bool is_stopped() const noexcept;
    [[nodiscard]] std::string describe_stop() const;
    [[nodiscard]] std::string describe_delay() const;
    [[nodiscard]] std::string describe_loss() const;

    kv& map_;
    kv_machine& machine_;
    hosted_group& group_;
    net::loop& loop_;
    const request& wanted_;
    const net::monotonic_time deadline_;
    kv::held_lock held_;
    net::event cancelled_;
    /// Set when any condition may have changed. One coroutine at a time waits for it, and resets it.
    net::event changed_;
    /// Its key is the present lease, or 0.
    std::multimap<lease_id, net::event*>::iterator entry_;
    /// Without a lease, the time at which the claims began.
    net::monotonic_time renewed_at_;
    /// True once the group has said that the claim has ended.
    bool has_ended_ = false;
    /// True once the work has begun. It may have seen that `held_` is invalid, so no late renewal changes that.
    bool has_begun_ = false;
    std::optional<result<>> result_;
};

} // namespace phoenix::replication::raft
