// The text that phoenix-top shows: a summary, the verdict, a table of the nodes, and a table of each node's peers.
#pragma once

#include "host_watcher.hpp"
#include "table.hpp"

#include <cstddef>
#include <span>
#include <vector>

namespace top {

/// `width` is the number of columns of the terminal.
[[nodiscard]] std::vector<line> view_of(std::span<const host_watcher> hosts, const line& verdict,
                                        std::size_t width);

} // namespace top
