// Options for the garbage collection of removed data and former incarnations.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

/// The reaction to absent members that pin too much memory.
enum class absence_policy : std::uint8_t {
    /// A majority goes on without them. If only they have seen the renewal of a deadline, the object expires anyway.
    exclude,
    /// Local changes throw errc::members_absent until the members return or are removed. No renewal is lost.
    refuse_writes,
};

struct gc_options {
    /// If false, this node neither forgets nor folds anything. It still lets the other nodes do so.
    bool is_enabled = true;

    /// Minimum time between two collections of removed objects.
    net::nanoseconds interval = std::chrono::seconds(1);

    /// Time between two searches of existing objects for records of removed data. A search also runs after
    /// counters were folded. Each search checks only the objects that have changed since the previous search.
    net::nanoseconds search_interval = std::chrono::seconds(60);

    /// A search copies the states that it finds, and pauses when the copies reach this size, in bytes.
    std::size_t copies_bytes_max = 4UL * 1024 * 1024;
    /// Bound on the expired and removed data that absent members may keep in memory, in bytes. 0 stands for a quarter
    /// of node_options::memory_max or, without that limit, for the size of the live data, but at least 64 MiB.
    std::size_t pinned_bytes_max = 0;
    /// The reaction above that bound. Use the same policy on all nodes.
    absence_policy on_absence = absence_policy::exclude;
    /// A shorter absence, such as a restart, causes no reaction unless the memory is nearly full.
    net::nanoseconds absence_min = std::chrono::seconds(5);

    /// The number of this node's former incarnations that keep their own entries in the version vector; at least 1.
    /// Above twice as many, the older ones are retired. Copied directories and causal tokens from their time are then refused by
    /// the running cluster (docs/reference/guarantees.md).
    std::size_t incarnations_kept = 64;

    /// Up to 256 incarnations also keep their entries for this long after their end, so that a crash loop does not
    /// outdate recent copies and tokens.
    net::nanoseconds incarnation_retention = std::chrono::days(30);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
