// A set of objects that are spread over the nodes by their keys. Any node can read, write, list and watch any key.
//
//   using cart = set<std::string>;
//   keyspace& carts = node.open_keyspace({.name = "carts", .shards = 64, .factor = 3});
//   const auto add = carts.define<cart, std::string>("add", [](auto set, const auto& item) { set.add(item); });
//   const auto written = co_await carts.update(add, "cart:17", "tea", consistency_level::majority);
//   written.throw_if_failed();
//   const result<cart> found = co_await carts.read<cart>("cart:17", consistency_level::majority);
//   if (found) { std::cout << found.value.contains("tea"); }
//
// A write may be carried out by another node, so it consists of a named operation and an argument.
// A request is carried out by this node if it holds the key's shard, and otherwise by a linked replica. Levels count
// the replicas of that shard: docs/guides/keyspaces.md. Functions that name a type throw errc::unknown_type if the
// node's registry lacks it. Use a keyspace only on the loop's thread, and end all of its tasks before its node is
// destroyed.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/raw_keyspace.hpp>
#include <phoenix/replication/expiry.hpp>
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/status.hpp>

#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// The layout of a keyspace.
/// All fields but `is_cache` must be equal on all nodes. To change `shards` or `factor`, add a keyspace with a new
/// name.
struct keyspace_options {
    /// 1 to 200 bytes.
    std::string name = {};
    /// The number of shards, 1 to 4096. With about ten shards for each node, the nodes get similar amounts of data.
    std::uint32_t shards = 64;
    /// The replication factor: the number of nodes that hold each shard, 1 to 64. It may exceed the number of nodes.
    /// Factor 1 needs node_options::directory, unless the keyspace is a cache.
    std::uint32_t factor = 3;
    /// Returns the part of a key that decides its shard; an empty text stands for the whole key. If it finds a tag in a
    /// prefix, all keys with that prefix must have the same tag. By default, the tag is the text between the first `{`
    /// and the next `}`, as in Redis Cluster.
    std::string_view (*tag_of)(std::string_view key) = nullptr;
    /// If true, misses are preferred to errors. A shard whose holders cannot be reached then opens after
    /// 3 s with the data that it has, and a majority read may miss a confirmed write. Data
    /// that was removed meanwhile can return with those holders. See keyspace_counters::opened_without_evidence.
    /// A shard that has lost all copies begins anew, instead of failing until the loss is accepted.
    bool is_cache = false;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

/// Numbers of shards, each below keyspace_options::shards.
using shard_list = std::vector<std::uint32_t>;

namespace detail {

class keyspace_clients;

/// True for a refusal that another replica may not repeat: it may run a later release, or hold the rights.
[[nodiscard]] inline bool is_specific_to_replica(std::error_code refusal) noexcept {
    return refusal == crdt::errc::unknown_members || refusal == crdt::errc::insufficient_rights;
}

/// An error of an operation that has begun to edit its object, but has changed nothing.
struct refused_edit : std::system_error {
    explicit refused_edit(const std::system_error& cause) noexcept : system_error(cause) {}
};

/// Calls object::expire_at(). Returns nothing if the function is meant for another type.
using deadline_setter = std::optional<bool> (*)(const operation_call&, const object_type&, std::uint64_t);

/// An editor whose `*` and `->` read the state, like those of an `object`.
template <class Editor, class State>
class reading_editor : public Editor {
public:
    reading_editor(Editor editor, const State& state) : Editor(std::move(editor)), edited_(state) {}

    [[nodiscard]] const State& operator*() const noexcept { return edited_; }

