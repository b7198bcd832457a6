// A client: a process that keeps a live copy of a cluster's objects and can change them, but is not a member.
//
//   replication::client client(loop, {.cluster = "tea", .secret = secret, .members = {"peers.internal:7001"}});
//   children.spawn(client.run());
//   co_await client.caught_up();
//   const auto hits = client.open<counter>("hits");
//   const crdt::counter_operations::increment three{3};
//   const result<> written = co_await hits.update(three);
//   if (written) { std::cout << hits->value(); }         // includes the write
//
// A client needs no id, and nobody waits for it. docs/guides/clients.md describes the guarantees. Use it only on its
// loop's thread. Destroy it before the loop, but only after run() and its other tasks have ended.
//
// Members must admit clients, with accept_client_reads() or accept_client_writes(). These functions come first in this
// file, and the class `client` follows them.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/store/object_patch.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/types.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication {

// --- The member's side. Clients can read all types, but change only those for which the member accepts writes.
//
//   replication::node node(loop, options);
//   accept_client_writes<counter>(node);
//   accept_client_writes<set<std::string>>(node, carts);       // in a keyspace
//   accept_client_writes(node, &worker_state::region);         // a field of all agents of a kind
//
// The node applies each operation (crdt::operable) as a write of its own. An operation of your own type must change
// nothing if it throws std::system_error. If it has a crdt::timestamp named `time`, the node replaces that by its own.

class format_catalog;
class member_list;

/// Sees each write on the client's member, and rejects it by throwing std::system_error.
using client_check = std::function<void(const codec::client_write&)>;

namespace detail {

/// A field of agents, as clients see it: one object of `type` for each agent.
struct client_field {
    /// Gets the encoded state of the object; no bytes if the field is empty.
    using state_callback = std::function<void(const std::vector<std::byte>&)>;

    const object_type* type = nullptr;
    std::function<subscription(std::string_view agent, state_callback, std::function<void()> on_loaded)>
        follow = {};
    /// Empty if clients can only read the field.
    std::function<net::task<result<>>(std::string_view agent, const codec::client_write&, consistency_level,
                                      net::nanoseconds timeout)>
        write = {};
};

class service_host;

/// The parts of a node that the functions below and those of backup.hpp need.
struct client_access {
    using placed_writer = void (*)(const operation_call&, const codec::client_write&);

