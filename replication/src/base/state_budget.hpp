// Bounds the memory of large encoded states, which a node keeps while clients receive them in parts.
//
//   if (!budget.admit(link, state, state->size())) { state.reset(); }      // the link waits
//   ...
//   if (budget.next() == link) { ... }                                     // it encodes the state again
//
// The states exceed the budget by at most one of them, so that every object can be sent. Not thread-safe.
#pragma once

#include <phoenix/replication/protocol.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <vector>

namespace phoenix::replication {

class state_budget {
public:
    explicit state_budget(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    /// Returns true if the link may keep the state, which then counts until its last owner releases it. Otherwise,
    /// queues the link. Small states, and those that count already, are always admitted.
    [[nodiscard]] bool admit(link_id link, const std::shared_ptr<const void>& state, std::size_t bytes);

    /// Returns the link that has waited longest, if there is room for its state.
    [[nodiscard]] std::optional<link_id> next() const noexcept;

    [[nodiscard]] bool is_queued(link_id link) const noexcept;
    void dequeue(link_id link) noexcept;

    /// Throws errc::limit_exceeded if links are queued, and a receiver of a state has been idle for too long.
    void check_progress(net::nanoseconds idle) const;

private:
    struct admitted_state {
        std::weak_ptr<const void> state;
        std::size_t bytes;
    };

    static constexpr std::size_t small_state_bytes = 16UL * 1024;
    static constexpr std::chrono::seconds idle_max{5};

    std::size_t bytes_max_;
    std::vector<admitted_state> admitted_;
    /// Oldest first, without duplicates.
    std::vector<link_id> queue_;
};

} // namespace phoenix::replication
