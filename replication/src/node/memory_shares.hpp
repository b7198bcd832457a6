// Divides node_options::memory_max among the buffers of a node.
#pragma once

#include <phoenix/replication/options.hpp>
#include <phoenix/replication/status.hpp>

#include <cstddef>

namespace phoenix::replication::detail {

/// Throws errc::invalid_options unless `bytes` is a valid node_options::memory_max.
void validate_memory_max(std::size_t bytes);

/// Returns the options with the limit of each buffer lowered to its share of node_options::memory_max.
[[nodiscard]] node_options with_memory_shares(node_options options);

/// Returns the share of each buffer. `options` must be a result of with_memory_shares().
[[nodiscard]] memory_status memory_shares_of(const node_options& options) noexcept;

} // namespace phoenix::replication::detail
