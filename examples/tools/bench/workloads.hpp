// The factory functions of all workloads of phoenix-bench.
#pragma once

#include "workload.hpp"

#include <memory>

namespace bench {

[[nodiscard]] std::unique_ptr<workload> make_ping();
[[nodiscard]] std::unique_ptr<workload> make_stream();
[[nodiscard]] std::unique_ptr<workload> make_delta();
[[nodiscard]] std::unique_ptr<workload> make_join();
[[nodiscard]] std::unique_ptr<workload> make_converge();
[[nodiscard]] std::unique_ptr<workload> make_repair();
[[nodiscard]] std::unique_ptr<workload> make_durable();
[[nodiscard]] std::unique_ptr<workload> make_raft();
[[nodiscard]] std::unique_ptr<workload> make_resp();

} // namespace bench
