// Files that consist of checksummed records (storage/record.hpp), and are written only once.
//
//   record_writer out = co_await record_writer::create(path + ".new");
//   co_await out.add(make_record(kind, 0, payload));
//   co_await out.commit(path);                           // after a crash, `path` has the old or the new content
//
//   file_records in = co_await file_records::open(path);
//   const std::span<const std::byte> first = co_await in.next();
//
// A writer can compress each record alone, and store it inside another record. Readers return the original. So all
// members exchange identical records, whichever algorithms they use on their disks.
//
// All functions throw the errors of net::file.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/record.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

/// Returns a record with its header. The records of a file are numbered from 0.
[[nodiscard]] std::vector<std::byte> make_record(record_kind kind, std::uint64_t number,
                                                 std::span<const std::byte> payload);

/// Returns a view of the record in `bytes`. Throws errc::unreadable_data unless it is intact and has this number.
[[nodiscard]] record open_record(std::span<const std::byte> bytes, std::uint64_t number);

class record_source {
public:
    record_source() = default;
    record_source(record_source&&) = default;
    record_source& operator=(record_source&&) = default;
    virtual ~record_source() = default;

    /// Returns the next record with its header, or an empty span after the last one. The bytes are valid until the
    /// next call.
    [[nodiscard]] virtual net::task<std::span<const std::byte>> next() = 0;
};

/// The records of a file. The file can be replaced while it is being read.
class file_records final : public record_source {
public:
    [[nodiscard]] static net::task<file_records> open(std::string path);

    /// Throws errc::unreadable_data if the record is damaged or incomplete, and errc::unsupported_format if this
    /// build lacks its compression algorithm.
    [[nodiscard]] net::task<std::span<const std::byte>> next() override;

    /// Returns the offset of the next record in the file.
    [[nodiscard]] std::uint64_t position() const noexcept { return position_; }

private:
    file_records(net::file from, std::uint64_t size) noexcept : file_(std::move(from)), size_(size) {}

    net::file file_;
    std::uint64_t size_;
    std::uint64_t position_ = 0;
    std::vector<std::byte> record_;
};

/// Records in memory. Each one is freed after it has been read.
class memory_records final : public record_source {
public:
    void add(std::vector<std::byte> record) { records_.push_back(std::move(record)); }

    [[nodiscard]] net::task<std::span<const std::byte>> next() override;

private:
    std::deque<std::vector<std::byte>> records_;
    std::vector<std::byte> record_;
};

class record_writer {
public:
    /// Creates a file, or truncates an existing one to its first `kept_bytes`.
    [[nodiscard]] static net::task<record_writer>
    create(std::string path, codec::compression algorithm = codec::compression::none,
           std::uint64_t kept_bytes = 0);

    [[nodiscard]] std::uint64_t size() const noexcept { return size_; }

    /// Appends a record with its header. The bytes must live until the task ends.
    [[nodiscard]] net::task<> add(std::span<const std::byte> record);

    /// Makes the file durable under the name `path`, and closes it.
    [[nodiscard]] net::task<> commit(std::string path);

private:
    record_writer(net::file to, codec::compression algorithm, std::uint64_t size) noexcept
        : file_(std::move(to)), algorithm_(algorithm), size_(size), synced_(size) {}

    net::file file_;
    codec::compression algorithm_;
    std::uint64_t size_;
    std::uint64_t synced_;
};

} // namespace phoenix::replication::raft
