// A typed handle on one object of a node.
//
//   object<counter> hits = node.open<counter>("hits");
//   hits.update([](auto counter) { counter.increment(3); });
//   std::cout << hits->value();
//   object<set<std::string>> names = node.open<set<std::string>>("names");
//   names.update([](auto set) { set.add("ann"); });
//   const subscription watching = names.on_change([](const auto& all, const auto& event) { ... });
//   names.remove();
//   const auto written = co_await names.update([](auto set) { set.add("bob"); }, consistency_level::majority);
//   written.throw_if_failed();
//   auto visits = node.open<counter>("visits");
//   visits.update([](auto counter) { counter.increment(); });
//   visits.expire_after(std::chrono::minutes(1));
//
// The value of an object is bottom, the empty state of its type, if the object was removed, has expired or was never
// written. Changes are visible on this node immediately, and are sent to other nodes within milliseconds. Handles are
// cheap to copy, and valid as long as the node exists. Use them only on the thread of the node's loop.
//
// Until a node with a directory has read it (node::until_directory_read), all functions that read or change an object
// throw errc::not_ready. Handles and subscriptions can be made at any time. A node without data takes writes while it
// is loading, except for the update() of a value or a map's entry that it lacks: that throws errc::not_ready, too.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/store/object_patch.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/expiry.hpp>
#include <phoenix/replication/types.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication {

class node;

/// One page of node::list() or keyspace::list().
struct key_page {
    std::vector<std::string> keys = {};
    /// The argument `after` for the next page, which is the last of `keys`; nothing after the last page.
    std::optional<std::string> next = {};
};

namespace detail {

/// Marks the writes that `owner` has made so far, and returns a task that waits for their acknowledgements.
/// `type` is write_mark::type. `has_own_delta` is false if the last write may have changed nothing.
[[nodiscard]] net::task<result<acknowledgements>>
acknowledge_writes(node* owner, std::uint64_t type, bool has_own_delta, const call_options& options);

/// Rejects the levels `majority` and `all` if `owner` has opened without a cluster.
[[nodiscard]] result<> expect_members(node* owner, const call_options& options);

/// Puts the writes that `owner` has made so far into batches.
void close_batch(node* owner);

/// Implements object::acquire().
[[nodiscard]] net::task<result<>> acquire_rights(node* owner, const object_type& type, std::string key,
                                                 std::int64_t amount, net::nanoseconds timeout);

/// False if `Change` cannot take the editor that update() passes for a `Value`. True for an edit() of the user's own,
/// whose editor is not known.
template <class Change, class Value, bool HasClock>
[[nodiscard]] constexpr bool takes_editor() noexcept {
    if constexpr (HasClock && requires { typename Value::timed_editor; }) {
        return std::is_invocable_v<Change&, typename Value::timed_editor>;
    } else if constexpr (requires { typename Value::store_type::editor; }) {
        return std::is_invocable_v<Change&, typename Value::store_type::editor>;
    } else if constexpr (
        requires { typename Value::editor; } &&
        !requires(Value& state) { state.edit(crdt::replica_id(), state, std::identity()); }) {
        return std::is_invocable_v<Change&, typename Value::editor>;
    }
    return true;
}

/// A function for object::update() that returns only the delta of its change, and throws only before any change. A
/// program's may return a whole state, for which the receivers need their watermarks.
template <class Change>
struct exact_change : Change {
    static constexpr bool is_exact = true;
};

template <class Change>
exact_change(Change) -> exact_change<Change>;

} // namespace detail

/// A handle on an object that was opened as a `Value`. Leave T at its default.
template <detail::checked_crdt Value, class T = stored_type<Value>>
class object {
public:
    /// Throws errc::unknown_type if T is not registered. `store`, `changes` and `owner` must outlive the handle.
    object(object_store& store, change_feed& changes, std::string_view key, node* owner = nullptr)
        : store_(&store), changes_(&changes), owner_(owner), type_(&store.types().at<T>()), key_(key) {}

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    /// Returns the object's state, which is valid until the object changes or the caller is suspended. If T is a
    /// crdt::expiring<Value>, this function and those below work on the inner Value.
    [[nodiscard]] const auto& read() const { return visible(state(), *store_); }

    [[nodiscard]] const auto& operator*() const { return read(); }

