#include <phoenix/replication/consistency.hpp>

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

bool consistency_level::is_met_by(const acknowledgements& found) const noexcept {
    return (found.knows_members || !depends_on_members()) &&
           is_met_by(found.nodes.size() > found.others, found.others,
                     found.nodes.size() + found.missing.size());
}

result<acknowledgements> consistency_level::check(acknowledgements found, outcome failure) const {
    result<> status;
    if (!is_met_by(found)) {
        status = {failure, errc::level_not_met, "level not met: " + to_string(found)};
        if (is_durable() && found.nodes.empty()) {
            status.reason += "; a durable level counts only nodes with a directory";
        }
    }
    return {std::move(status), std::move(found)};
}

std::string to_string(const acknowledgements& found) {
    return fmt::format(
        "acknowledged by {}; missing {}{}", list_nodes(found.nodes), list_nodes(found.missing),
        found.knows_members ? "" : "; this node belongs to no cluster yet, and its health says why");
}

} // namespace phoenix::replication
