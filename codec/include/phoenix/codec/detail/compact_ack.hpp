// The compact form of acks, in which each identity is spelled out only once on a connection.
//
//   ack_compactor compactor;                                       // one for each direction of a connection
//   const frame sent = compactor.compact(message, bounds);
//
//   ack_expander expander;
//   const ack restored = expander.expand(received.payload(), bounds);
//
// In a partial mesh, every node's version vector travels over every link, so acks outweigh small batches. An entry
// of a vector takes 24 bytes in an `ack`, and two to four bytes in a `compact_ack`. codec/schema/compressed.fbs
// specifies the format. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::codec {

/// Maximum number of identities that get a slot on one connection. Further ones are spelled out each time.
inline constexpr std::size_t ack_slots_max = 1024;

namespace detail {

class varint_reader;

/// An identity, and the times of the last row about it.
struct ack_slot {
    identity replica;
    std::uint64_t joined_us = 0;
    std::uint64_t stable_us = 0;
};

} // namespace detail

class ack_compactor {
public:
    /// Returns the `compact_ack` for an ack, or an empty frame if it has `empty_hops`. The peer must receive all results,
    /// in order. Throws errc::limit_exceeded if the frame is too large; the connection must then be closed.
    [[nodiscard]] frame compact(const ack& message, const limits& bounds);

    /// Returns the frame to send for an `ack` that this process has encoded: its compact form if that is worth the work,
    /// otherwise the ack itself.
    [[nodiscard]] frame compact_if_large(frame original, const limits& bounds);

private:
    void write_row(const peer_ack& row);
    /// Returns the identity's slot; null if it has none.
    detail::ack_slot* write_identity(const identity& replica);
    void write(std::uint64_t number);

    std::vector<detail::ack_slot> slots_;
    /// The indexes of `slots_`, in the order of their identities.
    std::vector<std::uint16_t> sorted_;
    /// The position in `sorted_` after the last identity. Vectors are ascending, so the next one is often there.
    std::size_t next_ = 0;
    /// Kept between calls, so that their memory is reused.
    ack decoded_;
    std::vector<std::byte> payload_;
};

class ack_expander {
public:
    /// Returns the ack for the payload of a `compact_ack`, checked like the result of decode<ack>(). Throws
    /// std::system_error (errc::malformed_message or errc::limit_exceeded); the connection must then be closed.
    [[nodiscard]] ack expand(std::span<const std::byte> payload, const limits& bounds);

private:
    /// The numbers of vector entries and neighbours in the rows that were read so far.
    struct totals {
        std::uint64_t entries = 0;
        std::uint64_t neighbours = 0;
    };

    [[nodiscard]] peer_ack read_row(detail::varint_reader& in, const limits& bounds, totals& so_far);
    /// Returns the identity's slot, or `unkept_` if it has none. The result is valid until the next call.
    [[nodiscard]] detail::ack_slot& read_identity(detail::varint_reader& in);

    std::vector<detail::ack_slot> slots_;
    detail::ack_slot unkept_;
};

} // namespace phoenix::codec
