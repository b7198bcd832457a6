// Divides the memory limit of a node among its buffers.
#pragma once

#include <phoenix/replication/node.hpp>
#include <phoenix/replication/node_status.hpp>

namespace phoenix::replication::detail {

/// Returns the options with the limit of each buffer lowered to its share of node_options::memory_max.
[[nodiscard]] node_options with_memory_shares(node_options options);

/// Returns the share of each buffer. `options` must be a result of with_memory_shares().
[[nodiscard]] memory_status memory_shares_of(const node_options& options) noexcept;

} // namespace phoenix::replication::detail
