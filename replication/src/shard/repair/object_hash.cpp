#include "shard/repair/object_hash.hpp"

#include <array>
#include <bit>

namespace phoenix::replication {

namespace {

[[nodiscard]] digest256 widened(const crdt::hash128& hash) noexcept {
    return std::bit_cast<digest256>(std::array<std::uint64_t, 4>{hash.low, hash.high, 0, 0});
}

} // namespace

object_hash::object_hash(std::span<const std::byte> key, repair_method method)
    : key_(key.begin(), key.end()), xxh3_(key) {
    if (method == repair_method::tree) {
        sha256_.emplace();
    }
}

digest256 object_hash::operator()(std::span<const std::byte> message) const {
    if (!sha256_) {
        return widened(xxh3_(message));
    }
    sha256_->add(key_);
    sha256_->add(message);
    return sha256_->finish();
}

object_hash::stream::stream(const object_hash& function) {
    if (function.sha256_) {
        sha256_.emplace().add(function.key_);
    } else {
        xxh3_.emplace(function.xxh3_);
    }
}

void object_hash::stream::add(std::span<const std::byte> part) {
    if (sha256_) {
        sha256_->add(part);
    } else {
        xxh3_->add(part);
    }
}

digest256 object_hash::stream::finish() {
    return sha256_ ? sha256_->finish() : widened(xxh3_->result());
}

} // namespace phoenix::replication