    [[nodiscard]] const State* operator->() const noexcept { return &edited_; }

private:
    const State& edited_;
};

/// Returns a null pointer to the editor that edit_with_clock() passes, or to void if the state does not name it.
template <class State>
[[nodiscard]] constexpr auto* editor_of() noexcept {
    if constexpr (requires { typename State::timed_editor; }) {
        return static_cast<typename State::timed_editor*>(nullptr);
    } else if constexpr (requires { typename State::store_type::editor; }) {
        return static_cast<typename State::store_type::editor*>(nullptr);
    } else if constexpr (requires { typename State::editor; }) {
        return static_cast<typename State::editor*>(nullptr);
    } else {
        return static_cast<void*>(nullptr);
    }
}

} // namespace detail

/// A named change of objects of type T, which every node can carry out. Made by keyspace::define().
template <class T, class Argument, class Result = void>
class keyspace_operation {
public:
    /// The value of keyspace::update().
    using value_type = std::conditional_t<std::is_void_v<Result>, acknowledgements, Result>;

    /// Returns the same operation, whose first attempt goes to this replica, unless it is unreachable, is suspected or
    /// has disk trouble. 0 stands for the usual choice.
    [[nodiscard]] keyspace_operation preferring(node_id replica) const noexcept {
        keyspace_operation made = *this;
        made.preferred_ = replica;
        return made;
    }

private:
    static_assert(
        std::is_void_v<Result> || (crdt::byte_value<value_type> && std::default_initializable<value_type>),
        "the result of an operation must be serializable (crdt/bytes.hpp), and have a default value");

    friend class keyspace;

    explicit keyspace_operation(std::uint64_t id) noexcept : id_(id) {}

    std::uint64_t id_;
    node_id preferred_ = 0;
};

class keyspace : private raw_keyspace {
public:
    using bytes = std::vector<std::byte>;

    /// The type that readers see: T itself, or the type that a crdt::expiring wraps.
    template <class T>
    using value_of = replication::detail::visible_type<T>;

    /// Called only by keyspace_service::add_keyspace().
    keyspace(detail::service_state& shared, detail::keyspace_machine& space, detail::request_client& client,
             detail::watch_client& watches) noexcept
        : raw_keyspace(shared, space, client, watches) {}

    keyspace(const keyspace&) = delete;
    keyspace& operator=(const keyspace&) = delete;

    // --- Writes.

    /// Defines an operation for all keyspaces of the node: `edit(editor, argument)` changes an object of type T, as in
    /// object::update(). For types of crdt/ that order writes by time, `edit` may take a crdt::timestamp as its third
    /// parameter. Define the operation under the same name on all members before one of them uses it. `edit` runs once
    /// for each write, on one replica. If it throws, its changes stay, and the outcome is `unknown`. Throws
    /// errc::invalid_options if the name is in use.
    ///
    /// `*editor` and `editor->` read the replica's state, with the changes so far. `edit` may return a
    /// crdt::byte_value, which update() then yields. Returns a keyspace_operation<T, Argument, Result>.
    ///
    /// A replica refuses an argument with members that its release lacks, unless they have their defaults. It also
    /// refuses an edit that cannot keep such members (crdt::kept::update()). If nothing has changed by then, the other
    /// replicas are asked. If they all refuse, the write is rejected with crdt::errc::unknown_members. The same holds
    /// for crdt::errc::insufficient_rights, so a step of a bounded_counter goes to a replica that has the rights for
    /// it.
    template <replication::detail::checked_crdt T, crdt::byte_value Argument, class Edit>
    [[nodiscard]] auto define(const std::string& name, Edit edit) {
        using returned = typename decltype(result_of_edit<value_of<T>, Argument>(
            edit, detail::editor_of<value_of<T>>()))::type;
        return add_operation<T, Argument, returned, /*HasEditor=*/true>(
            name, [edit](object_store& objects, value_of<T>& state, value_of<T>& delta,
                         const Argument& argument, bytes& value) {
                replication::detail::edit_with_clock(objects, state, objects.self(), delta, [&](auto inner) {
                    detail::reading_editor editor(std::move(inner), state);
                    value = encode_call<returned>(edit, objects, editor, argument);
                });
            });
    }

