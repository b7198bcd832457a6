// A user's struct, for the benchmarks of pauses and of single operations.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

namespace phoenix::bench {

/// 20 members, which take about 130 bytes.
struct quote {
    static constexpr bool is_memberwise = true;
    std::int64_t sequence = 0, id = 0, opened = 0, updated = 0;
    std::int64_t volume = 0, bid_size = 0, ask_size = 0, trades = 0;
    double bid = 0, ask = 0, last = 0, high = 0, low = 0, close = 0;
    std::int32_t lot = 0, tick = 0, venue = 0;
    bool is_open = false;
    std::string symbol, name;

    [[nodiscard]] static quote of(std::int64_t number) {
        const std::int64_t time = 1'700'000'000'000'000 + number;
        const double price = 100 + static_cast<double>(number) / 7;
        return {number,       number * 7919, time,          time + 500'000'000,
                number * 131, 300,           500,           9000,
                price,        price * 1.01,  price * 1.003, price * 1.1,
                price * 0.9,  price * 0.97,  100,           5,
                12,           true,          "TEA",         "Tea and Biscuits Limited"};
    }

    /// Changes one member. The first call fills all of them.
    void touch(std::int64_t number) {
        if (is_open) {
            sequence = number;
        } else {
            *this = of(number);
        }
    }

    bool operator==(const quote&) const = default;
};

[[nodiscard]] inline std::string key_of(std::size_t index) {
    return "key:" + std::to_string(1'000'000 + index);
}

} // namespace phoenix::bench