    static void accept(node& member, const keyspace& space, const object_type& type, placed_writer body,
                       client_check check);
    static void offer(node& member, const std::string& name, client_field field);
    [[nodiscard]] static service_host& services(node& member) noexcept;
};

/// Replaces the timestamps of an operation, also within variants and the updates of maps.
template <class Operation, class Clock>
void restamp(Operation& operation, Clock& clock) {
    if constexpr (requires { std::variant_size<Operation>::value; }) {
        std::visit([&](auto& alternative) { restamp(alternative, clock); }, operation);
    } else if constexpr (requires { operation.time = clock.stamp(); }) {
        operation.time = clock.stamp();
    } else if constexpr (requires { operation.what; }) {
        restamp(operation.what, clock);
    }
}

/// True if the operation is one of the alternatives `remove`, `erase` and `clear` of its type.
template <class Operation, class Value>
concept removal_of = std::is_same_v<Operation, typename Value::operations::remove> ||
                     std::is_same_v<Operation, typename Value::operations::erase> ||
                     std::is_same_v<Operation, typename Value::operations::clear>;

template <class Value>
[[nodiscard]] bool is_removal([[maybe_unused]] const typename Value::operation& operation) {
    if constexpr (requires { operation.valueless_by_exception(); }) {
        return std::visit([]<class One>(const One&) { return removal_of<One, Value>; }, operation);
    }
    return false;
}

template <class T, class PreviousOperation>
void apply_client_operation(object_store& objects, object<T>& target, const codec::client_write& write) {
    using value = std::remove_cvref_t<decltype(*target)>;
    using operation_type = typename value::operation;
    static_assert(crdt::operable<value>, "clients can change only types that are crdt::operable");
    operation_type operation = [&]() -> operation_type {
        if (write.type == objects.types().at<stored_type<T>>().id()) {
            return crdt::decode<operation_type>(write.operation);
        }
        if (write.type != objects.types().at<stored_type<T>>().previous_id()) {
            throw_error(errc::unsupported_type, "the replica does not know this version of the type");
        }
        if constexpr (std::is_void_v<PreviousOperation>) {
            throw_error(errc::invalid_request, "expected an operation of the type's latest version, found "
                                               "the previous one: upgrade the client");
        } else {
            return static_cast<operation_type>(crdt::decode<PreviousOperation>(write.operation));
        }
    }();
    restamp(operation, objects);
    if (crdt::is_bottom(*target)) {
        // A trial, so that a refused operation neither creates the object nor clears an expired one.
        static_cast<void>(value().apply(objects.self(), operation));
    }
    if (!is_removal<value>(operation)) {
        objects.check_memory();
    }
    target.shrink([&](value& state, const crdt::replica_id& here) { return state.apply(here, operation); });
}

template <class T, class PreviousOperation>
void apply_client_action(object_store& objects, object<T> target, const codec::client_write& write) {
    if (write.action == codec::client_action::apply) {
        apply_client_operation<T, PreviousOperation>(objects, target, write);
    } else if (write.action == codec::client_action::remove) {
        if constexpr (crdt::removable<T>) {
            target.remove();
        } else {
            throw_error(errc::invalid_request, "removing an object: expected a removable type");
        }
    } else if constexpr (!expirable<stored_type<T>>) {
        throw_error(errc::invalid_request, "changing a deadline: expected a crdt::expiring type");
    } else if (write.action == codec::client_action::expire) {
        target.expire_after(std::chrono::microseconds(write.lifetime_us));
    } else {
        target.persist();
    }
}

/// The type with which clients open a field of type T.
template <class T>
struct client_type_of : std::type_identity<value<T>> {};

template <crdt::delta_crdt T>
struct client_type_of<T> : std::type_identity<T> {};

/// Returns the state of the object that stands for a field's value until the cluster time `end`.
template <class T>
[[nodiscard]] std::vector<std::byte>
encode_for_clients(const typename agents::detail::field_copy<T>::content& content, std::uint64_t end) {
    if constexpr (!crdt::delta_crdt<T>) {
        // Equal dots must mean equal values, or the client's subscribers could miss a change.
        const crdt::replica_id writer{node_id(1), 1 + (crdt::hash_bytes(crdt::encode(content)) >> 4)};
        value<T> wrapped;
        static_cast<void>(
            wrapped.apply(writer, typename value<T>::operations::set{content, crdt::timestamp()}));
        return encode_for_clients<value<T>>(wrapped, end);
    } else if constexpr (!std::is_same_v<stored_type<T>, T>) {
        const crdt::replica_id writer{node_id(1), 1};
        stored_type<T> state;
        stored_type<T> delta;
        state.update(writer, 0, delta, [&](T& inner, T& /*inner_delta*/) { inner = content; });
        static_cast<void>(state.expire_at(writer, end));
        return crdt::encode(state);
    } else {
        return crdt::encode(content);
    }
}

/// The argument of field::update() for an operation.
template <class T>
struct client_field_change {
    template <class Clock>
    T apply_with_clock(T& state, const crdt::replica_id& writer, Clock& clock) {
        restamp(operation, clock);
        return state.apply(writer, operation);
    }

    typename T::operation operation;
};

/// `target` must outlive the task.
template <class T>
[[nodiscard]] net::task<result<>> update_for_client(agents::field<T>& target,
                                                    const codec::client_write& write,
                                                    consistency_level wanted, net::nanoseconds timeout) {
    using opened = typename client_type_of<T>::type;
    static_assert(crdt::operable<opened>,
                  "clients can change only plain values, and types that are crdt::operable");
    const client_field_change<opened> change{crdt::decode<typename opened::operation>(write.operation)};
    if constexpr (crdt::delta_crdt<T>) {
        return is_removal<T>(change.operation) ? target.shrink(change, wanted, timeout)
                                               : target.update(change, wanted, timeout);
    } else {
        // The field takes a plain T, so members that it would lose must cause an error.
        std::visit(
            [](const auto& each) {
                if constexpr (requires { each.value; }) {
                    static_cast<void>(crdt::decode<T>(crdt::encode(each.value)));
                }
            },
            change.operation);
        opened next;
        static_cast<void>(next.apply({node_id(1), 1}, change.operation));
        const T* const content = next.get();
        return content != nullptr ? target.set(*content, wanted, timeout) : target.remove(wanted, timeout);
    }
}

template <class T>
[[nodiscard]] net::task<result<>> write_for_client(agents::field<T> target, codec::client_write write,
                                                   consistency_level wanted, net::nanoseconds timeout) {
    if (write.action == codec::client_action::apply) {
        co_return co_await update_for_client(target, write, wanted, timeout);
    }
    if (write.action == codec::client_action::remove) {
        co_return co_await target.remove(wanted, timeout);
    }
    if (write.action == codec::client_action::persist) {
        co_return co_await target.persist(wanted, timeout);
    }
    const std::chrono::microseconds lifetime(write.lifetime_us);
    co_return co_await target.expire_after(lifetime, wanted, timeout);
}

template <class State, class T>
void offer_field(node& member, agents::field<T> State::* field, decltype(client_field::write) write) {
    using opened = typename client_type_of<T>::type;
    using field_copy = agents::detail::field_copy<T>;
    type_registry::declare_opened<opened>();
    const auto follow = [&member, field](std::string_view agent, const client_field::state_callback& publish,
                                         std::function<void()> on_loaded) {
        auto on_patch = [&member, publish, copy = field_copy()](const shared_patch& patch) mutable {
            apply_patch(copy, *patch);
            // A type with deadlines expires at the client.
            const std::uint64_t now = std::is_same_v<stored_type<opened>, opened> ? member.cluster_time() : 0;
            publish(now < end_of(copy) ? encode_for_clients<T>(copy.kept_value(), end_of(copy))
                                       : std::vector<std::byte>());
        };
        return field_copy::follow(member.open_agent<State>(agent).*field, std::move(on_patch),
                                  std::move(on_loaded));
    };
    const auto slot = agents::detail::field_access::bound_slot(member.open_agent<State>("any").*field);
    client_access::offer(
        member, slot->definition().name,
        {&detail::node_access::objects(member).types().at<stored_type<opened>>(), follow, std::move(write)});
}

} // namespace detail

