// Copies of objects that follow their originals, at a cost in proportion to the changes. Events and views use them.
//
//   T copy = objects.read<T>("guests");
//   subscription following = follow(changes, {.type = &type, .key = "guests", .snapshot = &snapshot_of<T>},
//                                   [&](const shared_patch& patch) { apply_patch(copy, *patch); });
//
// A copy also repeats the garbage collection of its original, so the two stay equal. A copy of something other than an
// object overloads apply_patch(), apply_and_diff(), value_in(), end_of() and has_conflict().
#pragma once

#include <phoenix/crdt/detail/byte_rope.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/replication/detail/store/store_observers.hpp>
#include <phoenix/replication/events.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class change_feed;

namespace detail {

/// The steps from one state of an object to a later one.
struct object_patch {
    /// A call of object_store::collect(), forget() or compact().
    struct cleanup {
        cleanup_kind kind;
        /// Empty for the state after the first step.
        crdt::byte_rope stable;
        crdt::replica_id here;
        crdt::dot_vector watermark;
    };

    std::string key;
    /// The first step: a typed_delta that is joined, or that replaces the state. May be null.
    std::unique_ptr<object_delta> delta;
    bool is_replacement = false;
    std::optional<cleanup> then;
    /// The cluster times of the first and the last change; 0 for a type without deadlines.
    std::uint64_t first_time = 0;
    std::uint64_t last_time = 0;

    /// Precondition: `delta` is not null, and the object is a T.
    template <class T>
    [[nodiscard]] const T& state() const noexcept {
        return static_cast<const typed_delta<T>&>(*delta).delta;
    }
};

/// A patch that no longer changes, so that any thread may read it.
using shared_patch = std::shared_ptr<const object_patch>;
using patch_callback = std::function<void(const shared_patch&)>;

/// The way in which a follower gets the present objects.
enum class first_state : std::uint8_t {
    whole,
    /// A large collection comes in slices, over several rounds. They make a state only once `on_loaded` is called.
    sliced,
    /// The patches only name the objects.
    omitted,
};

/// Gets the value and the change_event of a type that the subscriber knows.
using event_callback = std::function<void(const void* value, const void* event)>;

/// An event_source of any type.
class any_event_source : public net::detail::pooled {
public:
    /// `object` is null for bottom.
    using factory = std::unique_ptr<any_event_source> (*)(const stored_object* object);

    virtual ~any_event_source() = default;

    virtual void apply(const object_patch& patch, const event_callback& notify) = 0;

    /// Reports the change from the state of `before` to that of this source, which may be the same. `was_hidden` is
    /// true if the subscribers have been told that the earlier state has expired. The times are as in object_patch.
    virtual void succeed(const any_event_source& before, bool was_hidden, std::string_view key,
                         std::uint64_t first_time, std::uint64_t last_time, const event_callback& notify) = 0;

    /// Reports the state as added, if it exists.
    virtual void greet(std::string_view key, const event_callback& notify) const = 0;

