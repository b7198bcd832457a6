#include "laws_hold.hpp"

#include <phoenix/config.hpp>

// RapidCheck uses std::aligned_storage, which C++23 deprecates.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
#include <rapidcheck.h>
#pragma GCC diagnostic pop

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <random>
#include <sstream>

namespace phoenix::crdt::testing {

namespace {

using laws::history;
using laws::step;

std::uint64_t number_from(const char* name, std::uint64_t otherwise) {
    const char* const given = std::getenv(name);
    return given != nullptr ? std::stoull(given) : otherwise;
}

rc::Gen<step> any_step(const std::vector<step::kind>& kinds, std::size_t replicas) {
    return rc::gen::apply(
        [](step::kind kind, int replica, int peer, std::uint64_t seed) {
            step made;
            made.what = kind;
            made.replica = static_cast<std::uint8_t>(replica);
            made.peer = static_cast<std::uint8_t>(peer);
            made.seed = seed;
            return made;
        },
        rc::gen::elementOf(kinds), rc::gen::inRange(0, static_cast<int>(replicas)),
        rc::gen::inRange(0, static_cast<int>(replicas)), rc::gen::arbitrary<std::uint64_t>());
}

std::optional<std::string> judge_exact_bytes(const laws::detail::any_subject& of, const history& steps,
                                             std::size_t count, std::uint64_t seed) {
    using laws::detail::any_state;
    std::vector<any_state> replicas(count, of.bottom());
    std::vector<any_state> deltas;
    for (const step& each : steps) {
        any_state& mine = replicas[each.replica];
        laws::random_source random(each.seed);
        if (each.what == step::kind::mutate) {
            deltas.push_back(of.mutate(mine, laws::replica_number(each.replica), random));
        } else if (each.what == step::kind::remove) {
            deltas.push_back(of.remove_all(mine, laws::replica_number(each.replica)));
        } else if (each.what == step::kind::merge) {
            mine.join(any_state(replicas[each.peer]));
        } else if (!deltas.empty()) {
            mine.join(deltas[random.below(deltas.size())]);
        }
    }
    laws::random_source random(seed);
    const any_state& whole = replicas[random.below(count)];
    const std::vector<std::byte> bytes = whole.encode();
    for (int tried = 0; tried < 20; ++tried) {
        std::vector<std::byte> damaged = bytes;
        damaged[random.below(damaged.size())] ^= static_cast<std::byte>(1 + random.below(255));
        try {
            if (whole.decode(damaged).encode() != damaged) {
                return "expected decode_error, or a state with exactly these bytes: " +
                       laws::detail::hex(damaged);
            }
        } catch (const decode_error&) {
            continue;
        }
    }
    return std::nullopt;
}

} // namespace

void expect_exact_bytes(std::vector<laws::law>& all, const laws::detail::any_subject& of) {
    std::ranges::find(all, "damaged_bytes", &laws::law::name)->judge =
        [of](const history& steps, std::size_t replicas, std::uint64_t seed) {
            return judge_exact_bytes(of, steps, replicas, seed);
        };
}

std::size_t cases_wanted() {
    return number_from("PHOENIX_TEST_CASES", PHOENIX_UNDER_ASAN ? 30 : 500);
}

std::uint64_t random_seed() {
    static const std::uint64_t seed = number_from("PHOENIX_TEST_SEED", std::random_device()());
    return seed;
}

std::string broken_laws(const std::vector<laws::law>& all, std::size_t steps_max, std::size_t replicas) {
    std::string broken;
    for (const laws::law& each : all) {
        rc::detail::TestParams params;
        params.seed = random_seed();
        params.maxSuccess = static_cast<int>(cases_wanted());
        params.maxSize = static_cast<int>(steps_max);
        const auto property = [&] {
            const auto steps = *rc::gen::container<history>(any_step(each.kinds, replicas));
            const auto seed = *rc::gen::arbitrary<std::uint64_t>();
            if (const auto found = each.judge(steps, replicas, seed)) {
                RC_FAIL("after these steps:\n" + laws::to_string(steps) + *found);
            }
        };
        rc::detail::TestMetadata name;
        name.description = each.name;
        const auto result = rc::detail::checkTestable(property, name, params);
        if (!result.template is<rc::detail::SuccessResult>()) {
            std::ostringstream text;
            rc::detail::printResultMessage(result, text);
            broken += "law " + each.name + " is broken (PHOENIX_TEST_SEED=" + std::to_string(random_seed()) +
                      "):\n" + text.str() + "\n";
        }
    }
    return broken;
}

} // namespace phoenix::crdt::testing
