// A snapshot as a stream of records. Files and the wire protocol use the same records.
//
//   snapshot_encoder records(point, state.snapshot());     // a record_source
//   snapshot_decoder decoder;
//   if (const auto part = decoder.take(record)) { state.restore(*part, is_first); }
//
// The first record holds the position in the log, and the last one a hash of the state. Each part of the state takes
// one or more records of at most 64 KiB. All members produce identical records for the same entry, so another member
// can resume an interrupted transfer. The state begins with the index and the time of its last entry, as varints.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include "raft/consensus/entry_log.hpp"
#include "raft/log/record_file.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

/// Returns the first record of a snapshot. The other records do not depend on it.
[[nodiscard]] std::vector<std::byte> first_snapshot_record(const snapshot_point& point);

class snapshot_encoder final : public record_source {
public:
    snapshot_encoder(snapshot_point point, std::unique_ptr<snapshot_parts> state) noexcept
        : point_(std::move(point)), state_(std::move(state)) {}

    [[nodiscard]] const snapshot_point& point() const noexcept { return point_; }

    /// The hash of the state, once all records have been returned.
    [[nodiscard]] std::uint64_t hash() const noexcept { return hash_; }

    [[nodiscard]] net::task<std::span<const std::byte>> next() override;

private:
    [[nodiscard]] std::vector<std::byte> next_of_state();

    snapshot_point point_;
    /// Null after the last record.
    std::unique_ptr<snapshot_parts> state_;
    crdt::byte_writer part_;
    /// The number of bytes of `part_` that next() has returned so far.
    std::size_t part_done_ = 0;
    std::uint64_t number_ = 0;
    std::uint64_t hash_ = 0;
    std::vector<std::byte> record_;
};

class snapshot_decoder {
public:
    /// Adds the next record. If it completes a part of the state, returns that part, which is valid until the next
    /// call. Throws errc::unreadable_data or crdt::decode_error if the record is missing, damaged or out of order, or
    /// if the state has the wrong hash.
    std::optional<std::span<const std::byte>> take(std::span<const std::byte> bytes);

    /// True after the last record.
    [[nodiscard]] bool is_complete() const noexcept { return is_complete_; }

    /// Precondition: a record was taken.
    [[nodiscard]] const snapshot_point& point() const noexcept { return point_; }

private:
    snapshot_point point_;
    std::vector<std::byte> part_;
    bool has_whole_part_ = false;
    std::uint64_t number_ = 0;
    std::uint64_t hash_ = 0;
    bool is_complete_ = false;
};

/// Reads a whole snapshot file, and returns its position in the log. Throws like snapshot_decoder::take(), and the
/// errors of net::file.
[[nodiscard]] net::task<snapshot_point> verify_snapshot(std::string path);

} // namespace phoenix::replication::raft
