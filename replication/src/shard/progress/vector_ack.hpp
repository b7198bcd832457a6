// Tracks which part of this node's version vector was sent to one peer.
// Each change is sent once, or the whole vector after a sudden rush of changes. In addition, the whole vector is
// repeated page by page. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/limits.hpp>

#include "shard/progress/tracked_vector.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::replication {

/// Number of vector entries after which a page of an ack ends.
inline constexpr std::size_t page_entries = 1024;

/// Returns how many vector entries or identities are guaranteed to fit into one frame.
[[nodiscard]] constexpr std::size_t entries_per_frame(const codec::limits& limits) noexcept {
    return std::min<std::size_t>({limits.vector_entries_max, limits.peers_max, limits.frame_bytes_max / 48});
}

class vector_ack {
public:
    /// Returns the entries that were not sent yet, sorted, and records them as sent.
    [[nodiscard]] std::vector<codec::vector_entry> take_unreported(const tracked_vector& joined);

    /// Like the overload above, for the sorted `origins` only. May repeat an entry that the other overload has taken.
    [[nodiscard]] std::vector<codec::vector_entry> take_unreported(const tracked_vector& joined,
                                                                   std::span<const crdt::replica_id> origins);

    /// Adds the next page of the whole vector to `unreported`, which stays sorted.
    void add_page(const tracked_vector& joined, std::vector<codec::vector_entry>& unreported);

    /// True if everything was sent.
    [[nodiscard]] bool is_complete(const tracked_vector& joined) const {
        return !has_unreported(joined, [](const crdt::replica_id&) { return true; });
    }

    /// True if an entry was not sent yet, and `counts(origin)` returns true for it.
    template <class Predicate>
    [[nodiscard]] bool has_unreported(const tracked_vector& joined, Predicate counts) const {
        bool has_any = false;
        joined.visit_changes(sent_revision_, [&](const crdt::replica_id& origin, std::uint64_t number) {
            has_any = has_any || (is_unreported(origin, number) && counts(origin));
        });
        return has_any;
    }

private:
    [[nodiscard]] bool is_unreported(const crdt::replica_id& origin, std::uint64_t number) const noexcept {
        return number > sent_.at(origin) && number != batch_vector::retired;
    }

    /// The peer was sent this revision of the vector, and the entries in `sent_`. These are usually few: a whole copy
    /// would grow with each restart of any node, on each link of each shard.
    std::uint64_t sent_revision_ = 0;
    batch_vector sent_;
    /// The last origin of the previous page.
    crdt::replica_id page_end_;
};

} // namespace phoenix::replication
