// The options of phoenix-peer, from flags or from a TOML file whose keys are the names of the flags.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/options.hpp>

#include <resp/config/control_group.hpp>
#include <resp/keyspace/placed_settings.hpp>
#include <resp/server/client_ports.hpp>
#include <resp/server/server.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

using phoenix::node_id;

struct peer_options {
    std::uint64_t id = 0;
    std::vector<phoenix::net::endpoint> listen;
    std::optional<phoenix::net::endpoint> metrics;
    std::vector<std::string> peers;
    std::vector<std::uint64_t> members;
    bool admits_restrictive_nodes = false;
    bool starts_leniently = false;
    /// Set by --raft-members and by --bootstrap-expect.
    std::optional<phoenix::replication::member_options> raft_members;
    std::size_t bootstrap_expect = 0;
    phoenix::replication::raft::hosting_options groups;
    phoenix::replication::raft::election_options elections;
    phoenix::net::driver_kind driver = phoenix::net::driver_kind::automatic;
    /// See net::loop_options.
    std::chrono::microseconds busy_poll{0};
    std::optional<unsigned> cpu;
    std::string cluster;
    /// Peers may use any of these secrets. This node tries the first one, and then the others if a peer rejects it.
    std::vector<std::string> secrets;
    phoenix::replication::security_options security;
    phoenix::net::log_level log = phoenix::net::log_level::info;
    bool logs_json = false;
    phoenix::replication::link_options links;
    phoenix::net::nanoseconds bulk_delay = phoenix::replication::node_tuning().session.bulk_delay;
    std::size_t multi_bytes_max = transaction::default_bytes_max;
    std::size_t delta_buffer_bytes = 0; ///< 0: the library's default
    /// Memory limit for this peer's presence entries and subscribed channels.
    std::size_t presence_bytes = phoenix::replication::presence_options().own_bytes_max;
    std::size_t memory_max = 0;           ///< 0: no limit
    std::chrono::milliseconds lag_max{0}; ///< 0: no limit
    /// The origin of `memory_max`, unless --memory-max was given.
    std::optional<memory_choice> default_memory;
    std::chrono::milliseconds transfer_after{1000};
    std::size_t updates_kept = 1000;
    phoenix::replication::recording_options recording;
    std::chrono::seconds repair_interval{30};
    bool repairs_by_tree_only = false;
    phoenix::replication::absence_policy on_absence = phoenix::replication::absence_policy::exclude;
    std::string data;         ///< the directory for the keys; empty to keep them only in memory
    std::string backups;      ///< the directory for backups; empty for that of the keys
    std::string restore_from; ///< the path of a backup; empty for none
    phoenix::replication::copied_data on_copy = phoenix::replication::copied_data::refuse;
    phoenix::replication::durability durability = phoenix::replication::durability::interval;
    phoenix::codec::compression snapshot_compression = phoenix::codec::compression::zlib;
    bool strict_nx = false; ///< see executor_options
    key_prefixes consensus_prefixes = executor_options().consensus_prefixes;
    placed_settings placed;
    std::string zone;
    std::chrono::seconds client_keepalive{300};
    server_options clients;
    port_options ports;
    access_options access;

    [[nodiscard]] phoenix::replication::node_options to_node_options() const;

    /// Writes a message to standard error in the log's format, regardless of the log level. Needs no loop.
    void announce(phoenix::net::log_level level, std::string_view event, std::string_view message) const;

    /// Announces a warning if a file with secrets is not private.
    void warn_if_exposed(const std::string& path) const;
};

struct parsed_options {
    peer_options options;
    /// Has a value if the program must exit now: after printing its help, its version or an error, or after checking
    /// the options for --check-config.
    std::optional<int> exit_code;
};

/// Prints help to standard output, and errors to standard error.
[[nodiscard]] parsed_options parse_options(int argc, char** argv);

} // namespace resp
