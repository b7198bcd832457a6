// A linearizable map of strings in a Raft group, with transactions, leases, events and locks.
//
//   raft::kv settings = node.open_kv("settings");
//   const auto written = co_await settings.put("color", "red");
//   written.throw_if_failed();
//   const auto read = co_await settings.read("color");
//   if (read && read.value.found) { ... read.value.found->value, read.value.found->revision ... }
//   const subscription colors = settings.on_change("color", [](std::span<const raft::kv::event> events) { ... });
//   const result<> done = co_await settings.with_lock("painter", "alice", 3s, paint);
//
// Each change has a revision: the command::index of its log entry, plus an offset if an operator has raised the
// revisions. Revisions are equal on all members, and only grow, even across deletions, restores and recoveries. A key
// has the revision of its last write.
//
// A time to live (TTL) and a lease run on the group's time, which may stop while the nodes are down: they may end
// late, but never early. A transaction, with its keys and values, must fit into one command (`command_bytes_max`).
//
// All functions work on every member. A write that loses its majority waits for it to return, and then learns whether
// it was applied. So its outcome is `unknown` only after its timeout, if this node can no longer use the group, or with
// errc::outcome_expired. Otherwise, it fails like group::propose(). A read that fails is `rejected` with
// errc::unavailable, and has an empty value.
//
// A kv is a handle that can be copied; its tasks may outlive it. Otherwise, the rules of raft::group apply.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/expiry.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/result.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

class kv_lock;
class kv_machine;

class kv {
public:
    struct item {
        std::string key;
        std::string value;
        log_index revision;
        /// The remaining TTL, rounded up; nullopt for a key without one, or with a lease. It is exact in a receipt. In
        /// a read, it dates from the group's last entry, and can be about a second too long.
        std::optional<std::chrono::milliseconds> ttl = {};
        /// The lease with which the key ends, if it has one.
        std::optional<lease_id> lease = {};
    };

    /// The revision of a key that does not exist.
    static constexpr log_index absent{};

    /// Used by node::open_kv(). `machine` must be the state machine of `group`, which does not run yet.
    kv(raft::group group, std::shared_ptr<kv_machine> machine);

    // --- Reading. Without a level, or at `majority`, a read is linearizable. At `local`, it may be arbitrarily stale,
    // and waits like group::catch_up() at that level. Other levels throw errc::invalid_options.

    struct lookup {
        /// Nullopt if the key is missing.
        std::optional<item> found;
        /// The first revision that the read does not include.
        log_index watch_from;
    };

    /// The position of a listing, which is valid on all members.
    struct cursor {
        /// The last key so far.
        std::string key;
        /// The page::watch_from of the pages so far; nullopt to begin a listing after `key`.
        std::optional<log_index> watch_from = {};
    };

    struct page {
        std::vector<item> items = {};
        /// The argument `after` for the next page; nothing after the last page.
        std::optional<cursor> next = {};
        /// The first revision that this page or an earlier one does not include. A watcher that begins here misses no
        /// change of the listing, but may repeat changes that later pages have included.
        log_index watch_from = {};
    };

    [[nodiscard]] net::task<result<lookup>> read(std::string key, const call_options& options = {}) const;

    /// Reads up to `limit` keys that begin with `prefix`, in ascending order. For the next page, pass page::next as
    /// `after`. Each page is a read of its own. Throws errc::invalid_options if `limit` is 0.
    [[nodiscard]] net::task<result<page>> list(std::string prefix, std::optional<cursor> after = std::nullopt,
                                               std::size_t limit = 1000,
                                               const call_options& options = {}) const;

    /// The number of keys that this node has at present, which may be stale or incomplete.
    [[nodiscard]] std::size_t size() const noexcept;

    // --- Writing.

    class held_lock;

