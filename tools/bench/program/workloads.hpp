// The workloads of phoenix-bench: those of the library, and four that do not depend on a type.
#pragma once

#include <bench/runner/program.hpp>

namespace phoenix::bench {

extern const workload ping_workload, stream_workload, raft_workload, resp_workload;

[[nodiscard]] const program& phoenix_bench();

} // namespace phoenix::bench
