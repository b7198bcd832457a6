// The objects that all groups of a raft_service share.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/raft/core/ids.hpp>
#include <phoenix/replication/raft/group/detail/peer_links.hpp>
#include <phoenix/replication/raft/group/service_options.hpp>

#include <cstdint>
#include <functional>
#include <utility>

namespace phoenix::replication::raft {

struct service_context {
    service_context(net::loop& owner, std::uint64_t node, service_options how, std::function<void()> wake)
        : loop(owner), options(std::move(how)), self(node, 0), request_tick(std::move(wake)),
          links(request_tick) {}

    net::loop& loop;
    const service_options options;
    /// The disk id is 0 until the service has read its directory.
    member_id self;
    /// Makes the node call the service's tick() at the end of this turn.
    const std::function<void()> request_tick;
    peer_links links;
};

} // namespace phoenix::replication::raft
