// The command PHOENIX.CONFLICTS, which lists and resolves the conflicts of agents in another cluster.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/options.hpp>

#include <resp/commands/executor.hpp>

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

/// The cluster whose nodes PHOENIX.CONFLICTS may visit.
struct agents_cluster {
    std::string name;
    /// Tried in this order; not empty. An empty text stands for no secret.
    std::vector<std::string> secrets;
    /// The watched files are read for each visit.
    phoenix::replication::security_options security = {};
};

/// Visits the node that the request names, and writes the reply or an error. All arguments must stay valid until the
/// task ends.
[[nodiscard]] net::task<> answer_conflicts(const std::optional<agents_cluster>& agents,
                                           std::span<const std::string_view> request, reply_writer& reply);

} // namespace resp
