// Checks that a type obeys the laws of CRDTs. Works for any type, including your own, and with any test framework.
//
//   laws::subject<my_type> mine{.mutate = [](my_type& state, const replica_id& here, laws::random_source& random) {
//       return state.add(here, random.below(10));
//   }};
//   const auto report = laws::check_all(mine);
//   BOOST_TEST(report.all_hold(), laws::to_string(report));
//
// Each law is checked on random histories of a few replicas. Most are short. A few are long enough to fill a bounded
// summary of up to about a thousand entries, if the mutations draw from more keys than it holds. For a broken law, the
// report contains the shortest failing history that was found, and the states involved. A law also counts as broken if
// a mutator throws. The `*_laws` functions return the laws themselves, for use with another generator such as
// RapidCheck.
// `law.judge(history, replicas, seed)` describes the violation, if any. Draw its steps from `law.kinds`.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/replica.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt::laws {

// --- Histories.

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
        confirm, ///< all replicas join the saved state of `replica`
        collect, ///< all get the writes from before they confirmed, and `replica` collects
        tidy,    ///< `replica` calls tidy()
        forget,  ///< `replica` gets the deltas that it has skipped, raises its watermark, and forgets
        close, ///< `replica` mutates in several incarnations; all get all deltas, which closes the ended incarnations
        fold, ///< the replica that has closed last folds; if it has restarted since, `replica` closes and folds
    };

    kind what = kind::mutate;
    std::uint8_t replica = 0;
    std::uint8_t peer = 0;
    std::uint64_t seed = 0;

    friend bool operator==(const step&, const step&) = default;
};

/// A list of steps that a few replicas take on one object. It can be run, printed and shortened.
///
/// Laws are checked only on states that a history produces. Arbitrary states could contain two different writes with
/// the same identifier. Real replicas never produce such states.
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

// --- Laws and reports.

struct options {
    std::size_t cases = 500;
    std::size_t replicas = 4;
    /// The length of the longest history. About 70 % of its steps are mutations.
    std::size_t steps_max = 2000;
    std::uint64_t seed = 1;

    /// Throws errc::invalid_operation and names the invalid field.
    void validate() const;
};

struct law_result {
    std::string law;
    std::size_t cases = 0;
    bool holds = true;
    /// For a broken law: the shortest failing history that was found, and the states involved.
    std::string counterexample;
};

/// The result of checking laws: one entry per law, with a short counterexample for each broken one.
struct report {
    std::vector<law_result> laws;

    [[nodiscard]] bool all_hold() const noexcept;
    [[nodiscard]] const law_result* find(const std::string& law) const noexcept;

    void append(const report& other) { laws.insert(laws.end(), other.laws.begin(), other.laws.end()); }
};

/// Formats one line per law, followed by the counterexample if the law is broken.
[[nodiscard]] std::string to_string(const report& results);

/// A law for a specific type. `judge` runs one history and describes the violation, if there is one.
struct law {
    std::string name;
    std::function<std::optional<std::string>(const history& steps, std::size_t replicas, std::uint64_t seed)>
        judge;
    /// The steps from which to draw the histories: see basic_kinds().
    std::vector<step::kind> kinds = basic_kinds();
    /// False for a law that holds only for small states, or whose check would take too long for large ones.
    bool takes_long_histories = false;
};

/// Checks each law on random histories and shortens the first history that breaks the law.
[[nodiscard]] report check(std::span<const law> laws, const options& settings);

} // namespace phoenix::crdt::laws

namespace phoenix::crdt {

template <removable T>
class expiring;

} // namespace phoenix::crdt

namespace phoenix::crdt::laws {

// --- The type under test.

/// Describes the type under test: how to change a state at random, and how to print it.
template <class T>
struct subject {
    /// Calls one mutator on `state` as replica `here` and returns the delta. The choice of the mutator and its
    /// arguments must depend only on `random` and `state`. Take timestamps from `random.time()`. Do not call
    /// collect(), forget() or fold() of gc.hpp; the laws call them.
    std::function<T(T& state, const replica_id& here, random_source& random)> mutate;

    /// Formats a state for counterexamples. Without this function, a state is shown as hexadecimal bytes, or not at
    /// all if its type has no encoding.
    std::function<std::string(const T&)> show = nullptr;

