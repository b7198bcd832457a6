#include <phoenix/crdt/laws.hpp>

#include <fmt/format.h>

namespace phoenix::crdt::laws {

std::vector<step::kind> basic_kinds() {
    using enum step::kind;
    return {mutate, mutate, mutate, mutate, mutate, mutate, deliver, deliver, deliver, merge};
}

history random_history(random_source& random, std::size_t replicas, std::size_t steps,
                       const std::vector<step::kind>& kinds) {
    history made;
    made.reserve(steps);
    for (std::size_t i = 0; i < steps; ++i) {
        step next;
        next.what = kinds.at(random.below(kinds.size()));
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
        case step::kind::remove:
            text += who + " calls remove_all()\n";
            break;
        case step::kind::restart:
            text += who + " restarts\n";
            break;
        case step::kind::save:
            text += who + " saves its state for a collection\n";
            break;
        case step::kind::confirm:
            text += who + " has its saved state joined by all\n";
            break;
        case step::kind::collect:
            text += who + " collects, once its saved state is stable\n";
            break;
        case step::kind::tidy:
            text += who + " calls tidy()\n";
            break;
        case step::kind::forget:
            text += who + " raises its watermark and forgets\n";
            break;
        case step::kind::close:
            text +=
                fmt::format("{} mutates in several incarnations and closes them, seed {}\n", who, each.seed);
            break;
        case step::kind::fold:
            text += fmt::format(
                "  the last replica to close folds, or else replica {} closes and folds, seed {}\n",
                each.replica, each.seed);
            break;
        }
    }
    return text.empty() ? "  nothing happens\n" : text;
}

} // namespace phoenix::crdt::laws
