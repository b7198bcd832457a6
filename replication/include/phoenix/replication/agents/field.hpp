// The fields of an agent, their default types, and values that are computed from them.
//
//   struct worker_state {
//       field<counter> request_count{policy::request_count};
//       field<std::string> region{policy::configuration};
//   };
//   co_await or_throw(state.request_count.update([](auto counter) { counter.increment(); }));
//   co_await or_throw(state.region.set("north"));
//   const result<std::string> region = co_await state.region.read();
//   region.throw_if_failed();
//
// T is a CRDT (crdt/lattice.hpp), or a plain value that can be serialized (crdt/bytes.hpp, crdt/memberwise.hpp). A
// field is empty, and reads as T(), until its first update, after remove(), and after its TTL.
//
// Each call completes when the field's tier has kept its promise (docs/guides/agents.md). The level in its
// call_options asks for more than that. Only a read of a consensus field can ask for less: at the level `local`, it uses
// this node's copy. An option that the tier cannot honour throws errc::invalid_options. The tiers `local` and `cache`
// take no levels and no tokens, and `consensus` takes the levels of a raft::kv: `local` and `majority`.
//
// Nothing happens until the task is awaited. A cancelled update has the outcome `unknown`. Use a field only on its
// node's thread. Its tasks keep it open, so they may outlive the agent.
#pragma once

#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/net/detail/timer_queue.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/detail/agents/field_base.hpp>
#include <phoenix/replication/detail/agents/field_copy.hpp>
#include <phoenix/replication/detail/agents/slot_of.hpp>
#include <phoenix/replication/types.hpp>

#include <concepts>
#include <cstddef>
#include <functional>
#include <limits>
#include <list>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::net {
class loop;
}

namespace phoenix::replication::agents {

// --- Computed values.

/// The limits can be combined. By default, there are none.
struct computed_cache_options {
    /// The number of results. Beyond it, the least recently read result is evicted.
    std::size_t entries_max = std::numeric_limits<std::size_t>::max();
    /// The total size of the results, with the same order of eviction. A result that exceeds it alone is not kept.
    std::size_t bytes_max = std::numeric_limits<std::size_t>::max();
    /// The time after its computation at which a result is freed. Reads do not extend it.
    net::nanoseconds ttl = net::nanoseconds::max();

    [[nodiscard]] static constexpr computed_cache_options lru(std::size_t entries = 1000) noexcept {
        return {.entries_max = entries};
    }

    [[nodiscard]] static constexpr computed_cache_options time_based(net::nanoseconds lifetime) noexcept {
        return {.ttl = lifetime};
    }

    [[nodiscard]] static constexpr computed_cache_options size_based(std::size_t bytes) noexcept {
        return {.bytes_max = bytes};
    }

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

class computed_cache;

namespace detail {

/// The storage for the result of one computed value. Its cache, if it has one, may empty it.
class computed_entry {
public:
    explicit computed_entry(computed_cache* cache) noexcept : cache_(cache) {}

    computed_entry(const computed_entry&) = delete;
    computed_entry& operator=(const computed_entry&) = delete;

    ~computed_entry() { clear(); }

    /// Returns the result, and marks it as recently read. Returns null if there is none.
    [[nodiscard]] const void* find() noexcept;
    void store(std::shared_ptr<const void> result, std::size_t bytes);
    void clear() noexcept;

private:
    friend computed_cache;

    computed_cache* cache_;
    std::shared_ptr<const void> result_;
    /// The remaining members are valid while there are both a cache and a result.
    std::size_t bytes_ = 0;
    net::monotonic_time expiry_{};
    std::list<computed_entry*>::iterator by_use_;
    std::list<computed_entry*>::iterator by_age_;
};

} // namespace detail

/// A bound on the memory of computed values: by their number, their age or their size.
///
///   computed_cache cache(loop, computed_cache_options::lru(1000));
///   auto report = state.audit.computed(render, cache);
///   const std::string text = co_await report.read();
///
/// Any number of computed values, of any fields, agents and types, can share a cache. The limits decide only how long a
/// valid result is kept. An evicted result is computed again by the next read, and a stale one is never returned.
///
/// Use a cache only on its loop's thread. Destroy it after its computed values, and before the loop.
class computed_cache : private net::timer {
public:
    /// Throws errc::invalid_options.
    explicit computed_cache(net::loop& loop,
                            const computed_cache_options& options = computed_cache_options::lru());

