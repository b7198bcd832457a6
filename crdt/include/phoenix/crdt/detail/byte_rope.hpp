// An immutable encoding that refers to its large strings instead of containing copies of them.
//
//   byte_writer out(large_strings::shared);
//   encode(out, state);                                 // takes no longer for large strings than for small ones
//   const byte_rope encoded = out.split_off();
//   send(encoded.read(offset, 64 * 1024, scratch));     // the same bytes as in an ordinary encoding
//   const auto copy = decode<state_type>(encoded);      // shares the strings
//
// A rope stays valid if the state changes, so it can be hashed, sent or written over many turns of an event loop.
#pragma once

#include <phoenix/crdt/detail/shared_bytes.hpp>

#include <cstddef>
#include <span>
#include <vector>

namespace phoenix::crdt {

class byte_rope {
public:
    /// Shared bytes that are inserted before position `at` of base().
    struct insertion {
        std::size_t at;
        shared_bytes bytes;
    };

    byte_rope() = default;

    /// `insertions` must be sorted by position, and no two of them may have the same position.
    explicit byte_rope(shared_bytes base, std::vector<insertion> insertions = {});

    /// The total size, including the insertions.
    [[nodiscard]] std::size_t size() const noexcept { return ends_.empty() ? base_.size() : size_; }

    /// The bytes without the insertions.
    [[nodiscard]] const shared_bytes& base() const noexcept { return base_; }

    /// Returns the insertion at this position of base(); null if there is none.
    [[nodiscard]] const shared_bytes* inserted_at(std::size_t position) const noexcept;

    /// Returns the contiguous bytes from `offset` on: at least one, and at most `size_max`. Preconditions:
    /// `offset < size()` and `size_max > 0`.
    [[nodiscard]] std::span<const std::byte> piece(std::size_t offset, std::size_t size_max) const noexcept;

    /// Returns `size` bytes starting at `offset`. They must exist, and are copied to `scratch` if they are not contiguous.
    [[nodiscard]] std::span<const std::byte> read(std::size_t offset, std::size_t size,
                                                  std::vector<std::byte>& scratch) const;

private:
    shared_bytes base_;
    std::vector<insertion> insertions_;
    /// For each insertion, the offset of its end in the whole rope.
    std::vector<std::size_t> ends_;
    std::size_t size_ = 0;
};

} // namespace phoenix::crdt
