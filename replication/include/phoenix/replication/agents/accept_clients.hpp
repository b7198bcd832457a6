// Lets a member's clients (client.hpp) read or change a field of all agents of a kind.
//
//   accept_client_reads(node, &worker_state::load);
//   accept_client_writes(node, &worker_state::region);
//
// The rules for operations are those of ../accept_clients.hpp.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/store/object_patch.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/types.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication {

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
    struct fixed_clock {
        [[nodiscard]] crdt::timestamp stamp() const noexcept { return time; }

        crdt::timestamp time;
    };

    [[nodiscard]] const typename T::operation& at_time(const crdt::timestamp& time) {
        fixed_clock clock{time};
        restamp(operation, clock);
        return operation;
    }

    typename T::operation operation;
};

/// `target` must outlive the task.
template <class T>
[[nodiscard]] net::task<result<raft::operation_id>>
update_for_client(agents::field<T>& target, const codec::client_write& write, const call_options& options) {
    using opened = typename client_type_of<T>::type;
    static_assert(crdt::operable<opened>,
                  "clients can change only plain values, and types that are crdt::operable");
    const client_field_change<opened> change{crdt::decode<typename opened::operation>(write.operation)};
    if constexpr (crdt::delta_crdt<T>) {
        return is_removal<T>(change.operation) ? target.shrink(change, options)
                                               : target.update(change, options);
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
        return content != nullptr ? target.set(*content, options) : target.remove(options);
    }
}

template <class T>
[[nodiscard]] net::task<result<>> write_for_client(agents::field<T> target, codec::client_write write,
                                                   consistency_level wanted, net::nanoseconds timeout) {
    const call_options options(wanted, timeout);
    if (write.action == codec::client_action::apply) {
        co_return co_await update_for_client(target, write, options);
    }
    if (write.action == codec::client_action::remove) {
        co_return co_await target.remove(options);
    }
    if (write.action == codec::client_action::persist) {
        co_return co_await target.persist(options);
    }
    const std::chrono::microseconds lifetime(write.lifetime_us);
    co_return co_await target.expire_after(lifetime, options);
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
