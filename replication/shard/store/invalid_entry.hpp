// The error text for a delta or a state that cannot be joined.
#pragma once

#include <phoenix/replication/shard/store/type_registry.hpp>

#include <cstdint>
#include <exception>
#include <string>
#include <string_view>

namespace phoenix::replication {

/// Returns a text that names the type and the key of an entry, followed by the reason why it is invalid.
[[nodiscard]] std::string describe_invalid(const type_registry& types, std::uint64_t type,
                                           std::string_view key, const std::exception& why);

} // namespace phoenix::replication
