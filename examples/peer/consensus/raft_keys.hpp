// The keys that begin with "raft:". All peers of a Raft group apply the same commands to them, in the same order.
//
//   raft_keys keys;                                     // the state machine of the group
//   const auto command = raft_request{...}.encode();
//   // apply() returns the reply to the client
//
// This class keeps the values and their deadlines. The commands are in raft_commands.hpp.
#pragma once

#include <phoenix/replication/raft/group/snapshot_map.hpp>
#include <phoenix/replication/raft/group/state_machine.hpp>

#include <peer/consensus/raft_request.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace resp {

namespace raft = phoenix::replication::raft;

/// A key's expiry on two clocks, in milliseconds. They differ: the group's clock stops while there is no leader.
struct raft_expiry {
    /// The expiry time on the group's clock.
    std::uint64_t deadline = 0;
    /// The expiry time as a Unix time, for EXPIRETIME.
    std::uint64_t since_1970 = 0;
};

using raft_hash = std::map<std::string, std::string, std::less<>>;

struct raft_value {
    /// A hash is never empty.
    std::variant<std::string, raft_hash> content;
    /// The Raft log index of the last change to this value. It can serve as a fencing number.
    std::uint64_t revision = 0;
    std::optional<raft_expiry> expiry;

    void write(phoenix::crdt::byte_writer& out) const;
    [[nodiscard]] static raft_value read(phoenix::crdt::byte_reader& in);
};

class raft_keys final : public raft::state_machine {
public:
    /// Returns null if the key is missing.
    [[nodiscard]] const raft_value* find(std::string_view key) const { return values_.find(key); }

    [[nodiscard]] key_version version(std::string_view key) const;

    [[nodiscard]] std::size_t size() const noexcept { return values_.size(); }

    /// The group's time at the last entry, in milliseconds. It is rounded up, so that no key expires early.
    [[nodiscard]] std::uint64_t now() const noexcept;

    // --- Changes, for the commands that apply() runs.

    /// Returns the key's content, for the caller to modify. A missing key is created with an empty string.
    [[nodiscard]] std::variant<std::string, raft_hash>& change(std::string_view key);

    /// Sets or removes the deadline of a key that exists.
    void set_expiry(std::string_view key, std::optional<raft_expiry> expiry);

    /// Returns false if the key was missing.
    bool erase(std::string_view key);

    // --- The state machine.

    /// Returns the reply to the client. Throws only std::bad_alloc.
    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    void validate(std::span<const std::byte> data) const override;
    void pass_time(std::chrono::microseconds now) override;

    [[nodiscard]] std::optional<std::chrono::microseconds> next_deadline() const override;
    void snapshot(phoenix::crdt::byte_writer& out) const override;
    void restore(phoenix::crdt::byte_reader& in) override;
    [[nodiscard]] std::unique_ptr<raft::snapshot_parts> stream_parts() override;
    void restore_part(phoenix::crdt::byte_reader& in) override;

private:
    static constexpr std::size_t buckets = 4096;

    [[nodiscard]] static std::size_t bucket_of(std::string_view key) noexcept;

    raft::snapshot_map<std::string, raft_value> values_;
    /// One entry for each value that expires.
    std::set<std::pair<std::uint64_t, std::string>> deadlines_;
    /// The number of deleted keys per hash bucket. Deleted keys leave no other trace, so WATCH needs these
    /// counts to notice that a missing key was created and deleted again.
    std::array<std::uint64_t, buckets> deletions_{};
    std::chrono::microseconds now_{0};
    /// The index of the entry that apply() is running.
    std::uint64_t index_ = 0;
};

} // namespace resp
