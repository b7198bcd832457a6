#include <phoenix/replication/agents/policy.hpp>

#include <array>

namespace phoenix::replication::state {

std::string_view to_text(tier value) noexcept {
    constexpr std::array names{"local", "crdt", "persistent", "consensus", "cache"};
    return names[static_cast<std::size_t>(value)];
}

std::string_view to_text(durability_level value) noexcept {
    constexpr std::array names{"memory", "disk", "replicated"};
    return names[static_cast<std::size_t>(value)];
}

std::string_view to_text(conflict_strategy value) noexcept {
    constexpr std::array names{"last_writer", "first_writer", "vector_clock", "semantic", "manual", "custom"};
    return names[static_cast<std::size_t>(value)];
}

std::string to_text(const policy& value) {
    std::string text(to_text(value.consistency()));
    text.append(", factor ").append(std::to_string(value.factor()));
    text.append(", ").append(to_text(value.conflicts()));
    text.append(", ").append(to_text(value.durability()));
    return text + (value.ttl() ? ", TTL " + std::to_string(value.ttl()->count()) + " ms" : ", no TTL");
}

} // namespace phoenix::replication::state
