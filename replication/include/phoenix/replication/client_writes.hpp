// Lets clients (client.hpp) change the objects of a type. Without this, they can only read them.
//
//   replication::node self(loop, options);
//   accept_client_writes<counter>(self);
//   accept_client_writes<set<std::string>>(self, carts);       // in a keyspace
//   accept_client_writes(self, &worker_state::region);         // a field of all agents of a kind
//
// The node applies each operation (crdt::operable) as a write of its own. An operation of your own type must change
// nothing if it throws std::system_error. If it has a crdt::timestamp named `time`, the node replaces that by its own.
#pragma once

#include <phoenix/codec/detail/client_messages.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>

#include <chrono>
#include <functional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication {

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
    using placed_writer = void (*)(const placement::operation_call&, const codec::client_write&);

    static void accept(node& member, const placement::keyspace& space, const object_type& type,
                       placed_writer body, client_check check);
    static void offer(node& member, const std::string& name, client_field field);
    [[nodiscard]] static service_host& services(node& member) noexcept;
    [[nodiscard]] static change_feed& changes(node& member) noexcept;
    [[nodiscard]] static format_catalog& formats(node& member) noexcept;
    [[nodiscard]] static const member_list& members(node& member) noexcept;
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
    if (objects.is_memory_full() && !is_removal<value>(operation)) {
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

// --- Fields.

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
    client_access::offer(member, slot->definition().name,
                         {&member.objects().types().at<stored_type<opened>>(), follow, std::move(write)});
}

} // namespace detail

/// Applies a client's write to an object of type T. Throws std::system_error if the write is refused.
template <crdt::delta_crdt T, class PreviousOperation = void>
void apply_client_write(node& member, const codec::client_write& write) {
    detail::apply_client_action<T, PreviousOperation>(member.objects(), member.open<T>(write.key), write);
}

/// Makes `member` accept all writes of clients to objects of type T. `PreviousOperation` is the operation of the type's
/// previous version, if clients still use it; it must convert to the present one. Throws errc::unknown_type if T is not
/// registered.
template <crdt::delta_crdt T, class PreviousOperation = void>
void accept_client_writes(node& member) {
    member.set_client_handler(member.objects().types().at<stored_type<T>>(),
                              [&member](const codec::client_write& write) {
                                  apply_client_write<T, PreviousOperation>(member, write);
                              });
}

/// Like the function above, for the objects of a keyspace. Call it on all members, since a replica makes the write.
template <crdt::delta_crdt T, class PreviousOperation = void>
void accept_client_writes(node& member, const placement::keyspace& space, client_check check = {}) {
    type_registry::declare_opened<T>();
    const auto body = [](const placement::operation_call& input, const codec::client_write& write) {
        detail::apply_client_action<T, PreviousOperation>(
            input.objects, object<T>(input.objects, input.changes, write.key), write);
    };
    detail::client_access::accept(member, space, member.objects().types().at<stored_type<T>>(), body,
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
