#include "transport/frame_compressor.hpp"

#include <phoenix/codec/detail/frame_compression.hpp>
#include <phoenix/config.hpp>

#include <algorithm>
#include <span>
#include <utility>

namespace phoenix::replication {

void frame_compressor::add(codec::frame added) {
    PHOENIX_ASSERT(!is_full(), "a frame is added to a block with room", block_.size(), block_bytes_);
    last_lane_ = added.on();
    rest_ = codec::compressible(std::move(added));
    rest_taken_ = 0;
    fill();
}

void frame_compressor::fill() {
    const std::span<const std::byte> left = rest_.bytes().subspan(rest_taken_);
    const std::size_t taken = std::min(left.size(), block_bytes_ - block_.size());
    block_.insert(block_.end(), left.begin(), left.begin() + static_cast<std::ptrdiff_t>(taken));
    rest_taken_ += taken;
    if (taken == left.size()) {
        rest_ = {};
    }
}

codec::frame frame_compressor::pack(codec::compression method) {
    if (method != method_) {
        compressor_ = codec::make_compressor(method, window_bytes_);
        method_ = method;
    }
    codec::frame packed = codec::pack(*compressor_, method, block_);
    block_.clear();
    if (has_rest()) {
        fill();
    }
    return packed;
}

} // namespace phoenix::replication
