// Messages that compare the objects of two nodes, and repair differences.
//
//   const state_digest mine{.round = round, .scope = scope, .objects = 1000, .root = root};
//   const frame sent = encode(mine, bounds);
//
// An object's `name` is a hash of its type and key. Its `state` is a hash of its content. Sums are modulo 2^61 - 1.
// docs/reference/wire.md defines these hashes and sums, and explains the comparison.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/detail/message.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::codec {

/// The largest name or sum.
inline constexpr std::uint64_t hash_max = (std::uint64_t{1} << 61) - 2;

/// Length of a name in bits.
inline constexpr unsigned name_bits = 61;

/// Maximum number of differences that one sketch can resolve.
inline constexpr std::size_t sketch_capacity_max = 20;

/// Maximum number of ranges in a `merkle_request`.
inline constexpr std::size_t merkle_ranges_max = 128;

/// Describes all objects of the sender.
struct state_digest {
    static constexpr frame_kind kind = frame_kind::state_digest;

    /// The cluster time at which this round of comparisons began, in microseconds since 1970.
    std::uint64_t round = 0;
    /// A hash of the object types that this digest covers. Only digests with the same scope can be compared.
    std::uint64_t scope = 0;
    /// Number of objects with content.
    std::uint64_t objects = 0;
    /// The root of the Merkle tree of these objects.
    std::array<std::byte, 32> root{};
    /// The batches that the sender has joined. Only in digests for admin clients.
    std::vector<vector_entry> has = {};
    /// True if the round includes large objects that have changed recently.
    bool is_thorough = false;
    /// True if only the sender and the receiver take part in the round.
    bool is_pairwise = false;
    /// True if each node rehashes even its unchanged objects before it sends its digest. This detects damaged memory.
    bool checks_memory = false;

    [[nodiscard]] static state_digest read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const state_digest&, const state_digest&) = default;
};

enum class merkle_query : std::uint8_t {
    children, ///< asks for the hashes of the 16 children of each subtree
    sketch,   ///< asks which objects differ from the sender's sketch of each range
    list,     ///< asks which objects differ from the sender's list of each range
    end,      ///< names the one range that the sender has compared; has no reply
};

/// One step of a descent in the receiver's Merkle tree. A range consists of all objects whose names have a given
/// prefix. It is a subtree if the prefix has a multiple of 4 bits.
struct merkle_request {
    static constexpr frame_kind kind = frame_kind::merkle_request;

    /// Chosen by the sender, and repeated in the reply. For merkle_query::end, the round.
    std::uint64_t request = 0;
    merkle_query query = merkle_query::children;
    /// Length of the prefixes in bits; at most 60, and at most 56 for merkle_query::children.
    std::uint8_t bits = 0;
    /// At least one. Ascending, without duplicates.
    std::vector<std::uint64_t> prefixes = {};
    /// For merkle_query::children: the reply has only this many leading bytes of each hash, from 1 to 32.
    std::uint8_t hash_bytes = 0;
    /// For merkle_query::sketch: each range has a capacity `c`, and `2 * c + 1` power sums.
    std::vector<std::uint8_t> capacities = {};
    std::vector<std::uint64_t> power_sums = {};
    /// For merkle_query::list: the sender's objects in the ranges, sorted by name.
    std::vector<std::uint64_t> names = {};
    std::vector<std::uint64_t> states = {};

    [[nodiscard]] static merkle_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const merkle_request&, const merkle_request&) = default;
};

struct merkle_reply {
    static constexpr frame_kind kind = frame_kind::merkle_reply;

    std::uint64_t request = 0;
    /// For merkle_query::children: 16 hashes for each subtree.
    std::vector<std::byte> hashes = {};
    /// The names of differing objects, ascending.
    std::vector<std::uint64_t> names = {};
    /// The prefixes of ranges with too many differences, ascending.
    std::vector<std::uint64_t> overflowed = {};
    /// Number of differing objects that were left out of `names` because changes to them are still in flight.
    std::uint32_t left_out = 0;

    [[nodiscard]] static merkle_reply read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const merkle_reply&, const merkle_reply&) = default;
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

    [[nodiscard]] static object_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const object_request&, const object_request&) = default;
};

/// A view into the payload of the message.
struct object_copy {
    /// 0 if the sender lacks the object, or cannot send it at the moment.
    std::uint64_t type = 0;
    std::span<const std::byte> key = {};
    /// The object, or the part of it that the receiver lacks.
    std::span<const std::byte> state = {};
    /// The hash of the sender's object; 0 if it has no content, or if it comes in slices and its hash is not known.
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
    /// True if the parts form a series of slices (crdt/slice.hpp), each after its size as 8 bytes. Ignored without parts.
    bool is_sliced = false;

    [[nodiscard]] static object_copies read(std::span<const std::byte> payload, const limits& bounds);
};

/// Suggests that the receiver request objects from the sender.
struct object_offer {
    static constexpr frame_kind kind = frame_kind::object_offer;

    /// Ascending.
    std::vector<std::uint64_t> names = {};
    /// If the receiver's copies are damaged and must be replaced: for each name, the hash of the copy that most nodes
    /// have. Empty if the receiver's copies are merely incomplete.
    std::vector<std::uint64_t> correct = {};
    /// True if the objects change too often to be compared. The receiver then requests them without digests.
    bool is_busy = false;

    [[nodiscard]] static object_offer read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const object_offer&, const object_offer&) = default;
};

[[nodiscard]] frame encode(const state_digest& message, const limits& bounds = {});
[[nodiscard]] frame encode(const merkle_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const merkle_reply& message, const limits& bounds = {});
[[nodiscard]] frame encode(const object_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const object_copies& message, const limits& bounds = {});
[[nodiscard]] frame encode(const object_offer& message, const limits& bounds = {});

} // namespace phoenix::codec
