// Tracks which part of this node's version vector was sent to one peer.
// Each change is sent once. In addition, the whole vector is repeated page by page. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/identity.hpp>

#include "shard/progress/tracked_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::replication {

/// Number of vector entries after which a page of an ack ends.
inline constexpr std::size_t page_entries = 1024;

class vector_ack {
public:
    /// Returns the entries that were not sent yet, sorted, and records them as sent.
    [[nodiscard]] std::vector<codec::vector_entry> take_unreported(const tracked_vector& joined);

    /// Like the overload above, for the sorted `origins` only.
    [[nodiscard]] std::vector<codec::vector_entry> take_unreported(const tracked_vector& joined,
                                                                   std::span<const crdt::replica_id> origins);

    /// Adds the next page of the whole vector to `unreported`, which stays sorted.
    void add_page(const tracked_vector& joined, std::vector<codec::vector_entry>& unreported);

    /// True if everything was sent.
    [[nodiscard]] bool is_complete(const tracked_vector& joined) const noexcept {
        return sent_revision_ == joined.revision() || joined.entries().leq(sent_);
    }

private:
    void take(const crdt::replica_id& origin, std::uint64_t number,
              std::vector<codec::vector_entry>& unreported);

    batch_vector sent_;
    std::uint64_t sent_revision_ = 0;
    /// The last origin of the previous page.
    crdt::replica_id page_end_;
};

} // namespace phoenix::replication
