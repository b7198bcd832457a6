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

} // namespace phoenix::crdt::detail
