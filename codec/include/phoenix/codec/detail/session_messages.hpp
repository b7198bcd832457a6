// Messages of a session: hello, proof, welcome, bye, ping, pong, fragment, route and moved.
//
//   const frame greeting = encode(hello{.cluster = "tea", .node = 7, .incarnation = now, .nonce = fresh});
//   const hello theirs = decode<hello>(received, bounds);
//
// docs/reference/wire.md specifies the handshake and the contents of a proof.
#pragma once

#include <phoenix/codec/detail/generated/session.hpp>

#include <cstdint>

namespace phoenix::codec {

/// Bits of hello::features. Unlike those of a welcome, they are covered by the proofs.
namespace hello_feature {

/// The sender authenticates the frames after its proof, if the peer does so, too. Never set on a connection with TLS.
inline constexpr std::uint64_t frame_authentication = 1;
/// The sender has no secret, and relies on its certificate. Only set on a connection with TLS.
inline constexpr std::uint64_t no_secret = 2;
/// The sender can encrypt the frames after its proof. Never set on a connection with TLS.
inline constexpr std::uint64_t encryption = 4;
/// The sender does without encryption, if the peer does so, too.
inline constexpr std::uint64_t waives_encryption = 8;

} // namespace hello_feature

/// The node id that all admin clients use. An admin client is a program that only inspects objects.
inline constexpr std::uint64_t admin_node = ~std::uint64_t{0};
/// The node id that all clients use. A client is an admin client that may also subscribe and write
/// (codec/schema/client.fbs).
inline constexpr std::uint64_t client_node = admin_node - 1;

/// The node id of an applicant: a process that asks for the identity of a guest. JSON numbers hold it exactly.
inline constexpr std::uint64_t applicant_node = 9'000'000'000'000'000;

/// The number of ids that members can lend to guests. These ids directly follow `applicant_node`.
inline constexpr std::uint64_t guests_max = 200;

[[nodiscard]] constexpr bool is_guest(std::uint64_t node) noexcept {
    return node - (applicant_node + 1) < guests_max;
}

/// True for the ids of admin clients, including clients and applicants. No member has such an id.
[[nodiscard]] constexpr bool is_admin_client(std::uint64_t node) noexcept {
    return node >= client_node || node == applicant_node;
}

/// Bits of welcome::features: the parts of the protocol that depend on the sender's configuration.
namespace feature {

/// The messages in list_messages.hpp. A node refuses other nodes without this bit.
inline constexpr std::uint64_t member_list = 2048;
/// The sender has a Raft service, which answers each `raft_survey` once it has started.
inline constexpr std::uint64_t raft_survey = 1048576;
/// The sender reads its link all the time, and accepts frames of kind `fragment`. So bulk data to it may be throttled.
inline constexpr std::uint64_t throttling = 16777216;
/// The sender confirms no subscriptions, so subscribers must not wait for it.
inline constexpr std::uint64_t no_pubsub = 33554432;
/// The sender wants none of the messages in presence_messages.hpp.
inline constexpr std::uint64_t no_presence = 67108864;
/// The sender accepts frames of kind `route`.
inline constexpr std::uint64_t routing = 134217728;

} // namespace feature

/// The bit of welcome::compressions that stands for frames of kind `compact_ack` (compact_ack.hpp).
inline constexpr std::uint32_t compact_acks_bit = 1U << 16U;

} // namespace phoenix::codec
