// The latest changes of a kv on this node. They are encoded in chunks, so that a write allocates nothing for them.
#pragma once

#include <phoenix/replication/events.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

/// A kv::event that does not own its strings.
struct kv_change {
    change_kind kind = change_kind::changed;
    log_index revision;
    std::string_view key;
    std::string_view value;
};

/// The position of a change is the number of bytes that were ever appended before it.
class kv_history {
public:
    /// Takes at most `bytes_max` bytes, but always keeps the last change.
    explicit kv_history(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    [[nodiscard]] std::uint64_t begin() const noexcept { return begin_; }

    [[nodiscard]] std::uint64_t end() const noexcept { return end_; }

    /// The history has all changes with later revisions. It may also have a part of this one.
    [[nodiscard]] log_index forgotten() const noexcept { return forgotten_; }

    /// The revision of the last change, or of the last clear().
    [[nodiscard]] log_index latest() const noexcept {
        return chunks_.empty() ? forgotten_ : chunks_.back().last;
    }

    void append(const kv_change& change);

    /// Forgets everything. The next changes follow `revision`.
    void clear(log_index revision) noexcept;

    /// Returns a position that is at most one chunk before the first change with this revision or a later one.
    [[nodiscard]] std::uint64_t seek(log_index revision) const noexcept;

    /// Returns the change at a position, and moves the position to the next one. The result is valid until the history
    /// changes.
    [[nodiscard]] kv_change read(std::uint64_t& position) const;

private:
    struct chunk {
        std::uint64_t begin = 0;
        log_index last;
        /// Used up to the `begin` of the next chunk, or to `end_`.
        std::vector<char> bytes;
    };

    /// Adds a chunk with room for at least `size` bytes.
    void add_chunk(std::size_t size);

    const std::size_t bytes_max_;
    const std::size_t chunk_bytes_ = bytes_max_ / 128;
    /// Without gaps from `begin_` to `end_`.
    std::deque<chunk> chunks_;
    /// The total size of the chunks, and the unused part of the last one.
    std::size_t kept_bytes_ = 0;
    std::size_t room_ = 0;
    std::uint64_t begin_ = 0;
    std::uint64_t end_ = 0;
    log_index forgotten_;
};

} // namespace phoenix::replication::raft