    computed_cache(const computed_cache&) = delete;
    computed_cache& operator=(const computed_cache&) = delete;
    ~computed_cache();

    /// Returns the number of results in memory.
    [[nodiscard]] std::size_t size() const noexcept { return by_use_.size(); }

    /// Returns the total size of these results.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

private:
    friend detail::computed_entry;

    /// Adds an entry, and evicts others to make room. Returns false if it is too large.
    [[nodiscard]] bool admit(detail::computed_entry& entry, std::size_t size);
    static void free_expired(net::timer& fired) noexcept;

    net::loop& loop_;
    const computed_cache_options options_;
    /// Both lists hold all entries with a result. The next one to be evicted, or to expire, is first.
    std::list<detail::computed_entry*> by_use_;
    std::list<detail::computed_entry*> by_age_;
    std::size_t bytes_ = 0;
};

/// Estimates the memory of a result, in bytes: its own size, plus that of the elements of strings, containers, pairs
/// and optionals. It does not see memory that the members of other classes own.
struct estimated_size {
    template <class Value>
    [[nodiscard]] std::size_t operator()(const Value& value) const {
        if constexpr (std::is_trivially_copyable_v<Value>) {
            return sizeof(Value);
        } else if constexpr (requires {
                                 value.first;
                                 value.second;
                             }) {
            return (*this)(value.first) + (*this)(value.second);
        } else if constexpr (requires {
                                 value.has_value();
                                 *value;
                             }) {
            return value.has_value() ? (*this)(*value) : sizeof(Value);
        } else if constexpr (requires {
                                 value.begin() != value.end();
                                 value.size();
                             }) {
            return sizeof(Value) + of_elements(value);
        } else {
            return sizeof(Value);
        }
    }

private:
    template <class Range>
    [[nodiscard]] std::size_t of_elements(const Range& range) const {
        using element = std::remove_cvref_t<decltype(*range.begin())>;
        // In some types, such as JSON values, a leaf is a range that contains itself.
        if constexpr (std::is_trivially_copyable_v<element> || std::is_same_v<element, Range>) {
            return range.size() * sizeof(element);
        } else {
            std::size_t bytes = 0;
            for (const auto& each : range) {
                bytes += (*this)(each);
            }
            return bytes;
        }
    }
};

/// A value that is derived from a field, and cached until the field changes.
///
///   auto size = state.tags.computed([](const or_set<std::string>& tags) { return tags.size(); });
///   auto digest = state.tags.computed([](const auto& tags) { return crdt::bytes_hash(tags); });
///   const result<std::size_t> found = co_await size.read();
///   found.throw_if_failed();
///
/// Each read asks the field's tier, like field::read(). The function runs only if the field has been updated on any
/// node, has expired or has moved since the previous read. The agent must outlive this object, and this object must
/// outlive its tasks. Copies share their result. It stays in memory as long as they do, unless a computed_cache evicts
/// it.
template <class T, class Result>
class computed {
public:
    /// Use field::computed().
    computed(detail::slot_of<T>& source, detail::shared_floor floor, std::function<Result(const T&)> compute,
             computed_cache* cache = nullptr, std::function<std::size_t(const Result&)> size_of = {})
        : slot_(&source), floor_(std::move(floor)), compute_(std::move(compute)),
          size_of_(std::move(size_of)), cached_(std::make_shared<cached_result>(cache)) {}

