// Serves the method `phoenix.health`, with which check_health() gathers the reports of the members.
//
//   const std::shared_ptr<void> serving = serve_health(core, services);
//
// Reports travel in pages of a bounded size.
#pragma once

#include <memory>

namespace phoenix::replication::detail {

class node_impl;
class service_host;

/// Answers the calls until the result is destroyed, which may happen after the arguments are.
[[nodiscard]] std::shared_ptr<void> serve_health(node_impl& core, service_host& services);

} // namespace phoenix::replication::detail
