// The steps in which the warehouse writes its data. Each generation of keys goes through all of them.
#pragma once

#include <cstdint>
#include <string>

namespace warehouse {

enum class step : std::uint8_t {
    fill,     ///< creates the keys; two nodes do so concurrently
    change,   ///< removes parts and keys, and sets deadlines
    write_on, ///< builds on the values, after a recording was opened
};

struct turn {
    /// The prefix of the keys.
    std::string generation;
    step kind = step::fill;
    /// A positive number that the values contain, so that each write leaves a trace.
    int number = 1;

    [[nodiscard]] std::string word() const { return "word" + std::to_string(number); }
};

/// The cluster time of all deadlines, in the year 2096.
inline constexpr std::uint64_t far_deadline = 4'000'000'000'000'123;

} // namespace warehouse
