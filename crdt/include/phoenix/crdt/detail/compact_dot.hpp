// An 8-byte form of a dot, the identifier of a write (replica.hpp). A full dot takes 24 bytes; the compact form stores
// the replica's slot in place of the replica id.
//
// A slot is a replica's number in one state's causal context. A dot that moves to another state must be translated.
#pragma once

#include <compare>
#include <cstdint>

namespace phoenix::crdt::detail {

using replica_slot = std::uint16_t;

/// Limits per state: the number of replicas, and the number of dots of each replica.
inline constexpr std::size_t max_replicas = 0xffff;
inline constexpr std::uint64_t max_counter = (std::uint64_t(1) << 47) - 1;
inline constexpr replica_slot no_slot = 0xffff;

class compact_dot {
public:
    compact_dot() = default;

    compact_dot(replica_slot slot, std::uint64_t counter) noexcept
        : word_(std::uint64_t(slot) << 47 | counter) {}

    [[nodiscard]] replica_slot slot() const noexcept { return static_cast<replica_slot>(word_ >> 47); }

    [[nodiscard]] std::uint64_t counter() const noexcept { return word_ & max_counter; }

    /// The dot as a 63-bit integer, which sorts by slot and then by counter.
    [[nodiscard]] std::uint64_t word() const noexcept { return word_; }

    [[nodiscard]] static compact_dot from_word(std::uint64_t word) noexcept {
        compact_dot made;
        made.word_ = word;
        return made;
    }

    friend auto operator<=>(const compact_dot&, const compact_dot&) = default;

private:
    std::uint64_t word_;
};

/// Counters from here on take more than one byte.
inline constexpr std::uint64_t long_counter_min = 128;

/// Returns the number that a store writes for a counter, given the `highest` one of its replica in the context. Counters
/// rise across a shard, and most live dots are the latest of their writers. These are written as 0, if that is shorter.
[[nodiscard]] constexpr std::uint64_t written_counter(std::uint64_t counter, std::uint64_t highest) noexcept {
    return counter == highest && counter >= long_counter_min ? 0 : counter;
}

/// Reverses written_counter(). Returns 0, which is no counter, for a number that it never returns.
[[nodiscard]] constexpr std::uint64_t read_counter(std::uint64_t written, std::uint64_t highest) noexcept {
    const std::uint64_t counter = written == 0 ? highest : written;
    return written_counter(counter, highest) == written ? counter : 0;
}

} // namespace phoenix::crdt::detail
