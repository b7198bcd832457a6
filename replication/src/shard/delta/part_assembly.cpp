#include "shard/delta/part_assembly.hpp"

#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <string>
#include <utility>

namespace phoenix::replication {

bool part_assembly::take(const codec::object_part& part, crdt::buffer_allocator* buffers) {
    if (empty()) {
        type_ = part.type;
        key_ = key_text(part.key);
        total_ = part.total;
    }
    const std::size_t arrived = bytes().size();
    const bool follows = part.type == type_ && key_text(part.key) == key_ && part.total == total_ &&
                         part.offset == arrived && !part.bytes.empty() &&
                         part.bytes.size() <= total_ - arrived &&
                         (part.bytes.size() >= part_bytes_min || part.bytes.size() == total_ - arrived);
    if (!follows) {
        throw_error(
            errc::protocol_violation,
            fmt::format(
                "joining the parts of an object: expected the part of the same object from byte {} of {}, "
                "with at least {} bytes unless it is the last, found {} bytes from byte {} of {}",
                arrived, total_, part_bytes_min, part.bytes.size(), part.offset, part.total));
    }
    if (total_ < crdt::large_value_bytes) {
        small_.insert(small_.end(), part.bytes.begin(), part.bytes.end());
    } else {
        if (!large_.is_active()) {
            large_ = crdt::buffer_builder(total_, buffers);
        }
        large_.append(part.bytes);
    }
    if (arrived + part.bytes.size() < total_) {
        return false;
    }
    whole_ = crdt::byte_rope(large_.is_active() ? large_.finish() : crdt::shared_bytes(std::move(small_)));
    return true;
}

std::span<const std::byte> part_assembly::bytes() const noexcept {
    if (whole_.size() > 0) {
        return whole_.base().bytes();
    }
    return large_.is_active() ? large_.bytes() : small_;
}

} // namespace phoenix::replication
