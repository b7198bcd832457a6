// Five lattices for the tests of crdt::resettable.
#pragma once

#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/resettable.hpp>

#include "../guides/summaries.hpp"

#include <cstdint>
#include <string>
#include <tuple>
#include <type_traits>

namespace phoenix::crdt::testing {

using summaries::hyperloglog;
using summaries::top_ten;

/// Has an encoding of its own, and no optional members. A write can be covered by several others together.
struct bit_mask {
    std::uint64_t bits = 0;

    void join(const bit_mask& other) { bits |= other.bits; }

    [[nodiscard]] bool leq(const bit_mask& other) const { return (bits & ~other.bits) == 0; }

    friend bool operator==(const bit_mask&, const bit_mask&) = default;

    void write(byte_writer& out) const { out.write_varint(bits); }

    [[nodiscard]] static bit_mask read(byte_reader& in) { return {in.read_varint()}; }
};

using five_lattices = std::tuple<top_ten, hyperloglog, max_register<int>, grow_set<int>, bit_mask>;

/// Returns a small state. Those of different numbers often cover each other.
template <class Lattice>
[[nodiscard]] Lattice sample(std::uint64_t number) {
    const int small = static_cast<int>(number);
    if constexpr (std::is_same_v<Lattice, top_ten>) {
        return top_ten::of(std::to_string(number % 13), small);
    } else if constexpr (std::is_same_v<Lattice, hyperloglog>) {
        return {{{number % 3, small + 1}}};
    } else if constexpr (std::is_same_v<Lattice, bit_mask>) {
        return {std::uint64_t{3} << number % 60};
    } else if constexpr (std::is_same_v<Lattice, max_register<int>>) {
        return Lattice().set({}, small);
    } else {
        return Lattice().add({}, small);
    }
}

} // namespace phoenix::crdt::testing