    /// Like define(), for types without an editor: `change(state, self, argument)` changes the state, and returns the
    /// delta, or a std::pair of the delta and a result. If it throws, its changes stay, and the whole state is sent.
    template <replication::detail::checked_crdt T, crdt::byte_value Argument, class Change>
    [[nodiscard]] auto define_change(const std::string& name, Change change) {
        using made_type =
            decltype(call(change, std::declval<object_store&>(), std::declval<value_of<T>&>(),
                          std::declval<const crdt::replica_id&>(), std::declval<const Argument&>()));
        if constexpr (std::is_convertible_v<made_type, value_of<T>>) {
            return add_operation<T, Argument, void>(name, [change](object_store& objects, value_of<T>& state,
                                                                   value_of<T>& delta,
                                                                   const Argument& argument, bytes&) {
                objects.note_pending_state<T>();
                delta = call(change, objects, state, objects.self(), argument);
            });
        } else {
            return add_operation<T, Argument, typename made_type::second_type>(
                name, [change](object_store& objects, value_of<T>& state, value_of<T>& delta,
                               const Argument& argument, bytes& value) {
                    objects.note_pending_state<T>();
                    made_type made = call(change, objects, state, objects.self(), argument);
                    delta = std::move(made.first);
                    value = crdt::detail::encode_message(made.second);
                });
        }
    }

    /// Applies an operation to the object of type T with this key, on one node. Waits until the write meets a level, or
    /// until the timeout. If the task is cancelled, the outcome is unknown. The task throws
    /// errc::invalid_options if the level needs more nodes than keyspace_options::factor.
    ///
    /// If the operation has no result, the value names the replicas that have acknowledged the write. Otherwise, the
    /// value is that result, if and only if the outcome is `ok` or `unconfirmed`. A write whose result is lost or
    /// cannot be decoded is `unknown`. Members of a result that this release lacks are dropped, and those that the
    /// replica's release lacks have their defaults.
    ///
    /// The errors are those of object::update(), and errc::unavailable or `invalid_request` (rejected), and
    /// `interrupted` or `protocol_violation` (unknown).
    template <class T, class Argument, class Result>
    [[nodiscard]] net::task<result<typename keyspace_operation<T, Argument, Result>::value_type>>
    update(keyspace_operation<T, Argument, Result> what, std::string key,
           const std::type_identity_t<Argument>& argument, const call_options& options = {}) {
        return write(operation_kind::update, what, std::move(key), argument, std::nullopt, options);
    }

    /// Like the function above, and sets the deadline in the same step.
    template <class T, class Argument, class Result>
    [[nodiscard]] net::task<result<typename keyspace_operation<T, Argument, Result>::value_type>>
    update(keyspace_operation<T, Argument, Result> what, std::string key,
           const std::type_identity_t<Argument>& argument, expiry ends, const call_options& options = {}) {
        return write(operation_kind::update, what, std::move(key), argument, ends, options);
    }

    /// Like update(), for an operation that only removes data. It is never rejected with errc::memory_full.
    template <class T, class Argument, class Result>
    [[nodiscard]] net::task<result<typename keyspace_operation<T, Argument, Result>::value_type>>
    shrink(keyspace_operation<T, Argument, Result> what, std::string key,
           const std::type_identity_t<Argument>& argument, const call_options& options = {}) {
        return write(operation_kind::shrink, what, std::move(key), argument, std::nullopt, options);
    }

    template <class T, class Argument, class Result>
    [[nodiscard]] net::task<result<typename keyspace_operation<T, Argument, Result>::value_type>>
    shrink(keyspace_operation<T, Argument, Result> what, std::string key,
           const std::type_identity_t<Argument>& argument, expiry ends, const call_options& options = {}) {
        return write(operation_kind::shrink, what, std::move(key), argument, ends, options);
    }

    /// Like update(), but removes the content of the object, as far as the replica that carries it out has received it.
    template <crdt::removable T>
    [[nodiscard]] net::task<result<acknowledgements>> remove(std::string key,
                                                             const call_options& options = {}) {
        return remove_raw(type_of<T>(), std::move(key), detail::level_or_local(options), options.timeout,
                          {.token = options.token});
    }