    [[nodiscard]] const auto* operator->() const { return &read(); }

    /// Calls change(editor), whose methods change the object. Alternatively, and for types without an editor, calls
    /// change(state, self), which changes the state and returns the delta. If the node cannot accept the change, throws
    /// errc::not_ready, `stopping`, `fenced`, `storage_full`, `unsupported_type`, `limit_exceeded`,
    /// `memory_full` or `provisional_time`. If change() throws, its changes until then stay; without an
    /// editor, the whole state is then sent. A method that is given too large a value throws errc::limit_exceeded, and
    /// changes nothing.
    /// change() may read any object, change others, and set this one's deadline. Further changes of this object, and
    /// calls that wait for a level or take a token, throw errc::invalid_request there.
    template <class Change>
    void update(Change&& change) {
        store_->check_memory();
        shrink(std::forward<Change>(change));
    }

    /// Like update(), for a change that only removes data, such as elements of a set. Never throws errc::memory_full.
    template <class Change>
    void shrink(Change&& change) {
        using value_type = std::remove_cvref_t<decltype(read())>;
        constexpr bool returns_delta = std::is_invocable_v<Change, value_type&, const crdt::replica_id&>;
        constexpr bool takes_editor = detail::takes_editor<Change, value_type, expirable<T>>();
        if constexpr (!returns_delta && !has_editor<value_type>) {
            static_assert(returns_delta, "update() of a CRDT without an editor expects a function that takes "
                                         "the state and the writer, and returns the delta");
        } else if constexpr (!returns_delta && !takes_editor) {
            static_assert(takes_editor, "update() expects a function that takes an editor by value, "
                                        "as in [](auto hits) { hits.increment(); }");
        } else if constexpr (expirable<T>) {
            object_store::open_change editing(*store_, *type_, key_);
            if constexpr (!returns_delta && plain_register_state<T> && requires {
                              requires std::constructible_from<typename value_type::timed_editor,
                                                               value_place&>;
                          }) {
                if (store_->allows_plain_changes(key_)) [[likely]] {
                    value_place place{*store_, *type_, key_, index_, store_->wall_time()};
                    editing.place = &place;
                    try {
                        static_cast<void>(
                            std::forward<Change>(change)(typename value_type::timed_editor(place)));
                    } catch (...) {
                        // As with any editor, the calls before an exception take effect.
                        store_->template clear_value<T>(place);
                        throw;
                    }
                    return store_->template clear_value<T>(place);
                }
            }
            check_time();
            store_->template change_expiring<T>(
                *type_, key_, index_, std::nullopt, [&](auto& value, auto& delta) {
                    if constexpr (returns_delta) {
                        const auto call = [&]() -> decltype(auto) {
                            return std::forward<Change>(change)(value, store_->self());
                        };
                        if constexpr (requires { std::remove_cvref_t<Change>::is_exact; }) {
                            delta.join(call());
                        } else {
                            store_->note_pending_state<T>();
                            detail::join_change(value, delta, call);
                        }
                    } else {
                        detail::edit_with_clock(*store_, value, store_->self(), delta,
                                                std::forward<Change>(change));
                    }
                });
        } else if constexpr (returns_delta) {
            store().template change<T>(key_, std::forward<Change>(change));
        } else {
            store().template edit<T>(key_, std::forward<Change>(change));
        }
    }

    /// Like update(), but returns a task that waits until this write and all earlier ones of the node meet a level.
    /// The call itself, not the task, makes the write. The result is `rejected` with one of the errors above, or
    /// `unconfirmed` with errc::level_not_met after the timeout. The write stays if the task is cancelled. Throws
    /// errc::invalid_request inside node::batch() or an update(). Takes no token: see node::reach() and node::token().
    /// If the write changes nothing, for example because another node has made the same change, the task waits like
    /// node::write_barrier().
    template <class Change>
    [[nodiscard]] net::task<result<acknowledgements>> update(Change&& change, const call_options& options) {
        return write(std::forward<Change>(change), options, /*may_add_data=*/true);
    }

    /// Like update() with a level, for a change that only removes data. Never rejects with errc::memory_full.
    template <class Change>
    [[nodiscard]] net::task<result<acknowledgements>> shrink(Change&& change, const call_options& options) {
        return write(std::forward<Change>(change), options, /*may_add_data=*/false);
    }

