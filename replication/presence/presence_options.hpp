// Options of presence (docs/guides/presence.md).
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication {

struct presence_options {
    /// Entries are hidden while no member has heard from their owner for this long: 100 ms to 1 h, and the same on all
    /// nodes. Outages of less than three fifths of this time hide nothing.
    net::nanoseconds timeout = std::chrono::seconds(5);

    /// Memory limit for the entries of this node. An entry takes the size of its room and value, plus 320 bytes.
    std::size_t own_bytes_max = 16UL * 1024 * 1024;

    /// Memory limit for the entries of all other nodes. If the entries of a node do not fit, none of them are shown.
    std::size_t others_bytes_max = 256UL * 1024 * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