/// Lets clients read the ordinary objects of all nodes of this program. Each of the accept functions below implies it.
/// The nodes of a program without clients and keyspaces turn clients away.
void accept_client_reads(node& member);

/// A request of a client. Its `key` names the object, and apply_client_write() understands the rest.
using client_write = codec::client_write;

/// Applies a client's write to an object of type T. Throws std::system_error if the write is refused.
template <crdt::delta_crdt T, class PreviousOperation = void>
void apply_client_write(node& member, const client_write& write) {
    detail::apply_client_action<T, PreviousOperation>(detail::node_access::objects(member),
                                                      member.open<T>(write.key), write);
}

/// Lets clients change objects of type T through a handler of your own, which usually calls apply_client_write(). It
/// makes the write, or rejects it by throwing std::system_error before any change. Another exception closes the
/// client's link. An empty handler makes the type read-only again. Throws errc::unknown_type if T is not registered.
template <crdt::delta_crdt T>
void set_client_handler(node& member, std::function<void(const client_write&)> handler) {
    const object_type& type = detail::node_access::objects(member).types().at<stored_type<T>>();
    detail::node_access::set_client_handler(member, type, std::move(handler));
}

/// Makes `member` accept all writes of clients to objects of type T. `PreviousOperation` is the operation of the type's
/// previous version, if clients still use it; it must convert to the present one. Throws errc::unknown_type if T is not
/// registered.
template <crdt::delta_crdt T, class PreviousOperation = void>
void accept_client_writes(node& member) {
    set_client_handler<T>(member, [&member](const codec::client_write& write) {
        apply_client_write<T, PreviousOperation>(member, write);
    });
}

/// Like the function above, for the objects of a keyspace. Call it on all members, since a replica makes the write.
template <crdt::delta_crdt T, class PreviousOperation = void>
void accept_client_writes(node& member, const keyspace& space, client_check check = {}) {
    type_registry::declare_opened<T>();
    const auto body = [](const operation_call& input, const codec::client_write& write) {
        detail::apply_client_action<T, PreviousOperation>(
            input.objects, object<T>(input.objects, input.changes, write.key), write);
    };
    detail::client_access::accept(member, space,
                                  detail::node_access::objects(member).types().at<stored_type<T>>(), body,
                                  std::move(check));
}

/// Lets the clients of `member` follow a field of all agents of a kind, but not change it. They open a CRDT as its own
/// type, and a plain value as a `value<T>`. Throws like node::open_agent().
template <class State, class T>
void accept_client_reads(node& member, agents::field<T> State::* field) {
    detail::offer_field(member, field, {});
}

/// Like accept_client_reads(), but clients can also change the field. The later call for a field counts.
template <class State, class T>
void accept_client_writes(node& member, agents::field<T> State::* field, client_check check = {}) {
    detail::offer_field(
        member, field,
        [&member, field, admit = std::move(check)](std::string_view agent, const codec::client_write& write,
                                                   consistency_level wanted, net::nanoseconds timeout) {
            if (admit) {
                admit(write);
            }
            return detail::write_for_client<T>(member.open_agent<State>(agent).*field, write, wanted,
                                               timeout);
        });
}

} // namespace phoenix::replication

namespace phoenix::net {
class loop;
}

