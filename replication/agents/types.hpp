// The default types of fields.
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
// <cmath> declares a global function `log`. So write `agents::log`, or put `using agents::log;` into your own namespace.
#pragma once

#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>

namespace phoenix::replication::agents {

namespace detail {

/// Precedes the compiler's error about an unsatisfied constraint by one with advice.
template <class Element>
struct check_element {
    static_assert(crdt::byte_value<Element>,
                  "the elements of a CRDT must be serializable: add `static constexpr bool is_memberwise = "
                  "true;` to a struct (crdt/memberwise.hpp)");
    using type = void;
};

} // namespace detail

using crdt::pn_counter;

using counter = crdt::pn_counter;

template <class Element, class = typename detail::check_element<Element>::type>
using set = crdt::or_set<Element>;

template <class Key, class Value, class = typename detail::check_element<Value>::type>
using map = crdt::lww_map<Key, Value>;

/// Can be enabled and disabled any number of times. Enabling wins over a concurrent disabling.
using flag = crdt::enable_wins_flag;

template <class Entry, class = typename detail::check_element<Entry>::type>
using log = crdt::append_log<Entry>;

} // namespace phoenix::replication::agents
