// Type erasure for states, so that the laws are compiled only once.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/history.hpp>
#include <phoenix/crdt/lattice.hpp>

#include <concepts>
#include <cstddef>
#include <cstdlib>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {

template <removable T>
class expiring;

} // namespace phoenix::crdt

namespace phoenix::crdt::laws {

/// Describes the type under test: how to change a state at random, and how to print it.
template <class T>
struct subject {
    /// Calls one mutator on `state` as replica `here` and returns the delta. The choice of the mutator and its
    /// arguments must depend only on `random` and `state`. Take timestamps from `random.time()`. Do not call the
    /// functions of gc.hpp that need a stable state; the laws call them.
    std::function<T(T& state, const replica_id& here, random_source& random)> mutate;

    /// Formats a state for counterexamples. Without this function, a state is shown as hexadecimal bytes, or not at
    /// all if its type has no encoding.
    std::function<std::string(const T&)> show = nullptr;

    /// Returns the data that readers see. The laws of gc.hpp need this if the type has no hook of diff.hpp, and its
    /// write_content() is missing or changes in a fold.
    std::function<std::string(const T&)> observe = nullptr;
};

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
    void (*collect)(any_state&, const any_state& stable, const replica_id&) = nullptr;
    bool (*has_writes_of)(const any_state&, const replica_id&) = nullptr;
    void (*retire)(any_state&, const replica_id&, const any_state& stable, any_state&) = nullptr;
    void (*remove_all)(any_state&, const replica_id&, any_state&) = nullptr;
    bool (*is_removed)(const any_state&) = nullptr;
    used_numbers (*start)(const any_state&) = nullptr;
    void (*start_above)(any_state&, const used_numbers&) = nullptr;
    void (*write_start)(byte_writer&, const any_state&) = nullptr;
    void (*read_start)(byte_reader&, any_state&) = nullptr;
    void (*keep_only)(any_state&, std::span<const replica_id>) = nullptr;
    void (*prepare_fold)(any_state&, const replica_id&, any_state&) = nullptr;
    void (*complete_fold)(any_state&, const replica_id&, any_state&) = nullptr;
    void (*find_rights)(const any_state&, std::vector<held_rights>&) = nullptr;
    void (*take_over)(any_state&, const replica_id&, const replica_id& ended, any_state&) = nullptr;

    /// Compares the data that readers see. Null if neither the type nor the subject describes that data.
    bool (*looks_same)(const any_state&, const any_state&) = nullptr;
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
    const std::span<const replica_id> writers;
    constexpr bool removes = requires { &T::remove_all; } || requires {
        mine->remove_all(here);
    } || requires { mine->is_removed(); } || requires { &T::start_above; } || requires { &T::keep_only; };
    constexpr bool retires = requires { &T::retire; } || requires { mine->retire(here, *value); };
    constexpr bool collects = removes || retires || requires { &T::collect; } ||
                              requires { &T::has_garbage; } || requires { mine->collect(*value, here); };
    constexpr bool folds = requires { &T::prepare_fold; } || requires { &T::complete_fold; };
    constexpr bool can_fold = requires {
        { mine->prepare_fold(here) } -> std::same_as<T>;
        { mine->complete_fold(here) } -> std::same_as<T>;
    };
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
        collects && requires { &T::has_writes_of; },
        requires {
            { value->has_writes_of(here) } -> std::same_as<bool>;
        }, "bool has_writes_of(const replica_id& writer) const");
    expect(
        retires, requires {
            { mine->retire(here, *value) } -> std::same_as<T>;
        }, "T retire(const replica_id& here, const T& stable)");
    expect(
        removes, requires {
            { mine->remove_all(here) } -> std::same_as<T>;
        }, "T remove_all(const replica_id& here)");
    expect(
        removes, requires {
            { value->is_removed() } -> std::same_as<bool>;
        }, "bool is_removed() const");
    expect(
        removes, requires {
            { value->start() } -> std::same_as<used_numbers>;
        }, "used_numbers start() const");
    expect(
        removes, requires(const used_numbers& numbers) { mine->start_above(numbers); },
        "void start_above(const used_numbers&)");
    expect(removes, requires { mine->keep_only(writers); }, "void keep_only(std::span<const replica_id>)");
    expect(folds, can_fold, "T prepare_fold(const replica_id& here), and complete_fold() likewise");
    expect(can_fold && missing.empty(), foldable<T>, "the other requirements of the concept `foldable`");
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
    if constexpr (collectable<T> || foldable<T>) {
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
    }
    if constexpr (collectable<T>) {
        gc.has_garbage = [](value mine) {
            return typed::in(mine).has_garbage();
        };
        gc.collect = [](state mine, value stable, writer here) {
            typed::in(mine).collect(typed::in(stable), here);
        };
    }
    if constexpr (attributable<T>) {
        gc.has_writes_of = [](value mine, writer by) {
            return typed::in(mine).has_writes_of(by);
        };
    }
    if constexpr (retiring<T>) {
        gc.retire = [](state mine, writer here, value stable, state delta) {
            typed::in(delta) = typed::in(mine).retire(here, typed::in(stable));
        };
    }
    if constexpr (removable<T>) {
        gc.remove_all = [](state mine, writer here, state delta) {
            typed::in(delta) = typed::in(mine).remove_all(here);
        };
        gc.is_removed = [](value mine) {
            return typed::in(mine).is_removed();
        };
        gc.start = [](value mine) {
            return typed::in(mine).start();
        };
        gc.start_above = [](state mine, const used_numbers& numbers) {
            typed::in(mine).start_above(numbers);
        };
        gc.write_start = [](byte_writer& out, value mine) {
            crdt::write_start(out, typed::in(mine));
        };
        gc.read_start = [](byte_reader& in, state mine) {
            crdt::read_start(in, typed::in(mine));
        };
        gc.keep_only = [](state mine, std::span<const replica_id> writers) {
            typed::in(mine).keep_only(writers);
        };
    }
    if constexpr (foldable<T>) {
        gc.prepare_fold = [](state mine, writer here, state delta) {
            typed::in(delta) = typed::in(mine).prepare_fold(here);
        };
        gc.complete_fold = [](state mine, writer here, state delta) {
            typed::in(delta) = typed::in(mine).complete_fold(here);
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

} // namespace detail

} // namespace phoenix::crdt::laws
