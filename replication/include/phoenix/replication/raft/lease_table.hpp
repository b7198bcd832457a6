// Leases and locks, as a part of your own state machine.
//
//   const lease_id mine = leases_.grant(next, 5s);                  // in apply(next)
//   const auto fence = leases_.acquire(next, mine, "printer");      // nullopt if another lease has the key
//   leases_.renew(next, mine);                                      // in a later command, within 5 s
//   void pass_time(microseconds now) override { for (const std::string& key : leases_.expire(now)) { ... } }
//   std::optional<microseconds> next_deadline() const override { return leases_.next_deadline(); }
//
// A lease holds any number of keys, and releases all of them when it ends. Leases run on the group's time
// (command::time), so they never end early. A holder may rely on the lease's full length, counted from when the grant
// or renewal was proposed. A change of leader extends a lease by at most the duration of an election plus one second.
//
// A holder can be paused for longer than its lease without noticing. So it should send its fencing number with each
// request to a shared resource. The resource should refuse numbers below the highest one it has seen. Source: M.
// Burrows, "The Chubby lock service for loosely-coupled distributed systems", 2006, section 2.4.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/replication/raft/deadline_queue.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

/// Unique within a table, and never 0.
enum class lease_id : std::uint64_t {};

class lease_table {
public:
    struct holding {
        lease_id lease;
        /// The index of the command that acquired the key.
        log_index fencing_number;
    };

    /// Begins a lease that ends `length` after this command, unless it is renewed.
    [[nodiscard]] lease_id grant(const command& at, std::chrono::microseconds length);

    /// Renews a lease for its full length. Returns false if the lease has ended.
    bool renew(const command& at, lease_id which);

    /// Binds a key to a lease, and returns the key's fencing number. If the lease has the key already, the number stays
    /// the same. Returns nullopt if the lease has ended, or if another lease holds the key.
    std::optional<log_index> acquire(const command& at, lease_id by, std::string_view key);

    /// Frees a key. Returns false if this lease does not have it.
    bool release(lease_id by, std::string_view key);

    /// Ends a lease now, and returns the keys that it had.
    std::vector<std::string> revoke(lease_id which);

    /// Ends the expired leases, and returns the keys that they held. Call this from pass_time().
    std::vector<std::string> expire(std::chrono::microseconds now);

    /// Returns nullopt if the key is free.
    [[nodiscard]] std::optional<holding> holder(std::string_view key) const;

    /// The time at which the next lease ends.
    [[nodiscard]] log_deadline next_deadline() const noexcept { return ends_.next(); }

    void snapshot(crdt::byte_writer& out) const;

    /// Throws crdt::decode_error.
    void restore(crdt::byte_reader& in);

private:
    struct lease {
        std::chrono::microseconds length;
        std::chrono::microseconds end;
        std::set<std::string, std::less<>> keys = {};
    };

    std::uint64_t last_id_ = 0;
    std::map<lease_id, lease> leases_;
    /// One element for each lease.
    deadline_queue<lease_id> ends_;
    /// The keys of all leases.
    std::map<std::string, holding, std::less<>> holders_;
};

} // namespace phoenix::replication::raft
