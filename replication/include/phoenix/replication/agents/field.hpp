// A member of an agent's state: a value with a policy.
//
//   struct worker_state {
//       field<counter> request_count{policy::request_count};
//       field<std::string> region{policy::configuration};
//   };
//   const auto increment = [](auto counter) { counter.increment(); };
//   co_await or_throw(state.request_count.update(increment));
//   co_await or_throw(state.region.set("north"));
//   const result<std::string> region = co_await state.region.read();
//   region.throw_if_failed();
//
// T is a CRDT (crdt/lattice.hpp), or a plain value that can be serialized (crdt/bytes.hpp, crdt/memberwise.hpp). A
// field is empty, and reads as T(), until its first update, after remove(), and after its TTL.
//
// Each call completes when the field's tier has kept its promise (docs/guides/agents.md). A `level` asks for more than
// that, never for less. Nothing happens until the task is awaited. A cancelled update has the outcome `unknown`. Use a
// field only on its node's thread. Its agent must outlive its tasks.
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/computed.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/agents/field_base.hpp>
#include <phoenix/replication/detail/agents/field_copy.hpp>
#include <phoenix/replication/detail/agents/slot_of.hpp>

#include <concepts>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication::agents {

/// A conflict, with the values of its writes.
template <class T>
struct conflict_of : field_conflict {
    /// In the order of `writes`.
    std::vector<T> values;
};

template <class T>
class field : public field_base {
    static_assert(std::semiregular<T>, "a field's type must be default-constructible and copyable");
    static_assert(
        crdt::byte_value<T> || !std::semiregular<T>,
        "a field's type must be serializable: add `static constexpr bool is_memberwise = true;` to a "
        "struct (crdt/memberwise.hpp), or write() and read() to a class (crdt/bytes.hpp)");
    static_assert(!detail::mergeable<T> || crdt::lattice<T>,
                  "a type with join() is a CRDT: give it == and `bool leq(const T& theirs) const`, too "
                  "(crdt/lattice.hpp)");

public:
    using value_type = T;

    /// A field with the default policy.
    field() = default;

    /// An impossible policy is a compile error. Wrap a policy that is not a constant in runtime_policy().
    field(detail::constant_or_runtime_policy<T, false> given) : field_base(given.value) {}

    /// A field whose concurrent writes are combined by a function, such as those of crdt/conflict/strategy.hpp. The
    /// function's context has an `ancestor`, which is also its `current` value, only if that is known for certain: see
    /// docs/guides/agents.md. An update that the strategy's `check` objects to is rejected with errc::invalid_request.
    template <std::same_as<T> Value>
    field(detail::constant_or_runtime_policy<T, true> given, crdt::conflict::strategy<Value> strategy)
        : field_base(given.value, detail::on_bytes(std::move(strategy))) {}

    // --- Updates.

    /// Changes the value. For a plain value, `change` takes a T&. For a CRDT, it takes an editor, and optionally a
    /// crdt::timestamp; or, if T has no editor, the state and the writer's crdt::replica_id, and returns the delta.
    ///
    /// In the tiers `consensus` and `cache`, the update is atomic, and `change` is called again if another node was
    /// faster. That can also happen on a node that is no replica of the field. So it should have no other effects. Its
    /// exceptions propagate. A local field or a CRDT keeps the changes that were made before the exception.
    ///
    /// If `change` leaves a plain value as it was, or makes no delta, nothing is written: the TTL is not renewed, and
    /// an empty field stays empty. With a level, a plain value is then read at that level, and `change` is called again.
    template <class Change>
    net::task<result<>> update(Change&& change, const consistency_level& wanted = consistency_level::local,
                               net::nanoseconds timeout = default_timeout) {
        detail::check_argument<Change>();
        using operation = typename slot_type::template operation<std::decay_t<Change>>;
        return apply<operation>(std::forward<Change>(change), wanted, timeout);
    }

    template <class Change>
    net::task<result<>> update(Change&& change, net::nanoseconds timeout) {
        return update(std::forward<Change>(change), consistency_level::local, timeout);
    }

    /// Like update(), for a change that only removes data. It is never rejected with errc::memory_full.
    template <class Change>
    net::task<result<>> shrink(Change&& change, const consistency_level& wanted = consistency_level::local,
                               net::nanoseconds timeout = default_timeout) {
        detail::check_argument<Change>();
        using operation = typename slot_type::template operation<std::decay_t<Change>>;
        return apply<detail::shrinking_operation<operation>>(std::forward<Change>(change), wanted, timeout);
    }

