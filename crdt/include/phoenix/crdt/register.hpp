// A last-writer-wins register in which timestamps decide only between concurrent writes.
//
//   causal_register<std::string> owner;
//   auto delta = owner.set(here, "ann", clock.now(wall_us));
//   other.join(delta);
//   if (const std::string* name = owner.value()) { ... }
//   for (const auto& [by, time, name] : owner.siblings()) { ... }   // more than one after concurrent writes
//
// A write replaces all values that its replica has seen, even if a slow clock gives it an earlier timestamp. Concurrent
// writes are all kept as siblings. value() returns the sibling with the highest
// `(timestamp, replica, hash of the value)`, so replicas with the same siblings return the same value.
//
// resolve() writes the result of a conflict strategy or a manual decision. Callers can name the siblings on which the
// decision is based by passing their dots (ids of writes, see replica.hpp). resolve() then replaces only these
// siblings, and writes nothing if none of them is left. clear() removes only the values that its replica has seen. In
// an or_map, removing the register's key has the same effect.
//
// Timestamps should come from a hybrid_clock; other timestamps are accepted too. `Value`'s `==` must be an equivalence
// relation, which excludes NaN. Sources: P. S. Almeida, A. Shoker, C. Baquero, Delta State Replicated Data Types
// (2018), section 7; M. Shapiro et al., Conflict-free Replicated Data Types (2011), for the order of concurrent writes.
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/dot_fun.hpp>
#include <phoenix/crdt/detail/plain_causal.hpp>
#include <phoenix/crdt/detail/plain_form.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>
#include <phoenix/crdt/detail/siblings.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/operations.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

namespace phoenix::crdt {

namespace detail {

template <class Value>
struct stamped {
    timestamp time;
    value_slot<Value> value{};

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(value); }

    friend bool operator==(const stamped&, const stamped&) = default;

    void write(byte_writer& out) const {
        time.write(out);
        write_value(out, value);
    }

    [[nodiscard]] static stamped read(byte_reader& in) {
        const timestamp time = timestamp::read(in);
        return {time, read_value<value_slot<Value>>(in)};
    }
};

/// True if assigning `size` characters to `text` neither allocates, nor leaves much of its memory unused.
[[nodiscard]] inline bool fits_in_place(const std::string& text, std::size_t size) noexcept {
    return size <= text.capacity() && text.capacity() <= size + size / 4 + 16;
}

/// The plain form (plain_form.hpp) of a register.
template <class Value>
struct plain_register {
    static constexpr value_skipper skip = &skip_value<value_slot<Value>>;

    [[nodiscard]] bool read(byte_reader& in) { return read_writes(in, skip, writes); }

    void check() const {
        // Any bytes make a string.
        if constexpr (!std::same_as<Value, std::string>) {
            for (const plain_writes::entry& each : writes.entries()) {
                // Only a kept value preserves unknown members.
                byte_reader in(each.value,
                               canonical_value<Value> ? unknown_members::refuse : unknown_members::skip);
                static_cast<void>(timestamp::read(in));
                static_cast<void>(read_value<Value>(in));
            }
        }
    }

    [[nodiscard]] plain_facts facts() const noexcept {
        const bool is_simple = writes.entries().size() == 1 && writes.context().ranges().size() == 1;
        return {.is_removed = writes.entries().empty(),
                .has_garbage = !is_simple && writes.has_garbage(),
                .is_simple = is_simple};
    }

    [[nodiscard]] bool join(const plain_register& delta) {
        writes.join(delta.writes);
        return true;
    }

    void write(byte_writer& out) const { write_writes(out, writes); }

    void write_content(byte_writer& out) const { write_live_writes(out, writes); }

    plain_writes writes;
};

} // namespace detail

/// A register inside an or_map or a composite. The standalone register is causal_register.
template <std::regular Value>
    requires byte_value<Value>
