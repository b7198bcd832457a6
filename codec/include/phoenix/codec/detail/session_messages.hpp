// Messages of a session: hello, proof, welcome, bye, ping, pong and fragment.
//
//   const frame greeting = encode(hello{.cluster = "tea", .self = here, .wall_us = now, .nonce = fresh});
//   const hello theirs = decode<hello>(received, bounds);
//
// docs/reference/wire.md specifies the handshake and the contents of a proof.
#pragma once

#include <phoenix/codec/detail/data_format.hpp>
#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/detail/message.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::codec {

/// The lowest and the highest version of docs/reference/wire.md that this library supports.
inline constexpr std::uint16_t wire_version_min = 10;
inline constexpr std::uint16_t wire_version_max = 10;

/// Bits of hello::features. Unlike those of a welcome, they are covered by the proofs.
namespace hello_feature {

/// The sender authenticates the frames after its proof, if the peer does so, too. Never set on a connection with TLS.
inline constexpr std::uint64_t frame_authentication = 1;
/// The sender has no secret, and relies on its certificate. Only set on a connection with TLS.
inline constexpr std::uint64_t no_secret = 2;

} // namespace hello_feature

/// The first message of a connection: the sender's identity and the wire versions that it supports.
struct hello {
    static constexpr frame_kind kind = frame_kind::hello;

    std::uint16_t wire_min = wire_version_min;
    std::uint16_t wire_max = wire_version_max;
    std::string cluster = {};
    identity self = {};
    /// The cluster's time, in microseconds since 1970; 0 while the sender is still loading its state.
    std::uint64_t wall_us = 0;
    std::array<std::byte, 32> nonce{};
    std::uint64_t features = 0;

    [[nodiscard]] static hello read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const hello&, const hello&) = default;
};

/// Proof that the sender knows the secret of the cluster.
struct proof {
    static constexpr frame_kind kind = frame_kind::proof;

    std::array<std::byte, 32> mac{};

    [[nodiscard]] static proof read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const proof&, const proof&) = default;
};

struct type_entry {
    std::string name = {};
    /// A hash of the type's name and version.
    std::uint64_t fingerprint = 0;

    friend bool operator==(const type_entry&, const type_entry&) = default;
};

/// The node id that all admin clients use. An admin client is a program that only inspects objects.
inline constexpr std::uint64_t admin_node = ~std::uint64_t{0};
/// The node id that all clients use. A client is an admin client that may also subscribe and write
/// (client_messages.hpp).
inline constexpr std::uint64_t client_node = admin_node - 1;

/// True for the ids of admin clients, including clients. No member has such an id.
[[nodiscard]] constexpr bool is_admin_client(std::uint64_t node) noexcept {
    return node >= client_node;
}

/// Bits of welcome::features: the parts of the protocol that depend on the sender's configuration.
namespace feature {

/// The sender traces writes, and wants frames of kind `batch_trace`.
inline constexpr std::uint64_t tracing = 128;
/// The messages in list_messages.hpp. Only nodes that use a Raft-managed member list announce this bit.
inline constexpr std::uint64_t raft_member_list = 1024;
/// The sender has a Raft service, which answers each `raft_survey` once it has started.
inline constexpr std::uint64_t raft_survey = 1048576;
/// The sender reads its link all the time, and accepts frames of kind `fragment`. So bulk data to it may be throttled.
inline constexpr std::uint64_t throttling = 16777216;
/// The sender neither confirms subscriptions nor relays frames of kind `publication`.
inline constexpr std::uint64_t no_pubsub = 33554432;
/// The sender wants none of the messages in presence_messages.hpp.
inline constexpr std::uint64_t no_presence = 67108864;

} // namespace feature

/// The bit of welcome::compressions that stands for the short forms (frame_shortener.hpp).
inline constexpr std::uint32_t short_forms_bit = 1U << 16U;

