// The common base of or_set and rw_set, with the mutators and queries of a set.
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>

#include <cstddef>

namespace phoenix::crdt::detail {

template <class Set, class Store, map_key Element>
class causal_set : public causal<Set, Store> {
public:
    using value_type = Element;
    using operations = typename Store::operations;
    using iterator = typename Store::iterator;

    /// Each mutator changes this set and returns the change as a delta.
    Set add(const replica_id& here, const Element& element) {
        return this->mutate(here, [&](auto&& set) { set.add(element); });
    }

    Set remove(const replica_id& here, const Element& element) {
        return this->mutate(here, [&](auto&& set) { set.remove(element); });
    }

    Set clear(const replica_id& here) {
        return this->mutate(here, [](auto&& set) { set.clear(); });
    }

    [[nodiscard]] bool contains(sought<Element> element) const { return this->store().contains(element); }

    [[nodiscard]] std::size_t size() const noexcept { return this->store().size(); }

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

    /// Iterates over the visible elements in unspecified order. Valid until the set changes.
    [[nodiscard]] iterator begin() const noexcept { return this->store().begin(); }

    [[nodiscard]] iterator end() const noexcept { return this->store().end(); }

    /// Calls visit(element) for about `count` elements, and returns the cursor for the next call. The cursor 0 starts
    /// and ends a scan. The set may change between calls, but not in `visit`. An element that is present throughout is
    /// visited exactly once, and others at most once. A cursor is valid only in this process.
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return this->store().scan(cursor, count, visit);
    }
};

} // namespace phoenix::crdt::detail