namespace phoenix::replication {

namespace detail {

class client_impl;

} // namespace detail

// --- The client's side.

struct client_options {
    /// The `keyspace` with the fields of agents. Their keys have the form "worker.region/7".
    static constexpr const char* agent_fields = codec::client_subscribe::agent_fields;

    /// Name and secret of the cluster. The secret may be empty if `security` requires TLS.
    std::string cluster = {};
    std::string secret = {};
    /// At least one address, as in node_options::peers. The client tries them in turn, from a random one on.
    std::vector<std::string> members = {};
    /// The name of a keyspace, or `agent_fields`. The client then reads and writes there, instead of the ordinary
    /// objects.
    std::string keyspace = {};
    /// The objects of `keyspace` that the copy has: up to 1,024 keys, and in a keyspace up to 16 prefixes. The client
    /// can also write to other keys.
    std::vector<std::string> keys = {};
    std::vector<std::string> prefixes = {};
    /// The average time between two comparisons of the copy with the member's objects; 0 for none.
    net::nanoseconds repair_interval = std::chrono::minutes(5);
    /// The members' anti_entropy_options::method.
    repair_method repair = repair_method::tree_and_sketches;
    /// Asks for whole states instead of deltas, so that the copy has no tombstones but those of the member.
    bool whole_states = false;
    link_options links = {};
    /// With TLS, the certificate needs the URI phoenix://CLUSTER/client. A client watches no files.
    security_options security = {};
    /// Unstable, like node_options::tuning.
    client_tuning tuning = {};

    /// Throws errc::invalid_options with the name of the invalid field, or net::errc::invalid_endpoint.
    void validate() const;
};

struct client_write_options {
    /// The members that must acknowledge the write. consistency_level::local is the member that applies it.
    consistency_level wanted = consistency_level::local;
    /// The time to wait for a link and for the level. The member's answer may take link_options::silence_max longer.
    net::nanoseconds timeout = std::chrono::seconds(5);
};

struct client_status {
    /// The id of the linked member; 0 if there is none.
    node_id member = 0;
    /// True if the copy is complete, and follows that member.
    bool is_current = false;
    std::size_t objects = 0;
    /// The bytes that have arrived on the present link.
    std::uint64_t received_bytes = 0;
    /// Counters since the start: complete copies, finished comparisons, and the objects that these have replaced.
    std::uint64_t copies = 0;
    std::uint64_t comparisons = 0;
    std::uint64_t repaired = 0;
    /// The reason why the last link or attempt has ended.
    std::string last_failure = {};
};

template <detail::checked_crdt T>
class client_object;

class client {
public:
    /// The copy has the objects of `types`, which may be only some of the cluster's types. Throws like
    /// client_options::validate(), or net::tls_errc::invalid_credentials.
    client(net::loop& owner, type_registry types, const client_options& options);

    /// A client with all types that the program opens (type_registry::with_opened_types).
    client(net::loop& owner, const client_options& options)
        : client(owner, type_registry().with_opened_types(), options) {}

    client(const client&) = delete;
    client& operator=(const client&) = delete;
    ~client();

    /// Keeps a link to one of the members, until the task is cancelled. Failures are logged and retried. Call once.
    [[nodiscard]] net::task<> run();

    /// Waits until client_status::is_current. Throws errc::stopping if run() ends first.
    [[nodiscard]] net::task<> caught_up();

    /// Returns a handle that is valid as long as the client. Throws errc::unknown_type if T is not registered.
    template <detail::checked_crdt T>
    [[nodiscard]] client_object<T> open(std::string key) {
        type_registry::declare_opened<T>();
        return client_object<T>(*this, std::move(key));
    }

    /// Like node::on_change() for a prefix. `on_loaded` refers to the present copy, which is empty before caught_up().
    template <detail::checked_crdt T, class Callback>
    [[nodiscard]] subscription on_change(std::string prefix, Callback callback,
                                         std::function<void()> on_loaded = {}) {
        type_registry::declare_opened<T>();
        return detail::watch_prefix<stored_type<T>>(changes(), objects().types().at<stored_type<T>>(),
                                                    std::move(prefix), std::move(callback),
                                                    std::move(on_loaded));
    }

    /// Calls `callback` for every object that changes or expires. A removed object is reported with an empty state.
    [[nodiscard]] subscription on_change(change_callback callback);

    /// Returns the member's time in microseconds since 1970, late by the delay of the link; 0 before the first link.
    [[nodiscard]] std::uint64_t cluster_time() const noexcept;

    /// Compares the copy with the member's objects as soon as it is current, and replaces those that differ. Does
    /// nothing with client_options::keyspace.
    void repair_now() noexcept;

