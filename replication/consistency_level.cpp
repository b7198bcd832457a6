#include <phoenix/replication/consistency_level.hpp>

#include <fmt/format.h>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::string list_nodes(const std::vector<node_id>& nodes) {
    std::string text;
    for (const node_id node : nodes) {
        text += (text.empty() ? "" : ", ") + std::to_string(node);
    }
    return text.empty() ? "none" : text;
}

} // namespace

bool consistency_level::is_met_by(bool has_self, std::size_t others, std::size_t members) const noexcept {
    const std::size_t total = others + (has_self ? 1 : 0);
    switch (kind_) {
    case kind::local:
        return has_self;
    case kind::nodes:
        return total >= count_;
    case kind::others:
        return others >= count_;
    case kind::majority:
        return total > members / 2;
    case kind::all:
        return total >= members;
    }
    return false;
}

std::string to_string(const acknowledgements& result) {
    return fmt::format("{}: acknowledged by {}; missing {}{}", result.is_met ? "level met" : "level not met",
                       list_nodes(result.nodes), list_nodes(result.missing),
                       result.knows_members ? "" : "; this node does not know all members yet");
}

} // namespace phoenix::replication
