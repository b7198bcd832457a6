// Lets a member serve clients (client.hpp). They can read all types, but change only those for which it accepts writes.
//
//   replication::node node(loop, options);
//   accept_client_writes<counter>(node);
//   accept_client_writes<set<std::string>>(node, carts);       // in a keyspace
//
// The node applies each operation (crdt::operable) as a write of its own. An operation of your own type must change
// nothing if it throws std::system_error. If it has a crdt::timestamp named `time`, the node replaces that by its own.
// agents/accept_clients.hpp has the same functions for the fields of agents.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/node.hpp>

#include <chrono>
#include <functional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

namespace phoenix::replication {

/// Sees each write on the client's member, and rejects it by throwing std::system_error.
using client_check = std::function<void(const codec::client_write&)>;

namespace detail {

struct client_field;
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
    target.shrink(exact_change{
        [&](value& state, const crdt::replica_id& here) { return state.apply(here, operation); }});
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

} // namespace phoenix::replication
