// Base class for a dot store that wraps another one and adds queries and mutators of its own.
#pragma once

#include <phoenix/crdt/detail/assign_in_place.hpp>
#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/store_members.hpp>

#include <utility>

namespace phoenix::crdt::detail {

template <class Derived, dot_store Inner>
class wrapped_store {
public:
    [[nodiscard]] bool empty() const noexcept { return inner_.empty(); }

    template <class Visitor>
    void for_each_dot(Visitor&& visit) const {
        inner_.for_each_dot(std::forward<Visitor>(visit));
    }

    void join(const Derived& theirs, const join_scope& scope, dot_changes& changes) {
        inner_.join(theirs.inner_, scope, changes);
    }

    /// The number of keys of a set or map, including hidden ones.
    [[nodiscard]] std::size_t nested_keys() const noexcept
        requires requires(const Inner& inner) { inner.present(); }
    {
        return inner_.size();
    }

    /// The dot_map of a set or map.
    [[nodiscard]] const Inner& entries() const noexcept
        requires requires(const Inner& inner) { inner.present(); }
    {
        return inner_;
    }

    [[nodiscard]] bool may_compact() const noexcept
        requires compactable_store<Inner>
    {
        return detail::may_compact(inner_);
    }

    void clear(dot_changes& changes) { inner_.clear(changes); }

    void compact(const stable_dots& stable, dot_changes& changes)
        requires compactable_store<Inner>
    {
        inner_.compact(stable, changes);
    }

    [[nodiscard]] Derived restricted(const slot_map& slots, const causal_context& wanted) const {
        Derived part;
        part.inner_ = inner_.restricted(slots, wanted);
        return part;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(inner_); }

    [[nodiscard]] bool equals(const Derived& theirs, const slot_map& slots) const {
        return inner_.equals(theirs.inner_, slots);
    }

    void write(byte_writer& out, const slot_ranks& ranks) const { inner_.write(out, ranks); }

    [[nodiscard]] static Derived read(byte_reader& in, const causal_context& context) {
        Derived made;
        assign_in_place(made.inner_, [&] { return Inner::read(in, context); });
        return made;
    }

protected:
    template <class...>
    friend class converter;

    Inner inner_;
};

} // namespace phoenix::crdt::detail
