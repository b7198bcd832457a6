#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/laws.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::crdt::laws {

namespace {

using finding = std::optional<std::string>;

/// Most histories have at most this many steps, since changes collide more often in small states.
constexpr std::size_t short_steps_max = 24;
constexpr std::size_t cases_per_long_history = 64;
/// A failure that needs a full summary has no short history, and a complete search for one would take minutes.
constexpr std::size_t replayed_steps_max = 20'000;
constexpr std::size_t shown_steps_max = 100;

/// Tries to remove each part of the history, larger parts first. Keeps a part only if the failure depends on it.
history shortest(const law& broken, history steps, std::size_t replicas, std::uint64_t seed,
                 std::string& found, std::size_t& replayed) {
    for (std::size_t piece = std::max<std::size_t>(steps.size() / 2, 1); piece > 0; piece /= 2) {
        for (std::size_t from = 0; from < steps.size() && replayed < replayed_steps_max;) {
            const std::size_t to = std::min(from + piece, steps.size());
            history fewer(steps.begin(), steps.begin() + static_cast<std::ptrdiff_t>(from));
            fewer.insert(fewer.end(), steps.begin() + static_cast<std::ptrdiff_t>(to), steps.end());
            replayed += fewer.size();
            if (finding still = broken.judge(fewer, replicas, seed)) {
                steps = std::move(fewer);
                found = std::move(*still);
            } else {
                from = to;
            }
        }
    }
    return steps;
}

/// Returns a history in which the replicas rarely join whole states. So they grow apart, and the run stays cheap.
/// It has no removals, which would keep the states from filling up.
history long_history(random_source& random, std::size_t replicas, std::size_t steps) {
    history made = random_history(random, replicas, steps);
    for (step& each : made) {
        if (each.what == step::kind::merge && !random.one_in(steps / 64)) {
            each.what = step::kind::mutate;
        }
    }
    return made;
}

/// Returns the history of one case. Short ones come first, because their counterexamples are easier to read. The
/// lengths of the last few grow geometrically, up to options::steps_max.
history history_of(std::size_t index, const law& each, const options& settings, random_source& random) {
    const bool has_long = each.takes_long_histories && settings.steps_max > short_steps_max;
    const std::size_t long_cases = has_long ? (settings.cases - 1) / cases_per_long_history + 1 : 0;
    const std::size_t short_cases = settings.cases - long_cases;
    if (index < short_cases) {
        // Further kinds of steps come on top, so that they do not displace the mutations.
        const std::size_t steps_max =
            std::min(settings.steps_max, short_steps_max) * each.kinds.size() / basic_kinds().size();
        return random_history(random, settings.replicas, 1 + index * steps_max / short_cases, each.kinds);
    }
    std::size_t steps = settings.steps_max;
    for (std::size_t later = index + 1; later < settings.cases && steps > 2 * short_steps_max; ++later) {
        steps = steps * 3 / 5;
    }
    return long_history(random, settings.replicas, steps);
}

law_result check_one(const law& each, const options& settings) {
    law_result result;
    result.law = each.name;
    random_source random(settings.seed);
    for (; result.cases < settings.cases; ++result.cases) {
        const history tried = history_of(result.cases, each, settings, random);
        const std::uint64_t seed = random.next();
        finding found = each.judge(tried, settings.replicas, seed);
        if (!found) {
            continue;
        }
        result.holds = false;
        history least = tried;
        std::size_t replayed = 0;
        // A step can become needless once a later one is gone.
        for (std::size_t before = 0; before != least.size();) {
            before = least.size();
            least = shortest(each, std::move(least), settings.replicas, seed, *found, replayed);
        }
        const std::string steps =
            least.size() <= shown_steps_max
                ? to_string(least)
                : fmt::format("  {} steps; for fewer, check the type with a smaller capacity\n",
                              least.size());
        result.counterexample = fmt::format("  after these steps (case {} of seed {})\n{}{}", result.cases,
                                            settings.seed, steps, *found);
        break;
    }
    return result;
}

} // namespace

bool report::all_hold() const noexcept {
    return std::ranges::all_of(laws, &law_result::holds);
}

const law_result* report::find(const std::string& law) const noexcept {
    const auto found = std::ranges::find(laws, law, &law_result::law);
    return found == laws.end() ? nullptr : &*found;
}

std::string to_string(const report& results) {
    std::string text;
    for (const law_result& each : results.laws) {
        text += each.law + (each.holds ? fmt::format(": holds, {} cases\n", each.cases) : ": BROKEN\n");
        if (!each.holds) {
            text += each.counterexample + "\n";
        }
    }
    return text;
}

void options::validate() const {
    const auto expect_positive = [](const char* field, std::size_t value) {
        if (value == 0) {
            throw_error(errc::invalid_operation,
                        fmt::format("laws::options: expected {} to be at least 1, found 0", field));
        }
    };
    expect_positive("cases", cases);
    expect_positive("replicas", replicas);
    expect_positive("steps_max", steps_max);
}

report check(std::span<const law> laws, const options& settings) {
    settings.validate();
    report results;
    for (const law& each : laws) {
        results.laws.push_back(check_one(each, settings));
    }
    return results;
}

} // namespace phoenix::crdt::laws
