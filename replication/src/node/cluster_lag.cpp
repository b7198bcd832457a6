#include <phoenix/replication/status.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::string count_in_words(std::uint64_t count, const char* one, const char* several) {
    return fmt::format("{} {}", count, count == 1 ? one : several);
}

[[nodiscard]] std::string age_in_words(net::nanoseconds age) {
    const auto milliseconds = age / std::chrono::milliseconds(1);
    if (milliseconds < 1000) {
        return fmt::format("{} ms", milliseconds);
    }
    return fmt::format("{}.{} s", milliseconds / 1000, milliseconds / 100 % 10);
}

} // namespace

std::size_t cluster_lag::up_to_date() const noexcept {
    return static_cast<std::size_t>(std::ranges::count_if(members, &member_lag::is_up_to_date));
}

bool cluster_lag::has_converged() const noexcept {
    return !is_incomplete && missing_batches == 0 && up_to_date() == members.size();
}

std::string_view to_string(member_route route) noexcept {
    switch (route) {
    case member_route::linked:
        return "linked";
    case member_route::relayed:
        return "relayed";
    case member_route::unreachable:
        return "unreachable";
    }
    return {};
}

std::string to_string(const member_lag& lag) {
    std::string text = fmt::format("node {}", lag.node);
    if (lag.changes > 0) {
        text += fmt::format(" is {} and {} behind", count_in_words(lag.changes, "change", "changes"),
                            age_in_words(lag.age));
    }
    if (lag.differing_objects > 0) {
        text += lag.changes > 0 ? ", and" : "";
        text += " differs in " + count_in_words(lag.differing_objects, "object", "objects");
    }
    if (lag.changes == 0 && lag.differing_objects == 0) {
        text += lag.is_up_to_date() ? " is up to date" : " may be behind";
    }
    text += lag.reached == member_route::relayed ? " (no direct link)" : "";
    text += lag.reached == member_route::unreachable ? " (unreachable)" : "";
    return text;
}

std::string to_string(const cluster_lag& lag) {
    const std::string self = fmt::format("node {}", lag.self);
    if (lag.members.empty()) {
        return self + " is the only member\n";
    }
    std::string text = fmt::format("{} of {}{} everything that {} has\n", lag.up_to_date(),
                                   count_in_words(lag.members.size(), "other member", "other members"),
                                   lag.up_to_date() == 1 ? " has" : " have", self);
    if (lag.missing_batches > 0) {
        text += fmt::format("{} lacks {} of changes\n", self,
                            count_in_words(lag.missing_batches, "batch", "batches"));
    }
    for (const member_lag& each : lag.members) {
        text += to_string(each) + "\n";
    }
    return text;
}

} // namespace phoenix::replication
