// The delivered operations that peers may still need, in the order of their delivery.
#pragma once

#include <phoenix/replication/causal.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <vector>

namespace phoenix::replication::causal::detail {

class delivery_log {
public:
    explicit delivery_log(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    /// Appends an operation, and returns the number of operations that were evicted to stay within the capacity.
    std::size_t append(operation delivered);

    /// Removes operations from the front for as long as they are stable.
    void trim(const crdt::version_vector& stable) noexcept;

    /// Returns null if the operation is not in the log. Valid until the log changes.
    [[nodiscard]] const operation* find(const crdt::dot& id) const noexcept;

    /// Returns the next operations for a peer that has `theirs`, in an order in which it can deliver them. They take at
    /// most `bytes_max` on the wire. `ours` lists all operations that this node has. The result is empty if the peer
    /// lacks nothing, or if it needs the state. Valid until the log changes.
    [[nodiscard]] std::vector<const operation*>
    next_for(crdt::version_vector theirs, const crdt::version_vector& ours, std::size_t bytes_max) const;

    [[nodiscard]] buffer_usage usage() const noexcept { return {operations_.size(), bytes_}; }

private:
    void pop_front() noexcept;

    const std::size_t bytes_max_;
    /// Operations that arrived as part of a state are missing, so the numbers of an origin can have gaps.
    std::deque<operation> operations_;
    /// The position of each operation, counted from the first one that was ever appended.
    std::map<crdt::dot, std::uint64_t> positions_;
    std::uint64_t front_position_ = 0;
    /// At most `bytes_max_`.
    std::size_t bytes_ = 0;
};

} // namespace phoenix::replication::causal::detail
