// The options of a raft_service, as the node has completed them.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include "base/part_options.hpp"

#include <cstddef>
#include <string>

namespace phoenix::replication::raft {

struct service_settings : service_options {
    /// As in node_options.
    std::size_t bootstrap_expect = 0;
    /// False if the limits of the cluster do not allow frames of the default size, which Raft needs.
    bool has_full_frames = true;
    /// The node's directory, if it has one. The service creates `directory` if that is its subfolder `raft`.
    std::string parent = {};
    /// The group that keeps the member list.
    std::string list_group = {};
};

} // namespace phoenix::replication::raft
