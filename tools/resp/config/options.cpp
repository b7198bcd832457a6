#include <resp/config/options.hpp>

#include <resp/config/access_flags.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <string>
#include <vector>

namespace resp {

namespace {

using replication::flag_set;

class peer_flags {
public:
    explicit peer_flags(peer_options& options) noexcept : options_(options) {}

    void add_to(flag_set& flags);
    void configure(replication::daemon_options& daemon, flag_set& flags);

private:
    void add_key_flags(flag_set& flags);
    void add_client_limits(flag_set& flags);
    void configure_node(replication::node_options& node, const flag_set& flags) const;

    peer_options& options_;
    std::vector<std::string> addresses_{"127.0.0.1:6379"};
    std::vector<std::string> consensus_prefixes_{options_.consensus_prefixes.list().begin(),
                                                 options_.consensus_prefixes.list().end()};
    std::vector<std::string> placed_prefixes_;
    std::size_t presence_bytes_ = replication::presence_options().own_bytes_max;
    access_flags access_;
};

void peer_flags::add_to(flag_set& flags) {
    flags.add(
        "--resp", addresses_,
        "ADDRESS:PORT at which Redis clients can connect without TLS; may be repeated. The default does not "
        "apply beside --tls-port or --unixsocket");
    access_.add_to(flags);
    add_client_limits(flags);
    add_key_flags(flags);
    flags.begin_group("Disk");
    using replication::durability;
    flags.add_choice(
        "--durability", options_.durability,
        "With --data: disk (replies are sent once the writes are on disk), interval (writes are on disk "
        "within a second) or memory (the same, but writes are accepted even if the disk is full)",
        {{"memory", durability::memory}, {"interval", durability::interval}, {"disk", durability::disk}});
}

void peer_flags::add_key_flags(flag_set& flags) {
    flags.begin_group("Consensus keys");
    flags.add(
        "--consensus-prefix", consensus_prefixes_,
        "Keys that begin with this text go through Raft, as locks and exact limits require; may be repeated, "
        "and replaces the default. An empty text stands for all keys. Give all peers the same list");
    flags.add("--strict-nx", options_.strict_nx,
              "Refuse SET with NX and an expiry: clients use it as a lock, but two peers may both grant it");
    flags.begin_group("Placed keys");
    flags.add("--placed-prefix", placed_prefixes_,
              "Keys that begin with this text are stored on only some peers, unless they are consensus keys; "
              "may be "
              "repeated. An empty text stands for all keys. Give all peers the same list");
    flags
        .add("--placed-shards", options_.placed.shards,
             "The number of shards for placed keys; about ten for each peer that the cluster will have", 1,
             4096)
        .needs("--placed-prefix");
    flags
        .add("--placed-factor", options_.placed.factor, "The number of peers that store each placed key", 1,
             64)
        .needs("--placed-prefix");
    flags
        .add("--placed-cache", options_.placed.is_cache,
             "Placed keys are a cache: a shard whose copies cannot be reached starts empty, instead of "
             "failing")
        .needs("--placed-prefix");
}

void peer_flags::add_client_limits(flag_set& flags) {
    server_options& clients = options_.clients;
    flags.begin_group("Limits of clients");
    flags.add("--max-clients", clients.clients_max,
              "Maximum number of clients; a further one evicts a client that has not logged in, or receives "
              "an error",
              1, 1'000'000);
    flags.add("--client-keepalive", options_.client_keepalive,
              "Seconds of silence after which a client is probed. If it does not answer within the same "
              "time, it is "
              "disconnected. 0 disables both",
              0, 32767);
    flags.add("--client-backlog-bytes", clients.backlog_bytes_max,
              "Limit on unread replies of one client; beyond it, the client is disconnected");
    flags.add("--subscriber-backlog-bytes", clients.subscriber_backlog_bytes_max,
              "Limit on unread messages of one subscriber; beyond it, the client is disconnected");
    flags.add("--total-backlog-bytes", clients.total_backlog_bytes_max,
              "Limit on unread replies of all clients; beyond it, the client with the most is disconnected");
    flags.add_size(
        "--multi-bytes-max", options_.multi_bytes_max,
        "Maximum size of a MULTI block, from 1KiB to 64MiB. Other clients wait while a block runs");
    flags.add(
        "--presence-bytes", presence_bytes_,
        "Memory limit for this peer's presence entries and subscribed channels. Those of the other peers may "
        "take 16 times as much",
        65'536, std::uint64_t{1} << 40);
}

void peer_flags::configure(replication::daemon_options& daemon, flag_set& flags) {
    for (const std::string& each : addresses_) {
        options_.ports.plain.push_back(replication::read_address("--resp", each));
    }
    access_.apply(flags, options_);
    options_.consensus_prefixes = key_prefixes(consensus_prefixes_);
    if (!placed_prefixes_.empty()) {
        options_.placed.prefixes = key_prefixes(placed_prefixes_);
    }
    if (options_.placed.is_enabled() && options_.consensus_prefixes.matches_all()) {
        throw std::invalid_argument("--placed-prefix has no effect, since all keys are consensus keys");
    }
    if (options_.multi_bytes_max < 1024 || options_.multi_bytes_max > std::size_t{64} << 20) {
        throw std::invalid_argument(
            fmt::format("--multi-bytes-max: expected 1KiB to 64MiB, found {}", options_.multi_bytes_max));
    }
    options_.clients.refused_silence_max = options_.client_keepalive;
    options_.clients.commits_writes =
        !daemon.node.directory.empty() && options_.durability == replication::durability::disk;
    if (daemon.node.memory_max != 0 && daemon.node.memory_max < std::size_t{128} << 20) {
        // The server's writes of 8 KiB need a block of four times that size.
        daemon.loop.write_block_bytes = 32 * 1024;
    }
    configure_node(daemon.node, flags);
}

void peer_flags::configure_node(replication::node_options& node, const flag_set& flags) const {
    node.presence.own_bytes_max = presence_bytes_;
    node.presence.others_bytes_max = 16 * presence_bytes_;
    node.raft.failure_stops_node = false; // only consensus keys and changes of members need the groups
    node.shared_settings = "--consensus-prefix " + options_.consensus_prefixes.to_string();
    if (options_.placed.is_enabled()) {
        if (options_.placed.factor == 1 && !options_.placed.is_cache && node.directory.empty()) {
            throw std::invalid_argument(
                "--placed-factor 1 loses keys at each restart of a peer without --data: "
                "add --data or --placed-cache, or raise the factor");
        }
        node.shared_settings += ' ' + options_.placed.to_string();
    }
    if (node.shared_settings.size() > 4096) {
        throw std::invalid_argument(
            "--consensus-prefix, --placed-prefix: expected at most 4,096 bytes in all");
    }
    // With their dots and timestamps, the changes of tiny commands are several times as large as the commands.
    auto& delta = node.tuning.delta;
    delta.atomic_batch_bytes_max = std::max(delta.atomic_batch_bytes_max, 8 * options_.multi_bytes_max);
    if (!flags.is_given("--delta-buffer-bytes")) {
        delta.buffer_bytes_max = std::max(delta.buffer_bytes_max, 4 * options_.multi_bytes_max);
    }
}

} // namespace

void add_peer_flags(replication::daemon_options& daemon, peer_options& options) {
    const auto flags = std::make_shared<peer_flags>(options);
    daemon.add_flags = std::bind_front(&peer_flags::add_to, flags);
    daemon.configure = std::bind_front(&peer_flags::configure, flags);
}

} // namespace resp
