// Random values. Links compress with a history, so each message needs a new value.
//
//   random_values values(here.random());
//   const std::string value = values.next(4096);
//   values.fill(buffer);
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <string_view>

namespace phoenix::bench {

/// The generator splitmix64. Its state is one word, so each of thousands of connections can have its own.
class random_values {
public:
    explicit random_values(std::uint64_t seed) noexcept : state_(seed) {}

    void fill(std::span<std::byte> bytes) noexcept {
        for (; bytes.size() >= sizeof state_; bytes = bytes.subspan(sizeof state_)) {
            const std::uint64_t word = next_word();
            std::memcpy(bytes.data(), &word, sizeof word);
        }
        for (std::byte& each : bytes) {
            each = static_cast<std::byte>(next_word());
        }
    }

    [[nodiscard]] std::string next(std::size_t bytes) {
        std::string value(bytes, '\0');
        fill(std::as_writable_bytes(std::span(value)));
        return value;
    }

    /// Returns a number that is at least 0, and less than 1.
    [[nodiscard]] double next_fraction() noexcept { return static_cast<double>(next_word() >> 11) * 0x1p-53; }

    /// Returns compressible text: JSON records of 200 bytes with random fields, cut off after `bytes`.
    [[nodiscard]] std::string next_json(std::size_t bytes) {
        constexpr std::string_view record =
            R"({"id":1#####,"name":"????????","email":"???????@example.org","cart":[1###,2###],)"
            R"("total":1####,"currency":"EUR","country":"NO","active":true,)"
            R"("updated":"2026-12-1#T1#:00:00Z","note":"leave at the ????"})";
        static_assert(record.size() == 200);
        std::string value = next(bytes);
        for (std::size_t at = 0; at < bytes; ++at) {
            const char mark = record[at % record.size()];
            const auto random = static_cast<unsigned char>(value[at]);
            value[at] = static_cast<char>(mark == '#'   ? '0' + random % 10
                                          : mark == '?' ? 'a' + random % 26
                                                        : mark);
        }
        return value;
    }

private:
    [[nodiscard]] std::uint64_t next_word() noexcept {
        std::uint64_t word = (state_ += 0x9e37'79b9'7f4a'7c15U);
        word = (word ^ (word >> 30)) * 0xbf58'476d'1ce4'e5b9U;
        word = (word ^ (word >> 27)) * 0x94d0'49bb'1331'11ebU;
        return word ^ (word >> 31);
    }

    std::uint64_t state_;
};

} // namespace phoenix::bench