    /// Returns the data that readers see. The laws of gc.hpp need this if the type has no hook of diff.hpp, and its
    /// write_content() is missing or changes in a fold.
    std::function<std::string(const T&)> observe = nullptr;
};

// Type erasure for states, so that the laws are compiled only once.
namespace detail {

class any_state;

/// The operations of a state. The laws never call operations that the state's type does not support.
class state_model {
public:
    virtual ~state_model() = default;
    [[nodiscard]] virtual std::unique_ptr<state_model> copy() const = 0;
    virtual void join(const state_model& theirs) = 0;
    [[nodiscard]] virtual bool leq(const state_model& theirs) const = 0;
    [[nodiscard]] virtual bool equals(const state_model& theirs) const = 0;
    [[nodiscard]] virtual std::string show() const = 0;

    // Only for types that satisfy delta_reporting_crdt.
    [[nodiscard]] virtual std::unique_ptr<state_model> delta_and_merge(const state_model& theirs) = 0;

    // Only for types that satisfy delta_crdt.
    [[nodiscard]] virtual bool is_bottom() const = 0;
    virtual void compact(const state_model& stable) = 0;
    [[nodiscard]] virtual std::vector<std::byte> content() const = 0;
    [[nodiscard]] virtual std::vector<std::byte> encode() const = 0;
    [[nodiscard]] virtual std::unique_ptr<state_model> decode(std::span<const std::byte> data) const = 0;

    // Only for types that satisfy decomposable.
    [[nodiscard]] virtual bool has_digest_of(const state_model& theirs) const = 0;
    [[nodiscard]] virtual std::unique_ptr<state_model>
    delta_since_digest_of(const state_model& theirs) const = 0;
    [[nodiscard]] virtual std::vector<std::unique_ptr<state_model>> decompose() const = 0;
};

class any_state {
public:
    explicit any_state(std::unique_ptr<state_model> held) noexcept : held_(std::move(held)) {}

    any_state(const any_state& other) : held_(other.held_->copy()) {}

    any_state(any_state&&) noexcept = default;
    any_state& operator=(any_state&&) noexcept = default;

    any_state& operator=(const any_state& other) {
        held_ = other.held_->copy();
        return *this;
    }

    ~any_state() = default;

    void join(const any_state& theirs) { held_->join(*theirs.held_); }

    [[nodiscard]] bool leq(const any_state& theirs) const { return held_->leq(*theirs.held_); }

    friend bool operator==(const any_state& a, const any_state& b) { return a.held_->equals(*b.held_); }

    [[nodiscard]] std::string show() const { return held_->show(); }

    [[nodiscard]] bool is_bottom() const { return held_->is_bottom(); }

    [[nodiscard]] any_state delta_and_merge(const any_state& theirs) {
        return any_state(held_->delta_and_merge(*theirs.held_));
    }

    void compact(const any_state& stable) { held_->compact(*stable.held_); }

    [[nodiscard]] std::vector<std::byte> content() const { return held_->content(); }

    [[nodiscard]] std::vector<std::byte> encode() const { return held_->encode(); }

    [[nodiscard]] any_state decode(std::span<const std::byte> data) const {
        return any_state(held_->decode(data));
    }

    [[nodiscard]] bool has_digest_of(const any_state& theirs) const {
        return held_->has_digest_of(*theirs.held_);
    }

    [[nodiscard]] any_state delta_since_digest_of(const any_state& theirs) const {
        return any_state(held_->delta_since_digest_of(*theirs.held_));
    }

    [[nodiscard]] std::vector<any_state> decompose() const {
        std::vector<any_state> parts;
        for (auto& each : held_->decompose()) {
            parts.emplace_back(std::move(each));
        }
        return parts;
    }

    [[nodiscard]] state_model& model() noexcept { return *held_; }

    [[nodiscard]] const state_model& model() const noexcept { return *held_; }

private:
    std::unique_ptr<state_model> held_;
};

/// The members of gc.hpp. Those of a concept are null unless the type satisfies it. The last argument of a mutator
/// receives the delta.
struct gc_members {
    bool (*has_garbage)(const any_state&) = nullptr;
    void (*collect)(any_state&, const any_state& stable, const replica_id&, any_state&) = nullptr;
    void (*forget)(any_state&, const any_state& earlier, const dot_vector&) = nullptr;
    /// Calls the form without `other` if that is null.
    void (*forgotten)(const any_state&, const dot_vector&, const any_state* other, any_state&) = nullptr;
    void (*tidy)(any_state&, const replica_id&, any_state&) = nullptr;
    void (*remove_all)(any_state&, const replica_id&, any_state&) = nullptr;
    bool (*is_removed)(const any_state&) = nullptr;
    void (*fold)(any_state&, const replica_id&, const dot_vector& ended, any_state&) = nullptr;
    void (*find_rights)(const any_state&, std::vector<held_rights>&) = nullptr;
    void (*take_over)(any_state&, const replica_id&, const replica_id& ended, any_state&) = nullptr;