    /// Fails like field::read(), and propagates the function's exceptions.
    [[nodiscard]] net::task<result<Result>> read(const call_options& options = {}) {
        const auto use = [this](const detail::field_source& source) {
            return value_at(source);
        };
        return detail::visit(slot_, floor_, use, options);
    }

private:
    [[nodiscard]] Result value_at(const detail::field_source& source) {
        if (source.at != cached_->revision) {
            cached_->clear();
        }
        if (const void* const found = cached_->find()) {
            return *static_cast<const Result*>(found);
        }
        const T* const value = slot_->value(source);
        const auto result =
            std::make_shared<const Result>(value != nullptr ? compute_(*value) : compute_(T()));
        cached_->store(result, size_of_ ? size_of_(*result) : 0);
        cached_->revision = source.at;
        return *result;
    }

    struct cached_result : detail::computed_entry {
        using computed_entry::computed_entry;

        detail::field_source::revision revision;
    };

    detail::slot_of<T>* slot_;
    detail::shared_floor floor_;
    std::function<Result(const T&)> compute_;
    std::function<std::size_t(const Result&)> size_of_;
    std::shared_ptr<cached_result> cached_;
};

// --- The default types of fields.
//
//   struct session_state {
//       field<counter> visits;
//       field<set<std::string>> tags;
//       field<map<std::string, int>> scores;
//       field<flag> is_active;
//       field<std::string> name;            // a plain value is a last-writer-wins register
//       field<log<std::string>> history;
//   };
//
// <cmath> declares a global function `log`. So write `agents::log`, or put `using agents::log;` into your own
// namespace.

using replication::counter;
using replication::map;
using replication::set;
using replication::value;

/// Can be enabled and disabled any number of times. Enabling wins over a concurrent disabling.
using flag = crdt::enable_wins_flag;

template <class Entry, class = typename replication::detail::check_encoding<Entry>::type>
using log = crdt::append_log<Entry>;

// --- Fields.

/// A conflict, with the values of its writes.
template <class T>
struct conflict_of : field_conflict {
    /// In the order of `writes`.
    std::vector<T> values;
};

/// A member of an agent's state: a value with a policy.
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

    // --- Updates. If the outcome in the tier `consensus` is unknown, the value of the result is the id for resolve().

    /// Changes the value. For a plain value, `change` takes a T&. For a CRDT, it takes an editor, and optionally a
    /// crdt::timestamp; or, if T has no editor, the state and the writer's crdt::replica_id, and returns the delta.
    /// `change` may also be an operation of a crdt::operable type.
    ///
    /// In the tiers `consensus` and `cache`, the update is atomic, and `change` is called again if another node was
    /// faster. On a node that is no replica, the editor records operations for a replica. A change without operations
    /// uses a read and a conditional write there, so it can be called again, too. So it must not be `mutable`, must
    /// not move from the variables that it refers to, and should have no other effects.
    /// Its exceptions propagate. A local field or a CRDT keeps the changes that were made before the exception.
    ///
    /// If `change` leaves a plain value as it was, or makes no delta, nothing is written: the TTL is not renewed, and
    /// an empty field stays empty. With a level, a plain value is then read at that level, and `change` is called
    /// again.
    template <class Change>
    net::task<result<raft::operation_id>> update(Change&& change, const call_options& options = {}) {
        using operation = typename slot_type::template operation<std::decay_t<Change>>;
        return apply<operation>(std::forward<Change>(change), options);
    }

    /// Like update(), for a change that only removes data. It is never rejected with errc::memory_full.
    template <class Change>
    net::task<result<raft::operation_id>> shrink(Change&& change, const call_options& options = {}) {
        using operation = typename slot_type::template operation<std::decay_t<Change>>;
        return apply<detail::shrinking_operation<operation>>(std::forward<Change>(change), options);
    }