    /// Conditions, reads and writes that take effect together, at one revision. All conditions and reads see the state
    /// before the transaction. If all conditions hold, the writes follow in their order.
    class transaction {
    public:
        /// Requires that a key has this revision, which may be `absent`.
        transaction& expect(std::string_view key, log_index revision);
        /// Requires that a key exists.
        transaction& expect_present(std::string_view key);
        /// Requires that a key exists, and has this value.
        transaction& expect_value(std::string_view key, std::string_view value);
        /// Requires that a lease has not ended.
        transaction& expect(lease_id lease);
        /// Requires that a lock of this kv is still held.
        transaction& expect(const held_lock& lock);

        /// Adds a key to receipt::items. If these exceed `command_bytes_max`, the error is errc::limit_exceeded.
        transaction& read(std::string_view key);

        /// Replaces the value of a key, and keeps its TTL or lease.
        transaction& put(std::string_view key, std::string_view value);
        /// Replaces the value of a key, and its TTL or lease as `ends` says. A TTL is rounded up to milliseconds.
        transaction& put(std::string_view key, std::string_view value, expiry ends);
        /// Like the function above, for a key that ends with a lease. Implies expect(lease).
        transaction& put(std::string_view key, std::string_view value, lease_id lease);
        transaction& remove(std::string_view key);

        /// These two act like put() with the value that the key has, and with expiry::after() or expiry::never(). They
        /// do nothing if the key is missing.
        transaction& expire_after(std::string_view key, std::chrono::milliseconds time);
        transaction& persist(std::string_view key);

    private:
        friend class kv;

        crdt::byte_writer steps_;
    };

    /// The value in the result of a write.
    struct receipt {
        /// The revision of the write, and so of the keys that it has put.
        log_index revision;
        /// With errc::conflict: the key of the first condition that failed; empty if a lease has ended.
        std::string key;
        /// With errc::conflict: the revision of `key`. Otherwise, the former revision of the key of the last remove(),
        /// expire_after() or persist(); `absent` if it was missing.
        log_index found;
        /// One for each transaction::read(), also with errc::conflict. A missing key has the revision `absent`.
        std::vector<item> items;
        /// The result of grant().
        lease_id lease{};
        /// The argument for resolve(), if the outcome is unknown.
        operation_id id;
    };

    /// Applies a transaction. If a condition fails, nothing is written, and the result is `rejected` with
    /// errc::conflict. An empty transaction is rejected with errc::invalid_request.
    [[nodiscard]] net::task<result<receipt>> commit(const transaction& steps,
                                                    const call_options& options = {});

    // These functions commit a transaction of one key. A TTL is an `expiry`.

    [[nodiscard]] net::task<result<receipt>> put(std::string_view key, std::string_view value,
                                                 const call_options& options = {});

    [[nodiscard]] net::task<result<receipt>> put(std::string_view key, std::string_view value, expiry ends,
                                                 const call_options& options = {});

    [[nodiscard]] net::task<result<receipt>> put(std::string_view key, std::string_view value, lease_id lease,
                                                 const call_options& options = {});

    [[nodiscard]] net::task<result<receipt>> compare_and_set(std::string_view key, log_index expected,
                                                             std::string_view value,
                                                             const call_options& options = {});

    [[nodiscard]] net::task<result<receipt>> compare_and_set(std::string_view key, log_index expected,
                                                             std::string_view value, expiry ends,
                                                             const call_options& options = {});

    /// After a value, a bare duration could mean a TTL or a timeout. These two functions are compile errors with advice.
    template <class Count, class Period>
    net::task<result<receipt>> put(std::string_view key, std::string_view value,
                                   std::chrono::duration<Count, Period> /*time*/) {
        static_assert(false, "write expiry::after(time) for a TTL, or call_options(time) for a timeout");
        return put(key, value);
    }

    template <class Count, class Period>
    net::task<result<receipt>> compare_and_set(std::string_view key, log_index /*expected*/,
                                               std::string_view value,
                                               std::chrono::duration<Count, Period> time) {
        return put(key, value, time);
    }

    [[nodiscard]] net::task<result<receipt>> remove(std::string_view key, const call_options& options = {});

    [[nodiscard]] net::task<result<receipt>> remove(std::string_view key, log_index expected,
                                                    const call_options& options = {});

