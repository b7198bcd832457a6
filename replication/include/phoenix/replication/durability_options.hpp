// Options of a node that keeps its objects on disk.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/replication/journal_options.hpp>

#include <cstdint>

namespace phoenix::replication {

struct durability_options {
    /// A snapshot is written when the journal has grown by this size or by the size of the last snapshot, whichever is
    /// larger. Both sizes are without compression. With keyspaces, the snapshots of all shards count together, and
    /// this size is scaled by the share of the shards that the node holds, down to an eighth.
    std::uint64_t snapshot_after_bytes = 64UL * 1024 * 1024;

    journal_options journal = {};

    /// The algorithm for new snapshots. Every build can read zlib. The others take less time, but only a build that has
    /// them can open the directory.
    codec::compression snapshot_compression = codec::compression::zlib;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
