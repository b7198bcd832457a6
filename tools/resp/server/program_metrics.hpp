// The metrics that phoenix-peer adds to those of its node: commands, clients and keys.
#pragma once

#include <phoenix/replication/telemetry.hpp>

#include <resp/commands/executor.hpp>

namespace resp {

/// Adds a collector to `metrics`. The executor must outlive the returned registration.
[[nodiscard]] replication::telemetry::registration
add_program_metrics(replication::telemetry::registry& metrics, executor& run);

} // namespace resp
