// Short forms of the two most frequent frames: batches of small changes, and the acks for them.
//
//   const frame sent = shortener.shorten(head, entries, previous);    // empty if the batch has no short form
//   const frame restored = expander.expand(sent.payload(), previous);
//
// Neighbouring entries of a batch have much in common: a prefix of their keys, the writer's identity, and most bytes of
// a timestamp. A `short_batch` contains only the bytes in which each entry differs from the one before it. The first
// entry refers to the previous batch on the connection. Unlike compression, shortening takes only a few nanoseconds per
// entry, and also works for a batch with a single entry. The receiver restores the ordinary frame, so logs and journals
// never contain short forms. frame_shortener.hpp applies them to a connection, and docs/reference/wire.md specifies the
// formats.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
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

namespace detail {

/// The beginning of a key or a delta, padded with zeros.
using field_words = std::array<std::uint64_t, 8>;

} // namespace detail

/// The parts of a batch that the next `short_batch` refers to: its head and its last entry.
struct batch_reference {
    batch_reference() = default;
    batch_reference(const batch_head& of, const entries_view& entries) noexcept;

    /// `head.last` is 0 if there was no batch yet.
    batch_head head;
    std::uint64_t type = 0;
    /// The size of the key in the lower half, and the size of the delta in the upper half.
    std::uint64_t sizes = 0;
    detail::field_words key{};
    detail::field_words delta{};

    friend bool operator==(const batch_reference&, const batch_reference&) = default;
};

/// True if the keys and deltas are small enough to benefit from shortening.
[[nodiscard]] bool are_small(const entries_view& entries) noexcept;

/// Makes the short forms of consecutive batches.
class batch_shortener {
public:
    /// Returns the `short_batch` for a batch, relative to the batch `before` it. Returns an empty frame if the
    /// new batch is not the direct successor, belongs to an atomic batch, or has entries that are too large to benefit.
    [[nodiscard]] frame shorten(const batch_head& head, const entries_view& entries, batch_reference before);

private:
    std::vector<std::byte> payload_;
};

/// Restores the batches that arrive on one connection in their short form.
class batch_expander {
public:
    explicit batch_expander(const limits& bounds) noexcept : bounds_(bounds) {}

    /// Returns the `batch` frame for the payload of a `short_batch`, and makes it the `previous` one. The result must
    /// be verified by batch_view::read(), like any received batch. Throws std::system_error (errc::malformed_message or
    /// errc::limit_exceeded).
    [[nodiscard]] frame expand(std::span<const std::byte> payload, batch_reference& previous);

private:
    limits bounds_;
    /// The columns of the batch. They are members so that their memory is reused.
    std::vector<std::uint64_t> types_;
    std::vector<std::uint32_t> type_ends_;
    std::vector<std::uint32_t> key_ends_;
    std::vector<std::uint32_t> delta_ends_;
    std::vector<std::byte> keys_;
    std::vector<std::byte> deltas_;
};

/// Returns the `short_ack` for an ack that `sender` sends to `receiver`. Returns an empty frame if the sender is
/// not in node_phase::open, or if the ack does more than acknowledge batches of these two processes.
[[nodiscard]] frame shorten(const ack& message, const identity& sender, const identity& receiver);

/// Returns the ack for the payload of a `short_ack`. Throws std::system_error (errc::malformed_message).
[[nodiscard]] ack expand_ack(std::span<const std::byte> payload, const identity& sender,
                             const identity& receiver);

} // namespace phoenix::codec