    /// Like update(), but calls object::expire_at(). The value is false if the object is empty or has expired.
    template <replication::detail::checked_crdt T>
        requires expirable<stored_type<T>>
    [[nodiscard]] net::task<result<bool>> expire_at(std::string key, std::uint64_t cluster_time,
                                                    const call_options& options = {}) {
        return change_deadline(type_of<T>(), std::move(key), cluster_time, std::nullopt, options);
    }

    /// Like expire_at(), but relative to the time at which the replica carries it out.
    template <replication::detail::checked_crdt T>
        requires expirable<stored_type<T>>
    [[nodiscard]] net::task<result<bool>> expire_after(std::string key, std::chrono::microseconds time,
                                                       const call_options& options = {}) {
        return change_deadline(type_of<T>(), std::move(key), 0, time, options);
    }

    /// Like expire_at(), but removes the deadline.
    template <replication::detail::checked_crdt T>
    [[nodiscard]] net::task<result<bool>> persist(std::string key, const call_options& options = {}) {
        return expire_at<T>(std::move(key), replication::detail::no_expiry, options);
    }

    // --- Reads.

    /// Returns a copy of an object, from a replica that has caught up with as many replicas as the level requires. The
    /// read is rejected if this takes longer than the timeout. The value is bottom then, and if the object does not
    /// exist or has expired. The errors are those of update(). The task throws errc::invalid_options for a durable
    /// level.
    template <replication::detail::checked_crdt T>
    [[nodiscard]] net::task<result<value_of<T>>> read(std::string key, call_options options = {}) {
        const object_type& type = type_of<T>();
        result<value_of<T>> answer;
        const direct_read direct = read_directly(type, key, options, [&answer](const stored_object& found) {
            copy_value<T>(found, answer.value);
        });
        if (direct == direct_read::must_yield) {
            co_await net::next_turn();
        } else if (direct == direct_read::declined) {
            const consistency_level wanted = detail::level_or_local(options);
            const raw_options extras{.token = options.token};
            auto found = co_await read_raw(type, std::move(key), wanted, options.timeout, extras);
            answer.value = decode_value<T>(found.value);
            static_cast<result<>&>(answer) = std::move(found);
        }
        co_return answer;
    }

    /// Like read(), but returns object::deadline(). Subtract node::cluster_time() to get the time to live.
    template <replication::detail::checked_crdt T>
    [[nodiscard]] net::task<result<std::optional<std::uint64_t>>> deadline(std::string key,
                                                                           const call_options& options = {}) {
        return read_deadline(type_of<T>(), std::move(key), detail::level_or_local(options), options.timeout,
                             {.token = options.token});
    }

    /// Like node::list(). A page merges the keys of all shards, or asks only one if the prefix contains a tag. The
    /// level and the timeout apply to each request to a shard. A failure names the shard; try the same page again. A
    /// listing waits for a token, but does not extend it.
    template <replication::detail::checked_crdt T>
    [[nodiscard]] net::task<result<key_page>>
    list(std::string prefix, std::optional<std::string> after = std::nullopt, std::size_t limit = 1000,
         const call_options& options = {}) {
        return list_raw(&type_of<T>(), std::move(prefix), std::move(after), limit,
                        detail::level_or_local(options), options.timeout, {.token = options.token});
    }

    /// Returns the object in this node's copy of its shard, which may be incomplete (see status()). Returns null if
    /// there is no such copy or object, or if it has expired. The result is valid until the caller is suspended.
    template <replication::detail::checked_crdt T>
    [[nodiscard]] const value_of<T>* find_here(std::string_view key) const {
        const object_store* const objects = find_store(shard_of(key));
        const auto* const found = objects != nullptr ? objects->find<stored_type<T>>(key) : nullptr;
        if constexpr (expirable<stored_type<T>>) {
            return found != nullptr && objects->wall_time() < found->deadline() ? &found->value() : nullptr;
        } else {
            return found;
        }
    }

