// The options that phoenix-peer has beside those of every daemon.
#pragma once

#include <phoenix/replication/daemon.hpp>

#include <resp/keyspace/placed_settings.hpp>
#include <resp/server/client_ports.hpp>
#include <resp/server/server.hpp>

#include <chrono>
#include <cstddef>
#include <memory>

namespace resp {

struct peer_options {
    std::size_t multi_bytes_max = transaction::default_bytes_max;
    phoenix::replication::durability durability = phoenix::replication::durability::interval;
    bool strict_nx = false; ///< see executor_options
    key_prefixes consensus_prefixes = executor_options().consensus_prefixes;
    placed_settings placed;
    std::chrono::seconds client_keepalive{300};
    server_options clients;
    port_options ports;
    access_options access;
};

/// Sets the hooks `add_flags` and `configure` of `daemon`. They fill `options`, which must outlive the daemon, and
/// adapt the options of its node and its loop.
void add_peer_flags(phoenix::replication::daemon_options& daemon, peer_options& options);

} // namespace resp