    /// Waits until this node holds `amount` rights of a crdt::bounded_counter, and asks the linked nodes for those that
    /// it lacks. Use the rights before the next `co_await`, since another node may ask for them. Of competing calls,
    /// the earliest is served first. The result is `rejected` with crdt::errc::insufficient_rights once all members
    /// have confirmed that they hold too few. After the timeout, it is `rejected` with errc::unavailable, which names
    /// the nodes that could not be reached, or else with net::errc::timed_out. Throws crdt::errc::negative_amount.
    [[nodiscard]] net::task<result<>> acquire(std::int64_t amount, const call_options& options = {}) const {
        static_assert(gives_rights<T>, "acquire() expects a crdt::bounded_counter");
        return detail::acquire_rights(owner_, *type_, key_, amount,
                                      detail::only_timeout(options, "acquiring rights"));
    }

    /// Removes the object's content, as far as this node has received it. Concurrent changes on other nodes survive.
    /// The object's memory is freed once all members know of the removal. Returns false if there was nothing to remove.
    /// Throws like update().
    bool remove() {
        constexpr bool is_removable = crdt::removable<T>;
        static_assert(is_removable, "remove() expects a removable type (crdt/gc.hpp): a counter instead of a "
                                    "pn_counter, or a set instead of a grow_set, for example");
        const stored_object* const found = store().find_object(*type_, key_);
        store_->expect_closed(*type_, key_);
        if (found == nullptr) {
            return false;
        }
        const bool is_visible = !found->is_removed() && !has_expired(store_->wall_time());
        // A corrected time or a renewal could otherwise bring hidden content back.
        if (is_visible || found->has_restarts() ||
            (!found->is_removed() &&
             (store_->is_time_provisional() || !store_->facts().is_settled(found->deadline())))) {
            store_->remove(found->index());
        }
        return is_visible;
    }

    /// Makes the object expire at this cluster time (node::cluster_time), in microseconds since 1970. From then on, all
    /// nodes read it as bottom; its memory is freed later. T must be a crdt::expiring; see crdt/expiring.hpp for
    /// details. Returns false, without any change, if the object is empty or has expired. Throws like update().
    bool expire_at(std::uint64_t cluster_time) { return set_deadline(store_->wall_time(), cluster_time); }

    /// Like expire_at(), but relative to the current time.
    bool expire_after(std::chrono::microseconds time) {
        const std::uint64_t now = store_->wall_time();
        return set_deadline(now, now + static_cast<std::uint64_t>(std::max<std::int64_t>(time.count(), 0)));
    }

    /// Removes the deadline. The result and the errors are those of expire_at().
    bool persist() { return expire_at(T::never); }

    /// Returns the cluster time at which the object expires; nothing if it has no deadline, is empty or has expired.
    [[nodiscard]] std::optional<std::uint64_t> deadline() const {
        const std::uint64_t time =
            has_expired(store_->wall_time()) ? T::never : store_->find_object(*type_, key_)->deadline();
        return time != T::never ? std::optional(time) : std::nullopt;
    }

    /// Calls callback(value) or callback(value, change_event): first with the present value, if there is one, and then
    /// after changes, local or remote, and at the deadline. Calls `on_loaded`, if given, once the present value has
    /// been reported. Changes in quick succession share one call. The second form leaves out changes that
    /// readers cannot see. Its subscribers share one diff, and one copy of the object unless that is a value or a counter.
    template <class Callback>
    [[nodiscard]] subscription on_change(Callback callback, std::function<void()> on_loaded = {}) const {
        if constexpr (std::is_invocable_v<Callback&, decltype(read())>) {
            return detail::watch(
                *changes_, *type_, key_,
                [callback = std::move(callback), store = store_](const replication::change& seen) mutable {
                    callback(visible(typed_object<T>::from(seen.object).state(), *store));
                },
                std::move(on_loaded));
        } else if constexpr (constexpr bool takes_event =
                                 std::is_convertible_v<Callback, typename detail::event_source<T>::callback>;
                             takes_event) {
            return detail::report(*changes_, detail::events_of<T>(*type_, key_, false, std::move(callback),
                                                                  std::move(on_loaded)));
        } else {
            static_assert(takes_event, "on_change() expects a copyable function that takes the "
                                       "value, as in [](const auto& value) { ... }");
            return {};
        }
    }

private:
    /// Implements update() and shrink() with a level.
    template <class Change>
    [[nodiscard]] net::task<result<acknowledgements>> write(Change&& change, const call_options& options,
                                                            bool may_add_data) {
        detail::expect_no_token(options, "updating an object");
        store_->expect_no_open_change("a write with a level");
        // The write cannot wait for the directory, since `change` may refer to variables that end with this call.
        try {
            if (!store_->can_change(*type_, key_)) {
                store_->check_change(*type_, key_);
            }
            if (may_add_data) {
                store_->check_memory();
            }
            check_time();
        } catch (const std::system_error& e) {
            return reject(e.code(), e.what());
        }
        if (result<> allowed = detail::expect_members(owner_, options); !allowed) {
            return reject(allowed.error, std::move(allowed.reason));
        }
        if (has_delta()) {
            // An earlier delta would hide whether this write has one of its own.
            detail::close_batch(owner_);
        }
        shrink(std::forward<Change>(change));
        return detail::acknowledge_writes(owner_, type_->id(), has_delta(), options);
    }

