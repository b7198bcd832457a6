#include "shard/delta/large_delta.hpp"

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/object_part.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "base/any_limits.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace phoenix::replication {

large_delta::large_delta(const codec::batch_head& head, std::uint64_t type, std::string_view key,
                         crdt::byte_rope delta, std::size_t part_bytes)
    : head_(head), type_(type), key_(key), delta_(std::move(delta)), part_bytes_(part_bytes),
      head_checksum_(head_checksum()) {
    PHOENIX_ASSERT(delta_.size() > 0 && part_bytes_ > 0, "a part has at least one byte", delta_.size(),
                   part_bytes_);
    // The first frame differs from the others, since it has no offset field.
    const std::size_t frames = (delta_.size() + part_bytes_ - 1) / part_bytes_;
    count_frames(0, 1);
    if (frames > 1) {
        count_frames(part_bytes_, frames - 2);
        count_frames((frames - 1) * part_bytes_, 1);
    }
}

void large_delta::count_frames(std::size_t offset, std::size_t count) {
    // Removing multiples of 8 bytes from a part does not change the padding, so a frame with 1 to 8 bytes gives the
    // size.
    constexpr std::array<std::byte, 8> word{};
    const std::size_t part = std::min(part_bytes_, delta_.size() - offset);
    const std::size_t rest = (part - 1) % word.size() + 1;
    const std::size_t payload = encode(offset, std::span(word).first(rest)).header().length + part - rest;
    bytes_ += count * codec::frame_bytes(payload);
}

codec::frame large_delta::encode(std::size_t offset, std::span<const std::byte> part) const {
    return codec::encode(codec::batch_part{head_, {type_, key_bytes_of(key_), offset, delta_.size(), part}},
                         any_limits());
}

std::uint32_t large_delta::head_checksum() const noexcept {
    const std::array<std::uint64_t, 10> fields{head_.origin.node,
                                               head_.origin.incarnation,
                                               head_.first,
                                               head_.last,
                                               head_.latest.wall_us,
                                               head_.latest.logical,
                                               head_.group_last,
                                               head_.last_dot,
                                               head_.has_states ? 1U : 0U,
                                               type_};
    return codec::crc32c(key_bytes_of(key_), codec::crc32c(std::as_bytes(std::span(fields))));
}

bool large_delta::extend_checksum(std::size_t bytes) noexcept {
    while (bytes > 0 && checked_ < delta_.size()) {
        const std::span<const std::byte> next = delta_.piece(checked_, bytes);
        checksum_ = codec::crc32c(next, checksum_);
        checked_ += next.size();
        bytes -= next.size();
    }
    return checked_ == delta_.size();
}

void large_delta::set_checksum(std::uint32_t of_delta) noexcept {
    checksum_ = of_delta;
    checked_ = delta_.size();
}

codec::frame large_delta::next_frame(cursor& at) {
    PHOENIX_ASSERT(at.offset < delta_.size(), "a delta is read only up to its last frame", at.offset);
    const std::size_t end = std::min(at.offset + part_bytes_, delta_.size());
    extend_checksum(end - std::min(end, checked_));
    const std::span<const std::byte> part = delta_.read(at.offset, end - at.offset, at.scratch);
    const std::uint32_t checksum = codec::crc32c(part, at.checksum);
    if ((end == delta_.size() && checksum != checksum_) || head_checksum() != head_checksum_) {
        return {};
    }
    codec::frame made = encode(at.offset, part);
    at.offset = end;
    at.checksum = checksum;
    return made;
}

} // namespace phoenix::replication
