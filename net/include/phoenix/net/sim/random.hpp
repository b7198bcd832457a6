// Pseudo-random numbers for simulations: the same seed gives the same numbers on every machine.
#pragma once

#include <phoenix/net/detail/xoshiro.hpp>

#include <cstdint>
#include <string_view>

namespace phoenix::net::sim {

/// A xoshiro256 generator, seeded by splitmix64.
class random_source {
public:
    explicit random_source(std::uint64_t seed) noexcept : generator_(words_of(seed)) {}

    /// Creates a separate stream for each name: drawing numbers from one stream does not affect the others.
    random_source(std::uint64_t seed, std::string_view name) noexcept : random_source(mix(seed, name)) {}

    [[nodiscard]] std::uint64_t next() noexcept { return generator_.next(); }

    /// Returns a number from 0 to `bound - 1`. Precondition: `bound > 0`.
    [[nodiscard]] std::uint64_t below(std::uint64_t bound) noexcept {
        __extension__ using wide = unsigned __int128;
        return static_cast<std::uint64_t>((static_cast<wide>(next()) * bound) >> 64);
    }

    /// Returns a number from `low` to `high`, both included.
    [[nodiscard]] std::uint64_t between(std::uint64_t low, std::uint64_t high) noexcept {
        return low + (high - low == ~std::uint64_t(0) ? next() : below(high - low + 1));
    }

    /// Returns true with this probability, in millionths.
    [[nodiscard]] bool chance(std::uint32_t millionths) noexcept { return below(1'000'000) < millionths; }

    /// Returns a hash in which every bit of `value` affects every bit of the result.
    [[nodiscard]] static std::uint64_t mix(std::uint64_t value) noexcept {
        value = (value ^ (value >> 30)) * 0xbf58'476d'1ce4'e5b9U;
        value = (value ^ (value >> 27)) * 0x94d0'49bb'1331'11ebU;
        return value ^ (value >> 31);
    }

    [[nodiscard]] static std::uint64_t mix(std::uint64_t seed, std::string_view name) noexcept {
        for (const char each : name) {
            seed = mix(seed + static_cast<unsigned char>(each) + 1);
        }
        return seed;
    }

private:
    [[nodiscard]] static net::detail::xoshiro256::state words_of(std::uint64_t seed) noexcept {
        net::detail::xoshiro256::state words;
        for (std::uint64_t& word : words) {
            word = mix(seed += 0x9e37'79b9'7f4a'7c15U);
        }
        return words;
    }

    net::detail::xoshiro256 generator_;
};

} // namespace phoenix::net::sim
