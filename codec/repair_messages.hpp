// Messages that compare the objects of two nodes, and repair differences.
//
//   const state_digest mine{.round = round, .scope = scope, .objects = 1000, .states = sum, .products = other_sum};
//   const frame sent = encode(mine, bounds);
//
// An object's `name` is a hash of its type and key. Its `state` is a hash of its content. Sums are modulo 2^61 - 1.
// WIRE.md defines these hashes and sums, and explains the comparison. The peer must support codec::feature::repair.
#pragma once

#include <phoenix/codec/identity.hpp>
#include <phoenix/codec/message.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::codec {

/// The largest name or sum.
inline constexpr std::uint64_t hash_max = (std::uint64_t{1} << 61) - 2;

/// Length of a name in bits.
inline constexpr unsigned name_bits = 61;

/// Maximum number of power sums (WIRE.md) in a sketch, which is the summary of a range of objects.
inline constexpr std::size_t sketch_sums_max = 41;

/// Describes all objects of the sender.
struct state_digest {
    static constexpr frame_kind kind = frame_kind::state_digest;

    /// The cluster time at which this round of comparisons began, in microseconds since 1970.
    std::uint64_t round = 0;
    /// A hash of the object types that this digest covers. Only digests with the same scope can be compared.
    std::uint64_t scope = 0;
    /// Number of objects with content.
    std::uint64_t objects = 0;
    /// The sum of `state` over all objects, and the sum of `name * state`.
    std::uint64_t states = 0;
    std::uint64_t products = 0;
    /// The batches that the sender has joined. Only in digests for visitors (feature::visitor).
    std::vector<vector_entry> has = {};
    /// True if the round includes large objects that have changed recently.
    bool is_thorough = false;
    /// True if only the sender and the receiver take part in the round.
    bool is_pairwise = false;
    /// True if each node rehashes even its unchanged objects before it sends its digest. This detects damaged memory.
    bool checks_memory = false;

    friend bool operator==(const state_digest&, const state_digest&) = default;
};

/// Asks which objects in the given ranges differ between the two nodes. A range consists of all objects whose names
/// have a given prefix. If `prefixes` is empty and `sum_count` is 0, the message is not a question. It then ends a
/// comparison, and describes the range that was compared (WIRE.md, repairs).
struct range_sketches {
    static constexpr frame_kind kind = frame_kind::range_sketches;

    /// Chosen by the sender; unique on the connection.
    std::uint64_t comparison = 0;
    /// Length of the prefixes in bits.
    std::uint8_t bits = 0;
    /// Ascending, without duplicates.
    std::vector<std::uint64_t> prefixes = {};
    /// The sender's sketch of each range. All sketches have the same number of sums, which is odd and at most
    /// `sketch_sums_max`. If `power_sums` is empty, `names` and `states` list the sender's objects in the ranges.
    std::vector<std::uint64_t> power_sums = {};
    /// Requests one sum of states for each of `sum_count` consecutive ranges. Their prefixes have `sum_bits` bits, and the first one is
    /// `sum_first`. The answer has these sums only if `prefixes` is empty, or if a range has too many differences.
    std::uint8_t sum_bits = 0;
    std::uint64_t sum_first = 0;
    std::uint32_t sum_count = 0;
    /// Ascending.
    std::vector<std::uint64_t> names = {};
    /// The hash of each listed object's content.
    std::vector<std::uint64_t> states = {};
    /// True if `power_sums` has no sketch for the last range. Allowed only if the previous question had a single range,
    /// and `prefixes` covers all differences in that range. To get the missing sketch, the receiver subtracts the other
    /// sketches from the previous question's sketch.
    bool omits_last = false;

    /// The number of sketches that `power_sums` contains, unless it is empty.
    [[nodiscard]] std::size_t sketches() const noexcept { return prefixes.size() - (omits_last ? 1 : 0); }

    friend bool operator==(const range_sketches&, const range_sketches&) = default;
};

/// The answer to `range_sketches`.
struct range_differences {
    static constexpr frame_kind kind = frame_kind::range_differences;

    std::uint64_t comparison = 0;
    /// The names of differing objects, ascending.
    std::vector<std::uint64_t> names = {};
    /// The prefixes of ranges with too many differences, ascending.
    std::vector<std::uint64_t> overflowed = {};
    /// The last 16 bits of the sum of the states in each requested range.
    std::vector<std::uint16_t> sums = {};
    /// Number of differing objects that were left out of `names` because changes to them are still in flight.
    std::uint32_t left_out = 0;

    friend bool operator==(const range_differences&, const range_differences&) = default;
};

struct object_request {
    static constexpr frame_kind kind = frame_kind::object_request;

    /// Chosen by the sender, from 1 on; unique on the connection.
    std::uint64_t request = 0;
    /// At least one.
    std::vector<std::uint64_t> names = {};
    /// For each name, a digest of the sender's copy, so that only a delta comes back. An empty digest requests the
    /// whole object.
    std::vector<std::vector<std::byte>> digests = {};
    /// The position from which to continue sending the first object, if that object is larger than a frame.
    std::uint64_t offset = 0;

    friend bool operator==(const object_request&, const object_request&) = default;
};

/// A view into the payload of the message.
struct object_copy {
    /// 0 if the sender lacks the object, or cannot send it at the moment.
    std::uint64_t type = 0;
    std::span<const std::byte> key = {};
    /// The object, or the part of it that the receiver lacks.
    std::span<const std::byte> state = {};
    /// The hash of the sender's object; 0 if it has no content.
    std::uint64_t hash = 0;
};

/// The answer to `object_request`.
struct object_copies {
    static constexpr frame_kind kind = frame_kind::object_copies;

    std::uint64_t request = 0;
    /// At least one. `copies[i]` is the answer for the i-th requested name. If there are fewer copies than names, the
    /// receiver requests the remaining names again.
    std::vector<object_copy> copies = {};
    /// An object that does not fit into a frame is sent in parts. A message with a part contains no other copy.
    /// `offset` is the position of the part, and `total` is the size of the whole object. Otherwise, both are 0.
    std::uint64_t offset = 0;
    std::uint64_t total = 0;
};

/// Suggests that the receiver request objects from the sender.
struct object_offer {
    static constexpr frame_kind kind = frame_kind::object_offer;

    /// Ascending.
    std::vector<std::uint64_t> names = {};
    /// If the receiver's copies are damaged and must be replaced: for each name, the hash of the copy that most nodes
    /// have. Empty if the receiver's copies are merely incomplete.
    std::vector<std::uint64_t> correct = {};

    friend bool operator==(const object_offer&, const object_offer&) = default;
};

[[nodiscard]] frame encode(const state_digest& message, const limits& bounds = {});
[[nodiscard]] frame encode(const range_sketches& message, const limits& bounds = {});
[[nodiscard]] frame encode(const range_differences& message, const limits& bounds = {});
[[nodiscard]] frame encode(const object_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const object_copies& message, const limits& bounds = {});
[[nodiscard]] frame encode(const object_offer& message, const limits& bounds = {});

template <>
state_digest decode<state_digest>(std::span<const std::byte> payload, const limits& bounds);
template <>
range_sketches decode<range_sketches>(std::span<const std::byte> payload, const limits& bounds);
template <>
range_differences decode<range_differences>(std::span<const std::byte> payload, const limits& bounds);
template <>
object_request decode<object_request>(std::span<const std::byte> payload, const limits& bounds);
template <>
object_copies decode<object_copies>(std::span<const std::byte> payload, const limits& bounds);
template <>
object_offer decode<object_offer>(std::span<const std::byte> payload, const limits& bounds);

} // namespace phoenix::codec