    // --- Barriers. They ask all `shards` at once, so the timeout bounds the whole call. If the cluster has fewer
    // members than the level needs, all replicas are enough. A failure is `rejected`: its value lists the shards that
    // have failed, in the given order, and its reason names them and the missing nodes. They need a level.

    /// Like node::read_barrier(). Later requests with the token see the writes that it has found, at any level.
    [[nodiscard]] net::task<result<shard_list>> read_barrier(shard_list shards, const call_options& options);

    /// Like node::write_barrier(): waits until everything that the token names in these shards meets the level.
    [[nodiscard]] net::task<result<shard_list>> write_barrier(shard_list shards, const call_options& options);

    // --- Events. A subscription makes this node keep a copy of the objects, which follows one replica of each shard.
    // Subscribing throws errc::limit_exceeded beyond tuning.keyspaces.watches_max, or if the key is too long.

    /// Like object::on_change().
    template <replication::detail::checked_crdt T, class Callback>
    [[nodiscard]] subscription on_change(std::string key, Callback callback,
                                         std::function<void()> on_loaded = {}) {
        return report<T>({.key = std::move(key), .on_loaded = std::move(on_loaded)}, std::move(callback));
    }

    /// Like node::on_change_prefix(). Events of different keys may come in any order.
    template <replication::detail::checked_crdt T, class Callback>
    [[nodiscard]] subscription on_change_prefix(std::string prefix, Callback callback,
                                                std::function<void()> on_loaded = {}) {
        return report<T>({.key = std::move(prefix), .is_prefix = true, .on_loaded = std::move(on_loaded)},
                         std::move(callback));
    }

    /// Waits until a replica is ready for requests, for a key or for all keys with a prefix. Otherwise, the result is
    /// `rejected` with errc::unavailable.
    [[nodiscard]] net::task<result<>> until_served(std::string key, bool is_prefix,
                                                   call_options options = {});

    // --- The layout.

    [[nodiscard]] const keyspace_options& options() const noexcept;

    [[nodiscard]] std::uint32_t shard_of(std::string_view key) const noexcept;

    /// Returns the shards that may have keys with this prefix, ascending.
    [[nodiscard]] shard_list shards_with(std::string_view prefix) const;

    /// Like node_admin::repair_now(), for this node's copies of this keyspace alone.
    void repair_now();

    [[nodiscard]] keyspace_status status() const;

    /// Throws std::out_of_range unless `shard` is below keyspace_options::shards.
    [[nodiscard]] shard_status status(std::uint32_t shard) const;

private:
    friend class raw_keyspace;
    friend class detail::keyspace_clients;

    enum class direct_read : std::uint8_t {
        declined, ///< nothing was done: the read needs read_raw()
        done,
        must_yield, ///< done, but the caller has used up its turn
    };

    /// The default types (types.hpp) need no registration. The program names all others itself.
    template <class T>
    static void declare_if_default() noexcept {
        if constexpr (!std::is_same_v<stored_type<T>, T>) {
            type_registry::declare_opened<T>();
        }
    }

    template <class T>
    [[nodiscard]] const object_type& type_of() const {
        declare_if_default<T>();
        return types().at<stored_type<T>>();
    }

    /// Calls `function`, with a timestamp as its last argument if it needs one.
    template <class Function, class... Arguments>
    static auto call(const Function& function, object_store& objects, Arguments&... arguments) {
        if constexpr (std::is_invocable_v<const Function&, Arguments&...>) {
            return function(arguments...);
        } else {
            return function(arguments..., objects.stamp());
        }
    }

    /// Like call(), but returns the encoded result, or no bytes for void.
    template <class Result, class Function, class... Arguments>
    static bytes encode_call(const Function& function, object_store& objects, Arguments&... arguments) {
        static_assert(std::is_same_v<decltype(call(function, objects, arguments...)), Result>,
                      "an operation with a result needs a type that names its editor `editor`");
        if constexpr (std::is_void_v<Result>) {
            call(function, objects, arguments...);
            return {};
        } else {
            return crdt::detail::encode_message(call(function, objects, arguments...));
        }
    }

