#include "raft/log/record_file.hpp"

#include <phoenix/codec/compression.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/error.hpp>

#include "storage/block_file.hpp"
#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <functional>
#include <optional>

namespace phoenix::replication::raft {

namespace {

/// A record whose payload is another record, compressed.
constexpr auto compressed_record = record_kind{0x5A4950};
/// Larger records are stored as they are, which bounds the memory for decompressing a record.
constexpr std::size_t compressed_record_bytes_max = 64UL * 1024;

} // namespace

std::vector<std::byte> make_record(record_kind kind, std::uint64_t number,
                                   std::span<const std::byte> payload) {
    std::vector<std::byte> made;
    made.reserve(record_bytes(payload.size()));
    append_record(made, {kind, number, 0, 0}, payload);
    return made;
}

record open_record(std::span<const std::byte> bytes, std::uint64_t number) {
    const std::optional<record> found = read_record(bytes, 0);
    if (!found || found->number != number || record_bytes(found->payload.size()) != bytes.size()) {
        throw_error(errc::unreadable_data, fmt::format("reading record {}", number));
    }
    return *found;
}

net::task<file_records> file_records::open(std::string path) {
    net::file file = co_await patient::open(std::move(path));
    const std::uint64_t size = co_await file.size();
    co_return file_records(std::move(file), size);
}

net::task<std::span<const std::byte>> file_records::next() {
    if (position_ == size_) {
        co_return std::span<const std::byte>();
    }
    record_.assign(record_header_bytes, std::byte{0});
    std::size_t found = co_await read_with_retry(file_, position_, record_);
    if (const std::optional<std::size_t> bytes = record_size(record_); bytes && *bytes <= size_ - position_) {
        record_.resize(*bytes);
        found = co_await read_with_retry(file_, position_, record_);
    }
    const std::size_t stored_bytes = record_.size();
    std::optional<record> stored = read_record(std::span(record_).first(found), 0);
    if (stored && stored->kind == compressed_record) {
        const std::function<void()> decompress = [this, payload = stored->payload] {
            record_ = decompress_block(payload, compressed_record_bytes_max, file_.path())
                          .value_or(std::vector<std::byte>());
        };
        co_await offload_compression(stored_bytes, decompress);
        stored = read_record(record_, 0);
    }
    if (!stored) {
        throw_error(errc::unreadable_data, fmt::format("reading {} at byte {}", file_.path(), position_));
    }
    position_ += stored_bytes;
    co_return std::span<const std::byte>(record_);
}

net::task<std::span<const std::byte>> memory_records::next() {
    record_.clear();
    if (!records_.empty()) {
        record_ = std::move(records_.front());
        records_.pop_front();
    }
    co_return std::span<const std::byte>(record_);
}

net::task<record_writer> record_writer::create(std::string path, codec::compression algorithm,
                                               std::uint64_t kept_bytes) {
    const net::file_options options = kept_bytes == 0 ? write_truncated : write_or_create;
    net::file file = co_await net::file::open(std::move(path), options);
    if (kept_bytes > 0) {
        co_await file.resize(kept_bytes);
    }
    co_return record_writer(std::move(file), algorithm, kept_bytes);
}

net::task<> record_writer::add(std::span<const std::byte> record) {
    // Syncing a lot of data at once would delay the journal on the same disk.
    constexpr std::uint64_t unsynced_bytes_max = 8UL * 1024 * 1024;
    std::vector<std::byte> compressed;
    if (algorithm_ != codec::compression::none && record.size() <= compressed_record_bytes_max &&
        codec::is_worth_compressing(record)) {
        const std::function<void()> compress = [this, record, &compressed] {
            compressed = make_record(compressed_record, 0, codec::compress_state(record, algorithm_));
        };
        co_await offload_compression(record.size(), compress);
        if (compressed.size() < record.size()) {
            record = compressed;
        }
    }
    co_await file_.write_at(size_, record);
    size_ += record.size();
    if (size_ - synced_ >= unsynced_bytes_max) {
        co_await file_.sync_data();
        synced_ = size_;
    }
}

net::task<> record_writer::commit(std::string path) {
    // The content is synced before the rename, or a loss of power could leave the name on an incomplete file. The
    // directory is synced after it, since the caller goes on to release the data that this file replaces.
    co_await file_.sync_data();
    const std::string present = file_.path();
    file_.close();
    const std::string folder = directory_of(path);
    co_await net::rename_file(present, std::move(path));
    co_await net::sync_directory(folder);
}

} // namespace phoenix::replication::raft
