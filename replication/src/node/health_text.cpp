#include <phoenix/crdt/explain.hpp>
#include <phoenix/replication/health.hpp>

#include "telemetry/utf8.hpp"

#include <fmt/format.h>

#include <chrono>
#include <initializer_list>

namespace phoenix::replication {

namespace {

/// A report of a later release may have a value that this one lacks.
template <class Enum>
[[nodiscard]] std::string_view enumerator_name(Enum value, std::initializer_list<std::string_view> names) {
    const auto index = static_cast<std::size_t>(value);
    return index < names.size() ? std::data(names)[index] : "unknown";
}

[[nodiscard]] std::string_view health_phase_name(node_phase phase) noexcept {
    return phase == node_phase::loading ? "loading" : phase == node_phase::open ? "open" : "stopping";
}

/// One overload for each part of cluster_health.
struct health_json {
    [[nodiscard]] static std::string of(const std::string& text) {
        return detail::without_controls(crdt::quoted_text(text));
    }

    [[nodiscard]] static std::string of(node_id node) { return fmt::format("{}", node); }

    template <class Element>
    [[nodiscard]] static std::string of(const std::vector<Element>& list) {
        std::string text;
        for (const Element& each : list) {
            text += text.empty() ? "" : ",";
            text += of(each);
        }
        return '[' + text + ']';
    }

    [[nodiscard]] static std::string of(const cluster_health::problem& problem) {
        return fmt::format(R"({{"level":"{}","area":"{}","node":{},"text":{}}})", to_string(problem.level),
                           to_string(problem.area), problem.node, of(problem.text));
    }

    [[nodiscard]] static std::string of(const cluster_health::link& link) {
        return fmt::format(R"({{"peer":{},"lag_seconds":{:.3f},"lag_changes":{},"roots":"{}","relay":{}}})",
                           link.peer, std::chrono::duration<double>(link.lag).count(), link.lag_changes,
                           enumerator_name(link.roots, {"unknown", "equal", "different"}), link.relay);
    }

    [[nodiscard]] static std::string of(const cluster_health::member& member) {
        std::string text = fmt::format(R"({{"id":{},"address":{},"answered":{},"may_stop":{})", member.id,
                                       of(member.address), member.has_answered, member.may_stop());
        if (!member.may_stop()) {
            text += R"(,"stop_obstacle":)" + of(member.stop_obstacle);
        }
        if (member.has_answered) {
            text += fmt::format(
                R"(,"zone":{},"phase":"{}","memory_used":{},"memory_max":{},"disk":"{}","links":{})",
                of(member.zone), health_phase_name(member.phase), member.memory_used, member.memory_max,
                to_string(member.disk), of(member.links));
        }
        return text + '}';
    }

    [[nodiscard]] static std::string of(const cluster_health::group& group) {
        return fmt::format(R"({{"name":{},"leader":{},"term":{},"voters":{},"up":{}}})", of(group.name),
                           group.leader, group.term, of(group.voters), of(group.up));
    }

    [[nodiscard]] static std::string of(const cluster_health::shard& shard) {
        return fmt::format(R"({{"replicas":{},"serving":{}}})", of(shard.replicas), of(shard.serving));
    }

    [[nodiscard]] static std::string of(const cluster_health::keyspace& space) {
        return fmt::format(R"({{"name":{},"factor":{},"shards":{}}})", of(space.name), space.factor,
                           of(space.shards));
    }
};

} // namespace

std::string_view to_string(health_level level) noexcept {
    return enumerator_name(level, {"ok", "degraded", "down"});
}

std::string_view to_string(health_area area) noexcept {
    return enumerator_name(area, {"members", "links", "raft", "shards", "disks", "memory", "clocks"});
}

std::string_view to_string(disk_health disk) noexcept {
    return enumerator_name(disk, {"none", "ok", "behind", "full", "damaged", "lost"});
}

std::string to_string(const cluster_health& health) {
    std::string text = fmt::format("{}: {}\nfurther failures tolerated: {}\n", to_string(health.level),
                                   detail::without_controls(health.summary), health.tolerated_failures);
    for (const cluster_health::problem& each : health.problems) {
        text += fmt::format("problem ({}, {}): {}\n", to_string(each.area), to_string(each.level),
                            detail::without_controls(each.text));
    }
    for (const cluster_health::member& each : health.members) {
        text += fmt::format("node {}{}{}: ", each.id, each.address.empty() ? "" : " at ", each.address);
        text += !each.has_answered ? "no answer\n"
                                   : fmt::format("{}, may {}{}\n", health_phase_name(each.phase),
                                                 each.may_stop() ? "stop" : "not stop: ",
                                                 detail::without_controls(each.stop_obstacle));
    }
    if (health.guests.linked + health.guests.absent > 0) {
        text += fmt::format("guests: {} linked, {} absent\n", health.guests.linked, health.guests.absent);
    }
    return text;
}

std::string to_json(const cluster_health& health) {
    return fmt::format(
        R"({{"cluster":{},"asked":{},"level":"{}","summary":{},"tolerated_failures":{},)"
        R"("problems":{},"members":{},"groups":{},"keyspaces":{},"guests":{{"linked":{},"absent":{}}}}})",
        health_json::of(health.cluster), health.asked, to_string(health.level),
        health_json::of(health.summary), health.tolerated_failures, health_json::of(health.problems),
        health_json::of(health.members), health_json::of(health.groups), health_json::of(health.keyspaces),
        health.guests.linked, health.guests.absent);
}

} // namespace phoenix::replication
