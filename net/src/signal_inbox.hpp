// Counts of the signals that have arrived but were not consumed yet.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace phoenix::net::detail {

/// A signal ends all calls of until_signal() that wait for it. If no call waits, the signal is kept for the next call.
class signal_inbox {
public:
    /// Linux has the signals 1 to 64.
    static constexpr std::size_t kinds = 65;

    /// Safe on any thread and in a signal handler.
    void add(int signal) noexcept { arrived_[index_of(signal)].fetch_add(1); }

    [[nodiscard]] std::uint32_t count_taken(int signal) const noexcept {
        return taken_[index_of(signal)].load();
    }

    /// Consumes all signals of this kind that have arrived. `known` is the value of count_taken() when the wait began.
    /// Returns false if the total number of arrivals is still `known`.
    [[nodiscard]] bool take(int signal, std::uint32_t known) noexcept {
        const std::uint32_t arrived = arrived_[index_of(signal)].load();
        if (arrived == known) {
            return false;
        }
        taken_[index_of(signal)].store(arrived);
        return true;
    }

private:
    [[nodiscard]] static std::size_t index_of(int signal) noexcept {
        return static_cast<std::size_t>(signal) % kinds;
    }

    std::array<std::atomic<std::uint32_t>, kinds> arrived_{};
    std::array<std::atomic<std::uint32_t>, kinds> taken_{};
};

} // namespace phoenix::net::detail