class causal_register_store
    : public detail::wrapped_store<causal_register_store<Value>, detail::dot_fun<detail::stamped<Value>>> {
    using entry = typename detail::dot_fun<detail::stamped<Value>>::entry;

public:
    static constexpr bool keeps_values = true;

    class editor;

    struct sibling {
        dot by;
        timestamp time;
        const Value& value;
    };

    struct operations : timed_register_operations<Value> {
        struct resolve {
            value_slot<Value> value;
            timestamp time;
            /// The dots of the siblings on which the decision is based.
            causal_context resolved;

            friend bool operator==(const resolve&, const resolve&) = default;

            void write(byte_writer& out) const {
                write_value(out, value);
                time.write(out);
                resolved.write(out);
            }

            [[nodiscard]] static resolve read(byte_reader& in) {
                auto value = read_value<value_slot<Value>>(in);
                const timestamp time = timestamp::read(in);
                return {std::move(value), time, causal_context::read(in)};
            }
        };
    };

    using operation =
        std::variant<typename operations::set, typename operations::resolve, typename operations::clear>;

    [[nodiscard]] std::size_t size() const noexcept { return this->inner_.size(); }

    /// Read access to the register. Valid until the state changes.
    class view {
    public:
        view(const causal_register_store& store, const causal_context& context) noexcept
            : store_(&store), context_(&context) {}

        /// The visible value; null if the register is empty.
        [[nodiscard]] const Value* value() const {
            const entry* const found = store_->visible(*context_);
            return found == nullptr ? nullptr : &slot_value<Value>(found->value.value);
        }

        /// The visible value with its unknown members. Precondition: the register is not empty.
        [[nodiscard]] const value_slot<Value>& slot() const {
            return store_->visible(*context_)->value.value;
        }

        [[nodiscard]] std::optional<timestamp> written_at() const {
            const entry* const found = store_->visible(*context_);
            return found == nullptr ? std::nullopt : std::optional(found->value.time);
        }

        [[nodiscard]] std::size_t size() const noexcept { return store_->size(); }

        [[nodiscard]] bool empty() const noexcept { return store_->empty(); }

        /// All current values as {dot, timestamp, value}, sorted by replica and counter.
        [[nodiscard]] auto siblings() const {
            return std::views::transform(
                detail::siblings_by_dot(store_->inner_, *context_), [context = context_](const auto* each) {
                    return sibling{context->expand(each->under), each->value.time, each->value.value};
                });
        }

    private:
        const causal_register_store* store_;
        const causal_context* context_;
    };

    /// See causal::join_register().
    [[nodiscard]] bool join_register(detail::plain_register<Value>& delta, causal_context& context) {
        const auto writes = delta.writes.entries();
        if (writes.size() > 1) {
            return false;
        }
        if (writes.empty()) {
            // Nothing calls the function.
            this->inner_.join_plain(context, delta.writes,
                                    [](const auto&) { return detail::stamped<Value>(); });
            return true;
        }
        byte_reader in(writes.front().value);
        const timestamp time = timestamp::read(in);
        entry* const only = this->inner_.only();
        if constexpr (std::same_as<Value, std::string>) {
            byte_reader ahead = in;
            if (const std::string_view text = ahead.read_string();
                only != nullptr && detail::fits_in_place(only->value.value, text.size()) &&
                take_next_dot(*only, delta.writes, context)) {
                only->value.time = time;
                only->value.value = text;
                return true;
            }
        }
        detail::stamped<Value> written{time, read_value<value_slot<Value>>(in)};
        if (only != nullptr && take_next_dot(*only, delta.writes, context)) {
            only->value = std::move(written);
        } else {
            this->inner_.join_plain(context, delta.writes,
                                    [&](const auto&) -> auto&& { return std::move(written); });
        }
        return true;
    }

    /// See causal::write_plainly(). The delta gets an empty payload.
    void write_plainly(causal_context& context, const replica_id& here, detail::plain_writes& delta,
                       detail::stamped<Value>&& written) {
        this->inner_.replace_if(context, here, delta, [](const dot&, const auto&) { return true; },
                                std::move(written), {});
    }

    /// Writes the payload of a plain_writes. Precondition: there is one value.
    void write_payload(byte_writer& out) const {
        PHOENIX_ASSERT(size() == 1, "a register has no other value than its pending one", size());
        this->inner_.begin()->value.write(out);
    }

    /// See causal::join_register(). This is for a register in a composite. `Form` has the members `dots`, `time` and `value`.
    template <class Form>
    [[nodiscard]] bool join_register(Form& delta, causal_context& context) {
        entry* const only = this->inner_.only();
        if (only == nullptr) {
            return false;
        }
        const detail::replica_slot slot = only->under.slot();
        if (only->under.counter() != context.known(slot).max() ||
            !delta.dots.replaces(context.replica(slot), only->under.counter())) {
            return false;
        }
        only->value.value = std::move(delta.value);
        only->value.time = delta.time;
        only->under = {slot, delta.dots.last};
        // The intervals overlap, so this needs no memory, and cannot fail after the value has changed.
        context.insert(slot, {delta.dots.first, delta.dots.last});
        return true;
    }

    /// See detail/store_diff.hpp.
    [[nodiscard]] std::optional<Value> observe(const causal_context& context) const {
        const Value* const found = view(*this, context).value();
        return found != nullptr ? std::optional<Value>(std::in_place, *found) : std::nullopt;
    }

    void explain(explanation& facts, const causal_context& context) const {
        const entry* const winner = visible(context);
        for (const entry* const each : detail::siblings_by_dot(this->inner_, context)) {
            std::string why = "at " + to_string(each->value.time);
            if (each != winner) {
                why +=
                    std::string(each->value.time < winner->value.time ? ", earlier than the winner "
                                                                      : ", at the same time as the winner ") +
                    to_string(context.expand(winner->under));
            } else if (size() > 1) {
                why += ", the last of " + std::to_string(size()) + " concurrent writes";
            }
            facts.add(each == winner ? explanation::verdict::stands : explanation::verdict::loses,
                      value_text(each->value.value), std::move(why), {context.expand(each->under)});
        }
    }

private:
    /// Gives `only` the dot of the delta's only write, if that is the next one of the same writer. This is the usual
    /// case of dot_fun::join_plain(). Otherwise, returns false.
    [[nodiscard]] static bool take_next_dot(entry& only, const detail::plain_writes& delta,
                                            causal_context& context) {
        const detail::replica_slot slot = only.under.slot();
        const std::uint64_t previous = only.under.counter();
        const auto ranges = delta.context().ranges();
        const std::uint64_t next = delta.entries().front().by.counter;
        if (ranges.size() != 1 || ranges.front().dots.first > previous || next <= previous ||
            previous != context.known(slot).max() || ranges.front().replica != context.replica(slot)) {
            return false;
        }
        context.insert(slot, ranges.front().dots);
        only.under = {slot, next};
        return true;
    }

    [[nodiscard]] const entry* visible(const causal_context& context) const {
        const entry* winner = nullptr;
        for (const entry& each : this->inner_) {
            if (winner == nullptr || is_less(*winner, each, context)) {
                winner = &each;
            }
        }
        return winner;
    }

    /// Orders siblings by timestamp, then by replica. The greatest one is visible. Two siblings can have the same
    /// timestamp and the same replica if resolve() has replaced only some siblings. Then the hashes of their values
    /// decide, and finally the counters of their dots.
    [[nodiscard]] static bool is_less(const entry& a, const entry& b, const causal_context& context) {
        if (a.value.time != b.value.time) {
            return a.value.time < b.value.time;
        }
        const dot by_a = context.expand(a.under);
        const dot by_b = context.expand(b.under);
        if (by_a.replica != by_b.replica) {
            return by_a.replica < by_b.replica;
        }
        return std::tuple(bytes_hash(a.value.value), by_a.counter) <
               std::tuple(bytes_hash(b.value.value), by_b.counter);
    }
};

