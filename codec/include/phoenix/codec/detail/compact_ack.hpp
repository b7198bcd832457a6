// The compact form of acks, in which each identity is spelled out only once on a connection.
//
//   ack_compactor compactor;                                       // one for each direction of a connection
//   const frame sent = compactor.compact(message, bounds);
//
//   ack_expander expander;
//   const ack restored = expander.expand(received.payload(), bounds);
//
// An entry of a vector takes 24 bytes in an `ack`, and two to four bytes in a `compact_ack`.
// codec/schema/compressed.fbs specifies the format. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::codec {

/// Maximum number of identities that have a slot on one connection. Further ones are spelled out each time. After as many
/// of these, all slots are freed, since most may belong to processes that have ended.
inline constexpr std::size_t ack_slots_max = 1024;

namespace detail {

class varint_reader;

/// The numbers of an ack apart from its vector, in the order of the compact form.
using ack_fields = std::array<std::uint64_t, 10>;

} // namespace detail

class ack_compactor {
public:
    /// Returns the `compact_ack` for an ack. The peer must receive all results, in order. Throws errc::limit_exceeded if
    /// the frame is too large; the connection must then be closed.
    [[nodiscard]] frame compact(const ack& message, const limits& bounds);

    /// Returns the frame to send for an `ack` that this process has encoded. An ack without a time and with at most one
    /// entry stays as it is, since a writer may be waiting for it.
    [[nodiscard]] frame compact_unless_receipt(frame original, const limits& bounds);

private:
    void write_identity(const identity& replica);
    void write(std::uint64_t number);

    detail::ack_fields previous_{};
    std::vector<identity> slots_;
    /// The indexes of `slots_`, in the order of their identities.
    std::vector<std::uint16_t> sorted_;
    /// The position in `sorted_` after the last identity. Vectors are ascending, so the next one is often there.
    std::size_t next_ = 0;
    /// The number of times that an identity has found all slots taken.
    std::size_t misses_ = 0;
    /// Kept between calls, so that its memory is reused.
    std::vector<std::byte> payload_;
};

class ack_expander {
public:
    /// Returns the ack for the payload of a `compact_ack`, checked like the result of decode<ack>(). Throws
    /// std::system_error (errc::malformed_message or errc::limit_exceeded); the connection must then be closed.
    [[nodiscard]] ack expand(std::span<const std::byte> payload, const limits& bounds);

private:
    [[nodiscard]] identity read_identity(detail::varint_reader& in);

    detail::ack_fields previous_{};
    std::vector<identity> slots_;
};

} // namespace phoenix::codec
