// The component name in the log messages of Raft groups.
#pragma once

#include <string_view>

namespace phoenix::replication::raft {

inline constexpr std::string_view raft_component = "replication.raft";

} // namespace phoenix::replication::raft
