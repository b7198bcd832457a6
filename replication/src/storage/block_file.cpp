#include "storage/block_file.hpp"

#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/error.hpp>
#include <phoenix/replication/detail/storage/record.hpp>
#include <phoenix/replication/error.hpp>

#include "base/yield_timed.hpp"
#include "storage/file_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// zlib, the slowest algorithm, compresses this much within about a millisecond.
constexpr std::size_t block_content_max = 32UL * 1024;
constexpr std::size_t block_record_max = record_bytes(block_content_max + codec::state_overhead_bytes);
constexpr std::size_t block_buffer_bytes = 512UL * 1024;
constexpr std::size_t block_record_alignment = 8;

/// The record kind of a block, and the two flags in it.
constexpr std::uint32_t block_kind = 0x424C'4B00;
constexpr std::uint32_t first_block_flag = 1;
constexpr std::uint32_t last_block_flag = 2;

} // namespace

std::optional<std::vector<std::byte>> decompress_block(std::span<const std::byte> compressed,
                                                       std::size_t bytes_max, const std::string& path) {
    try {
        return codec::decompress_state(compressed, bytes_max);
    } catch (const std::system_error& e) {
        if (e.code() == codec::errc::unsupported_compression) {
            throw_error(errc::unsupported_format, fmt::format("reading {}: {}", path, e.what()));
        }
        return std::nullopt;
    }
}

block_writer::sink block_writer::sink_of(net::file& file) {
    return [&file](std::uint64_t offset, std::span<const std::byte> blocks) {
        return file.write_at(offset, blocks);
    };
}

net::task<> block_writer::add(std::span<const std::byte> item) {
    for (std::size_t offset = 0; offset < item.size(); offset += block_content_max) {
        const auto raw = item.subspan(offset, std::min(block_content_max, item.size() - offset));
        const std::vector<std::byte> compressed = codec::compress_state(
            raw, codec::is_worth_compressing(raw) ? algorithm_ : codec::compression::none);
        const record_kind kind{block_kind | (offset == 0 ? first_block_flag : 0) |
                               (offset + raw.size() == item.size() ? last_block_flag : 0)};
        append_record(buffer_, {kind, end(), 0, generation_}, compressed);
        raw_bytes_ += record_bytes(raw.size() + codec::state_overhead_bytes);
        if (buffer_.size() >= block_buffer_bytes) {
            co_await flush();
        }
        co_await yield_timed();
    }
}

net::task<> block_writer::flush() {
    co_await out_(flushed_, buffer_);
    flushed_ += buffer_.size();
    buffer_.clear();
}

net::task<std::span<const std::byte>> block_reader::next() {
    item_.clear();
    while (position_ < end_ && (is_intact_ || reaction_ == on_damage::skip)) {
        if (unread_.size() < std::min<std::uint64_t>(block_record_max, end_ - position_)) {
            co_await fill_buffer();
        }
        const std::optional<block> found = take_block();
        if (!found) {
            // The length of a damaged block may be wrong, so the next block can begin at any aligned offset.
            advance(std::min(block_record_alignment, unread_.size()));
        } else {
            co_await yield_timed();
        }
        // A block that does not continue the item shows that others are missing. Joining the pieces would yield an item
        // that was never written.
        if (!found || found->is_first != item_.empty()) {
            is_intact_ = false;
            item_.clear();
            continue;
        }
        item_.insert(item_.end(), found->bytes.begin(), found->bytes.end());
        if (found->is_last) {
            co_return std::span<const std::byte>(item_);
        }
    }
    is_intact_ = is_intact_ && item_.empty();
    co_return std::span<const std::byte>();
}

net::task<> block_reader::fill_buffer() {
    buffer_.resize(std::min<std::uint64_t>(block_buffer_bytes, end_ - position_));
    const std::size_t taken = co_await read_with_retry(file_, position_, buffer_);
    unread_ = std::span(buffer_).first(taken);
    if (taken == 0) {
        end_ = position_; // the file is truncated
    }
}

std::optional<block_reader::block> block_reader::take_block() {
    const std::optional<record> found = read_record(unread_, 0);
    // A valid checksum is not enough: the block may be left over from the file's previous use, or the disk may have
    // written it to the wrong place.
    if (!found || found->number != position_ || found->generation != generation_) {
        return std::nullopt;
    }
    const auto kind = static_cast<std::uint32_t>(found->kind);
    if ((kind & ~(first_block_flag | last_block_flag)) != block_kind) {
        return std::nullopt;
    }
    std::optional<std::vector<std::byte>> raw =
        decompress_block(found->payload, block_content_max, file_.path());
    if (!raw || raw->empty()) {
        return std::nullopt;
    }
    advance(record_bytes(found->payload.size()));
    return block{*std::move(raw), (kind & first_block_flag) != 0, (kind & last_block_flag) != 0};
}

void block_reader::advance(std::size_t bytes) noexcept {
    position_ += bytes;
    unread_ = unread_.subspan(bytes);
}

} // namespace phoenix::replication
