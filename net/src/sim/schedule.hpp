// The future events of a simulated world.
#pragma once

#include <phoenix/net/detail/deferred_call.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

namespace phoenix::net::sim {

/// Events ordered by time. The seed determines the order of simultaneous ones.
class schedule {
public:
    explicit schedule(std::uint64_t seed) noexcept : ties_(seed) {}

    [[nodiscard]] bool empty() const noexcept { return events_.empty(); }

    /// Time of the next event. Precondition: not empty.
    [[nodiscard]] monotonic_time next() const noexcept { return events_.front().when; }

    template <class F>
    void add(monotonic_time when, F what) {
        const std::size_t position = free_index();
        calls_[position].emplace(detail::make_deferrable(std::move(what)));
        push({when, ties_.next(), added_++, position});
    }

    /// Removes the next event and runs it. Precondition: not empty.
    void run_next();

private:
    struct event {
        monotonic_time when;
        std::uint64_t tie;
        std::uint64_t number;
        /// Index in `calls_`.
        std::size_t position;
    };

    [[nodiscard]] static bool is_later(const event& a, const event& b) noexcept;

    [[nodiscard]] std::size_t free_index();
    void push(const event& added);

    std::vector<event> events_;
    /// The functions of the events. They never move; the heap `events_` holds only their indices.
    std::deque<detail::deferred_call> calls_;
    std::vector<std::size_t> free_indices_;
    random_source ties_;
    std::uint64_t added_ = 0;
};

} // namespace phoenix::net::sim