    /// Replaces a plain value. This is a write, and renews the TTL, even if the field has that value already.
    /// Rejected with errc::invalid_request if the field's strategy merges changes: concurrent calls would add up.
    template <class Value>
    net::task<result<raft::operation_id>> set(Value&& value, const call_options& options = {}) {
        return apply<typename slot_type::assignment>(std::forward<Value>(value), options);
    }

    /// Like object::acquire(), for a crdt::bounded_counter in the tier `crdt` or `persistent`. Only replicas hold
    /// rights, so this is rejected with errc::invalid_request on other nodes. Use policy::on_all_nodes() if all must
    /// sell.
    [[nodiscard]] net::task<result<>> acquire(std::int64_t amount, const call_options& options = {})
        requires gives_rights<T>
    {
        return detail::keep_open(shared_slot(), slot().acquire(amount, options));
    }

    // --- Reads. If the tier or the level cannot answer in time, they are rejected, with a default-constructed value.
    // The usual errors are errc::not_ready while the node loads, `unavailable` without a quorum, and `level_not_met`.
    // A cache that cannot answer reads as empty. Reads throw errc::unknown_type if the stored value has another type.
    //
    // In the tiers `crdt` and `persistent`, a handle and its copies never read an older value than before. If no replica
    // in reach has what they have read, the error is errc::unavailable.

    /// Returns a copy of the value.
    [[nodiscard]] net::task<result<T>> read(const call_options& options = {}) const {
        return with_value([](const T* value) { return value != nullptr ? *value : T(); }, options);
    }

    /// Returns the result of `inspect(value)`, and so saves the copy of a large value.
    template <std::invocable<const T&> Inspect>
    [[nodiscard]] auto read(Inspect&& inspect, const call_options& options = {}) const {
        auto call = [inspect = std::forward<Inspect>(inspect)](const T* value) mutable {
            return value != nullptr ? std::invoke(inspect, *value) : std::invoke(inspect, T());
        };
        return with_value(std::move(call), options);
    }

    /// Like read(), but returns nothing for an empty plain value, such as a miss of the cache.
    [[nodiscard]] net::task<result<std::optional<T>>> find(const call_options& options = {}) const
        requires(!detail::mergeable<T>)
    {
        const auto copy = [](const T* value) {
            return value != nullptr ? std::optional<T>(*value) : std::nullopt;
        };
        return with_value(copy, options);
    }

    /// Returns a value that is derived from this field by `compute(value)`, and cached until the field changes.
    template <std::invocable<const T&> Compute>
    [[nodiscard]] auto computed(Compute compute) const {
        using derived = std::decay_t<std::invoke_result_t<Compute&, const T&>>;
        return agents::computed<T, derived>(slot(), floor(), std::move(compute));
    }

    /// Like computed(), but the result counts towards the limits of `cache`, with `size_of(result)` bytes.
    template <std::invocable<const T&> Compute, class Size = estimated_size>
    [[nodiscard]] auto computed(Compute compute, computed_cache& cache, Size size_of = {}) const {
        using derived = std::decay_t<std::invoke_result_t<Compute&, const T&>>;
        return agents::computed<T, derived>(slot(), floor(), std::move(compute), &cache, std::move(size_of));
    }

    // --- Notifications.

    /// Calls callback(value) or callback(value, change_event) with the value that this node holds, unless the field is
    /// empty, and then after each change and at the end of the TTL. docs/guides/events.md has the details for each
    /// tier. Calls `on_loaded`, if given, once the present value is reported, or the field is known to be empty.
    /// Events do not go back to an older value when the replica changes, unless all replicas have lost the later one.
    /// The subscription keeps a copy of the value, and keeps the field open: end it before the node is destroyed.
    template <class Callback>
    [[nodiscard]] subscription on_change(Callback callback, std::function<void()> on_loaded = {}) const {
        if constexpr (std::is_invocable_v<Callback&, const T&>) {
            auto with_event = [callback = std::move(callback)](const T& value,
                                                               const change_event<T>&) mutable {
                callback(value);
            };
            return watch(std::move(with_event), std::move(on_loaded));
        } else {
            return watch(std::move(callback), std::move(on_loaded));
        }
    }

