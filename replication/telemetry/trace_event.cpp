#include <phoenix/replication/telemetry/trace_event.hpp>

#include <array>

namespace phoenix::replication {

std::string_view to_string(trace_step step) noexcept {
    static constexpr std::array names{"changed",      "batched",   "joined", "sent",
                                      "acknowledged", "abandoned", "ended"};
    static_assert(names.size() == static_cast<std::size_t>(trace_step::ended) + 1);
    const auto index = static_cast<std::size_t>(step);
    return index < names.size() ? names[index] : "";
}

std::string_view to_string(trace_outcome outcome) noexcept {
    static constexpr std::array names{"ok",        "no_peer", "link_lost", "transfer",
                                      "too_large", "limit",   "timeout",   "stopped"};
    static_assert(names.size() == static_cast<std::size_t>(trace_outcome::stopped) + 1);
    const auto index = static_cast<std::size_t>(outcome);
    return index < names.size() ? names[index] : "";
}

} // namespace phoenix::replication
