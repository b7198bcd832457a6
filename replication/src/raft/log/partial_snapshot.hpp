// A snapshot that arrives record by record.
//
// The records are kept in a file. That file gets the snapshot's name only once it is complete and intact, so half a
// snapshot is never mistaken for a whole one. After an interruption, only the missing records are sent.
#pragma once

#include <phoenix/net/task.hpp>

#include "raft/log/record_file.hpp"
#include "raft/log/snapshot_stream.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::raft {

class partial_snapshot {
public:
    /// Continues after the intact records in the file at `path`, which is created if it is missing. If `path` is
    /// empty, keeps the records in memory.
    [[nodiscard]] static net::task<partial_snapshot> open(std::string path, codec::compression algorithm);

    /// The total size of the records that have arrived, without compression.
    [[nodiscard]] std::uint64_t size() const noexcept { return size_; }

    [[nodiscard]] bool is_complete() const noexcept { return decoder_.is_complete(); }

    /// Precondition: size() > 0.
    [[nodiscard]] const snapshot_point& point() const noexcept { return decoder_.point(); }

    /// Adds the next record. Throws like snapshot_decoder::take(), and the errors of net::file.
    [[nodiscard]] net::task<> add(std::vector<std::byte> record);

    /// Makes the file durable under the name `path`, and returns its records. Precondition: is_complete().
    [[nodiscard]] net::task<std::unique_ptr<record_source>> commit(std::string path);

private:
    partial_snapshot() = default;

    /// Passes the intact records of an existing file to the decoder. Returns their size in the file.
    [[nodiscard]] net::task<std::uint64_t> read_back(std::string path);

    snapshot_decoder decoder_;
    std::uint64_t size_ = 0;
    std::optional<record_writer> file_;
    /// The records, if there is no file.
    memory_records records_;
};

} // namespace phoenix::replication::raft