    // --- Conflicts. While one is unresolved, reads return the latest write, and updates are rejected.

    /// Returns the conflict that the field's strategy has left unresolved, if there is one. Fails like read().
    [[nodiscard]] net::task<result<std::optional<conflict_of<T>>>>
    conflict(const call_options& options = {}) const
        requires(!detail::mergeable<T>)
    {
        const auto look_up = [from = shared_slot()](const detail::field_source& source) {
            std::optional<field_conflict> found = from->conflict(source);
            return found ? std::optional(conflict_of<T>{*std::move(found), from->siblings(source)})
                         : std::nullopt;
        };
        return detail::visit(&slot(), floor(), look_up, options);
    }

    using field_base::resolve;

    /// Replaces the writes of a conflict by a value. Rejected if the conflict has changed or ended meanwhile.
    [[nodiscard]] net::task<result<raft::operation_id>> resolve(const field_conflict& found, const T& value,
                                                                const call_options& options = {})
        requires(!detail::mergeable<T>)
    {
        return detail::keep_open(shared_slot(),
                                 slot().decide(found.ticket, detail::to_bytes(value), options));
    }

    /// A copy is a handle on the same field.
    field(const field&) = default;
    field(field&&) noexcept = default;

    // --- Frequent mistakes. Each of these functions is a compile error with advice.

    field(const T& /*initial*/) {
        static_assert(false, "a field takes a policy, and has no initial value: write "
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
        static_assert(false, "a field is not its value: write co_await field.read()");
        return T();
    }

    template <class Change>
        requires(!detail::change_of<std::decay_t<Change>, T>)
    net::task<result<raft::operation_id>> update(Change&&, const call_options& = {}) {
        detail::refuse_change<T, std::decay_t<Change>>();
        co_return result<>();
    }

    template <class Value>
        requires(detail::mergeable<T> || !std::convertible_to<Value, T>)
    net::task<result<raft::operation_id>> set(Value&&, const call_options& = {}) {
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

    [[nodiscard]] std::shared_ptr<slot_type> shared_slot() const {
        return std::static_pointer_cast<slot_type>(detail::field_access::bound_slot(*this));
    }

    template <class Operation, class Argument>
    [[nodiscard]] net::task<result<raft::operation_id>> apply(Argument&& argument,
                                                              const call_options& options) {
        slot_type& target = slot();
        std::unique_ptr<detail::field_operation> change(
            new Operation(target, std::forward<Argument>(argument)));
        change->owner = detail::field_access::bound_slot(*this);
        change->floor = floor();
        return target.update(std::move(change), options);
    }

    [[nodiscard]] subscription watch(std::function<void(const T&, const change_event<T>&)> callback,
                                     std::function<void()> on_loaded) const {
        using copy = detail::field_copy<T>;
        return replication::detail::event_subscriber<copy>::make(std::move(callback), [&](auto guarded) {
            auto on_patch = [source = replication::detail::event_source<copy>(),
                             guarded](const replication::detail::shared_patch& patch) mutable {
                source.apply(*patch, guarded);
            };
            return copy::follow(*this, std::move(on_patch), std::move(on_loaded));
        });
    }

    /// Reads the field, and returns the result of `use(value)`. The value is null if the field is empty.
    template <class Use>
    [[nodiscard]] auto with_value(Use use, const call_options& options) const {
        auto call = [from = shared_slot(), use = std::move(use)](const detail::field_source& source) mutable {
            return use(from->value(source));
        };
        return detail::visit(&slot(), floor(), std::move(call), options);
    }
};

namespace detail {
template <class Member>
concept valid_field = std::derived_from<Member, field_base> && field_value<typename Member::value_type>;
}

} // namespace phoenix::replication::agents