    /// Compares the data that readers see. Null if neither the type nor the subject describes that data.
    bool (*looks_same)(const any_state&, const any_state&) = nullptr;
    bool forgets_alone = false;
    /// True if write_content() is meant to leave out the records of removals.
    bool has_content = false;
    /// The declarations that the type lacks for a concept of which it has other members.
    std::vector<const char*> missing;
};

struct any_subject {
    std::function<any_state()> bottom;
    std::function<any_state(any_state& state, const replica_id& here, random_source& random)> mutate;
    /// True if the type has delta_and_merge().
    bool tells_news = false;
    gc_members gc;

    /// Calls remove_all(), and returns the delta. Precondition: the type is removable.
    [[nodiscard]] any_state remove_all(any_state& state, const replica_id& here) const {
        any_state delta = bottom();
        gc.remove_all(state, here, delta);
        return delta;
    }
};

[[nodiscard]] std::string hex(std::span<const std::byte> bytes);

template <lattice T>
class state_of final : public state_model {
public:
    state_of(const subject<T>* of, T held) : of_(of), held_(std::move(held)) {}

    [[nodiscard]] std::unique_ptr<state_model> copy() const override { return made(held_); }

    void join(const state_model& theirs) override { held_.join(of(theirs)); }

    [[nodiscard]] bool leq(const state_model& theirs) const override { return held_.leq(of(theirs)); }

    [[nodiscard]] bool equals(const state_model& theirs) const override { return held_ == of(theirs); }

    [[nodiscard]] std::string show() const override {
        if (of_->show) {
            return of_->show(held_);
        }
        if constexpr (byte_value<T>) {
            return hex(crdt::encode(held_));
        } else {
            return "(a state that cannot be shown)";
        }
    }

    [[nodiscard]] bool is_bottom() const override {
        if constexpr (delta_crdt<T>) {
            return crdt::is_bottom(held_);
        } else {
            return unclaimed<bool>();
        }
    }

    [[nodiscard]] std::unique_ptr<state_model> delta_and_merge(const state_model& theirs) override {
        if constexpr (delta_reporting_crdt<T>) {
            return made(held_.delta_and_merge(of(theirs)));
        } else {
            return unclaimed<std::unique_ptr<state_model>>();
        }
    }

    void compact(const state_model& stable) override { crdt::compact(held_, of(stable)); }

    [[nodiscard]] std::vector<std::byte> content() const override {
        if constexpr (delta_crdt<T>) {
            byte_writer out;
            write_content(out, held_);
            return {out.bytes().begin(), out.bytes().end()};
        } else {
            return unclaimed<std::vector<std::byte>>();
        }
    }

    [[nodiscard]] std::vector<std::byte> encode() const override {
        if constexpr (delta_crdt<T>) {
            return crdt::encode(held_);
        } else {
            return unclaimed<std::vector<std::byte>>();
        }
    }

    [[nodiscard]] std::unique_ptr<state_model> decode(std::span<const std::byte> data) const override {
        if constexpr (delta_crdt<T>) {
            return made(crdt::decode<T>(data));
        } else {
            return unclaimed<std::unique_ptr<state_model>>();
        }
    }

    [[nodiscard]] bool has_digest_of(const state_model& theirs) const override {
        if constexpr (decomposable<T>) {
            return held_.digest() == of(theirs).digest();
        } else {
            return unclaimed<bool>();
        }
    }

    [[nodiscard]] std::unique_ptr<state_model>
    delta_since_digest_of(const state_model& theirs) const override {
        if constexpr (decomposable<T>) {
            // This also tests the serialized form of the digest.
            const auto digest = crdt::decode<typename T::digest_type>(crdt::encode(of(theirs).digest()));
            return made(held_.delta_since(digest));
        } else {
            return unclaimed<std::unique_ptr<state_model>>();
        }
    }

