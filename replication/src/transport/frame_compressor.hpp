// Collects frames in a block, and compresses each block into one `packed` frame.
//
//   frame_compressor packer(window_bytes, codec::compressible_bytes(peer_frame_bytes_max));
//   packer.add(first);
//   packer.add(second);
//   send(packer.pack(codec::compression::lz4));
//   while (!packer.empty()) { send(packer.pack(codec::compression::lz4)); }
//
// A frame that does not fit into a block continues in the next ones. Uncompressed control frames can be sent between
// the blocks of a bulk frame. Nothing else may overtake the bytes that are still in the packer. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/codec/frame.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

namespace phoenix::replication {

class frame_compressor {
public:
    /// `window_bytes` is the largest compression window (codec/detail/compressor.hpp) that both sides accept. `block_bytes` is
    /// the maximum size of a block. Memory for both is allocated when it is first needed.
    frame_compressor(std::uint32_t window_bytes, std::size_t block_bytes) noexcept
        : window_bytes_(window_bytes), block_bytes_(block_bytes) {}

    /// Changes the maximum size of a block, for the bytes that are not in a block yet.
    void set_block_bytes(std::size_t bytes) noexcept { block_bytes_ = bytes; }

    /// Precondition: the block is not full.
    void add(codec::frame added);

    /// True if no frame can be added before the next pack().
    [[nodiscard]] bool is_full() const noexcept { return block_.size() >= block_bytes_ || has_rest(); }

    [[nodiscard]] bool empty() const noexcept { return block_.empty(); }

    /// True if a part of the last frame did not fit into the block.
    [[nodiscard]] bool has_rest() const noexcept { return !rest_.empty(); }

    /// The lane of the last frame that was added.
    [[nodiscard]] codec::lane last_lane() const noexcept { return last_lane_; }

    /// Number of bytes that were added and not packed yet.
    [[nodiscard]] std::size_t waiting_bytes() const noexcept {
        return block_.size() + (has_rest() ? rest_.bytes().size() - rest_taken_ : 0);
    }

    /// Compresses the block, and begins the next one with the rest of the last frame. A change of `method` begins a
    /// new stream with an empty window. Precondition: the block is not empty.
    [[nodiscard]] codec::frame pack(codec::compression method);

    /// Drops everything that was added and not packed yet. After that, the peer cannot read further packed frames.
    void clear() noexcept {
        block_.clear();
        rest_ = {};
    }

    /// The method of the last pack().
    [[nodiscard]] codec::compression method() const noexcept { return method_; }

private:
    void fill();

    std::uint32_t window_bytes_;
    std::size_t block_bytes_;
    codec::compression method_ = codec::compression::none;
    std::unique_ptr<codec::compressor> compressor_;
    /// Grows to at most `block_bytes_` bytes.
    std::vector<std::byte> block_;
    /// The last frame, if only a part of it fitted into the block; otherwise empty.
    codec::frame rest_;
    std::size_t rest_taken_ = 0;
    codec::lane last_lane_ = codec::lane::bulk;
};

} // namespace phoenix::replication
