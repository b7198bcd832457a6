// The message with which nodes compare their clocks.
//
//   const frame probe = encode(clock_readings{.asks = 1});
//   const frame answer = encode(clock_readings{.answers = 1, .rows = {{.node = 7, .time_us = now}}});
#pragma once

#include <phoenix/codec/detail/message.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::codec {

/// The evidence for a node's time, from the weakest to the strongest.
enum class clock_standing : std::uint16_t {
    provisional, ///< none, apart from the node's own clock
    founded,  ///< chosen by nodes that may be only a small part of the cluster, for example by a single node
    borrowed, ///< taken from running nodes, without a second opinion
    agreed,   ///< confirmed by a majority of the members, or compared by all of them
};

/// The time of one node at the moment at which the message is sent.
struct clock_reading {
    static constexpr std::uint64_t time_us_max = std::uint64_t{1} << 60;

    std::uint64_t node = 0;
    /// The node's cluster time, in microseconds since 1970. While that is provisional, the node's own clock.
    std::uint64_t time_us = 0;
    /// The node's wall clock plus the offset from its disk; 0 without an offset, or if the time is bootstrapped or
    /// agreed.
    std::uint64_t restored_us = 0;
    /// The maximum error of both times.
    std::uint32_t error_us = 0;
    /// The number of links between the node and the sender.
    std::uint16_t hops = 0;
    clock_standing standing = clock_standing::provisional;

    friend bool operator==(const clock_reading&, const clock_reading&) = default;
};

struct clock_readings {
    static constexpr frame_kind kind = frame_kind::clock_readings;

    /// Returns the number of rows that fit into a frame of this size, which is at least 1 KiB.
    [[nodiscard]] static constexpr std::size_t rows_max(std::size_t frame_bytes) noexcept {
        return (frame_bytes - 128) / sizeof(clock_reading);
    }

    /// The number of a probe, and of the probe that this message answers; 0 for none.
    std::uint64_t asks = 0;
    std::uint64_t answers = 0;
    /// Sorted by node, without duplicates.
    std::vector<clock_reading> rows = {};

    [[nodiscard]] static clock_readings read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const clock_readings&, const clock_readings&) = default;
};

[[nodiscard]] frame encode(const clock_readings& message, const limits& bounds = {});

} // namespace phoenix::codec
