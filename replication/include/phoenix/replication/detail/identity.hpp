// Conversions of replica ids, version vectors and keys between their wire, in-memory and text forms.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

/// Returns "node/incarnation".
[[nodiscard]] std::string to_string(const crdt::replica_id& replica);

/// Returns the id of a type in hexadecimal.
[[nodiscard]] std::string type_to_string(std::uint64_t id);

/// Returns a key for a message: in quotes, cut after 64 bytes, and with escapes for all bytes but printable ASCII.
[[nodiscard]] std::string quote_key(std::string_view key);

[[nodiscard]] inline codec::identity to_wire(const crdt::replica_id& replica) noexcept {
    return {replica.node, replica.incarnation};
}

[[nodiscard]] inline crdt::replica_id from_wire(const codec::identity& identity) noexcept {
    return {node_id(identity.node), identity.incarnation};
}

[[nodiscard]] std::vector<codec::vector_entry> to_wire(const crdt::version_vector& has);

[[nodiscard]] crdt::version_vector from_wire(const std::vector<codec::vector_entry>& entries);

[[nodiscard]] inline std::vector<std::uint64_t> to_wire(const std::vector<node_id>& nodes) {
    return {nodes.begin(), nodes.end()};
}

[[nodiscard]] inline std::vector<node_id> from_wire(const std::vector<std::uint64_t>& nodes) {
    return {nodes.begin(), nodes.end()};
}

[[nodiscard]] inline std::string_view key_text(std::span<const std::byte> key) noexcept {
    return {reinterpret_cast<const char*>(key.data()), key.size()};
}

[[nodiscard]] inline std::span<const std::byte> key_bytes_of(std::string_view key) noexcept {
    return std::as_bytes(std::span(key.data(), key.size()));
}

/// Returns a text such as "node 3" or "nodes 2, 3".
[[nodiscard]] std::string describe_nodes(std::span<const node_id> ids);

} // namespace phoenix::replication