    /// Replaces a plain value. This is a write, and renews the TTL, even if the field has that value already.
    template <class Value>
    net::task<result<>> set(Value&& value, const consistency_level& wanted = consistency_level::local,
                            net::nanoseconds timeout = default_timeout) {
        detail::check_argument<Value>();
        return apply<typename slot_type::assignment>(std::forward<Value>(value), wanted, timeout);
    }

    template <class Value>
    net::task<result<>> set(Value&& value, net::nanoseconds timeout) {
        return set(std::forward<Value>(value), consistency_level::local, timeout);
    }

    /// Like object::acquire(), for a crdt::bounded_counter in the tier `crdt` or `persistent`. Only replicas hold rights,
    /// so this is rejected with errc::invalid_request on other nodes. Use policy::on_all_nodes() if all must sell.
    [[nodiscard]] net::task<result<>> acquire(std::int64_t amount, net::nanoseconds timeout = default_timeout)
        requires gives_rights<T>
    {
        return slot().acquire(amount, timeout);
    }

    // --- Reads. If the tier or the level cannot answer in time, they are rejected, with a default-constructed value.
    // The usual errors are errc::not_ready while the node loads, `unavailable` without a quorum, and `level_not_met`.
    // A cache that cannot answer reads as empty. Reads throw errc::unknown_type if the stored value has another type.

    /// Returns a copy of the value.
    [[nodiscard]] net::task<result<T>> read(const consistency_level& wanted = consistency_level::local,
                                            net::nanoseconds timeout = default_timeout) const {
        return with_value([](const T* value) { return value != nullptr ? *value : T(); }, wanted, timeout);
    }

    [[nodiscard]] net::task<result<T>> read(net::nanoseconds timeout) const {
        return read(consistency_level::local, timeout);
    }

    /// Returns the result of `inspect(value)`, and so saves the copy of a large value.
    template <std::invocable<const T&> Inspect>
    [[nodiscard]] auto read(Inspect&& inspect, const consistency_level& wanted = consistency_level::local,
                            net::nanoseconds timeout = default_timeout) const {
        detail::check_argument<Inspect>();
        auto call = [inspect = std::forward<Inspect>(inspect)](const T* value) mutable {
            return value != nullptr ? std::invoke(inspect, *value) : std::invoke(inspect, T());
        };
        return with_value(std::move(call), wanted, timeout);
    }

    /// Like read(), but returns nothing for an empty plain value, such as a miss of the cache.
    [[nodiscard]] net::task<result<std::optional<T>>>
    find(const consistency_level& wanted = consistency_level::local,
         net::nanoseconds timeout = default_timeout) const
        requires(!detail::mergeable<T>)
    {
        const auto copy = [](const T* value) {
            return value != nullptr ? std::optional<T>(*value) : std::nullopt;
        };
        return with_value(copy, wanted, timeout);
    }

    /// Returns a value that is derived from this field by `compute(value)`, and cached until the field changes.
    template <std::invocable<const T&> Compute>
    [[nodiscard]] auto computed(Compute compute) const {
        using derived = std::decay_t<std::invoke_result_t<Compute&, const T&>>;
        return agents::computed<T, derived>(slot(), std::move(compute));
    }

    /// Like computed(), but the result counts towards the limits of `cache`, with `size_of(result)` bytes.
    template <std::invocable<const T&> Compute, class Size = estimated_size>
    [[nodiscard]] auto computed(Compute compute, computed_cache& cache, Size size_of = {}) const {
        using derived = std::decay_t<std::invoke_result_t<Compute&, const T&>>;
        return agents::computed<T, derived>(slot(), std::move(compute), &cache, std::move(size_of));
    }

    // --- Notifications.

    /// Calls callback(value) or callback(value, change_event) with the value that this node holds, unless the field is
    /// empty, and then after each change and at the end of the TTL. docs/guides/events.md has the details for each
    /// tier. The subscription keeps a copy of the value, and keeps the field open: end it before the node is destroyed.
    template <class Callback>
    [[nodiscard]] subscription on_change(Callback callback) const {
        if constexpr (std::is_invocable_v<Callback&, const T&>) {
            return watch([callback = std::move(callback)](const T& value, const change_event<T>&) mutable {
                callback(value);
            });
        } else {
            return watch(std::move(callback));
        }
    }

