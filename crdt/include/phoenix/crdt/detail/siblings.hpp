// Sorts the entries of a dot_fun by replica and counter. This order is the same on all replicas. The dot_fun itself
// sorts its entries by slot, a replica's number within one state, so its order differs between states.
#pragma once

#include <phoenix/crdt/detail/dot_fun.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>

#include <algorithm>

namespace phoenix::crdt::detail {

template <class Value>
using sibling_list = short_vector<const typename dot_fun<Value>::entry*, 4>;

/// The list is valid until the store changes.
template <class Value>
[[nodiscard]] sibling_list<Value> siblings_by_dot(const dot_fun<Value>& store,
                                                  const causal_context& context) {
    sibling_list<Value> list;
    for (const auto& each : store) {
        list.push_back(&each);
    }
    if (list.size() > 1) {
        std::ranges::sort(list, {}, [&](const auto* each) { return context.expand(each->under); });
    }
    return list;
}

} // namespace phoenix::crdt::detail
