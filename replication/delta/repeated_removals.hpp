// Repeats the removals of a node that returns after it was removed from the members.
//
// A removal can reach the other nodes before the addition that it removes. If the only node with that addition is then
// removed from the members, the others forget the removal, and the addition would come back with that node. The node
// therefore sends all removal records of the objects that its peers may lack, in new batches of its own.
// Not thread-safe.
#pragma once

#include <phoenix/replication/delta/delta_context.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>

namespace phoenix::replication {

class repeated_removals {
public:
    explicit repeated_removals(delta_context& with) noexcept : with_(with) {}

    /// Must be called when the member list has changed.
    void members_changed() noexcept;

    /// True if the node has peers, and has not made all removals pending yet.
    [[nodiscard]] bool is_due() const noexcept { return next_ != no_place && !with_.reports.links().empty(); }

    /// Makes the removals of some more objects pending. Does nothing until all linked peers have reported their vectors,
    /// and one of them is open. Returns true if it should be called again without waiting for an event.
    bool repeat_some();

private:
    /// Returns the number of the last change that all open peers have.
    [[nodiscard]] std::optional<std::uint64_t> last_shared_change() const;

    delta_context& with_;
    /// The last seen value of codec::member::listing in the row of this node.
    std::uint64_t listing_ = 0;
    /// The search continues at the place `next_`, with the objects that have changed after change number `since_`.
    std::size_t next_ = no_place;
    std::optional<std::uint64_t> since_;
};

} // namespace phoenix::replication
