#include <phoenix/crdt/laws/history.hpp>

#include <fmt/format.h>

namespace phoenix::crdt::laws {

history random_history(random_source& random, std::size_t replicas, std::size_t steps) {
    history made;
    made.reserve(steps);
    for (std::size_t i = 0; i < steps; ++i) {
        step next;
        const std::uint64_t kind = random.below(10);
        next.what = kind < 6 ? step::kind::mutate : kind < 9 ? step::kind::deliver : step::kind::merge;
        next.replica = static_cast<std::uint8_t>(random.below(replicas));
        next.peer = static_cast<std::uint8_t>(random.below(replicas));
        next.seed = random.next();
        made.push_back(next);
    }
    return made;
}

std::string to_string(const history& steps) {
    std::string text;
    for (const step& each : steps) {
        const std::string who = fmt::format("  replica {}", each.replica);
        switch (each.what) {
        case step::kind::mutate:
            text += fmt::format("{} mutates, seed {}\n", who, each.seed);
            break;
        case step::kind::deliver:
            text += fmt::format("{} joins a delta, seed {}\n", who, each.seed);
            break;
        case step::kind::merge:
            text += fmt::format("{} joins the state of replica {}\n", who, each.peer);
            break;
        }
    }
    return text.empty() ? "  nothing happens\n" : text;
}

} // namespace phoenix::crdt::laws
