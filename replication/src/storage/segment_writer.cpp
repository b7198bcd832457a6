#include "storage/segment_writer.hpp"

#include <phoenix/replication/error.hpp>

#include "storage/file_io.hpp"

#include <algorithm>
#include <system_error>
#include <utility>

namespace phoenix::replication {

net::task<segment_writer> segment_writer::open(std::string path, std::uint64_t capacity) {
    net::file_options options = write_existing;
    net::file opened = co_await net::file::open(path, options);
    const std::size_t alignment = opened.direct_alignment();
    segment_writer made(std::move(opened), capacity);
    if (alignment == 0 || block_bytes % alignment != 0) {
        co_return made;
    }
    options.is_direct = true;
    try {
        made.direct_ = co_await net::file::open(path, options);
        made.buffer_ = std::make_unique_for_overwrite<blocks>();
    } catch (const std::system_error& e) {
        // Only cancellation is an error here: without `direct_`, all writes use the page cache.
        rethrow_if_canceled(e);
    }
    co_return made;
}

net::task<> segment_writer::append(std::span<const std::byte> bytes) {
    co_await file_.write_at(size_, bytes);
    advance(bytes);
}

net::task<> segment_writer::append_durably(std::span<const std::byte> bytes) {
    const std::size_t repeated = size_ % block_bytes;
    const std::size_t used = repeated + bytes.size();
    const std::size_t padded = (used + block_bytes - 1) / block_bytes * block_bytes;
    const std::uint64_t offset = size_ - repeated;
    // The padding must not extend the file: that would need disk space, and a write of the file's metadata.
    if (direct_ && padded <= buffer_->bytes.size() && offset + padded <= capacity_) {
        const std::span<std::byte> whole = std::span(buffer_->bytes).first(padded);
        std::copy(bytes.begin(), bytes.end(), whole.data() + repeated);
        std::fill_n(whole.data() + used, padded - used, std::byte{0});
        co_await direct_->write_durably_at(offset, whole);
    } else {
        co_await file_.write_durably_at(size_, bytes);
    }
    advance(bytes);
    durable_size_ = size_;
}

net::task<> segment_writer::synchronize() {
    co_await file_.sync_data();
    durable_size_ = size_;
}

net::task<> segment_writer::rewind() {
    size_ = durable_size_;
    // The buffer may no longer begin with the incomplete block, so the rest of this file uses the page cache.
    direct_.reset();
    buffer_.reset();
    // A descriptor is of no use after a failed sync.
    file_ = co_await open_same_file(file_.path(), file_.origin());
}

void segment_writer::advance(std::span<const std::byte> written) noexcept {
    size_ += written.size();
    if (direct_) {
        const std::size_t incomplete = size_ % block_bytes;
        const std::span<const std::byte> added = written.last(std::min(incomplete, written.size()));
        std::copy(added.begin(), added.end(), buffer_->bytes.data() + incomplete - added.size());
    }
}

} // namespace phoenix::replication
