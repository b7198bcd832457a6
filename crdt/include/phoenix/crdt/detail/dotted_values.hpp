// A few values, each under a dot of its own. Unlike in an mv_register, a write chooses the values that it replaces.
//
//   dotted_values<int> marks;
//   marks.replace_if(here, delta, [&](const dot& by, int) { return by.replica == here; }, 7);
//   marks.remove_if(here, delta, [](const dot&, int mark) { return mark < 5; });
//
// Both functions join their change into `delta`, like causal::edit().
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/dot_fun.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <variant>

namespace phoenix::crdt::detail {

template <byte_value Value>
class dotted_store : public wrapped_store<dotted_store<Value>, dot_fun<Value>> {
public:
    using operation = std::monostate;

    class editor {
    public:
        editor(dotted_store& mine, dotted_store& delta, causal_edit& edit) noexcept
            : mine_(mine.inner_), delta_(delta.inner_), edit_(edit) {}

        template <class Predicate>
        void remove_if(const Predicate& is_removed) {
            for (std::size_t index = mine_.size(); index-- > 0;) {
                const auto& each = *(mine_.begin() + index);
                if (const compact_dot under = each.under;
                    is_removed(edit_.context().expand(under), each.value)) {
                    edit_.supersede(under);
                    delta_.erase(edit_.in_delta(under));
                    mine_.erase(under);
                }
            }
        }

        template <class Predicate>
        void replace_if(const Predicate& is_replaced, const Value& value) {
            const compact_dot minted = edit_.mint();
            remove_if(is_replaced);
            mine_.insert(minted, value);
            edit_.mine.added.push_back(minted);
            delta_.insert(edit_.in_delta(minted), value);
            edit_.delta.added.push_back(edit_.in_delta(minted));
        }

        void clear() {
            remove_if([](const dot&, const Value&) { return true; });
        }

    private:
        dot_fun<Value>& mine_;
        dot_fun<Value>& delta_;
        causal_edit& edit_;
    };

    /// See causal::join_register() and causal::write_plainly().
    template <class Plain>
    bool join_register(const plain_causal<Plain>& delta, causal_context& context) {
        this->inner_.join_plain(context, delta, [](const Plain& value) { return Value{value}; });
        return true;
    }

    template <class Plain, class Predicate>
    void write_plainly(causal_context& context, const replica_id& here, plain_causal<Plain>& delta,
                       const Predicate& is_replaced, const Plain& value) {
        this->inner_.replace_if(context, here, delta, is_replaced, Value{value}, value);
    }

    /// In an order that may differ between replicas.
    [[nodiscard]] const dot_fun<Value>& values() const noexcept { return this->inner_; }
};

template <byte_value Value>
class dotted_values : public causal<dotted_values<Value>, dotted_store<Value>> {
public:
    /// Returns true if is_wanted(dot, value) is true for any value.
    template <class Predicate>
    [[nodiscard]] bool any_of(const Predicate& is_wanted) const {
        return std::ranges::any_of(this->store().values(), [&](const auto& each) {
            return is_wanted(this->context().expand(each.under), each.value);
        });
    }

    template <class Predicate>
    void remove_if(const replica_id& here, dotted_values& delta, const Predicate& is_removed) {
        // An edit gives `here` a slot in both contexts, even if it changes nothing.
        if (any_of(is_removed)) {
            this->edit(here, delta, [&](auto values) { values.remove_if(is_removed); });
        }
    }

    template <class Predicate>
    void replace_if(const replica_id& here, dotted_values& delta, const Predicate& is_replaced,
                    const Value& value) {
        this->edit(here, delta, [&](auto values) { values.replace_if(is_replaced, value); });
    }

    /// `Plain` is Value, or its base class.
    template <class Plain, class Predicate>
    void replace_if(const replica_id& here, plain_causal<Plain>& delta, const Predicate& is_replaced,
                    const Plain& value) {
        this->write_plainly(here, delta, is_replaced, value);
    }

    void clear(const replica_id& here, dotted_values& delta) {
        remove_if(here, delta, [](const dot&, const Value&) { return true; });
    }
};

} // namespace phoenix::crdt::detail
