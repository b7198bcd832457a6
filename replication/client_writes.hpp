// Lets clients (client.hpp) change the objects of a type. Without this, they can only read them.
//
//   replication::node self(loop, options);
//   accept_client_writes<counter>(self);
//   accept_client_writes<set<std::string>>(self);
//
// The node applies each operation (crdt::operable) as a write of its own. An operation of your own type must change
// nothing if it throws std::system_error. If it has a crdt::timestamp named `time`, the node replaces that by its own.
#pragma once

#include <phoenix/codec/client_messages.hpp>
#include <phoenix/replication/node.hpp>

#include <chrono>
#include <type_traits>
#include <variant>

namespace phoenix::replication {

namespace detail {

/// Replaces the timestamps of an operation, also within variants and the updates of maps.
template <class Operation>
void restamp(Operation& operation, node& member) {
    if constexpr (requires { std::variant_size<Operation>::value; }) {
        std::visit([&](auto& alternative) { restamp(alternative, member); }, operation);
    } else if constexpr (requires { operation.time = member.stamp(); }) {
        operation.time = member.stamp();
    } else if constexpr (requires { operation.what; }) {
        restamp(operation.what, member);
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
void apply_client_operation(node& member, object<T>& target, const codec::client_write& write) {
    using value = std::remove_cvref_t<decltype(*target)>;
    using operation_type = typename value::operation;
    static_assert(crdt::operable<value>, "clients can change only types that are crdt::operable");
    operation_type operation = [&]() -> operation_type {
        if (write.type == member.objects().types().at<stored_type<T>>().id()) {
            return crdt::decode<operation_type>(write.operation);
        }
        if constexpr (std::is_void_v<PreviousOperation>) {
            throw_error(errc::invalid_request, "expected an operation of the type's latest version, found "
                                               "the previous one: upgrade the client");
        } else {
            return static_cast<operation_type>(crdt::decode<PreviousOperation>(write.operation));
        }
    }();
    restamp(operation, member);
    if (crdt::is_bottom(*target)) {
        // A trial, so that a refused operation neither creates the object nor clears an expired one.
        static_cast<void>(value().apply(member.self(), operation));
    }
    if (member.objects().is_memory_full() && !is_removal<value>(operation)) {
        member.objects().check_memory();
    }
    target.shrink([&](value& state, const crdt::replica_id& here) { return state.apply(here, operation); });
}

} // namespace detail

/// Applies a client's write to an object of type T. Throws std::system_error if the write is refused.
template <crdt::delta_crdt T, class PreviousOperation = void>
void apply_client_write(node& member, const codec::client_write& write) {
    object<T> target = member.open<T>(write.key);
    if (write.action == codec::client_action::apply) {
        detail::apply_client_operation<T, PreviousOperation>(member, target, write);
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

} // namespace phoenix::replication
