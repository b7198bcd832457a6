// The state machine of a kv: keys, leases, and the queues of locks.
//
// A lock belongs to the first lease in its queue, and passes on only when that lease ends. The key merely shows the
// holder. So a write to the key cannot give the lock a second holder: the first one notices, and revokes its lease.
#pragma once

#include <phoenix/replication/raft/kv_store.hpp>

#include "raft/kv/kv_command.hpp"
#include "raft/kv/kv_feed.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

struct kv_value {
    std::string text;
    /// 0 for none. It is kept here, so that snapshots stream the keys of leases like all others.
    lease_id lease{};

    void write(crdt::byte_writer& out) const {
        out.write_string(text);
        out.write_varint(static_cast<std::uint64_t>(lease));
    }

    [[nodiscard]] static kv_value read(crdt::byte_reader& in) {
        return {std::string(in.read_string()), lease_id{in.read_varint()}};
    }
};

class kv_machine : public kv_store<kv_value> {
public:
    explicit kv_machine(std::size_t history_bytes = 4UL * 1024 * 1024)
        : kv_store("raft::kv, version 4"), feed_(*this, history_bytes) {}

    [[nodiscard]] std::vector<std::byte> apply(const command& next) override;
    void validate(std::span<const std::byte> data) const override;
    void pass_time(std::chrono::microseconds now) override;
    void end_leases() override;
    [[nodiscard]] log_deadline next_deadline() const override;
    void snapshot(crdt::byte_writer& out) const override;
    void restore(crdt::byte_reader& in) override;

    using kv_store::revision;

    /// The revision of the whole state, and of the changes of the entry that is being applied.
    [[nodiscard]] log_index revision() const noexcept {
        return log_index(entry_index().value + revision_offset_);
    }

    /// Returns a copy of a key. `stored` is its record, or null if it is missing.
    [[nodiscard]] kv::item item_of(std::string_view key, const record* stored) const;

    /// Returns the fencing number of a lease that holds its lock, `kv::absent` while it waits for it, and nullopt if it
    /// has ended or has lost the key. For a lease without a lock, the number is its id.
    [[nodiscard]] std::optional<log_index> fencing_number(lease_id claimant) const;

    [[nodiscard]] kv_feed& feed() noexcept { return feed_; }

private:
    struct claim {
        std::string key;
        std::string holder;
        bool is_granted = false;
    };

    /// Evaluates a condition or a read. After a failed condition, `reply` keeps its verdict.
    void check(const kv_step& step, kv_reply& reply, std::size_t& read_bytes) const;
    void execute(const kv_step& step, const command& next, kv_reply& reply);
    void put(std::string_view key, std::string_view value, log_deadline deadline, lease_id lease);
    /// Like put(), but `deadline` applies only to a key that has neither a deadline nor a lease.
    void put_keeping(std::string_view key, std::string_view value, log_deadline deadline);
    void add(const kv_step& step, kv_reply& reply);
    /// Returns the revision that the key had.
    log_index remove(std::string_view key, change_kind kind);
    void end_lease(lease_id lease, change_kind kind);
    void add_claim(lease_id lease, claim added);
    /// Returns 0 if no lease holds or awaits this lock.
    [[nodiscard]] lease_id first_claimant(std::string_view key) const noexcept;
    void note_lock(std::string_view key);
    /// Gives each free lock of `changed_locks_` to its first claimant.
    void hand_over_locks();

    void expire(std::string_view key) override { remove(key, change_kind::expired); }

    void on_restored(const std::string& key, const kv_value& value) override;

    /// Not 0 after a kv_action::raise. It never decreases.
    std::uint64_t revision_offset_ = 0;
    /// Has exactly the keys whose values name a lease.
    lease_table leases_;
    /// The leases that hold or await a lock.
    std::map<lease_id, claim> claims_;
    /// The keys point into `claims_`. The ids of leases grow, so each lock's claims are in the order of their arrival.
    std::set<std::pair<std::string_view, lease_id>> queues_;
    /// Empty between calls.
    std::vector<std::string> changed_locks_;
    kv_feed feed_;
};

} // namespace phoenix::replication::raft
