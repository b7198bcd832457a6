#include <phoenix/replication/shard/store/invalid_entry.hpp>

#include <phoenix/replication/core/identity.hpp>

#include <fmt/format.h>

namespace phoenix::replication {

std::string describe_invalid(const type_registry& types, std::uint64_t type, std::string_view key,
                             const std::exception& why) {
    const object_type* const known = types.find(type);
    return fmt::format("key {} of type {}: {}", quote_key(key),
                       known != nullptr ? quote_key(known->name()) : type_to_string(type), why.what());
}

} // namespace phoenix::replication
