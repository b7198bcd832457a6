// A multi-value register, which keeps the values of all concurrent writes.
//
//   mv_register<std::string> title;
//   auto delta = title.set(here, "Tea");
//   other.join(delta);
//   for (const std::string& each : title.values()) { ... }  // one value, or several after concurrent writes
//   if (title.size() > 1) { title.set(here, merged(title.values())); }
//
// A write replaces the values that its replica has seen. The values of concurrent writes are all kept, even if they are
// equal. clear() removes only the values that its replica has seen. All replicas list the values in the same order.
// `Value`'s `==` must be an equivalence relation, so NaN is not allowed. Sources: P. S. Almeida, A. Shoker, C. Baquero,
// Delta State Replicated Data Types (2018), figure 8; G. DeCandia et al., Dynamo (2007).
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/dot_fun.hpp>
#include <phoenix/crdt/detail/siblings.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/operations.hpp>

#include <concepts>
#include <cstddef>
#include <ranges>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

/// An mv_register for use inside an or_map or a composite.
template <std::regular Value>
    requires byte_value<Value>
class mv_register_store
    : public detail::wrapped_store<mv_register_store<Value>, detail::dot_fun<value_slot<Value>>> {
public:
    static constexpr bool keeps_values = true;

    class editor;

    /// One of the current values.
    struct sibling {
        dot by;
        const Value& value;
    };

    using operations = register_operations<Value>;
    using operation = std::variant<typename operations::set, typename operations::clear>;

    [[nodiscard]] std::size_t size() const noexcept { return this->inner_.size(); }

    /// Calls visit(value) for each value, in an order that may differ between replicas. Faster than view::values().
    template <class Visit>
    void for_each_value(Visit&& visit) const {
        for (const auto& each : this->inner_) {
            visit(slot_value<Value>(each.value));
        }
    }

    /// Read access to the register. Valid until the state changes.
    class view {
    public:
        view(const mv_register_store& store, const causal_context& context) noexcept
            : store_(&store), context_(&context) {}

        [[nodiscard]] std::size_t size() const noexcept { return store_->size(); }

        [[nodiscard]] bool empty() const noexcept { return store_->empty(); }

        /// The values as a range of `const Value&`, sorted by replica and counter.
        [[nodiscard]] auto values() const {
            return std::views::transform(detail::siblings_by_dot(store_->inner_, *context_),
                                         [](const auto* each) -> const Value& { return each->value; });
        }

        /// The same values, each with the dot that identifies its write.
        [[nodiscard]] auto siblings() const {
            return std::views::transform(detail::siblings_by_dot(store_->inner_, *context_),
                                         [context = context_](const auto* each) {
                                             return sibling{context->expand(each->under), each->value};
                                         });
        }

    private:
        const mv_register_store* store_;
        const causal_context* context_;
    };

    /// See detail/store_diff.hpp.
    [[nodiscard]] std::vector<Value> observe(const causal_context& context) const {
        const auto all = view(*this, context).values();
        return std::vector<Value>(all.begin(), all.end());
    }

    void explain(explanation& facts, const causal_context& context) const {
        for (const auto& [by, value] : view(*this, context).siblings()) {
            facts.add(explanation::verdict::stands, value_text(value),
                      size() > 1 ? "one of " + std::to_string(size()) + " concurrent writes" : "", {by});
        }
    }
};

template <std::regular Value>
    requires byte_value<Value>
class mv_register_store<Value>::editor {
public:
    static constexpr bool resets_to_empty = true;

    editor(mv_register_store& mine, mv_register_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void set(Value value) { put(std::move(value)); }

    /// Like set(), with the result of edit(Value&) on the last of values(), or on Value() if there is none. Unknown
    /// members stay: see kept::update().
    template <std::invocable<Value&> Edit>
    void update(Edit&& edit) {
        if (mine_.empty()) {
            detail::expect_no_unloaded_value();
        }
        value_slot<Value> next = mine_.empty()
                                     ? value_slot<Value>()
                                     : detail::siblings_by_dot(mine_.inner_, edit_.context()).back()->value;
        update_slot<Value>(next, std::forward<Edit>(edit));
        put(std::move(next));
    }

    void clear() {
        mine_.for_each_dot([&](detail::compact_dot each) { edit_.supersede(each); });
        mine_.inner_.clear(edit_.mine);
        delta_.inner_.clear(edit_.delta);
    }

    void apply(const operation& what) {
        if (const auto* const found = std::get_if<typename operations::set>(&what)) {
            put(value_slot<Value>(found->value));
        } else {
            clear();
        }
    }

private:
    void put(value_slot<Value>&& value) {
        detail::expect_within_limit(value);
        value_slot<Value> copy = value;
        const detail::compact_dot minted = edit_.mint();
        clear();
        mine_.inner_.insert(minted, std::move(copy));
        edit_.mine.added.push_back(minted);
        delta_.inner_.insert(edit_.in_delta(minted), std::move(value));
        edit_.delta.added.push_back(edit_.in_delta(minted));
    }

    mv_register_store& mine_;
    mv_register_store& delta_;
    detail::causal_edit& edit_;
};

template <std::regular Value>
    requires byte_value<Value>
class mv_register : public causal<mv_register<Value>, mv_register_store<Value>> {
public:
    static constexpr bool keeps_values = true;

    using value_type = Value;
    using operations = typename mv_register_store<Value>::operations;
    using sibling = typename mv_register_store<Value>::sibling;

    mv_register set(const replica_id& here, Value value);

    mv_register clear(const replica_id& here) {
        return this->mutate(here, [](auto&& reg) { reg.clear(); });
    }

    [[nodiscard]] std::size_t size() const noexcept { return this->store().size(); }

    [[nodiscard]] bool empty() const noexcept { return this->store().empty(); }

    /// The values as a range of `const Value&`, sorted by replica and counter. Valid until the register changes.
    [[nodiscard]] auto values() const& { return seen().values(); }

    void values() && = delete;

    /// The same values, each with the dot that identifies its write.
    [[nodiscard]] auto siblings() const& { return seen().siblings(); }

    void siblings() && = delete;

private:
    [[nodiscard]] auto seen() const noexcept {
        return typename mv_register_store<Value>::view(this->store(), this->context());
    }
};

template <std::regular Value>
    requires byte_value<Value>
mv_register<Value> mv_register<Value>::set(const replica_id& here, Value value) {
    return this->mutate(here, [&](auto&& reg) { reg.set(std::move(value)); });
}

} // namespace phoenix::crdt
