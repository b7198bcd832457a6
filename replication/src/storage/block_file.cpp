#include "storage/block_file.hpp"

#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/error.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/offload.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/storage/record.hpp>
#include <phoenix/replication/error.hpp>

#include "storage/file_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::size_t block_content_max = 32UL * 1024;
constexpr std::size_t block_record_max = record_bytes(block_content_max + codec::state_overhead_bytes);
constexpr std::size_t block_buffer_bytes = 512UL * 1024;
/// The content that one call of a worker thread takes. Each call costs a turn of the loop, so with less, a snapshot of
/// a busy node could fall behind its journal.
constexpr std::size_t offloaded_bytes_max = 1024UL * 1024;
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

net::task<> offload_compression(std::size_t bytes, std::function<void()> work) {
    // zlib, the slowest algorithm, compresses this much within the loop's time for background work.
    constexpr std::size_t offloaded_bytes_min = 2048;
    if (bytes >= offloaded_bytes_min) {
        try {
            const auto call = std::ref(work);
            co_await net::offload(call);
            co_return;
        } catch (const std::system_error& e) {
            if (e.code() != net::errc::no_thread) {
                throw;
            }
        }
    }
    work();
}

block_writer::sink block_writer::sink_of(net::file& file) {
    return [&file](std::uint64_t offset, std::span<const std::byte> blocks) {
        return file.write_at(offset, blocks);
    };
}

net::task<> block_writer::add(std::span<const std::byte> item) {
    for (std::size_t offset = 0; offset < item.size(); offset += block_content_max) {
        const auto raw = item.subspan(offset, std::min(block_content_max, item.size() - offset));
        waiting_.push_back({{raw.begin(), raw.end()}, offset == 0, offset + raw.size() == item.size()});
        const std::size_t bytes = record_bytes(raw.size() + codec::state_overhead_bytes);
        waiting_bytes_ += bytes;
        raw_bytes_ += bytes;
        if (waiting_bytes_ >= offloaded_bytes_max) {
            co_await flush();
        }
    }
}

void block_writer::compress_waiting() {
    for (const file_block& each : waiting_) {
        const std::vector<std::byte> compressed = codec::compress_state(
            each.bytes, codec::is_worth_compressing(each.bytes) ? algorithm_ : codec::compression::none);
        const record_kind kind{block_kind | (each.is_first ? first_block_flag : 0) |
                               (each.is_last ? last_block_flag : 0)};
        append_record(buffer_, {kind, flushed_ + buffer_.size(), 0, generation_}, compressed);
    }
}

net::task<> block_writer::flush() {
    buffer_.clear();
    const std::function<void()> compress = std::bind_front(&block_writer::compress_waiting, this);
    co_await offload_compression(waiting_bytes_, compress);
    co_await out_(flushed_, buffer_);
    flushed_ += buffer_.size();
    waiting_.clear();
    waiting_bytes_ = 0;
}

net::task<std::span<const std::byte>> block_reader::next() {
    if (!slice_) {
        net::loop& here = co_await net::this_loop();
        slice_.emplace(here.background());
    }
    // The caller has handled the previous item.
    if (!item_.empty() && slice_->spend(net::background_slice::steps_for_bytes(item_.size()))) {
        co_await net::next_turn();
        slice_->begin();
    }
    item_.clear();
    while (position_ < end_ && (is_intact_ || reaction_ == on_damage::skip)) {
        if (ahead_.empty()) {
            co_await read_ahead();
            slice_->begin();
        }
        const std::optional<file_block> found = std::move(ahead_.front().block);
        position_ = ahead_.front().end;
        ahead_.pop_front();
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

net::task<> block_reader::read_ahead() {
    bool is_at_end = unread_.size() == end_ - scanned_;
    if (!is_at_end && unread_.size() < block_record_max) {
        buffer_.resize(std::min<std::uint64_t>(block_buffer_bytes, end_ - scanned_));
        const std::size_t taken = co_await read_with_retry(file_, scanned_, buffer_);
        unread_ = std::span(buffer_).first(taken);
        is_at_end = taken < buffer_.size() || taken == end_ - scanned_;
        if (taken == 0) {
            end_ = scanned_; // the file is truncated
        }
    }
    // A block that continues beyond the buffer must not be mistaken for damage.
    const std::size_t rest = is_at_end ? 0 : block_record_max - 1;
    const std::function<void()> decompress = std::bind_front(&block_reader::scan, this, rest);
    co_await offload_compression(unread_.size(), decompress);
}

void block_reader::scan(std::size_t rest) {
    std::size_t content_bytes = 0;
    do {
        std::optional<file_block> found = take_block();
        if (found) {
            content_bytes += found->bytes.size();
        } else {
            // The length of a damaged block may be wrong, so the next block can begin at any aligned offset.
            advance(std::min(block_record_alignment, unread_.size()));
            if (!ahead_.empty() && !ahead_.back().block) {
                ahead_.pop_back();
            }
        }
        ahead_.push_back({std::move(found), scanned_});
    } while (unread_.size() > rest && content_bytes < offloaded_bytes_max &&
             (ahead_.back().block || reaction_ == on_damage::skip));
}

std::optional<file_block> block_reader::take_block() {
    const std::optional<record> found = read_record(unread_, 0);
    // A valid checksum is not enough: the block may be left over from the file's previous use, or the disk may have
    // written it to the wrong place.
    if (!found || found->number != scanned_ || found->generation != generation_) {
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
    return file_block{*std::move(raw), (kind & first_block_flag) != 0, (kind & last_block_flag) != 0};
}

void block_reader::advance(std::size_t bytes) noexcept {
    scanned_ += bytes;
    unread_ = unread_.subspan(bytes);
}

} // namespace phoenix::replication
