// ROLE and SENTINEL. Each peer answers as a sentinel that names itself as the master. A client that is given several
// peers as its sentinels therefore keeps all its connections at one of them, and moves to the next when that one fails.
// See docs/guides/redis-programs.md.
#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <array>
#include <string>
#include <string_view>

namespace resp {

namespace {

constexpr auto sentinel_help_lines = std::to_array<std::string_view>({
    "SENTINEL <subcommand> [<argument> ...]. Each ready peer names itself as the master. Subcommands are:",
    "GET-MASTER-ADDR-BY-NAME <name> | MASTER <name>",
    "    Returns the address of this peer, or its description. Any name is accepted.",
    "MASTERS",
    "    Describes this peer under the name of its cluster.",
    "REPLICAS <name> | SLAVES <name> | SENTINELS <name>",
    "    Returns no entries. Give the client the addresses of all peers.",
    "HELP",
    "    Returns this text.",
});

/// Returns the address at which the client can reach this peer again. Unless the operator has given one, it is the
/// local address of the connection. That suits wildcard listeners, keeps a TLS client on a TLS port, and is the pod's
/// own address behind a Kubernetes Service.
[[nodiscard]] net::host_and_port master_address(const call& c) {
    const net::endpoint& local = c.client.local_address;
    if (!local.is_ip()) {
        refuse("ERR expected a TCP connection: a sentinel cannot name a Unix socket");
    }
    if (const auto& advertised = c.owner.options().advertised_address) {
        return {advertised->host, advertised->port != 0 ? advertised->port : local.port()};
    }
    net::host_and_port found = net::host_and_port::parse(local.to_string());
    // A listener on [::] also accepts IPv4 clients, which may be unable to connect to a mapped address.
    constexpr std::string_view mapped = "::ffff:";
    if (found.host.starts_with(mapped) && found.host.find('.') != std::string::npos) {
        found.host.erase(0, mapped.size());
    }
    return found;
}

/// Writes the fields that clients read. As in Redis, numbers are texts, even in RESP3.
void describe_master(reply_writer& reply, std::string_view name, const net::host_and_port& address) {
    reply.map(8);
    reply.key("name").bulk(name);
    reply.key("ip").bulk(address.host);
    reply.key("port").bulk(std::to_string(address.port));
    reply.key("flags").bulk("master");
    reply.key("role-reported").bulk("master");
    reply.key("num-slaves").bulk("0");
    reply.key("num-other-sentinels").bulk("0");
    reply.key("quorum").bulk("1");
}

} // namespace

void run_role(call& c) {
    if (!c.owner.peers().obstacle().empty()) {
        // This is the reply of a sentinel without masters. Clients that check the role then look for another master.
        // After an error, redis-rb 4 would assume that the role is right.
        c.reply.array(2);
        c.reply.bulk("sentinel");
        c.reply.array(0);
        return;
    }
    c.reply.array(3);
    c.reply.bulk("master");
    c.reply.integer(0); // the replication offset
    c.reply.array(0);   // the replicas
}

void run_sentinel(call& c) {
    const std::string_view subcommand = check_subcommand(c);
    if (subcommand == "sentinel|help") {
        return reply_lines(c.reply, sentinel_help_lines);
    }
    if (subcommand == "sentinel|sentinels" || subcommand == "sentinel|replicas" ||
        subcommand == "sentinel|slaves") {
        // A peer does not know at which addresses the others serve clients.
        return c.reply.array(0);
    }
    const net::host_and_port address = master_address(c);
    // A peer that is not ready answers like a sentinel that does not know the master. Clients try the next sentinel
    // after an empty reply, whereas some give up after an error.
    const std::string obstacle = c.owner.peers().obstacle();
    if (subcommand == "sentinel|masters") {
        c.reply.array(obstacle.empty() ? 1 : 0);
        if (obstacle.empty()) {
            describe_master(c.reply, c.owner.peers().brief_status().cluster, address);
        }
    } else if (subcommand == "sentinel|master") {
        if (!obstacle.empty()) {
            refuse(fmt::format("ERR No such master with that name: this peer is not ready ({})", obstacle));
        }
        describe_master(c.reply, c[2], address);
    } else if (obstacle.empty()) {
        c.reply.array(2);
        c.reply.bulk(address.host);
        c.reply.bulk(std::to_string(address.port));
    } else {
        c.reply.null_array();
    }
}

} // namespace resp
