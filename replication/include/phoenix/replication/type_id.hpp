// Numeric ids of object types, as sent on the wire.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <cstdint>
#include <string>
#include <utility>

namespace phoenix::replication {

/// Returns the hash of a name and a version, by which a `welcome` states the version of each named type.
[[nodiscard]] inline std::uint64_t type_fingerprint(const std::string& name, std::uint32_t version) {
    return crdt::bytes_hash(std::pair(name, version));
}

/// Returns the number that identifies a type in batches and state transfers.
[[nodiscard]] inline std::uint64_t type_id(const std::string& name, std::uint32_t version) {
    return version == 1 ? crdt::bytes_hash(name) : type_fingerprint(name, version);
}

/// Returns the type_id() of a type, given its type_fingerprint().
[[nodiscard]] inline std::uint64_t type_id_of(const std::string& name, std::uint64_t fingerprint) {
    return fingerprint == type_fingerprint(name, 1) ? crdt::bytes_hash(name) : fingerprint;
}

} // namespace phoenix::replication