template <std::regular Value>
    requires byte_value<Value>
class causal_register_store<Value>::editor {
public:
    static constexpr bool resets_to_empty = true;

    editor(causal_register_store& mine, causal_register_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void set(Value value, const timestamp& time) { replace_all({time, std::move(value)}); }

    /// Like set(), with the result of edit(Value&) on the visible value, or on Value() if there is none. Unknown
    /// members stay: see kept::update().
    template <std::invocable<Value&> Edit>
    void update(Edit&& edit, const timestamp& time) {
        value_slot<Value> next = slot();
        update_slot<Value>(next, std::forward<Edit>(edit));
        set_slot(std::move(next), detail::time_of_edit(time));
    }

    /// The first and the last step of update().
    [[nodiscard]] value_slot<Value> slot() const {
        if (const entry* const found = mine_.visible(edit_.context())) {
            return found->value.value;
        }
        detail::expect_no_unloaded_value();
        return value_slot<Value>();
    }

    void set_slot(value_slot<Value>&& next, const timestamp& time) { replace_all({time, std::move(next)}); }

    /// Like set(), but a value that equals a sibling keeps the unknown members of that sibling.
    void resolve(Value value, const timestamp& time) {
        replace_all({time, chosen(std::move(value), edit_.context())});
    }

    /// Replaces the siblings whose dots are in `resolved`. Does nothing if none of them is left.
    void resolve(Value value, const timestamp& time, const causal_context& resolved) {
        replace(std::move(value), time, resolved);
    }

    void clear() {
        mine_.for_each_dot([&](detail::compact_dot each) { edit_.supersede(each); });
        mine_.inner_.clear(edit_.mine);
        delta_.inner_.clear(edit_.delta);
    }

    void apply(const operation& what) {
        std::visit(
            [this]<class What>(const What& each) {
                if constexpr (std::is_same_v<What, typename operations::set>) {
                    replace_all({each.time, each.value});
                } else if constexpr (std::is_same_v<What, typename operations::resolve>) {
                    replace(each.value, each.time, each.resolved);
                } else {
                    clear();
                }
            },
            what);
    }

private:
    void replace_all(detail::stamped<Value>&& written) {
        if constexpr (std::same_as<Value, std::string>) {
            entry* const only = mine_.inner_.only();
            if (only != nullptr && delta_.empty() &&
                detail::fits_in_place(only->value.value, written.value.size())) {
                return overwrite(*only, std::move(written));
            }
        }
        put(std::move(written), [this] { clear(); });
    }

    /// Like put(), but reuses the memory of the only value. Precondition: copying to it cannot throw.
    void overwrite(entry& only, detail::stamped<Value>&& written) {
        detail::expect_within_limit(written.value);
        const detail::compact_dot minted = edit_.mint();
        edit_.supersede(only.under);
        edit_.mine.removed.push_back(only.under);
        only.under = minted;
        only.value = written;
        edit_.mine.added.push_back(minted);
        const detail::compact_dot in_delta = edit_.in_delta(minted);
        delta_.inner_.insert(in_delta, std::move(written));
        edit_.delta.added.push_back(in_delta);
    }

    void replace(value_slot<Value> value, const timestamp& time, const causal_context& resolved) {
        detail::short_vector<detail::compact_dot, 4> decided;
        mine_.for_each_dot([&](detail::compact_dot each) {
            if (resolved.contains(edit_.context().expand(each))) {
                decided.push_back(each);
            }
        });
        if (decided.empty()) {
            return;
        }
        put({time, chosen(std::move(value), resolved)}, [&] {
            for (const detail::compact_dot each : decided) {
                edit_.supersede(each);
                mine_.inner_.erase(each);
                edit_.mine.removed.push_back(each);
                delta_.inner_.erase(edit_.in_delta(each));
                edit_.delta.removed.push_back(edit_.in_delta(each));
            }
        });
    }

    /// Returns the latest sibling in `resolved` whose known members equal `value`; otherwise `value` itself.
    [[nodiscard]] value_slot<Value> chosen(value_slot<Value> value, const causal_context& resolved) const {
        if constexpr (!canonical_value<Value>) {
            const entry* latest = nullptr;
            for (const entry& each : mine_.inner_) {
                if (resolved.contains(edit_.context().expand(each.under)) &&
                    encode(*each.value.value) == encode(value) &&
                    (latest == nullptr || is_less(*latest, each, edit_.context()))) {
                    latest = &each;
                }
            }
            if (latest != nullptr) {
                return latest->value.value;
            }
        }
        return value;
    }

    /// Calls take_away() to remove the values that are being replaced, then stores `written` under a new dot.
    template <class TakeAway>
    void put(detail::stamped<Value>&& written, TakeAway&& take_away) {
        detail::expect_within_limit(written.value);
        detail::stamped<Value> copy = written;
        const detail::compact_dot minted = edit_.mint();
        take_away();
        mine_.inner_.insert(minted, std::move(copy));
        edit_.mine.added.push_back(minted);
        delta_.inner_.insert(edit_.in_delta(minted), std::move(written));
        edit_.delta.added.push_back(edit_.in_delta(minted));
    }

    causal_register_store& mine_;
    causal_register_store& delta_;
    detail::causal_edit& edit_;
};

template <std::regular Value>
    requires byte_value<Value>
class causal_register : public causal<causal_register<Value>, causal_register_store<Value>> {
public:
    static constexpr bool keeps_values = true;

