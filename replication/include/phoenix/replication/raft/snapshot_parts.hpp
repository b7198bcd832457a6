// A point-in-time view of a state. The view is written part by part, and the state can keep changing meanwhile.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>

#include <cstddef>
#include <string>

namespace phoenix::replication::raft {

/// A good size for one part, in bytes. Other work on the loop waits while a part is written or restored.
inline constexpr std::size_t snapshot_part_bytes = 60UL * 1024;

class snapshot_parts {
public:
    snapshot_parts() = default;
    snapshot_parts(const snapshot_parts&) = delete;
    snapshot_parts& operator=(const snapshot_parts&) = delete;
    virtual ~snapshot_parts() = default;

    /// Writes the next part to `out`, which is empty. Writes nothing after the last part. Equal states must produce
    /// identical sequences of parts.
    virtual void write_next(crdt::byte_writer& out) = 0;

    /// Describes the values in the parts (detail/shape.hpp), or is empty. A release with an incompatible shape is
    /// refused. Members with different shapes do not compare their states.
    [[nodiscard]] virtual std::string shape() const { return {}; }
};

} // namespace phoenix::replication::raft
