#include <phoenix/replication/agents/policy.hpp>

#include <fmt/format.h>

#include <array>

namespace phoenix::replication::agents {

std::string_view to_string(tier value) noexcept {
    constexpr std::array names{"local", "crdt", "persistent", "consensus", "cache"};
    return names[static_cast<std::size_t>(value)];
}

std::string_view to_string(durability_level value) noexcept {
    constexpr std::array names{"memory", "disk", "replicated"};
    return names[static_cast<std::size_t>(value)];
}

std::string_view to_string(conflict_strategy value) noexcept {
    constexpr std::array names{"last_writer", "first_writer", "vector_clock", "semantic", "manual", "custom"};
    return names[static_cast<std::size_t>(value)];
}

std::string to_string(const policy& value) {
    std::string text(to_string(value.consistency()));
    text.append(value.is_on_all_nodes() ? " on all nodes" : "");
    text.append(", factor ").append(std::to_string(value.factor()));
    text.append(", ").append(to_string(value.conflicts()));
    text.append(", ").append(to_string(value.durability()));
    return text + (value.ttl() ? fmt::format(", TTL {} ms", value.ttl()->count()) : ", no TTL");
}

} // namespace phoenix::replication::agents
