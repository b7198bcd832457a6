// The status of a shard's data. These functions only read the shard.
#pragma once

#include <phoenix/replication/status.hpp>

#include "shard/shard.hpp"

namespace phoenix::replication::detail {

[[nodiscard]] convergence_status convergence_of(const shard& data);

/// Computes the ratios and the numbers of members from the other fields.
void sum_up(const shard& data, convergence_status& result);

/// Fills in the fields that describe the data, as opposed to links and members.
void add_data_status(net::monotonic_time now, const shard& data, node_status& status);

} // namespace phoenix::replication::detail
