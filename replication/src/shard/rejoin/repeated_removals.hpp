// Sends a node's removals again when the node returns after it was excluded, or taken off the member list.
//
// A removal can reach the other nodes before the matching addition. Suppose that the only node with that addition is
// then taken off the member list. The others forget the removal, and the added data would reappear when the node
// returns. So for each object that its peers may lack, the node sends all removal records again, in new batches of its
// own. If a node with data on disk was ever taken off the list, it also does this after each restart. Not thread-safe.
#pragma once

#include "shard/delta/delta_context.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>

namespace phoenix::replication {

class repeated_removals {
public:
    explicit repeated_removals(delta_context& context) noexcept : context_(context) {}

    /// Must be called when the member list has changed.
    void members_changed() noexcept;

    /// True if the node has peers, and some removals have not been queued for sending yet.
    [[nodiscard]] bool is_due() const noexcept { return next_ != no_index && !context_.acks.links().empty(); }

    /// Must be called in each tick before batches are sent, since it notes which changes the peers lack. Unless
    /// `must_wait` is true, queues the removals of some more objects. Returns true if another tick is needed at once.
    bool serve(bool must_wait);

private:
    /// Lowers `since_` to the last change that all peers have. Returns true if all peers have reported their vectors.
    bool note_peers();
    /// Returns the size of the object's removals in bytes.
    std::size_t repeat(std::size_t index);

    delta_context& context_;
    /// The last seen sum of codec::member::listing and `exclusion` in this node's row of the member list.
    std::uint64_t absences_ = 0;
    /// The search continues at the index `next_`, with the objects that have changed after change number `since_`.
    std::size_t next_ = no_index;
    std::optional<std::uint64_t> since_;
};

} // namespace phoenix::replication
