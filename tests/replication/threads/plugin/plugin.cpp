#include "plugin.hpp"

#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/replication/agents/agent.hpp>

namespace phoenix::replication::testing {

namespace {

struct anonymous_state {
    agents::field<int> load{agents::policy::local};
};

enum class anonymous_note : int {};

} // namespace

enum class hidden_note : unsigned {};

result<> plugin::count(node_thread& at) {
    const result<> queued = at.increment("hits");
    return queued ? at.flush() : queued;
}

bool plugin::is_counter(const change& changed) {
    return changed.state<counter>() != nullptr;
}

void plugin::open_shared_state(node& at) {
    static_cast<void>(at.open_agent<shared_state>("1"));
}

void plugin::open_anonymous_state(node& at) {
    static_cast<void>(at.open_agent<anonymous_state>("1"));
}

bool plugin::finds_anonymous_note(const type_registry& types) {
    return types.find<stored_type<crdt::lww_register<anonymous_note>>>() != nullptr;
}

bool plugin::finds_hidden_note(const type_registry& types) {
    return types.find<stored_type<crdt::lww_register<hidden_note>>>() != nullptr;
}

} // namespace phoenix::replication::testing
