// An entry of the log: a command for the state machine, or the group's own metadata.
#pragma once

#include <phoenix/replication/raft/state_machine.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>

namespace phoenix::replication::raft {

/// Immutable bytes that all copies share, so the log, messages and disk writes can use one entry at the same time.
class shared_bytes {
public:
    shared_bytes() = default;

    /// Shares bytes that live as long as `owner`.
    shared_bytes(std::shared_ptr<const void> owner, std::span<const std::byte> bytes) noexcept
        : owner_(std::move(owner)), bytes_(bytes) {}

    /// Returns a copy of `head`, followed by `rest`.
    [[nodiscard]] static shared_bytes copy_of(std::span<const std::byte> head,
                                              std::span<const std::byte> rest = {}) {
        const std::size_t size = head.size() + rest.size();
        if (size == 0) {
            return {};
        }
        std::shared_ptr<std::byte[]> copy = std::make_shared_for_overwrite<std::byte[]>(size);
        std::copy(rest.begin(), rest.end(), std::copy(head.begin(), head.end(), copy.get()));
        const std::span<const std::byte> all(copy.get(), size);
        return {std::move(copy), all};
    }

    [[nodiscard]] std::span<const std::byte> bytes() const noexcept { return bytes_; }

    [[nodiscard]] std::size_t size() const noexcept { return bytes_.size(); }

private:
    std::shared_ptr<const void> owner_;
    std::span<const std::byte> bytes_;
};

/// Kinds from `first_group_kind` upwards are opaque to the consensus algorithm.
enum class entry_kind : std::uint8_t {
    no_op = 0, ///< begins a term. Its data is the election_cause, the leader's node id and its cluster time
    configuration = 1, ///< the members of the group, effective as soon as the entry is appended
};

inline constexpr entry_kind first_group_kind{16};

struct entry {
    raft::term term;
    /// The group's time when the entry was appended: a clock that never goes back. A new leader resumes it at the time
    /// of the last entry in its log, plus the time for which its process has had that entry.
    std::chrono::microseconds time{0};
    entry_kind kind = entry_kind::no_op;
    shared_bytes data;

    /// Data above this size is too slow to be sent ahead of a heartbeat, or as a probe.
    static constexpr std::size_t large_bytes = 32UL * 1024;

    [[nodiscard]] bool is_large() const noexcept { return data.size() > large_bytes; }

    /// The size that counts towards limits, in bytes. It is the size of the data plus a fixed overhead.
    [[nodiscard]] std::size_t cost() const noexcept { return sizeof(entry) + data.size(); }
};

} // namespace phoenix::replication::raft
