// A connection from another node that did not become a session, because one side refused the other.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication {

struct refusal_status {
    /// The id that the node claimed; 0 if TLS failed before that.
    node_id node = 0;
    std::string address;
    std::string reason;
    net::wall_time at{};
};

} // namespace phoenix::replication
