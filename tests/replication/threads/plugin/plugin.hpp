// A shared library with hidden symbols, which uses the Phoenix of the test program.
#pragma once

#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node_thread.hpp>

namespace phoenix::replication::testing {

struct shared_state {
    agents::field<int> load{agents::policy::local};
};

namespace plugin {

[[gnu::visibility("default")]] result<> count(node_thread& at);
[[gnu::visibility("default")]] bool is_counter(const change& changed);
[[gnu::visibility("default")]] void open_shared_state(node& at);

// The test program has other types with the same names as those of these three functions.
[[gnu::visibility("default")]] void open_anonymous_state(node& at);
[[gnu::visibility("default")]] bool finds_anonymous_note(const type_registry& types);
[[gnu::visibility("default")]] bool finds_hidden_note(const type_registry& types);

} // namespace plugin

} // namespace phoenix::replication::testing