    /// Uses other TLS credentials for later links. Throws like the constructor, and then changes nothing.
    void replace_credentials(const net::tls_credentials& credentials);

    [[nodiscard]] client_status status() const;

private:
    template <detail::checked_crdt T>
    friend class client_object;
    friend struct unstable;

    [[nodiscard]] net::task<result<>> write(codec::client_write message, const client_write_options& options);
    /// The copy, including expired objects. Valid until the caller is suspended.
    [[nodiscard]] const object_store& objects() const noexcept;
    [[nodiscard]] change_feed& changes() noexcept;
    /// Throws if the copy would lack this object even if it existed.
    void expect_followed(const object_type& type, const std::string& key) const;

    std::unique_ptr<detail::client_impl> impl_;
};

/// A typed handle on one object of a client. For a crdt::expiring<Value>, it reads and changes the inner Value.
///
/// A write is sent when its task is awaited. If the task is cancelled, the write may still be applied. A rejected
/// write has the error errc::unavailable if it may succeed later, errc::limit_exceeded if it is too large, and
/// errc::invalid_request otherwise. An unconfirmed one has errc::level_not_met, and an unknown one
/// net::errc::timed_out, errc::closed or errc::interrupted.
template <detail::checked_crdt T>
class client_object {
public:
    using value_type = detail::visible_type<T>;

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    /// Returns the state in the copy; bottom if the object is missing or has expired. Valid until the caller is
    /// suspended. Throws errc::invalid_request for a key outside the selection of client_options, and
    /// errc::unsupported_type if the member that has sent the copy does not know the type.
    [[nodiscard]] const value_type& read() const {
        static const value_type bottom;
        const stored_object* const found = owner_->objects().find_object(*type_, key_);
        if (found == nullptr) {
            owner_->expect_followed(*type_, key_);
        }
        const std::uint64_t now = owner_->cluster_time();
        if (found == nullptr || found->is_expired(now)) {
            return bottom;
        }
        const auto& state = typed_object<stored_type<T>>::from(owner_->objects().use(*found)).state();
        if constexpr (expirable<stored_type<T>>) {
            return state.at(now);
        } else {
            return state;
        }
    }

    [[nodiscard]] const value_type& operator*() const { return read(); }

    [[nodiscard]] const value_type* operator->() const { return &read(); }

    /// Like object::on_change(). After a switch to another member, it reports the difference between the two copies.
    /// Throws like read().
    template <class Callback>
    [[nodiscard]] subscription on_change(Callback callback) const {
        owner_->expect_followed(*type_, key_);
        if constexpr (std::is_invocable_v<Callback&, const value_type&>) {
            return detail::subscribe(
                owner_->changes(), *type_, key_,
                [handle = *this, call = std::move(callback)](const change&) mutable { call(handle.read()); });
        } else {
            return detail::watch_object<stored_type<T>>(owner_->changes(), *type_, key_,
                                                        owner_->objects().read<stored_type<T>>(key_),
                                                        owner_->cluster_time(), std::move(callback));
        }
    }

    /// Lets the member apply an operation. The member replaces its timestamps, so they may be left empty.
    template <class Value = value_type>
    [[nodiscard]] net::task<result<>> update(const typename Value::operation& operation,
                                             const client_write_options& options = {}) const {
        return write({.operation = crdt::encode(operation)}, options);
    }

    /// These three act like the functions of object.hpp at the member. They succeed if there is no such object, and are
    /// rejected if the type does not support them.
    [[nodiscard]] net::task<result<>> remove(const client_write_options& options = {}) const {
        return write({.action = codec::client_action::remove}, options);
    }

    [[nodiscard]] net::task<result<>> expire_after(std::chrono::microseconds time,
                                                   const client_write_options& options = {}) const {
        const auto lifetime = std::clamp<std::int64_t>(time.count(), 0, codec::client_write::lifetime_us_max);
        return write(
            {.action = codec::client_action::expire, .lifetime_us = static_cast<std::uint64_t>(lifetime)},
            options);
    }

    [[nodiscard]] net::task<result<>> persist(const client_write_options& options = {}) const {
        return write({.action = codec::client_action::persist}, options);
    }

private:
    friend class client;

    client_object(client& owner, std::string key)
        : owner_(&owner), type_(&owner.objects().types().at<stored_type<T>>()), key_(std::move(key)) {}

    [[nodiscard]] net::task<result<>> write(codec::client_write message,
                                            const client_write_options& options) const {
        message.type = type_->id();
        message.key = key_;
        return owner_->write(std::move(message), options);
    }

    client* owner_;
    const object_type* type_;
    std::string key_;
};

} // namespace phoenix::replication