    [[nodiscard]] std::vector<std::unique_ptr<state_model>> decompose() const override {
        std::vector<std::unique_ptr<state_model>> parts;
        if constexpr (decomposable<T>) {
            for (T& each : held_.decompose()) {
                parts.push_back(made(std::move(each)));
            }
        }
        return parts;
    }

    [[nodiscard]] static T& in(any_state& state) noexcept {
        return static_cast<state_of&>(state.model()).held_;
    }

    [[nodiscard]] static const T& in(const any_state& state) noexcept { return of(state.model()); }

    [[nodiscard]] static bool is_observed_alike(const any_state& a, const any_state& b) {
        const auto& observe = static_cast<const state_of&>(a.model()).of_->observe;
        return observe(in(a)) == observe(in(b));
    }

private:
    [[nodiscard]] static const T& of(const state_model& state) noexcept {
        return static_cast<const state_of&>(state).held_;
    }

    [[nodiscard]] std::unique_ptr<state_model> made(T held) const {
        return std::make_unique<state_of>(of_, std::move(held));
    }

    template <class Result>
    [[noreturn]] static Result unclaimed() {
        PHOENIX_ASSERT(false, "a law is judged only for types that support it");
        std::abort();
    }

    const subject<T>* of_;
    T held_;
};

/// An `expiring<T>` always has the optional hooks, but they are only as good as those of T.
template <class T>
struct unwrapped : std::type_identity<T> {};

template <class T>
struct unwrapped<expiring<T>> : std::type_identity<T> {};

/// Returns the declarations that T lacks for the concepts of gc.hpp that it has begun to implement. A member counts as
/// a beginning whatever its signature is, since a wrong signature switches the concept off without any error.
template <class T>
[[nodiscard]] std::vector<const char*> missing_members() {
    T* const mine = nullptr;
    const T* const value = nullptr;
    const replica_id here;
    const dot_vector dots;
    constexpr bool removes = requires { &T::remove_all; } || requires { mine->remove_all(here); } ||
                             requires { mine->is_removed(); };
    constexpr bool forgets = requires { &T::forgotten; } || requires { mine->forgotten(dots); } || requires {
        mine->forgotten(dots, *value);
    } || requires { mine->forget(*value, dots); } || requires { requires T::forgets_alone; };
    constexpr bool collects = removes || forgets || requires { &T::collect; } ||
                              requires { &T::has_garbage; } || requires { mine->collect(*value, here); };
    std::vector<const char*> missing;
    const auto expect = [&missing](bool is_needed, bool exists, const char* declaration) {
        if (is_needed && !exists) {
            missing.push_back(declaration);
        }
    };
    expect(
        collects, requires {
            { value->has_garbage() } -> std::same_as<bool>;
        }, "bool has_garbage() const");
    expect(
        collects, requires { mine->collect(*value, here); },
        "void collect(const T& stable, const replica_id& here)");
    expect(
        removes, requires {
            { mine->remove_all(here) } -> std::same_as<T>;
        }, "T remove_all(const replica_id& here)");
    expect(
        removes, requires {
            { value->is_removed() } -> std::same_as<bool>;
        }, "bool is_removed() const");
    expect(
        forgets, requires { mine->forget(*value, dots); },
        "void forget(const T& earlier, const dot_vector&)");
    expect(
        forgets, requires {
            { value->forgotten(dots) } -> std::same_as<T>;
            { value->forgotten(dots, *value) } -> std::same_as<T>;
        }, "T forgotten(const dot_vector&) const, and T forgotten(const dot_vector&, const T& other) const");
    expect(forgets, requires { T::forgets_alone; }, "static constexpr bool forgets_alone");
    // These two names are common, so they count only beside other members.
    if (missing.empty()) {
        expect(collects && requires { &T::tidy; }, tidyable<T>, "T tidy(const replica_id& here)");
        expect(
            collects && requires { &T::fold; }, foldable<T>,
            "T fold(const replica_id& here, const dot_vector& ended), and the members of `removable`");
    }
    return missing;
}

template <lattice T>
[[nodiscard]] gc_members gc_members_of(const subject<T>& of) {
    using typed = state_of<T>;
    using state = any_state&;
    using value = const any_state&;
    using writer = const replica_id&;
    gc_members gc;
    gc.missing = missing_members<T>();
    if constexpr (collectable<T>) {
        using inner = typename unwrapped<T>::type;
        gc.has_content =
            compactable<inner> || requires(const inner& mine, byte_writer& out) { mine.write_content(out); };
        if constexpr (crdt::detail::makes_diffs<inner> || crdt::detail::observable<inner>) {
            gc.looks_same = [](value a, value b) {
                return diff_between(typed::in(a), typed::in(b)).empty();
            };
        }
        if (of.observe) {
            gc.looks_same = &typed::is_observed_alike;
        }
        gc.has_garbage = [](value mine) {
            return typed::in(mine).has_garbage();
        };
        gc.collect = [](state mine, value stable, writer here, state delta) {
            typed::in(delta) = crdt::collect(typed::in(mine), typed::in(stable), here);
        };
    }
    if constexpr (watermarked<T>) {
        gc.forgets_alone = crdt::forgets_alone<T>;
        gc.forget = [](state mine, value earlier, const dot_vector& watermark) {
            typed::in(mine).forget(typed::in(earlier), watermark);
        };
        gc.forgotten = [](value mine, const dot_vector& watermark, const any_state* other, state delta) {
            typed::in(delta) = other != nullptr ? typed::in(mine).forgotten(watermark, typed::in(*other))
                                                : typed::in(mine).forgotten(watermark);
        };
    }
    if constexpr (tidyable<T>) {
        gc.tidy = [](state mine, writer here, state delta) {
            typed::in(delta) = typed::in(mine).tidy(here);
        };
    }
    if constexpr (removable<T>) {
        gc.remove_all = [](state mine, writer here, state delta) {
            typed::in(delta) = typed::in(mine).remove_all(here);
        };
        gc.is_removed = [](value mine) {
            return typed::in(mine).is_removed();
        };
    }
    if constexpr (foldable<T>) {
        gc.fold = [](state mine, writer here, const dot_vector& ended, state delta) {
            typed::in(delta) = typed::in(mine).fold(here, ended);
        };
    }
    if constexpr (keeps_rights<T>) {
        gc.find_rights = [](value mine, std::vector<held_rights>& found) {
            typed::in(mine).find_rights(found);
        };
        gc.take_over = [](state mine, writer here, writer ended, state delta) {
            typed::in(delta) = typed::in(mine).take_over(here, ended);
        };
    }
    return gc;
}

template <lattice T>
[[nodiscard]] any_subject erase(const subject<T>& of) {
    const auto shared = std::make_shared<const subject<T>>(of);
    return {[shared] { return any_state(std::make_unique<state_of<T>>(shared.get(), T())); },
            [shared](any_state& state, const replica_id& here, random_source& random) {
                T& held = state_of<T>::in(state);
                return any_state(
                    std::make_unique<state_of<T>>(shared.get(), shared->mutate(held, here, random)));
            },
            delta_reporting_crdt<T> && delta_reporting_crdt<typename unwrapped<T>::type>, gc_members_of(of)};
}

[[nodiscard]] std::vector<law> lattice_laws(const any_subject& of);
[[nodiscard]] std::vector<law> delta_laws(const any_subject& of);
[[nodiscard]] std::vector<law> decomposition_laws(const any_subject& of);
[[nodiscard]] std::vector<law> convergence_laws(const any_subject& of);
[[nodiscard]] std::vector<law> bytes_laws(const any_subject& of);
[[nodiscard]] std::vector<law> gc_laws(const any_subject& of);

} // namespace detail

// --- The laws.

/// The laws of join(): commutativity, associativity, idempotency, bottom (joining an empty state changes nothing) and
/// order (`a.leq(b)` is true if and only if joining `a` into `b` changes nothing).
template <lattice T>
[[nodiscard]] std::vector<law> lattice_laws(const subject<T>& of) {
    return detail::lattice_laws(detail::erase(of));
}

/// The laws of mutators and deltas:
/// - inflation: a state contains everything that it contained before a mutator was called.
/// - delta_equals_state: joining the delta into the earlier state gives the later one.
/// - delta_groups: the join of all deltas equals the join of all replicas.
/// - compaction: compact() never changes the visible content, even after later changes.
/// - delta_and_merge, if the type has it: the result contains exactly the part of the argument that was new.
template <delta_crdt T>
[[nodiscard]] std::vector<law> delta_laws(const subject<T>& of) {
    return detail::delta_laws(detail::erase(of));
}

/// The laws of the concept `decomposable`:
/// - parts, parts_are_irreducible: a state is the join of its parts, and no part is the join of others.
/// - digest: two digests are equal if and only if their states are equal.
/// - delta_since: joining `a.delta_since(b.digest())` into `b` has the same effect as joining all of `a`.
/// - delta_since_is_least: that delta contains nothing that `b` already has. The law need not hold for large states,
///   whose digests contain hashes.
template <decomposable T>
[[nodiscard]] std::vector<law> decomposition_laws(const subject<T>& of) {
    return detail::decomposition_laws(detail::erase(of));
}

/// The law every_order: deltas lead to the same state in any order, even with repetitions. Checks all orders of up to
/// five deltas, and random orders of longer lists.
template <delta_crdt T>
[[nodiscard]] std::vector<law> convergence_laws(const subject<T>& of) {
    return detail::convergence_laws(detail::erase(of));
}

/// The laws of the serialized form: bytes_there_and_back (a state survives a round trip), canonical_bytes (equal states
/// have equal bytes), truncated_bytes (decoding fails) and damaged_bytes (decoding fails, or yields a state that
/// survives a round trip).
template <delta_crdt T>
[[nodiscard]] std::vector<law> bytes_laws(const subject<T>& of) {
    return detail::bytes_laws(detail::erase(of));
}

/// The laws of those concepts in gc.hpp that the type satisfies. The replicas also remove, restart, collect, forget and
/// fold, each as early as the rules of gc.hpp allow. The laws call these functions themselves. Each replica
/// writes under a dot_clock, which also advances between its writes.
/// - gc_members: a type with some members of a concept has all of them, and describes the data that readers see.
/// - collection: collect() changes neither the data that readers see nor write_content(), and returns its delta if any.
/// - twin: a replica always looks like a twin that gets the same deltas, but never collects or forgets. Deltas arrive
///   late and repeatedly, and forgotten objects are created again.
/// - has_garbage: it is true if collect(), forget() or tidy() drops anything, and false once all garbage is gone.
/// - watermark: readers do not see forget(). With either form of forgotten(), a replica that has missed the removals
///   ends like one that got them, and its state brings nothing back.
/// - forgets_alone: forget() and tidy() make a removed object bottom, without collect().
/// - tidy: it returns its delta, which readers do not see.
/// - remove_all: it returns its delta, and readers then see nothing. Whenever is_removed() is true, they see nothing.
/// - concurrent_writes: a write survives a remove_all() that has not seen it.
/// - forgetting: a removed object is bottom once its removal is collected.
/// - folding: fold() returns its delta, which readers do not see, even with concurrent removals.
/// - take_over: it moves exactly the rights of the ended replica, and returns its delta.
template <delta_crdt T>
[[nodiscard]] std::vector<law> gc_laws(const subject<T>& of) {
    return detail::gc_laws(detail::erase(of));
}

template <delta_crdt T>
[[nodiscard]] std::vector<law> all_laws(const subject<T>& of) {
    const detail::any_subject erased = detail::erase(of);
    std::vector<law> all = detail::lattice_laws(erased);
    const auto append = [&](std::vector<law> more) {
        all.insert(all.end(), std::make_move_iterator(more.begin()), std::make_move_iterator(more.end()));
    };
    append(detail::delta_laws(erased));
    if constexpr (decomposable<T>) {
        append(detail::decomposition_laws(erased));
    }
    append(detail::convergence_laws(erased));
    append(detail::bytes_laws(erased));
    append(detail::gc_laws(erased));
    return all;
}

// --- Checks.

template <lattice T>
[[nodiscard]] report check_lattice(const subject<T>& of, const options& settings = {}) {
    return check(lattice_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_delta(const subject<T>& of, const options& settings = {}) {
    return check(delta_laws(of), settings);
}

template <decomposable T>
[[nodiscard]] report check_decomposition(const subject<T>& of, const options& settings = {}) {
    return check(decomposition_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_convergence(const subject<T>& of, const options& settings = {}) {
    return check(convergence_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_bytes(const subject<T>& of, const options& settings = {}) {
    return check(bytes_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_gc(const subject<T>& of, const options& settings = {}) {
    return check(gc_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_all(const subject<T>& of, const options& settings = {}) {
    return check(all_laws(of), settings);
}

} // namespace phoenix::crdt::laws
