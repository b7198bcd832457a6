// Published messages. They travel in *packets*, each from one publishing process to one subscribing process.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::codec {

struct publication_head {
    identity origin = {};
    identity target = {};
    /// The origin numbers its packets, for all targets together. Above `previous`.
    std::uint64_t number = 1;
    /// The number of the preceding packet for this target; 0 if unknown.
    std::uint64_t previous = 0;
    /// The last batch of the origin that the target should join before it delivers the packet.
    std::uint64_t after_batch = 0;
    /// The version of the target's subscriptions that the origin knows.
    std::uint64_t known_version = 0;
    /// The number of nodes that have relayed the packet.
    std::uint8_t hops = 0;
    /// The position of this piece in the packet, and the size of the packet, in bytes.
    std::uint32_t offset = 0;
    std::uint32_t total = 0;
};

/// A piece of a packet.
struct publication {
    static constexpr frame_kind kind = frame_kind::publication;
    /// An upper bound for the size of the payload, apart from `bytes`.
    static constexpr std::size_t overhead_bytes = 192;
    static constexpr std::size_t packet_bytes_max = 17UL * 1024 * 1024;

    publication_head head = {};
    /// After read(), this is a view of the payload.
    std::span<const std::byte> bytes = {};

    [[nodiscard]] static publication read(std::span<const std::byte> payload, const limits& bounds);
};

[[nodiscard]] frame encode(const publication& message, const limits& bounds = {});

} // namespace phoenix::codec
