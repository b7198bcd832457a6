#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/laws.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::crdt::laws {

namespace {

using finding = std::optional<std::string>;

/// Tries to remove each part of the history, larger parts first. Keeps a part only if the failure depends on it.
history shortest(const law& broken, history steps, std::size_t replicas, std::uint64_t seed,
                 std::string& found) {
    for (std::size_t piece = std::max<std::size_t>(steps.size() / 2, 1); piece > 0; piece /= 2) {
        for (std::size_t from = 0; from < steps.size();) {
            const std::size_t to = std::min(from + piece, steps.size());
            history fewer(steps.begin(), steps.begin() + static_cast<std::ptrdiff_t>(from));
            fewer.insert(fewer.end(), steps.begin() + static_cast<std::ptrdiff_t>(to), steps.end());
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

law_result check_one(const law& each, const options& settings) {
    law_result result;
    result.law = each.name;
    random_source random(settings.seed);
    // Further kinds of steps come on top, so that they do not displace the mutations.
    const std::size_t steps_max = settings.steps_max * each.kinds.size() / basic_kinds().size();
    for (; result.cases < settings.cases; ++result.cases) {
        // Start with short histories, because their counterexamples are easier to read.
        const std::size_t steps = 1 + result.cases * steps_max / settings.cases;
        const history tried = random_history(random, settings.replicas, steps, each.kinds);
        const std::uint64_t seed = random.next();
        finding found = each.judge(tried, settings.replicas, seed);
        if (!found) {
            continue;
        }
        result.holds = false;
        history least = tried;
        // A step can become needless once a later one is gone.
        for (std::size_t before = 0; before != least.size();) {
            before = least.size();
            least = shortest(each, std::move(least), settings.replicas, seed, *found);
        }
        result.counterexample = fmt::format("  after these steps (case {} of seed {})\n{}{}", result.cases,
                                            settings.seed, to_string(least), *found);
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
