// Limits of the tracing of writes (docs/guides/tracing.md).
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication {

struct trace_options {
    /// Maximum number of writes, local and remote, that a node traces at a time; at most 1,000,000. The value 0 turns
    /// tracing off: the node reports no events, and peers send it no contexts.
    std::size_t writes_max = 1024;

    /// Maximum duration of a span; 1 ms to 24 h. A context is kept this long for members that lack its batch.
    net::nanoseconds timeout = std::chrono::seconds(60);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
