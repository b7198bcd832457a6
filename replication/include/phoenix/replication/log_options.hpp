// Options of the write-ahead log that the Raft groups of a node share.
#pragma once

#include <phoenix/replication/journal_options.hpp>

#include <cstdint>
#include <string_view>

namespace phoenix::replication::raft {

/// The component name in the log messages of Raft groups.
inline constexpr std::string_view raft_component = "replication.raft";

struct log_options {
    /// The backlog limit can be high, since entries that are waiting for the disk are in memory anyway.
    journal_options journal = {.backlog_bytes_max = 1024UL * 1024 * 1024};

    /// The log is shortened by a checkpoint whenever it has grown by this many bytes.
    std::uint64_t checkpoint_after_bytes = 64UL * 1024 * 1024;
};

} // namespace phoenix::replication::raft
