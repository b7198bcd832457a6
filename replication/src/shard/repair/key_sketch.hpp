// Finds the objects that differ between two stores. Needs only a few hundred bytes, instead of a list of all objects.
//
//   key_sketch ours;                                 // likewise `theirs` on another node
//   ours.add(key_hash, value_hash);                  // for each object
//   ours -= theirs;
//   if (const auto differing = ours.decode()) {      // up to 20 differences
//       for (const auto& each : *differing) { ... each.key_hash ... }
//   }
//
// A sketch consists of the power sums `S_k = sum(value_hash * key_hash^k)`, for `k` from 0 to 40, modulo 2^61 - 1.
// Equal objects cancel out when one sketch is subtracted from another. Prony's method finds the key hashes of the
// differing objects: the remaining sums satisfy a linear recurrence, and the key hashes are the roots of its
// polynomial. The last sum shows whether there are too many differences. This check misses an overflow with a
// probability of about 2^-61.
//
// Sources: Y. Dodis, R. Ostrovsky, L. Reyzin, A. Smith, Fuzzy Extractors (2008), for power sums as set sketches; M. O.
// Rabin, Probabilistic Algorithms in Finite Fields (1980), for finding the roots.
#pragma once

#include "shard/repair/field_element.hpp"

#include <array>
#include <cstddef>
#include <optional>
#include <vector>

namespace phoenix::replication {

class key_sketch {
public:
    /// Maximum number of differences that can be found.
    static constexpr std::size_t capacity = 20;
    static constexpr std::size_t sum_count = 2 * capacity + 1;
    using power_sums = std::array<field_element, sum_count>;

    struct difference {
        field_element key_hash;
        /// The value hash in this sketch minus the value hash in the sketch that was subtracted. A missing object has
        /// value hash 0.
        field_element value_hash;

        friend bool operator==(const difference&, const difference&) = default;
    };

    key_sketch() = default;

    explicit key_sketch(const power_sums& sums) noexcept : sums_(sums) {}

    /// Adds `value_hash` to the value hash of an object. Precondition: `key_hash` is not 0.
    void add(field_element key_hash, field_element value_hash) noexcept;

    key_sketch& operator+=(const key_sketch& other) noexcept;
    key_sketch& operator-=(const key_sketch& other) noexcept;

    /// Returns the objects whose value hash is not 0, sorted by key hash. Uses only the first `sums` power sums.
    /// Returns nothing if there are more than `(sums - 1) / 2` such objects.
    [[nodiscard]] std::optional<std::vector<difference>> decode(std::size_t sums = sum_count) const;

    [[nodiscard]] const power_sums& sums() const noexcept { return sums_; }

    friend bool operator==(const key_sketch&, const key_sketch&) = default;

private:
    power_sums sums_{};
};

} // namespace phoenix::replication