    using value_type = Value;
    using operations = typename causal_register_store<Value>::operations;
    using sibling = typename causal_register_store<Value>::sibling;

    causal_register set(const replica_id& here, Value value, const timestamp& time) {
        return this->mutate(here, [&](auto&& reg) { reg.set(std::move(value), time); });
    }

    /// Replaces all siblings, like set().
    causal_register resolve(const replica_id& here, Value value, const timestamp& time) {
        return this->mutate(here, [&](auto&& reg) { reg.resolve(std::move(value), time); });
    }

    /// Replaces the siblings whose dots are in `resolved`. Does nothing if none of them is left.
    causal_register resolve(const replica_id& here, Value value, const timestamp& time,
                            const causal_context& resolved) {
        return this->mutate(here, [&](auto&& reg) { reg.resolve(std::move(value), time, resolved); });
    }

    causal_register clear(const replica_id& here) {
        return this->mutate(here, [](auto&& reg) { reg.clear(); });
    }

    /// The visible value; null if the register is empty. Valid until the register changes.
    [[nodiscard]] const Value* value() const { return seen().value(); }

    [[nodiscard]] std::optional<timestamp> written_at() const { return seen().written_at(); }

    [[nodiscard]] std::size_t size() const noexcept { return this->store().size(); }

    [[nodiscard]] bool empty() const noexcept { return this->store().empty(); }

    /// All current values as {dot, timestamp, value}, sorted by replica and counter. Valid until the register changes.
    [[nodiscard]] auto siblings() const& { return seen().siblings(); }

    void siblings() && = delete;

private:
    [[nodiscard]] auto seen() const noexcept {
        return typename causal_register_store<Value>::view(this->store(), this->context());
    }
};

} // namespace phoenix::crdt
