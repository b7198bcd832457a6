// A history is a list of steps that a few replicas take on one object. It can be run, printed and shortened.
//
// Laws are checked only on states that a history produces. Arbitrary states could contain two different writes with the
// same identifier. Real replicas never produce such states.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::crdt::laws {

/// SplitMix64: gives the same numbers with every compiler. G. L. Steele, D. Lea, C. H. Flood (2014).
class random_source {
public:
    explicit random_source(std::uint64_t seed, std::uint64_t time_min = 0) noexcept
        : state_(seed), time_min_(time_min) {}

    std::uint64_t next() noexcept {
        std::uint64_t z = (state_ += 0x9e37'79b9'7f4a'7c15U);
        z = (z ^ (z >> 30)) * 0xbf58'476d'1ce4'e5b9U;
        z = (z ^ (z >> 27)) * 0x94d0'49bb'1331'11ebU;
        return z ^ (z >> 31);
    }

    std::uint64_t below(std::uint64_t bound) noexcept { return bound == 0 ? 0 : next() % bound; }

    bool one_in(std::uint64_t n) noexcept { return below(n) == 0; }

    /// Returns one of `count` times, for the timestamp of a write. Like node::stamp(), it is later than the times of
    /// all removals that may have been collected. Precondition: `count` is below 2^32.
    std::uint64_t time(std::uint64_t count) noexcept { return time_min_ + below(count); }

private:
    std::uint64_t state_;
    std::uint64_t time_min_;
};

struct step {
    enum class kind : std::uint8_t {
        mutate,  ///< `replica` changes its state; `seed` selects the mutator and its arguments
        deliver, ///< `replica` joins one of the deltas made so far, selected by `seed`
        merge,   ///< `replica` joins the full state of `peer`
        remove,  ///< `replica` calls remove_all()
        restart, ///< `replica` keeps its state, and goes on in a new incarnation
        // A collection takes three steps. Each first takes the earlier ones, if these are missing.
        save,    ///< `replica` saves its state
        confirm, ///< all replicas join the saved state of `replica`, and its prepared fold
        collect, ///< all get the writes from before they confirmed; `replica` collects, and retires if `seed` is odd
        prepare_fold,  ///< `replica` mutates in several incarnations, and then calls prepare_fold()
        complete_fold, ///< all confirm; `replica` gets their earlier writes, and calls complete_fold()
    };

    kind what = kind::mutate;
    std::uint8_t replica = 0;
    std::uint8_t peer = 0;
    std::uint64_t seed = 0;

    friend bool operator==(const step&, const step&) = default;
};

using history = std::vector<step>;

[[nodiscard]] inline replica_id replica_number(std::size_t index) noexcept {
    // Like real replica ids, these are neither consecutive nor in the order of their indexes.
    return {node_id(100 - index * 7), 1'700'000'000'000'000 + index * 13};
}

/// The steps that every type can take. A kind is drawn as often as it is listed.
[[nodiscard]] std::vector<step::kind> basic_kinds();

[[nodiscard]] history random_history(random_source& random, std::size_t replicas, std::size_t steps,
                                     const std::vector<step::kind>& kinds = basic_kinds());

[[nodiscard]] std::string to_string(const history& steps);

} // namespace phoenix::crdt::laws
