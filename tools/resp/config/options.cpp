#include <resp/config/options.hpp>

#include <phoenix/codec/frame.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/config/access_flags.hpp>
#include <resp/config/command_line.hpp>
#include <resp/config/config_file.hpp>
#include <resp/config/help.hpp>
#include <resp/config/host_ordinal.hpp>
#include <resp/config/link_flags.hpp>
#include <resp/config/log_sink.hpp>
#include <resp/config/number_options.hpp>
#include <resp/config/secret_file.hpp>
#include <resp/server/metrics_server.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <filesystem>
#include <iostream>
#include <iterator>
#include <limits>
#include <map>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>

#include <CLI/CLI.hpp>

namespace resp {

namespace {

namespace net = phoenix::net;

/// Ids are sent to clients as RESP integers, which are signed.
constexpr whole_number node_id_format{1, std::numeric_limits<std::int64_t>::max()};

net::endpoint read_address(const std::string& flag, const std::string& text) {
    try {
        return net::endpoint::parse(text);
    } catch (const std::exception& e) {
        throw std::runtime_error(
            fmt::format("{}: expected an address and a port, such as 127.0.0.1:7001, found {}: {}", flag,
                        text, e.what()));
    }
}

/// Accepts an address or a host name, each with a port, or the name of a service. Names are resolved only when the peer
/// is dialled.
void check_peer(const std::string& text) {
    if (net::is_service_name(text) || net::endpoint::try_parse(text)) {
        return;
    }
    try {
        (void)net::host_and_port::parse(text);
    } catch (const std::exception& e) {
        throw std::runtime_error(
            fmt::format("--peer: expected the --listen address of a peer, such as 127.0.0.1:7101, "
                        "host:7101 or _phoenix._tcp.example.org, found {}: {}",
                        text, e.what()));
    }
}

/// Reads a secret file, and warns if it is not private.
std::vector<std::string> load_secrets(const std::string& flag, const std::string& path,
                                      const peer_options& of) {
    std::vector<std::string> secrets = read_secrets(flag, path);
    of.warn_if_exposed(path);
    return secrets;
}

/// Runs the library's checks. Their errors name a field, so this adds the flag that sets the field.
void validate_node_flags(const peer_options& options) {
    static const std::map<std::string, std::string> flags{
        {"members", "--member"},
        {"cluster", "--cluster"},
        {"shared_settings", "--consensus-prefix, --placed-prefix"},
        {"zone", "--zone"},
        {"tuning.delta.buffer_bytes_max", "--delta-buffer-bytes"}};
    try {
        options.to_node_options().validate();
    } catch (const std::exception& e) {
        for (const auto& [field, flag] : flags) {
            if (std::string_view(e.what()).find("expected " + field + " to be") != std::string_view::npos) {
                throw std::runtime_error(flag + ": " + e.what());
            }
        }
        throw;
    }
}

phoenix::replication::member_options complete_member_options(phoenix::replication::member_options given,
                                                             const peer_options& of) {
    if (of.id != 0 && of.id <= of.bootstrap_expect && of.data.empty()) {
        throw std::runtime_error(fmt::format("--bootstrap-expect: expected --data on the peers 1 to {}, "
                                             "which must remember that they have created the cluster",
                                             of.bootstrap_expect));
    }
    if (given.address.empty() && !of.listen.empty()) {
        given.address = of.listen.front().to_string();
    }
    try {
        given.validate();
    } catch (const std::exception&) {
        throw std::runtime_error(
            "--advertise: expected HOST:PORT at which other peers can dial this one, such as "
            "10.0.0.1:7101, found " +
            given.address);
    }
    return given;
}

void check_memory_max(std::size_t memory_max) {
    if (memory_max != 0 && (memory_max < memory_max_min || memory_max > memory_max_max)) {
        throw std::invalid_argument(fmt::format(
            "--memory-max: expected 0 or at least 16MiB (16777216), up to 1EiB, found {}", memory_max));
    }
}

/// A number format (number_options.hpp) that reads whole milliseconds into a count of nanoseconds.
struct whole_milliseconds : whole_number {
    void parse(const std::string& text, net::nanoseconds::rep& value) const {
        whole_number::parse(text, value);
        value *= 1'000'000;
    }
};

void add_timeouts(CLI::App& app, peer_options& made) {
    const auto add = [&app](const char* flag, net::nanoseconds& target, whole_number range,
                            const char* help) {
        bind_number(app, flag, target, help, whole_milliseconds{range})
            ->default_str(std::to_string(target / std::chrono::milliseconds(1)));
    };
    add("--election-timeout", made.elections.election_timeout, {20, 60'000},
        "Milliseconds without a Raft leader before an election; use the same value on all peers");
    add("--election-timeout-max", made.elections.election_timeout_max, {0, 60'000},
        "Milliseconds up to which that timeout grows with the round trip; 0 keeps it fixed");
    add("--link-timeout", made.links.silence_max, {2'000, 3'600'000},
        "Milliseconds for which a peer may be silent, or take to connect or to authenticate");
    add("--bulk-delay", made.bulk_delay, {0, 10'000},
        "Milliseconds of bulk data that may be queued ahead of Raft's messages; 0 for no limit");
}

/// Adds --snapshot-compression, which accepts only the algorithms of this build. `algorithm` must outlive the parsing.
CLI::Option* add_snapshot_compression(CLI::App& app, phoenix::codec::compression& algorithm) {
    using phoenix::codec::compression;
    std::map<std::string, compression> available;
    for (const compression each :
         {compression::none, compression::zlib, compression::lz4, compression::snappy, compression::zstd}) {
        if (phoenix::codec::is_available(each)) {
            available.emplace(to_string(each), each);
        }
    }
    return bind_choice(app, "--snapshot-compression", algorithm,
                       "The algorithm for snapshots. Every build can read zlib; the others are faster",
                       available);
}

void add_placement_flags(CLI::App& app, peer_options& made) {
    CLI::Option* const prefix = app.add_option_function<std::vector<std::string>>(
        "--placed-prefix",
        [&made](const std::vector<std::string>& list) { made.placed.prefixes = key_prefixes(list); },
        "Keys that begin with this text are stored on only some peers, unless they are consensus keys; may "
        "be "
        "repeated. An empty text stands for all keys. Give all peers the same list");
    bind_number(app, "--placed-shards", made.placed.shards,
                "The number of shards for placed keys; about ten for each peer that the cluster will have",
                whole_number{1, 4096})
        ->needs(prefix)
        ->capture_default_str();
    bind_number(app, "--placed-factor", made.placed.factor, "The number of peers that store each placed key",
                whole_number{1, 64})
        ->needs(prefix)
        ->capture_default_str();
    app.add_flag(
           "--placed-cache", made.placed.is_cache,
           "Placed keys are a cache: a shard whose copies cannot be reached starts empty, instead of failing")
        ->needs(prefix);
    app.add_option("--zone", made.zone,
                   "This peer's rack or data centre. The copies of a placed key go to different zones");
}

} // namespace

phoenix::replication::node_options peer_options::to_node_options() const {
    phoenix::replication::node_options options;
    options.id = node_id(id);
    options.cluster = cluster;
    options.presence.own_bytes_max = presence_bytes;
    options.presence.others_bytes_max = 16 * presence_bytes;
    if (!secrets.empty()) {
        options.secret = secrets.front();
        options.secret_fallbacks.assign(secrets.begin() + 1, secrets.end());
    }
    options.security = security;
    options.raft_members = raft_members;
    options.bootstrap_expect = bootstrap_expect;
    options.raft = groups;
    options.raft.failure_stops_node = false; // only consensus keys and changes of members need the groups
    options.elections = elections;
    options.listen = listen;
    options.peers = peers;
    options.members = {members.begin(), members.end()};
    options.admits_restrictive_nodes = admits_restrictive_nodes;
    options.life.starts_leniently = starts_leniently;
    options.software = "phoenix-peer " PHOENIX_VERSION_STRING;
    options.shared_settings = "--consensus-prefix " + consensus_prefixes.to_string();
    if (placed.is_enabled()) {
        options.shared_settings += ' ' + placed.to_string();
    }
    options.zone = zone;
    options.links = links;
    options.tuning.session.connect_deadline = links.handshake_deadline;
    options.tuning.session.bulk_delay = bulk_delay;
    options.repair.interval = repair_interval;
    if (repairs_by_tree_only) {
        options.repair.method = phoenix::replication::repair_method::tree;
    }
    options.directory = data;
    options.on_copy = on_copy;
    options.restore_from = restore_from;
    options.snapshot_compression = snapshot_compression;
    options.memory_max = memory_max;
    options.gc.on_absence = on_absence;
    options.updates_kept = updates_kept;
    options.recording = recording;
    options.slow_peers.lag_max = lag_max;
    options.slow_peers.transfer_after = transfer_after;
    // With their dots and timestamps, the changes of tiny commands are several times as large as the commands.
    options.tuning.delta.atomic_batch_bytes_max =
        std::max(options.tuning.delta.atomic_batch_bytes_max, 8 * multi_bytes_max);
    options.tuning.delta.buffer_bytes_max =
        std::max(options.tuning.delta.buffer_bytes_max, 4 * multi_bytes_max);
    if (delta_buffer_bytes > 0) {
        options.tuning.delta.buffer_bytes_max = delta_buffer_bytes;
    }
    return options;
}

void peer_options::announce(net::log_level level, std::string_view event, std::string_view message) const {
    if (logs_json) {
        const net::log_sink sink = make_log_sink(logs_json, id);
        sink({level, "resp.server", message, std::chrono::system_clock::now(), event});
    } else {
        std::cerr << log_priority(level) << "phoenix-peer: " << message << '\n';
    }
}

void peer_options::warn_if_exposed(const std::string& path) const {
    if (is_open_to_all(path)) {
        announce(net::log_level::warning, "secret_exposed",
                 "every user of this machine can read or change " + path + ": chmod 600 it");
    }
}

parsed_options parse_options(int argc, char** argv) {
    static const std::map<std::string, net::log_level> levels{
        {"trace", net::log_level::trace}, {"debug", net::log_level::debug},
        {"info", net::log_level::info},   {"warning", net::log_level::warning},
        {"error", net::log_level::error}, {"off", net::log_level::off}};

    using phoenix::replication::absence_policy;
    using phoenix::replication::durability;
    static const std::map<std::string, durability> durabilities{
        {"memory", durability::memory}, {"interval", durability::interval}, {"disk", durability::disk}};

    peer_options made;
    std::vector<std::string> listen;
    std::vector<std::string> clients{"127.0.0.1:6379"};
    std::string metrics;
    std::string secret_file;
    std::string compression = "auto";
    bool only_checks = false;

    CLI::App app("phoenix-peer: a replicated in-memory key-value server for Redis clients");
    app.set_version_flag("--version", "phoenix-peer " PHOENIX_VERSION_STRING);
    config_file config(app);
    bind_number(app, "--id", made.id, "This node's number, unique in the cluster, at least 1",
                node_id_format);
    bool derives_id = false;
    app.add_flag(
        "--id-from-hostname", derives_id,
        "Instead of --id: use the number at the end of the host name, plus 1. So phoenix-0 gets the id 1");
    app.add_option("--listen", listen, "ADDRESS:PORT at which other peers can connect; may be repeated");
    app.add_option("--resp", clients,
                   "ADDRESS:PORT at which Redis clients can connect without TLS; may be repeated. The "
                   "default does not apply beside --tls-port or --unixsocket")
        ->capture_default_str();
    app.add_option("--metrics", metrics,
                   "ADDRESS:PORT at which Prometheus can scrape /metrics, and supervisors /livez and "
                   "/readyz, without authentication. A browser gets the status page there");
    app.add_option("--peer", made.peers,
                   "HOST:PORT of a peer to dial, or a name with SRV records, such as "
                   "_phoenix._tcp.example.org; may be repeated");
    bind_number(
        app, "--member", made.members,
        "The id of a member of the cluster; repeat this option for each member, including this node. By "
        "default, every node that this one has heard of is a member, until PHOENIX.FORGET removes it",
        node_id_format);
    app.add_flag("--admit-restrictive-nodes", made.admits_restrictive_nodes,
                 "Admit new nodes that lack a type, although they restrict the writes of "
                 "all peers");
    app.add_flag("--lenient-start", made.starts_leniently,
                 "Serve clients after 10 s even without data and without an answer of the other peers. Keys "
                 "may then seem to be missing");
    bool is_raft_managed = false;
    phoenix::replication::member_options listed;
    app.add_flag("--raft-members", is_raft_managed,
                 "Take part in a Raft-managed member list. PHOENIX.MEMBERS BOOTSTRAP creates "
                 "the list; later peers need only one --peer");
    bind_number(
        app, "--bootstrap-expect", made.bootstrap_expect,
        "The peers with the ids 1 to this number create the member list and the group of the consensus "
        "keys, once, when they are all linked. They need --data. Give all peers the same value. "
        "Implies --raft-members",
        whole_number{1, 32});
    const CLI::Option* const advertise = app.add_option(
        "--advertise", listed.address,
        "HOST:PORT at which the other members dial this peer; by default, the first --listen address");
    const CLI::Option* const voters =
        bind_number(app, "--voters", made.groups.voters_max,
                    "Maximum number of peers with --data that vote on the member list, 3 to 7; with "
                    "--bootstrap-expect, also on the consensus keys",
                    whole_number{3, 7})
            ->capture_default_str();
    add_driver_flag(app, made.driver);
    bind_number(
        app, "--busy-poll", made.busy_poll,
        "Microseconds for which the idle peer polls for requests before it sleeps. Lowers the latency, "
        "but can use a whole CPU",
        whole_number{0, 1'000'000'000})
        ->capture_default_str();
    bind_number(app, "--cpu", made.cpu, "The number of a CPU to which the peer pins itself",
                whole_number{0, 1023});
    app.add_option("--cluster", made.cluster, "The cluster's name; nodes of other clusters are refused")
        ->required();
    const CLI::Option* const secret = app.add_option(
        "--secret-file", secret_file,
        "A file with the secrets of the cluster, one per line. This node prefers the first, but accepts "
        "peers that use any of them. Required unless all links use TLS");
    link_flags links(app, "--node", "this node's certificate, which needs the URI phoenix://CLUSTER/node/ID");
    links.add_modes(app);
    agents_cluster agents;
    std::string agents_secret_file;
    CLI::Option* const visited = app.add_option(
        "--agents-cluster", agents.name, "The name of the cluster whose nodes PHOENIX.CONFLICTS may visit");
    const CLI::Option* const agents_secret =
        app.add_option("--agents-secret-file", agents_secret_file,
                       "A file with the secrets of that cluster, one per line")
            ->needs(visited);
    link_flags visits(app, "--agents", "a certificate with the URI phoenix://AGENTS-CLUSTER/admin");
    app.get_option("--agents-certificate")->needs(visited);
    bind_choice(app, "--log", made.log,
                "The lowest level that is logged: trace, debug, info, warning, error or off", levels);
    std::string format = "text";
    app.add_option("--log-format", format, "text, or json for one JSON object per line")
        ->check(CLI::IsMember({"text", "json"}))
        ->capture_default_str();
    app.add_option("--compression", compression,
                   "How changes are compressed on the way to peers: auto (only if that speeds up the "
                   "transfer), none (plain FlatBuffers in both directions), "
                   "zlib, lz4, snappy or zstd")
        ->check(CLI::IsMember({"auto", "none", "zlib", "lz4", "snappy", "zstd"}))
        ->capture_default_str();
    add_timeouts(app, made);
    bind_number(app, "--delta-buffer-bytes", made.delta_buffer_bytes,
                "Maximum size of the changes that are kept to be sent to peers, at least 1048576; 0 for "
                "the library's default")
        ->capture_default_str();
    bind_number(app, "--presence-bytes", made.presence_bytes,
                "Memory limit for this peer's presence entries and subscribed channels. Those of the other "
                "peers may take 16 times as much",
                whole_number{65'536, std::uint64_t{1} << 40})
        ->capture_default_str();
    bind_number(app, "--lag-max", made.lag_max,
                "Milliseconds by which a linked peer may fall behind before the replies to writes wait for "
                "it. 0 for no limit",
                whole_number{0, 1'000'000'000})
        ->capture_default_str();
    bind_number(app, "--transfer-after", made.transfer_after,
                "Milliseconds after which a slow peer gets the changed keys instead of each change, if they "
                "are smaller",
                whole_number{0, 1'000'000'000})
        ->capture_default_str();
    CLI::Option* const record =
        app.add_option("--record", made.recording.path,
                       "A file that records the frames of all links to peers, for phoenix-admin frames");
    bind_number(app, "--record-bytes", made.recording.file_bytes_max,
                "The size at which the recording continues in a new file; one older file is kept",
                whole_number{65'536, std::uint64_t{1} << 40})
        ->needs(record)
        ->capture_default_str();
    app.add_flag("--record-hashes", made.recording.includes_hashes,
                 "Also record the hashes of repairs, against which guesses of the secret can be tested")
        ->needs(record);
    bind_number(app, "--updates-kept", made.updates_kept,
                "Number of writes that PHOENIX.UPDATES remembers; 0 for none", whole_number{0, 100'000})
        ->capture_default_str();
    bind_number(app, "--memory-max", made.memory_max,
                "Limit on the memory of this peer, a whole number such as 512MiB; at least 16MiB. Above "
                "it, commands that add data are refused with -OOM. 0 for no limit. By default, a third of "
                "the limit of the control group, if that has one",
                byte_count{});
    bind_number(app, "--multi-bytes-max", made.multi_bytes_max,
                "Maximum size of a MULTI block, from 1KiB to 64MiB. Other clients wait while a block runs",
                byte_count{})
        ->capture_default_str();
    bind_choice(app, "--on-absence", made.on_absence,
                "If expired and deleted keys take too much memory because a peer is absent: exclude (a "
                "majority goes "
                "on without that peer, and renewals that only it has seen are lost) or refuse-writes",
                {{"exclude", absence_policy::exclude}, {"refuse-writes", absence_policy::refuse_writes}});
    app.add_flag("--repair-tree-only", made.repairs_by_tree_only,
                 "Find differing keys by the Merkle tree alone, without sketches, and hash keys with "
                 "SHA-256; use it on all peers or on none");
    bind_number(
        app, "--repair-interval", made.repair_interval,
        "Seconds between two comparisons of all keys with those of the other peers; use the same value on "
        "all. Keys that differ are repaired. 0 disables this",
        whole_number{0, 1'000'000})
        ->capture_default_str();
    app.add_option("--data", made.data,
                   "A directory for this peer's keys, which is created if it does not exist. By default, "
                   "keys are kept only "
                   "in memory");
    app.add_option("--backup-directory", made.backups,
                   "The directory that holds a backup while it is sent. By default, that of --data")
        ->check(CLI::ExistingDirectory);
    app.add_option("--restore", made.restore_from,
                   "Start a new cluster from this backup. Give it to all peers, with empty directories")
        ->check(CLI::ExistingFile);
    using phoenix::replication::copied_data;
    bind_choice(
        app, "--copied-data", made.on_copy,
        "If --data is a copy: moved (it replaces the original, which never runs again) or separate (it "
        "starts a cluster of its own, with another --cluster)",
        {{"moved", copied_data::moved}, {"separate", copied_data::separate}});
    add_snapshot_compression(app, made.snapshot_compression);
    bind_choice(app, "--durability", made.durability,
                "With --data: disk (replies are sent once the writes are on disk), interval (writes are "
                "on disk within a "
                "second) or memory (the same, but writes are accepted even if the disk is full)",
                durabilities);
    std::vector<std::string> prefixes;
    app.add_option(
           "--consensus-prefix", prefixes,
           "Keys that begin with this text go through Raft, as locks and exact limits require; may be "
           "repeated, and replaces the default. An empty text stands for all keys. Give all peers the same "
           "list")
        ->default_str(made.consensus_prefixes.list().front());
    app.add_flag(
        "--strict-nx", made.strict_nx,
        "Refuse SET with NX and an expiry: clients use it as a lock, but two peers may both grant it");
    add_placement_flags(app, made);
    bind_number(app, "--client-keepalive", made.client_keepalive,
                "Seconds of silence after which a client is probed. If it does not answer within the same "
                "time, it "
                "is disconnected. 0 disables both",
                whole_number{0, 32767})
        ->capture_default_str();
    bind_number(app, "--max-clients", made.clients.clients_max,
                "Maximum number of clients; a further one evicts a client that has not logged in, or "
                "receives an error",
                whole_number{1, 1'000'000})
        ->capture_default_str();
    bind_number(app, "--client-backlog-bytes", made.clients.backlog_bytes_max,
                "Limit on unread replies of one client; beyond it, the client is disconnected")
        ->capture_default_str();
    bind_number(app, "--subscriber-backlog-bytes", made.clients.subscriber_backlog_bytes_max,
                "Limit on unread messages of one subscriber; beyond it, the client is disconnected")
        ->capture_default_str();
    bind_number(app, "--total-backlog-bytes", made.clients.total_backlog_bytes_max,
                "Limit on unread replies of all clients; beyond it, the client with the most is disconnected")
        ->capture_default_str();
    access_flags access;
    access.add_to(app);
    app.add_flag("--check-config", only_checks, "Check the options and exit")->configurable(false);
    group_help(app);

    try {
        config.parse(argc, argv);
        made.logs_json = format == "json";
        if (derives_id && made.id != 0) {
            throw std::invalid_argument("--id-from-hostname: expected no --id beside it");
        }
        made.id = derives_id ? id_from_hostname() : made.id;
        if (made.id == 0) {
            throw CLI::RequiredError("--id");
        }
        made.clients.refused_silence_max = made.client_keepalive;
        for (const std::string& each : listen) {
            made.listen.push_back(read_address("--listen", each));
        }
        for (const std::string& each : clients) {
            made.ports.plain.push_back(read_address("--resp", each));
        }
        access.apply(app, made);
        if (!prefixes.empty()) {
            made.consensus_prefixes = key_prefixes(std::move(prefixes));
        }
        if (made.placed.is_enabled() && made.consensus_prefixes.matches_all()) {
            throw std::invalid_argument("--placed-prefix has no effect, since all keys are consensus keys");
        }
        if (app.count("--metrics") > 0) {
            made.metrics = read_address("--metrics", metrics);
            metrics_server::check(*made.metrics);
        }
        for (const std::string& each : made.peers) {
            check_peer(each);
        }
        if (is_raft_managed || made.bootstrap_expect != 0) {
            made.raft_members = complete_member_options(std::move(listed), made);
        } else if (const CLI::Option* const given = voters->empty() ? advertise : voters; !given->empty()) {
            throw std::invalid_argument(given->get_name() + " requires --raft-members or --bootstrap-expect");
        }
        if (made.multi_bytes_max < 1024 || made.multi_bytes_max > std::size_t{64} << 20) {
            throw std::invalid_argument(
                fmt::format("--multi-bytes-max: expected 1KiB to 64MiB, found {}", made.multi_bytes_max));
        }
        if (app.count("--memory-max") == 0) {
            made.memory_max = made.default_memory.emplace(default_memory_max()).bytes;
        }
        check_memory_max(made.memory_max);
        if (app.count("--data") > 0 && made.data.empty()) {
            throw std::invalid_argument("--data: expected the path of a directory, found an empty text");
        }
        if (record->count() > 0 && made.recording.path.empty()) {
            throw std::invalid_argument("--record: expected the path of a file, found an empty text");
        }
        made.clients.commits_writes = !made.data.empty() && made.durability == durability::disk;
        made.links.handshake_deadline = made.links.silence_max;
        made.links.compression = phoenix::replication::link_compression_of(compression).value();
        made.security = links.read(secret->count() > 0, "--secret-file");
        if (secret->count() > 0) {
            made.secrets = load_secrets("--secret-file", secret_file, made);
        }
        if (visited->count() > 0) {
            if (agents.name.empty()) {
                throw std::invalid_argument("--agents-cluster: expected a name, found an empty text");
            }
            agents.security = visits.read(agents_secret->count() > 0, "--agents-secret-file");
            agents.secrets = agents_secret->count() > 0
                                 ? load_secrets("--agents-secret-file", agents_secret_file, made)
                                 : std::vector<std::string>(1);
            made.clients.agents = std::move(agents);
        }
        validate_node_flags(made);
        if (only_checks) {
            verify_own_certificate(made.security);
        }
    } catch (const CLI::ParseError& e) {
        std::cerr << config.location_of(e.what());
        return {{}, app.exit(e) == 0 ? 0 : 2};
    } catch (const std::exception& e) {
        made.announce(net::log_level::error, "failed", config.location_of(e.what()) + e.what());
        return {{}, 2};
    }
    if (only_checks) {
        std::cout << "phoenix-peer: the options are valid\n";
        return {std::move(made), 0};
    }
    return {std::move(made), std::nullopt};
}

} // namespace resp