/// The conditions on which the sender of a `welcome` links with its receiver (docs/reference/wire.md, "Admission"). By
/// default, there are none.
struct admission_terms {
    /// The receiver is not a member, and must not restrict the types of the sender's cluster.
    static constexpr std::uint32_t checks_receiver = 1;
    /// The sender has the receiver's id in its member list, as a present or former member.
    static constexpr std::uint32_t knows_receiver = 2;
    /// The sender is part of a running cluster, or has restored one from its disk.
    static constexpr std::uint32_t is_established = 4;
    /// The sender has no cluster yet, and expects to find one on this connection.
    static constexpr std::uint32_t seeks_cluster = 8;
    /// An established node has refused the sender, and none has admitted it since.
    static constexpr std::uint32_t was_refused = 16;
    /// `receiver_ban` counts only with this flag. A ban cannot be undone, so one wrong number must not cause it.
    static constexpr std::uint32_t has_receiver_ban = 32;

    std::uint32_t flags = 0;
    /// The ascending ids of the type versions that the sender writes; empty if it admits nodes that lack them.
    std::vector<std::uint64_t> written_types = {};
    /// The ascending ids of the type versions that the sender and all of its members can read.
    std::vector<std::uint64_t> shared_types = {};
    /// The member::first_incarnation of the sender, and the member::ban that it knows for the receiver.
    std::uint64_t first_incarnation = 0;
    std::uint64_t receiver_ban = 0;

    [[nodiscard]] bool has(std::uint32_t flag) const noexcept { return (flags & flag) != 0; }

    friend bool operator==(const admission_terms&, const admission_terms&) = default;
};

/// The types, optional features and limits of the sender.
struct welcome {
    static constexpr frame_kind kind = frame_kind::welcome;

    std::string software = {};
    std::uint64_t features = 0;
    /// Not validated. A member ignores those of an admin client.
    limits frames = {};
    std::uint64_t window_bytes = 4 * std::uint64_t{limits{}.frame_bytes_max};
    /// Sorted by name, without duplicates.
    std::vector<type_entry> types = {};
    /// Ids of all type versions that the sender can read, ascending.
    std::vector<std::uint64_t> type_ids = {};
    /// The compressions that the sender accepts: `short_forms_bit`, and bit n for value n of codec::compression.
    std::uint32_t compressions = 0;
    /// The largest compression window that the sender accepts. At least 4 KiB, if it accepts `packed` frames.
    std::uint32_t compression_window_bytes = 0;
    admission_terms terms = {};
    /// All versions that the sender can read; empty if it does not describe its data.
    std::vector<data_format> formats = {};

    [[nodiscard]] static welcome read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const welcome&, const welcome&) = default;
};

/// The reason for which the sender closes the connection.
struct bye {
    static constexpr frame_kind kind = frame_kind::bye;

    std::uint16_t code = 0;
    std::string text = {};
    /// The highest known incarnation of the receiver's node, if the receiver's incarnation was too low; 0 otherwise.
    std::uint64_t highest_incarnation = 0;

    [[nodiscard]] static bye read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const bye&, const bye&) = default;
};

struct ping {
    static constexpr frame_kind kind = frame_kind::ping;
    /// The bit of `token` that marks a probe: a ping that only measures the link, and is no heartbeat.
    static constexpr std::uint64_t probe_bit = std::uint64_t{1} << 52U;

    std::uint64_t token = 0;

    [[nodiscard]] static ping read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const ping&, const ping&) = default;
};

/// The answer to the ping with the same token.
struct pong {
    static constexpr frame_kind kind = frame_kind::pong;

    std::uint64_t token = 0;

    [[nodiscard]] static pong read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const pong&, const pong&) = default;
};

/// The next bytes of a large bulk frame. Control frames can be sent between its fragments.
struct fragment {
    static constexpr frame_kind kind = frame_kind::fragment;
    /// The payload is at most this much larger than `data`.
    static constexpr std::size_t overhead_bytes = 64;

    /// After read(), this refers to the payload.
    std::span<const std::byte> data = {};

    [[nodiscard]] static fragment read(std::span<const std::byte> payload, const limits& bounds);
};

[[nodiscard]] frame encode(const hello& message, const limits& bounds = {});
[[nodiscard]] frame encode(const proof& message, const limits& bounds = {});
[[nodiscard]] frame encode(const welcome& message, const limits& bounds = {});
[[nodiscard]] frame encode(const bye& message, const limits& bounds = {});
[[nodiscard]] frame encode(const ping& message, const limits& bounds = {});
[[nodiscard]] frame encode(const pong& message, const limits& bounds = {});
[[nodiscard]] frame encode(const fragment& message, const limits& bounds = {});

} // namespace phoenix::codec