    [[nodiscard]] net::task<result<receipt>>
    expire_after(std::string_view key, std::chrono::milliseconds time, const call_options& options = {});

    [[nodiscard]] net::task<result<receipt>> persist(std::string_view key, const call_options& options = {});

    /// Adds to the decimal integer in a key, and keeps its TTL or lease. A missing key counts as 0. receipt::items has
    /// the key afterwards. Rejected with errc::conflict if the value is no integer, or if the sum exceeds 64 bits.
    /// Unlike a loop of compare_and_set(), it cannot be starved by other writers.
    [[nodiscard]] net::task<result<receipt>> add(std::string_view key, std::int64_t amount,
                                                 const call_options& options = {});

    /// Makes all later revisions exceed `floor`, which is at most 2^62. Use it if the numbers of a lost group may
    /// repeat, because the clock has gone back since. If it raises them, watchers get errc::compacted.
    [[nodiscard]] net::task<result<receipt>> raise_revisions(log_index floor,
                                                             const call_options& options = {});

    /// Settles a write whose outcome has stayed unknown, on any member. Returns the result that the write would have
    /// returned, or `rejected` with errc::interrupted if it was not applied. Fails like group::resolve().
    [[nodiscard]] net::task<result<receipt>> resolve(operation_id which, const call_options& options = {});

    // --- Leases. All keys of a lease end with it, at one revision.

    /// A lease that is renewed while some work runs. Valid until that work has ended.
    class held_lease {
    public:
        held_lease(const held_lease&) = delete;
        held_lease& operator=(const held_lease&) = delete;

        /// The argument for put() and transaction::expect().
        [[nodiscard]] lease_id lease() const noexcept { return lease_; }

        /// Reads the clock, and returns false if the work is due to be cancelled. Code that has blocked or was paused
        /// learns of the loss in this way before its next co_await.
        [[nodiscard]] bool is_valid() const noexcept;

    protected:
        explicit held_lease(net::loop& owner) noexcept : loop_(owner) {}

        ~held_lease() = default;

    private:
        friend class kv_lock;

        net::loop& loop_;
        lease_id lease_{};
        net::monotonic_time valid_until_;
    };

    /// Obtains a lease, runs `work`, and revokes the lease, also after an exception, a cancellation, or when the node
    /// stops. The timeout limits only the wait before the work; by default, the call waits through any outage. Without
    /// a majority, it may return up to four election timeouts late, since it tries to withdraw its request.
    ///
    /// The lease has a `length` from 100 ms to 24 h, and is renewed three times per length. Without renewals, `work` is
    /// cancelled a tenth of the length before the lease can have ended. That holds while the rates of the members'
    /// monotonic clocks differ by at most 5 % (tuning.raft_group.clock_drift_percent).
    ///
    /// The outcome is `ok` if `work` has returned while the lease was valid, `unconfirmed` if it has returned later,
    /// `unknown` if it was cancelled, and `rejected` if it has not begun. The error is errc::interrupted if the lease
    /// was lost, net::errc::timed_out after the timeout, and errc::unavailable if this node stops or applies no further
    /// entries. Throws the exceptions of `work`, and errc::invalid_options for the length.
    [[nodiscard]] net::task<result<>> with_lease(std::chrono::milliseconds length,
                                                 std::function<net::task<>(const held_lease&)> work,
                                                 const call_options& options = net::nanoseconds::max());

    // The next three functions are for a lease that outlives one task, such as that of a remote client.

    /// Begins a lease that ends after `length`, unless it is renewed. A length below 1 ms is errc::invalid_request.
    [[nodiscard]] net::task<result<receipt>> grant(std::chrono::milliseconds length,
                                                   const call_options& options = {});

    /// Renews a lease for its full length, without any event. Rejected with errc::conflict if the lease has ended.
    [[nodiscard]] net::task<result<receipt>> renew(lease_id lease, const call_options& options = {});

    /// Ends a lease now, unless it has ended already.
    [[nodiscard]] net::task<result<receipt>> revoke(lease_id lease, const call_options& options = {});

    // --- Events. They come from this node's state, so a node that is cut off reports nothing, not even an expiry.

