// Options of a journal.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

struct journal_options {
    /// Full size of a segment file, in bytes; at least 4 KiB. A larger record gets a segment of its own.
    std::uint64_t segment_bytes = 16UL * 1024 * 1024;

    /// Interval at which records are synced if no caller is waiting for them.
    net::nanoseconds sync_interval = std::chrono::seconds(1);

    /// Maximum size of the unwritten records, in bytes. If a full or slow disk makes the backlog exceed this, the
    /// journal is interrupted (journal.hpp).
    std::size_t backlog_bytes_max = 64UL * 1024 * 1024;

    /// Size of the first segments, in bytes; at least 4 KiB. As they fill, later ones double up to `segment_bytes`.
    std::uint64_t first_segment_bytes = 512UL * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
