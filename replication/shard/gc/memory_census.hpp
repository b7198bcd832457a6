// Estimates how much memory the objects need for live data, and how much for data that waits to be forgotten.
//
//   memory_census census(context);
//   const net::monotonic_time due = census.serve(now);  // in each turn, for as long as the figures are needed
//   if (census.pinned_bytes() > limit) { ... }
//
// The size of an object is that of its encoding, plus the fixed size of its C++ type. Most passes over the objects
// encode only the expired ones. A full pass encodes all, and is made once in gc_options::search_interval.
// Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/shard/gc/gc_context.hpp>

#include <cstddef>
#include <optional>

namespace phoenix::replication {

class memory_census {
public:
    explicit memory_census(gc_context& context) noexcept : context_(context) {}

    /// Does a small part of the work. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Drops the figures.
    void reset() noexcept { state_ = {}; }

    /// Makes the next pass a full one.
    void request_full_pass() noexcept { state_.full_pass_due = {}; }

    /// The size of removed objects, of expired objects, and of the records of removals inside other objects.
    [[nodiscard]] std::size_t pinned_bytes() const noexcept;

    /// The size of all other data; nothing before the first full pass.
    [[nodiscard]] std::optional<std::size_t> live_bytes() const noexcept { return state_.live_bytes; }

private:
    struct pass {
        bool is_full = false;
        std::size_t index = 0;
        std::size_t expired_bytes = 0;
        std::size_t garbage_bytes = 0;
        std::size_t live_bytes = 0;
        net::nanoseconds duration{0};
    };

    struct state {
        std::size_t expired_bytes = 0;
        std::size_t garbage_bytes = 0;
        std::optional<std::size_t> live_bytes;
        bool is_counting = false;
        net::monotonic_time pass_due{};
        net::monotonic_time full_pass_due = net::no_deadline;
    };

    void count(const stored_object& object, std::uint64_t cluster_time);
    void end_pass(net::monotonic_time now);

    gc_context& context_;
    state state_;
    pass pass_;
};

} // namespace phoenix::replication