    /// Returns a std::type_identity for the result of define()'s function.
    template <class State, class Argument, class Edit, class Editor>
    static auto result_of_edit([[maybe_unused]] const Edit& edit, Editor* /*editor*/) {
        if constexpr (!std::is_void_v<Editor>) {
            return std::type_identity<decltype(call(edit, std::declval<object_store&>(),
                                                    std::declval<detail::reading_editor<Editor, State>&>(),
                                                    std::declval<const Argument&>()))>();
        } else {
            return std::type_identity<void>();
        }
    }

    template <class Result>
    [[nodiscard]] static net::task<result<acknowledgements>>
    value_after(net::task<result<operation_reply>> write)
        requires std::is_void_v<Result>
    {
        return acknowledgements_of(std::move(write));
    }

    template <class Result>
    [[nodiscard]] static net::task<result<Result>> value_after(net::task<result<operation_reply>> write)
        requires(!std::is_void_v<Result>)
    {
        const result<operation_reply> written = co_await std::move(write);
        // The write has happened, so refusing the members of a later release would only lose the known ones, too.
        co_return decode_reply<Result>(written, crdt::unknown_members::skip);
    }

    /// Carries out every form of update() and shrink(). These are overloads, so that options can be given in braces.
    template <class T, class Argument, class Result>
    [[nodiscard]] net::task<result<typename keyspace_operation<T, Argument, Result>::value_type>>
    write(operation_kind kind, keyspace_operation<T, Argument, Result> what, std::string key,
          const Argument& argument, std::optional<expiry> ends, const call_options& options) {
        return value_after<Result>(operate(what.id_, what.preferred_, kind, std::move(key),
                                           crdt::detail::encode_message(argument), ends, options));
    }

    /// True if the object has local changes that are not in a batch yet.
    template <class T>
    [[nodiscard]] static bool has_delta(const operation_call& input) {
        const stored_object* const found =
            input.objects.find_object(input.objects.types().at<T>(), input.key);
        return found != nullptr && typed_object<T>::has_delta(*found);
    }

    template <class T>
    [[nodiscard]] static std::optional<bool> set_deadline(const operation_call& input,
                                                          const object_type& type, std::uint64_t time) {
        if (input.objects.types().find<stored_type<T>>() != &type) {
            return std::nullopt;
        }
        return object<T>(input.objects, input.changes, input.key).expire_at(time);
    }

    /// Calls change(state, delta) with a new delta, which shows whether an exception has come before the first change.
    /// Only an editor keeps that delta up to date, so without one, the whole state is sent after an exception. Returns
    /// true if the delta is not bottom.
    template <class T, class Change>
    [[nodiscard]] static bool change_or_refuse(object<T>& target, const Change& change, bool has_editor) {
        std::exception_ptr failure;
        bool has_changed = false;
        target.shrink(detail::exact_change{[&](value_of<T>& state, const crdt::replica_id& /*self*/) {
            value_of<T> delta;
            try {
                change(state, delta);
            } catch (const std::system_error& e) {
                if ((detail::is_specific_to_replica(e.code()) || e.code() == errc::limit_exceeded) &&
                    crdt::is_bottom(delta)) {
                    if (has_editor) {
                        throw detail::refused_edit(e);
                    }
                    failure = std::make_exception_ptr(detail::refused_edit(e));
                } else {
                    failure = std::current_exception();
                }
            } catch (...) {
                failure = std::current_exception();
            }
            if (failure && !has_editor) {
                replication::detail::join_after_failure(state, delta);
            }
            has_changed = !crdt::is_bottom(delta);
            return delta;
        }});
        if (failure) {
            std::rethrow_exception(failure);
        }
        return has_changed;
    }

