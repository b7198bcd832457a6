// The options of a benchmark's node on loopback.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/node.hpp>

#include <chrono>
#include <cstdint>
#include <string>

namespace phoenix::bench {

[[nodiscard]] inline net::loop_options quiet_loop(std::chrono::microseconds busy_poll = {}) {
    net::loop_options options;
    options.log.level = net::log_level::error;
    options.busy_poll = busy_poll;
    return options;
}

/// The node listens on a free port. It dials `peer_port`, unless that is 0.
[[nodiscard]] inline replication::node_options loopback_node(std::uint64_t id, std::uint16_t peer_port) {
    replication::node_options options;
    options.id = node_id(id);
    options.cluster = "bench";
    options.secret = "the secret of a benchmark on loopback";
    options.listen = net::endpoint::loopback_v4(0);
    options.bootstrap_delay = {};
    if (peer_port != 0) {
        options.peers.push_back("127.0.0.1:" + std::to_string(peer_port));
    }
    return options;
}

} // namespace phoenix::bench
