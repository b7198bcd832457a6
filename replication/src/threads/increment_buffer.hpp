// Sums of increments, which any thread adds and the node's thread takes. Neither side ever waits for the other.
//
// The buffer has stripes, each with a flag that its present user holds. A thread that finds its stripe in use goes on
// to the next one. The node marks such a stripe as wanted, which keeps further threads out, and takes it later.
//
// Each sum has a position in the queue of calls and writes: after its thread's earlier jobs, and before the later ones.
// Increments are combined only if they have the same position.
#pragma once

#include <phoenix/crdt/detail/hash_index.hpp>
#include <phoenix/replication/detail/job.hpp>
#include <phoenix/replication/view.hpp>

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {

class increment_buffer {
public:
    /// The sum of one thread's increments of one key, between two of its jobs.
    struct sum {
        std::string key;
        increment total;
        std::uint64_t thread;
        /// The number of jobs that must run first. The next job must wait for this sum.
        std::uint64_t position;
    };

    enum class status : std::uint8_t {
        added,
        added_first, ///< the stripe was empty, so the node may need a signal
        full,        ///< no stripe is free, the stripe has no room for the key, or the sum would overflow
        closed,
    };

    /// `keys_max` applies to each stripe.
    explicit increment_buffer(std::size_t keys_max) noexcept : keys_max_(keys_max) {}

    /// Thread-safe.
    [[nodiscard]] status add(std::string_view key, const increment& added);

    /// False if take() has returned all increments of the calling thread. Thread-safe.
    [[nodiscard]] bool may_have_own() const noexcept;

    /// Gives the later increments of the calling thread at least this position. Thread-safe.
    void advance(std::uint64_t position) noexcept;

    /// Refuses further increments. Thread-safe.
    void close() noexcept { is_closed_ = true; }

    // --- For the node's thread.

    [[nodiscard]] bool empty() const noexcept { return filled_.load() == 0 && wanted_ == 0; }

    /// Begins a round, and returns the sums of all stripes that are not in use.
    [[nodiscard]] std::vector<sum> take();

    /// The number of the last round.
    [[nodiscard]] std::uint64_t round() const noexcept { return round_; }

    /// True if take() has returned everything that was added before this round. For a round after close(), that is all.
    [[nodiscard]] bool is_complete(std::uint64_t round) const noexcept;

private:
    struct alignas(false_sharing_bytes) stripe {
        std::atomic<bool> is_in_use{false};
        /// The round that first failed to take the stripe; 0 if none has.
        std::atomic<std::uint64_t> wanted_since{0};
        std::vector<sum> sums;
        crdt::detail::hash_index<std::uint32_t> by_key;
        /// The number of sums in the last round, as an estimate for the next.
        std::size_t expected = 0;

        // These two describe the threads whose first choice is this stripe. They only grow, so threads can share them.
        /// The position of their next sums.
        std::atomic<std::uint64_t> position{0};
        /// A bit mask of the stripes that they have ever used.
        std::atomic<std::uint64_t> visited{0};
    };

    [[nodiscard]] status add_to(std::size_t index, std::string_view key, const increment& added,
                                std::uint64_t thread);

    const std::size_t keys_max_;
    std::atomic<bool> is_closed_{false};
    std::array<stripe, 64> stripes_;
    /// Bit masks of the stripes that have sums, and of those that are wanted.
    std::atomic<std::uint64_t> filled_{0};
    std::uint64_t wanted_ = 0;
    std::uint64_t round_ = 0;
};

} // namespace phoenix::replication::detail
