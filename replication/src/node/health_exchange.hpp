// Serves the method `phoenix.health`, with which check_health() gathers the reports of the members, and
// `phoenix.correct_time`, which follows such a survey.
//
//   const std::shared_ptr<void> serving = serve_health(core, services);
//
// Reports travel in pages of a bounded size.
#pragma once

#include "node/health_rules.hpp"

#include <memory>
#include <vector>

namespace phoenix::replication::detail {

class node_impl;
class service_host;

/// Answers the calls until the result is destroyed, which may happen after the arguments are.
[[nodiscard]] std::shared_ptr<void> serve_health(node_impl& core, service_host& services);

/// Asks linked nodes for their open groups and keyspaces; the reports have nothing else. A node that does not answer in
/// time has no report. `asking` must outlive the task.
[[nodiscard]] net::task<health_reports> list_open_data(node& asking, std::vector<node_id> peers,
                                                       net::nanoseconds timeout);

/// See node_admin::correct_time(). `asked` must outlive the task.
[[nodiscard]] net::task<result<>> correct_time(node& asked);

} // namespace phoenix::replication::detail
