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
// <cmath> declares a global function `log`. So write `agents::log`, or put `using agents::log;` into your own
// namespace.
#pragma once

#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/replication/types.hpp>

namespace phoenix::replication::agents {

using replication::counter;
using replication::map;
using replication::set;
using replication::value;

/// Can be enabled and disabled any number of times. Enabling wins over a concurrent disabling.
using flag = crdt::enable_wins_flag;

template <class Entry, class = replication::detail::checked<Entry>>
using log = crdt::append_log<Entry>;

} // namespace phoenix::replication::agents