    [[nodiscard]] static net::task<result<acknowledgements>> reject(std::error_code error,
                                                                    std::string reason) {
        co_return result<>::rejected(error, std::move(reason));
    }

    /// True if the object has local changes that are not in a batch yet.
    [[nodiscard]] bool has_delta() const {
        const stored_object* const found = store().find_object(*type_, key_);
        return found != nullptr && typed_object<T>::has_delta(*found);
    }

    /// Returns the store, prepared for a quick lookup of this object.
    [[nodiscard]] object_store& store() const {
        // Only a call that has passed this check sets the index, so the usual path needs none.
        if (index_ == no_index) {
            store_->check_read();
        }
        store_->table().locate(*type_, key_, index_);
        return *store_;
    }

    [[nodiscard]] const T& state() const {
        if constexpr (plain_register_state<T>) {
            if (store_->has_open_change() && store_->is_being_cleared(*type_, key_)) [[unlikely]] {
                return detail::empty_value<T>();
            }
        }
        return store().template read<T>(key_);
    }

    [[nodiscard]] static const auto& visible(const T& state, const object_store& in) {
        if constexpr (expirable<T>) {
            return state.at(in.wall_time());
        } else {
            return state;
        }
    }

    bool set_deadline(std::uint64_t now, std::uint64_t cluster_time) {
        constexpr bool can_expire = expirable<T>;
        static_assert(can_expire, "a deadline needs a counter, set, map, value or crdt::expiring<T>");
        if (has_expired(now)) {
            return false;
        }
        store_->expire_at(*type_, key_, cluster_time);
        return true;
    }

    /// Also true if an object that can expire is empty. Leaves the object packed.
    [[nodiscard]] bool has_expired([[maybe_unused]] std::uint64_t now) const {
        if constexpr (expirable<T>) {
            const stored_object* const found = store().find_object(*type_, key_);
            if (found == nullptr) {
                return true;
            }
            const bool is_current = !store_->has_open_change() || found->is_packed();
            return (is_current ? found->is_removed() : typed_object<T>::from(*found).state().is_removed()) ||
                   found->deadline() <= now;
        }
        return false;
    }

    /// Throws errc::provisional_time if a write would start an object anew that only seems to have expired.
    void check_time() const {
        if (expirable<T> && store_->is_time_provisional()) [[unlikely]] {
            if (const stored_object* const found = store().find_object(*type_, key_)) {
                store_->deadlines().check_start_anew(*found, found->deadline());
            }
        }
    }

    object_store* store_;
    change_feed* changes_;
    node* owner_;
    const object_type* type_;
    std::string key_;
    /// The object's index in the store at the last lookup; a hint for the next one.
    mutable std::size_t index_ = no_index;
};

namespace detail {

/// Sets the deadline of an object that has just been written. Returns false if it is empty.
template <class Object>
bool apply_expiry(Object& target, std::chrono::microseconds lifetime, bool keeps_deadline) {
    if (keeps_deadline && target.deadline()) {
        return true;
    }
    return lifetime < expiry::unlimited ? target.expire_after(lifetime) : target.persist();
}

} // namespace detail

} // namespace phoenix::replication
