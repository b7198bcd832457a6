// The command PHOENIX.CONFLICTS, which lists and resolves the conflicts of agents in another cluster.
#pragma once

#include <phoenix/net/task.hpp>

#include "executor.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

/// The cluster whose nodes PHOENIX.CONFLICTS may visit.
struct agents_cluster {
    std::string name;
    /// Tried in this order; not empty.
    std::vector<std::string> secrets;
};

/// Visits the node that the request names, and writes the reply or an error. All arguments must stay valid until the
/// task ends.
[[nodiscard]] net::task<> answer_conflicts(const std::optional<agents_cluster>& agents,
                                           std::span<const std::string_view> request, reply_writer& reply);

} // namespace resp
