// Hashes the content of one large object over several turns. Not thread-safe.
//
//   content_hasher pass(object, function);
//   while (!pass.is_done()) { pass.advance(object, 64 * 1024); }
//   const digest256 hash = pass.finish();
#pragma once

#include <phoenix/crdt/detail/byte_rope.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>

#include "shard/repair/object_hash.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace phoenix::replication {

class content_hasher {
public:
    /// Hashes `content` if it is not empty, and otherwise the slices of the object (crdt/slice.hpp). `function` must
    /// outlive the hasher.
    content_hasher(const stored_object& object, const object_hash& function, crdt::byte_rope content = {});

    /// Continues for about `bytes` bytes of work. Returns the work done, which is less only if the hasher is done.
    std::size_t advance(const stored_object& object, std::size_t bytes);

    [[nodiscard]] bool is_done() const noexcept { return cursor_.is_done && offset_ == content_.size(); }

    /// True if the hasher has ended early, because the object changed between two slices.
    [[nodiscard]] bool is_interrupted() const noexcept { return is_interrupted_; }

    /// Returns zero after an interruption, so that a busy object looks the same on all nodes.
    [[nodiscard]] digest256 finish() { return is_interrupted_ ? digest256() : hash_.finish(); }

    [[nodiscard]] std::size_t index() const noexcept { return index_; }

    /// The value of stored_object::changed() when the hasher began.
    [[nodiscard]] std::uint64_t changed() const noexcept { return changed_; }

    /// The number of bytes hashed so far.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

private:
    /// Takes the next slice, and returns the number of bytes that it has hashed already.
    std::size_t take_slice(const stored_object& object);

    const object_hash* function_;
    std::size_t index_;
    std::uint64_t changed_;
    object_hash::stream hash_;
    crdt::slice_cursor cursor_{crdt::slice_purpose::hash};
    /// The content of the object or of its current slice, which is hashed up to `offset_`.
    crdt::byte_rope content_;
    std::size_t offset_ = 0;
    std::size_t bytes_ = 0;
    /// The sum of the hashes of the entries of the present scan (crdt::slice_cursor::entries), word by word.
    std::optional<std::array<std::uint64_t, 4>> sum_;
    bool is_interrupted_ = false;
};

} // namespace phoenix::replication