    struct event {
        /// The keys of a lease are `expired` if it runs out, and `removed` if it is revoked.
        change_kind kind = change_kind::changed;
        std::string key;
        /// Empty if the key is gone.
        std::string value;
        log_index revision;
    };

    /// The changes of a key or a prefix, in order and exactly once each. Use it only while its node exists.
    class watcher {
    public:
        /// Waits for changes, and returns those of one or more whole revisions. A cancelled wait skips nothing. Only
        /// one call may wait at a time. Throws errc::unavailable like watch::next(). Throws errc::compacted if this
        /// node lacks the next change: it keeps about the last 4 MiB of changes, and none from before a snapshot that
        /// it has restored, or from before the group was created or recovered. It throws the same if the position lies
        /// in the group's future, once a quorum has confirmed that. In both cases, read again, and watch from there.
        [[nodiscard]] net::task<std::vector<event>> next();

        /// The revision from which a new watcher would continue this one, on any member.
        [[nodiscard]] log_index position() const noexcept;

    private:
        friend class kv;
        struct state;

        explicit watcher(std::shared_ptr<state> shared) noexcept;

        std::shared_ptr<state> state_;
    };

    /// Returns a watcher of the changes whose revisions are at least `from`. 1 stands for the kv's first change.
    [[nodiscard]] watcher watch(std::string key, log_index from) const;
    [[nodiscard]] watcher watch_prefix(std::string prefix, log_index from) const;

    /// The events are valid during the call, and never empty.
    using event_callback = std::function<void(std::span<const event>)>;

    /// Reports the present items, as a local read finds them, in calls of bounded size. Then calls `on_loaded`, if
    /// given, and goes on with changes, as whole revisions. Where a watcher would throw errc::compacted, one call
    /// reports the net difference instead, in which all keys that are gone count as `removed`. So from `on_loaded` on,
    /// a copy that is kept from the events is a state that the kv has had after each call, and never an earlier one.
    ///
    /// Callbacks run like those of objects (docs/guides/events.md). The subscription keeps a copy of each key, but not
    /// of its value. End it on the loop's thread, or after the node.
    [[nodiscard]] subscription on_change(std::string key, event_callback callback,
                                         std::function<void()> on_loaded = {}) const;
    [[nodiscard]] subscription on_change_prefix(std::string prefix, event_callback callback,
                                                std::function<void()> on_loaded = {}) const;

    // --- Locks and elections. Source: M. Burrows, "The Chubby lock service for loosely-coupled distributed systems",
    // 2006, sections 2.4 and 2.8.

    /// Valid until the work of with_lock() has ended.
    class held_lock final : public held_lease {
    public:
        /// The revision of the lock's key. It stays the same for this holder, and is higher for each later one.
        [[nodiscard]] log_index fencing_number() const noexcept { return fencing_number_; }

    private:
        friend class kv_lock;
        friend class transaction;

        held_lock(net::loop& owner, std::string key) noexcept;

        std::string key_;
        log_index fencing_number_;
    };

    /// Like with_lease(), but `work` begins only once the lease holds a lock. Callers get the lock in the order of
    /// their requests. The timeout limits that wait, and never the work. Meanwhile, `key` has the value `holder`, which
    /// all members can read and watch. A write to the key makes the holder give up the lock. Also throws
    /// errc::limit_exceeded if `key` and `holder` do not fit into a command.
    ///
    /// Two holders are never valid at once, unless the clock of a paused virtual machine stands still, the lock's lease
    /// is revoked by its id, or group::recover() loses the grant.
    [[nodiscard]] net::task<result<>> with_lock(std::string key, std::string holder,
                                                std::chrono::milliseconds length,
                                                std::function<net::task<>(const held_lock&)> work,
                                                const call_options& options = net::nanoseconds::max());

    /// The group, for its status, leader and members.
    [[nodiscard]] raft::group group() const noexcept { return group_; }

private:
    raft::group group_;
    std::shared_ptr<kv_machine> machine_;
};

} // namespace phoenix::replication::raft