    // --- Conflicts. While one is unresolved, reads return the latest write, and updates are rejected.

    /// Returns the conflict that the field's strategy has left unresolved, if there is one. Fails like read().
    [[nodiscard]] net::task<result<std::optional<conflict_of<T>>>>
    conflict(net::nanoseconds timeout = default_timeout) const
        requires(!detail::mergeable<T>)
    {
        const auto look_up = [from = &slot()](const detail::field_source& source) {
            std::optional<field_conflict> found = from->conflict(source);
            return found ? std::optional(conflict_of<T>{*std::move(found), from->siblings(source)})
                         : std::nullopt;
        };
        return detail::visit(&slot(), look_up, consistency_level::local, timeout);
    }

    /// Replaces the writes of a conflict by a value. Rejected if the conflict has changed or ended meanwhile.
    [[nodiscard]] net::task<result<>> resolve(const field_conflict& found, const T& value,
                                              net::nanoseconds timeout = default_timeout)
        requires(!detail::mergeable<T>)
    {
        return slot().decide(found.ticket, detail::to_bytes(value), timeout);
    }

    /// A copy is a handle on the same field.
    field(const field&) = default;
    field(field&&) noexcept = default;

    // --- Frequent mistakes. Each of these functions is a compile error with advice.

    field(const T& /*initial*/) {
        static_assert(net::detail::never<T>, "a field takes a policy, and has no initial value: write "
                                             "field<T> name{policy::crdt}, and set() it later");
    }

    field& operator=(const field& /*other*/) {
        detail::refuse_assignment<T>();
        return *this;
    }

    template <class Value>
    field& operator=(const Value& /*value*/) {
        detail::refuse_assignment<T>();
        return *this;
    }

    template <std::same_as<T> Value>
    operator Value() const {
        static_assert(net::detail::never<T>, "a field is not its value: write co_await field.read()");
        return T();
    }

    template <class Change>
        requires(!detail::change_of<std::decay_t<Change>, T>)
    net::task<result<>> update(Change&&, const consistency_level& = consistency_level::local,
                               net::nanoseconds = {}) {
        detail::refuse_change<T, std::decay_t<Change>>();
        co_return result<>();
    }

    template <class Value>
        requires(detail::mergeable<T> || !std::convertible_to<Value, T>)
    net::task<result<>> set(Value&&, const consistency_level& = consistency_level::local,
                            net::nanoseconds = {}) {
        static_assert(!detail::mergeable<T>, "a CRDT cannot be assigned: change it with update(), as in "
                                             "update([](auto counter) { counter.increment(); })");
        static_assert(
            detail::mergeable<T> || std::convertible_to<Value, T>,
            "set() expects a value of the field's type: convert the value, or use update() for a function");
        co_return result<>();
    }

private:
    using slot_type = detail::slot_of<T>;

    [[nodiscard]] slot_type& slot() const { return static_cast<slot_type&>(any_slot()); }

    template <class Operation, class Argument>
    [[nodiscard]] net::task<result<>> apply(Argument&& argument, const consistency_level& wanted,
                                            net::nanoseconds timeout) {
        slot_type& target = slot();
        std::unique_ptr<detail::field_operation> change(
            new Operation(target, std::forward<Argument>(argument)));
        change->trace = target.current_trace();
        return target.update(std::move(change), wanted, timeout);
    }

    [[nodiscard]] subscription watch(std::function<void(const T&, const change_event<T>&)> callback) const {
        using copy = detail::field_copy<T>;
        return replication::detail::event_subscriber<copy>::make(std::move(callback), [this](auto guarded) {
            return copy::follow(*this, [source = replication::detail::event_source<copy>(),
                                        guarded](const replication::detail::shared_patch& patch) mutable {
                source.apply(*patch, guarded);
            });
        });
    }

    /// Reads the field, and returns the result of `use(value)`. The value is null if the field is empty.
    template <class Use>
    [[nodiscard]] auto with_value(Use use, const consistency_level& wanted, net::nanoseconds timeout) const {
        auto call = [from = &slot(), use = std::move(use)](const detail::field_source& source) mutable {
            return use(from->value(source));
        };
        return detail::visit(&slot(), std::move(call), wanted, timeout);
    }
};

namespace detail {
template <class Member>
concept valid_field = std::derived_from<Member, field_base> && field_value<typename Member::value_type>;
}

} // namespace phoenix::replication::agents
