// Reassembles a delta or a state that was too large for one frame.
// Parts must arrive in order and without a gap. An incomplete object must not be joined, since the elements that are
// still missing would count as removed. Memory grows with the bytes that arrive, not with the announced size.
#pragma once

#include <phoenix/codec/detail/object_part.hpp>
#include <phoenix/crdt/detail/buffer_builder.hpp>
#include <phoenix/crdt/detail/byte_rope.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// Minimum size in bytes of every part except the last one.
inline constexpr std::size_t part_bytes_min = 128;

class part_assembly {
public:
    /// Adds the next part. Returns true if it was the last one. Throws errc::protocol_violation for a part
    /// that is too small or out of order.
    /// The memory of a large object comes from `buffers`, if that is not null.
    bool take(const codec::object_part& part, crdt::buffer_allocator* buffers = nullptr);

    [[nodiscard]] bool empty() const noexcept { return total_ == 0; }

    [[nodiscard]] std::uint64_t type() const noexcept { return type_; }

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    /// The bytes that have arrived.
    [[nodiscard]] std::span<const std::byte> bytes() const noexcept;

    /// The complete object; empty until the last part has arrived. The store can share the object's large strings.
    [[nodiscard]] const crdt::byte_rope& whole() const noexcept { return whole_; }

private:
    std::uint64_t type_ = 0;
    std::uint64_t total_ = 0;
    std::string key_;
    /// An incomplete object is in `small_` or in `large_`, depending on its total size.
    std::vector<std::byte> small_;
    crdt::buffer_builder large_;
    crdt::byte_rope whole_;
};

} // namespace phoenix::replication