    /// body(objects, state, delta, argument, value) makes the change, and stores the encoded Result in `value`.
    template <class T, class Argument, class Result, bool HasEditor = false, class Body>
    [[nodiscard]] keyspace_operation<T, Argument, Result> add_operation(const std::string& name, Body body) {
        using stored = stored_type<T>;
        declare_if_default<T>();
        if constexpr (expirable<stored>) {
            add_deadline_setter(&set_deadline<T>);
        }
        return keyspace_operation<T, Argument, Result>(define_raw(name, [body](const operation_call& input) {
            if (input.lifetime && !expirable<stored>) {
                throw_error(errc::invalid_request,
                            "a lifetime needs a counter, set, map, value or crdt::expiring");
            }
            const bool had_delta = has_delta<stored>(input);
            object<T> target(input.objects, input.changes, input.key);
            const auto argument = crdt::decode<Argument>(input.argument);
            bytes value;
            const bool has_changed = change_or_refuse(
                target,
                [&](value_of<T>& state, value_of<T>& delta) {
                    body(input.objects, state, delta, argument, value);
                },
                HasEditor);
            if constexpr (expirable<stored>) {
                if (input.lifetime) {
                    detail::apply_expiry(target, *input.lifetime, input.keeps_deadline);
                }
            }
            return operation_effect{!had_delta && has_changed, std::move(value)};
        }));
    }

    template <class T>
    [[nodiscard]] static value_of<T> decode_value(std::span<const std::byte> state) {
        if (state.empty()) {
            return value_of<T>();
        }
        if constexpr (expirable<stored_type<T>>) {
            return crdt::decode<stored_type<T>>(state).value();
        } else {
            return crdt::decode<T>(state);
        }
    }

    /// Leaves a packed object packed, since reads of a large store would otherwise churn its working set.
    template <class T>
    static void copy_value(const stored_object& found, value_of<T>& value) {
        if (stored_object::state_buffer room; found.is_packed()) {
            value = decode_value<T>(found.encoded_state(room));
        } else if constexpr (expirable<stored_type<T>>) {
            value = typed_object<stored_type<T>>::from(found).state().value();
        } else {
            value = typed_object<T>::from(found).state();
        }
    }

    template <class T, class Callback>
    [[nodiscard]] subscription report(replication::detail::follow_request request, Callback callback) {
        using stored = stored_type<T>;
        if constexpr (std::is_invocable_v<Callback&, const value_of<T>&>) {
            return report<T>(
                std::move(request),
                [notify = std::move(callback)](const value_of<T>& now,
                                               const change_event<value_of<T>>&) mutable { notify(now); });
        } else {
            return follow(replication::detail::events_of<stored>(type_of<T>(), std::move(request.key),
                                                                 request.is_prefix, std::move(callback),
                                                                 std::move(request.on_loaded)),
                          nullptr);
        }
    }

    /// Answers a read from this node's copy, if that needs no waiting. Calls `copy` unless the object is absent or
    /// has expired.
    [[nodiscard]] direct_read read_directly(const object_type& type, std::string_view key,
                                            const call_options& options, const detail::value_copier& copy);
    void add_deadline_setter(detail::deadline_setter setter);
    [[nodiscard]] const type_registry& types() const;
    [[nodiscard]] const object_store* find_store(std::uint32_t shard) const;
    [[nodiscard]] net::task<result<operation_reply>> operate(std::uint64_t id, node_id preferred,
                                                             operation_kind kind, std::string key,
                                                             bytes argument, std::optional<expiry> ends,
                                                             const call_options& options);
    /// Uses `lifetime` if there is one, and otherwise `cluster_time`.
    [[nodiscard]] net::task<result<bool>> change_deadline(const object_type& type, std::string key,
                                                          std::uint64_t cluster_time,
                                                          std::optional<std::chrono::microseconds> lifetime,
                                                          const call_options& options);
    [[nodiscard]] net::task<result<std::optional<std::uint64_t>>>
    read_deadline(const object_type& type, std::string key, consistency_level wanted,
                  net::nanoseconds timeout, raw_options extras);
};

} // namespace phoenix::replication