    /// True if the state has content, and the subscribers have last been told that it has expired.
    [[nodiscard]] virtual bool is_hidden() const = 0;
    [[nodiscard]] virtual bool is_bottom() const = 0;
};

struct follow_request {
    const object_type* type = nullptr;
    std::string key = {};
    /// If set, the patches cover all objects whose keys begin with `key`, and start from bottom. Those of one key start
    /// from the present state of the object, which the subscriber copies itself, unless `first` is `sliced`.
    bool is_prefix = false;
    /// Asks for a patch, possibly without steps, whenever a deadline passes.
    bool wants_expiry = false;
    std::unique_ptr<object_delta> (*snapshot)(const stored_object&) = nullptr;
    /// Called once all present objects have had their first patch. May be empty.
    std::function<void()> on_loaded = {};
    /// Finds the objects under the prefix by examining all objects, so that their keys need not be kept in order.
    bool examines_all = false;
    first_state first = first_state::whole;
    /// If these are set, the subscriber gets events instead of patches: see events_of().
    any_event_source::factory make_source = nullptr;
    event_callback on_event = {};
};

// These three call change_feed, whose header is not installed.
[[nodiscard]] subscription watch(change_feed& changes, const object_type& type, std::string key,
                                 change_callback callback, std::function<void()> on_loaded);
[[nodiscard]] subscription report(change_feed& changes, follow_request request);
[[nodiscard]] subscription follow(change_feed& changes, follow_request request, patch_callback callback);

/// Leaves a packed object as it is.
template <class T>
[[nodiscard]] T copy_of(const stored_object& object) {
    if (stored_object::state_buffer room; object.is_packed()) {
        return crdt::decode<T>(object.encoded_state(room));
    }
    return typed_object<T>::from(object).state();
}

template <class T>
[[nodiscard]] std::unique_ptr<object_delta> snapshot_of(const stored_object& object) {
    auto copy = std::make_unique<typed_delta<T>>();
    copy->delta = copy_of<T>(object);
    return copy;
}

template <class T>
void apply_cleanup(T& copy, const object_patch::cleanup& step) {
    const T decoded = step.stable.size() == 0 ? T() : crdt::decode<T>(step.stable);
    const T& stable = step.stable.size() == 0 ? copy : decoded;
    if (step.kind == cleanup_kind::compact) {
        crdt::compact(copy, stable);
    } else if (step.kind == cleanup_kind::forget) {
        if constexpr (crdt::forgets_alone<T>) {
            copy.forget(stable, step.watermark);
        }
    } else if constexpr (crdt::collectable<T>) {
        static_cast<void>(crdt::collect(copy, stable, step.here));
    }
}

template <class T>
void apply_patch(T& copy, const object_patch& patch) {
    if (patch.is_replacement) {
        copy = patch.state<T>();
    } else if (patch.delta != nullptr) {
        copy.join(patch.state<T>());
    }
    if (patch.then) {
        apply_cleanup(copy, *patch.then);
    }
}

// --- A stored state, as readers see it.

inline constexpr std::uint64_t no_expiry = std::numeric_limits<std::uint64_t>::max();

/// Ignores the deadline.
template <class T>
[[nodiscard]] const auto& value_in(const T& state) noexcept {
    if constexpr (expirable<T>) {
        return state.value();
    } else {
        return state;
    }
}

/// The type that readers see of an object that was opened as a T.
template <class T>
using visible_type = std::remove_cvref_t<decltype(value_in(std::declval<const stored_type<T>&>()))>;

/// Returns the cluster time from which the object does not exist; 0 if it was removed or never written.
template <class T>
[[nodiscard]] std::uint64_t end_of(const T& state) {
    if constexpr (expirable<T>) {
        return state.is_removed() ? 0 : std::max<std::uint64_t>(state.deadline(), 1);
    } else if constexpr (crdt::removable<T>) {
        return state.is_removed() ? 0 : no_expiry;
    } else {
        return crdt::is_bottom(state) ? 0 : no_expiry;
    }
}

template <class T>
[[nodiscard]] constexpr bool has_conflict(const T& /*state*/) noexcept {
    return false;
}

template <class Value>
[[nodiscard]] const Value& empty_value() {
    static const Value empty{};
    return empty;
}

// --- Events.

template <class Diff>
[[nodiscard]] std::optional<Diff> unless_empty(Diff difference) {
    return difference.empty() ? std::nullopt : std::optional(std::move(difference));
}

/// Like apply_patch(), and returns the change of value_in(), if there is one.
template <class T>
[[nodiscard]] auto apply_and_diff(T& copy, const object_patch& patch) {
    crdt::diff<visible_type<T>> difference;
    if (patch.is_replacement) {
        difference = crdt::diff_between(value_in(copy), value_in(patch.state<T>()));
        copy = patch.state<T>();
    } else if (patch.delta != nullptr) {
        difference = crdt::join_and_diff(copy, patch.state<T>());
    }
    if (patch.then) {
        apply_cleanup(copy, *patch.then);
    }
    return unless_empty(std::move(difference));
}

/// Turns the patches of one object into events, with the help of a copy of the state that was reported last.
template <class T>
class event_source {
public:
    using value_type = visible_type<T>;
    using callback = std::function<void(const value_type&, const change_event<value_type>&)>;

    /// Applies the whole patch even if `notify` throws, and then rethrows the first exception.
    template <class Notify>
    void apply(const object_patch& patch, const Notify& notify) {
        advance(state_, patch.key, patch.first_time, patch.last_time, notify, [&](bool needs_diff) {
            return needs_diff ? apply_and_diff(state_, patch) : (apply_patch(state_, patch), std::nullopt);
        });
    }

protected:
    /// `step(needs_diff)` makes `state_` the successor of `before`, and returns the change if that is needed.
    template <class Notify, class Step>
    void advance(const T& before, std::string_view key, std::uint64_t first_time, std::uint64_t last_time,
                 const Notify& notify, const Step& step) {
        std::exception_ptr failure;
        const auto report = [&](change_kind kind, event_diff<value_type>&& difference) {
            exists_ = kind == change_kind::added || kind == change_kind::changed;
            try {
                notify(exists_ ? value_in(state_) : empty_value<value_type>(),
                       change_event<value_type>{std::move(difference), kind, key,
                                                exists_ && has_conflict(state_)});
            } catch (...) {
                failure = failure != nullptr ? failure : std::current_exception();
            }
        };
        const auto expire = [&](const T& state, std::uint64_t now) {
            if (exists_ && end_of(state) <= now) {
                report(change_kind::expired, between(value_in(state), empty_value<value_type>()));
            }
        };

        expire(before, first_time);
        const bool existed = exists_;
        if (auto difference = step(existed); !existed) {
            if (last_time < end_of(state_)) {
                report(change_kind::added, between(empty_value<value_type>(), value_in(state_)));
            }
        } else if (end_of(state_) == 0) {
            report(change_kind::removed, difference ? *std::move(difference) : event_diff<value_type>());
        } else if (difference) {
            report(change_kind::changed, *std::move(difference));
        }
        expire(state_, last_time);
        if (failure != nullptr) {
            std::rethrow_exception(failure);
        }
    }

