// Options for forgetting removed data and former incarnations.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication {

struct forgetting_options {
    /// If false, this node neither forgets nor folds anything. It still lets the other nodes do so.
    bool is_enabled = true;

    /// Minimum time between two collections of removed objects.
    net::nanoseconds interval = std::chrono::seconds(1);

    /// Time between two searches of existing objects for records of removed data. A search also runs after
    /// counters were folded. Each search checks only the objects that have changed since the previous search.
    net::nanoseconds search_interval = std::chrono::seconds(60);

    /// A search copies the states that it finds, and pauses when the copies reach this size, in bytes.
    std::size_t copies_bytes_max = 4UL * 1024 * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
