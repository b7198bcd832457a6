#include <phoenix/net/sim/scenario.hpp>

#include <phoenix/net/sim/world.hpp>

#include <fmt/format.h>

#include <utility>

namespace phoenix::net::sim {

namespace {

std::string failure_of_programs(const world& all) {
    for (const auto& each : all.nodes()) {
        if (!each->failure().empty()) {
            return fmt::format("node {} threw: {}", each->number(), each->failure());
        }
    }
    return {};
}

} // namespace

world run_options::make_world(nanoseconds length) const {
    return make_world(plan::drawn_from(seed, length));
}

world run_options::make_world(const plan& drawn) const {
    return world(seed, adjusted(drawn), journal);
}

plan run_options::adjusted(plan drawn) const {
    if (adjust) {
        adjust(drawn);
    }
    return drawn;
}

outcome conclude(world& all, std::string failure) {
    if (failure.empty()) {
        failure = failure_of_programs(all);
    }
    if (!failure.empty()) {
        if (!all.is_calm() && all.counted().faults() > 0) {
            failure += " (before the faults ended)";
        }
        all.note(failure);
    }
    outcome found;
    found.failure = std::move(failure);
    found.about = std::to_string(all.nodes().size()) + (all.nodes().size() == 1 ? " node" : " nodes");
    found.trace = all.trace_hash();
    found.simulated = all.elapsed();
    found.healing = all.calm_for();
    found.counted = all.counted();
    found.disks = all.counted_on_disks();
    found.operations = found.counted.messages + found.disks.reads + found.disks.writes + found.disks.syncs;
    return found;
}

} // namespace phoenix::net::sim