    [[nodiscard]] static event_diff<value_type> between(const value_type& before, const value_type& after) {
        if constexpr (crdt::lattice<value_type>) {
            return crdt::diff_between(before, after);
        } else {
            return {before, after};
        }
    }

    T state_ = T();
    /// True if the subscriber has last seen the value in `state_`, and false if it has seen bottom.
    bool exists_ = false;
};

/// The source for the objects of a store. It begins with a copy of one.
template <class T>
class stored_event_source final : public any_event_source, private event_source<T> {
public:
    [[nodiscard]] static std::unique_ptr<any_event_source> make(const stored_object* object) {
        auto made = std::make_unique<stored_event_source>();
        if (object != nullptr) {
            crdt::detail::assign_in_place(made->state_, [&] { return copy_of<T>(*object); });
        }
        return made;
    }

    void apply([[maybe_unused]] const object_patch& patch,
               [[maybe_unused]] const event_callback& notify) override {
        // The feed compares the states of the other types.
        if constexpr (!crdt::detail::has_plain_form<T>) {
            event_source<T>::apply(patch, typed(notify));
        }
    }

    void succeed(const any_event_source& before, bool was_hidden, std::string_view key,
                 std::uint64_t first_time, std::uint64_t last_time, const event_callback& notify) override {
        const T& earlier = static_cast<const stored_event_source&>(before).state_;
        this->exists_ = !was_hidden && end_of(earlier) != 0;
        this->advance(earlier, key, first_time, last_time, typed(notify), [&](bool needs_diff) {
            return needs_diff && &before != this
                       ? unless_empty(this->between(value_in(earlier), value_in(this->state_)))
                       : std::nullopt;
        });
    }

    void greet(std::string_view key, const event_callback& notify) const override {
        if (this->exists_) {
            const value_type& value = value_in(this->state_);
            typed(notify)(value, {this->between(empty_value<value_type>(), value), change_kind::added, key});
        }
    }

    [[nodiscard]] bool is_hidden() const override { return !this->exists_ && end_of(this->state_) != 0; }

    [[nodiscard]] bool is_bottom() const override { return crdt::is_bottom(this->state_); }

private:
    using value_type = visible_type<T>;

    [[nodiscard]] static auto typed(const event_callback& notify) noexcept {
        return [&notify](const value_type& value, const change_event<value_type>& event) {
            notify(&value, &event);
        };
    }
};

/// The owner of an event callback. One patch may cause several events, and any of them may end the subscription.
template <class T>
struct event_subscriber {
    using callback = typename event_source<T>::callback;

    /// start(guarded) subscribes to patches. `guarded` calls `notify` until the returned subscription ends.
    template <class Start>
    [[nodiscard]] static subscription make(callback notify, Start start) {
        auto owner = std::make_shared<event_subscriber>();
        owner->notify = std::move(notify);
        owner->patches = start(callback([weak = std::weak_ptr(owner)](const auto& value, const auto& event) {
            if (const auto alive = weak.lock()) {
                alive->notify(value, event);
            }
        }));
        return subscription(std::move(owner));
    }

    callback notify;
    subscription patches;
};

/// Returns the request for the present state of one object, or of those under a prefix, and for their changes.
template <class T>
[[nodiscard]] follow_request events_of(const object_type& type, std::string key, bool is_prefix,
                                       typename event_source<T>::callback callback,
                                       std::function<void()> on_loaded) {
    using value_type = visible_type<T>;
    return {.type = &type,
            .key = std::move(key),
            .is_prefix = is_prefix,
            .wants_expiry = true,
            .snapshot = &snapshot_of<T>,
            .on_loaded = std::move(on_loaded),
            .make_source = &stored_event_source<T>::make,
            .on_event = [notify = std::move(callback)](const void* value, const void* event) {
                notify(*static_cast<const value_type*>(value),
                       *static_cast<const change_event<value_type>*>(event));
            }};
}

} // namespace detail

} // namespace phoenix::replication
