#include <phoenix/replication/agents/field_status.hpp>

namespace phoenix::replication::agents {

std::string to_string(const field_status& status) {
    std::string text(to_string(status.current));
    if (!status.is_settled()) {
        text.insert(0, status.phase == move_phase::promoting ? "promoting to " : "demoting to ");
    }
    const char* separator = ", waiting for ";
    for (const node_id node : status.awaited) {
        text += separator + std::to_string(node);
        separator = ", ";
    }
    return text;
}

} // namespace phoenix::replication::agents
