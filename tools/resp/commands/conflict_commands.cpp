#include <resp/commands/conflict_commands.hpp>

#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/commands/command.hpp>
#include <resp/protocol/failure_reply.hpp>

#include <fmt/format.h>

#include <charconv>
#include <cstdint>
#include <system_error>

namespace resp {

namespace {

template <class Number>
[[nodiscard]] Number listed_number(std::string_view text, const std::string& what) {
    Number number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error != std::errc() || end != text.data() + text.size()) {
        refuse(fmt::format("ERR expected {} from PHOENIX.CONFLICTS LIST, found '{}'", what,
                           std::string(text.substr(0, 32))));
    }
    return number;
}

/// Connects with the first secret that the node accepts.
[[nodiscard]] net::task<replication::conflict_client> visit_endpoint(const agents_cluster& agents,
                                                                     net::endpoint where) {
    net::loop& here = co_await net::this_loop();
    replication::security_options security = agents.security;
    if (!security.watched_files.identities.empty()) {
        security.credentials = co_await net::read_credentials(security.watched_files);
    }
    for (const std::string& secret : agents.secrets) {
        replication::conflict_client client(here,
                                            {.cluster = agents.name, .secret = secret, .security = security});
        try {
            co_await client.connect(where);
            co_return client;
        } catch (const replication::session_closed& e) {
            if (e.reason() == replication::close_reason::other_cluster) {
                refuse(
                    fmt::format("ERR the node at {} is not in the cluster '{}' that --agents-cluster names",
                                where.to_string(), agents.name));
            }
            if (e.reason() != replication::close_reason::wrong_proof) {
                throw;
            }
        }
    }
    refuse("ERR the node at " + where.to_string() + " accepts none of the secrets in --agents-secret-file");
}

/// Connects to the first address of a host at which a node answers.
[[nodiscard]] net::task<replication::conflict_client> visit_host(const agents_cluster& agents,
                                                                 std::string address) {
    const std::vector<net::endpoint> all = co_await net::resolve_address(address);
    for (std::size_t next = 0;; ++next) {
        try {
            co_return co_await visit_endpoint(agents, all.at(next));
        } catch (const std::system_error& e) {
            if (net::is_canceled(e.code()) || e.code() == replication::errc::refused ||
                next + 1 == all.size()) {
                throw;
            }
        }
    }
}

void reply_conflict(const replication::agents::field_conflict& conflict, reply_writer& reply) {
    reply.map(5);
    reply.key("field").bulk(conflict.field);
    reply.key("agent").bulk(conflict.agent);
    // A ticket may exceed the range of RESP's signed integers.
    reply.key("ticket").bulk(std::to_string(conflict.ticket));
    reply.key("reason").bulk(conflict.reason);
    reply.key("writes").array(conflict.writes.size());
    for (std::size_t index = 0; index < conflict.writes.size(); ++index) {
        reply.map(4);
        reply.key("number").integer(static_cast<std::int64_t>(index));
        reply.key("node").integer(static_cast<std::int64_t>(conflict.writes[index].node));
        reply.key("time_us").integer(static_cast<std::int64_t>(conflict.writes[index].time.wall_us));
        reply.key("value").bulk(conflict.writes[index].value);
    }
}

[[nodiscard]] net::task<> list_conflicts(const agents_cluster& agents, std::string_view address,
                                         reply_writer& reply) {
    replication::conflict_client client = co_await visit_host(agents, std::string(address));
    const replication::conflict_list found = co_await client.list();
    reply.map(2);
    reply.key("conflicts").array(found.conflicts.size());
    for (const replication::agents::field_conflict& each : found.conflicts) {
        reply_conflict(each, reply);
    }
    reply.key("omitted").integer(static_cast<std::int64_t>(found.omitted));
}

[[nodiscard]] net::task<> resolve_conflict(const agents_cluster& agents,
                                           std::span<const std::string_view> request, reply_writer& reply) {
    const auto ticket = listed_number<std::uint64_t>(request[5], "a ticket");
    const auto write = listed_number<std::uint32_t>(request[6], "the number of a write");
    replication::conflict_client client = co_await visit_host(agents, std::string(request[2]));
    const replication::result<> result =
        co_await client.resolve(std::string(request[3]), std::string(request[4]), ticket, write);
    switch (result.outcome) {
        using enum replication::outcome;
    case ok:
        reply.ok();
        break;
    case unconfirmed:
        refuse("UNCONFIRMED the conflict is resolved, but a guarantee was not met in time: " + result.reason);
    case rejected:
        refuse("ERR nothing was changed: " + result.reason);
    case unknown:
        refuse("UNKNOWN the conflict may still be resolved: " + result.reason);
    }
}

} // namespace

void run_phoenix_conflicts(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.CONFLICTS is not allowed inside MULTI");
    }
    if (!(c.is(1, "LIST") && c.count() == 3) && !(c.is(1, "RESOLVE") && c.count() == 7)) {
        refuse(
            "ERR expected PHOENIX.CONFLICTS LIST host:port, or RESOLVE host:port field agent ticket number");
    }
    constexpr std::size_t address_bytes_max = 512;
    if (c[2].size() > address_bytes_max) {
        refuse(fmt::format("ERR expected an address such as host:7001, found {} bytes", c[2].size()));
    }
    c.then.what = outcome::kind::visit;
}

net::task<> answer_conflicts(const std::optional<agents_cluster>& agents,
                             std::span<const std::string_view> request, reply_writer& reply) {
    if (!agents) {
        reply.error(
            "ERR this peer may not visit agents: start it with --agents-cluster and --agents-secret-file");
        co_return;
    }
    const std::size_t begin = reply.size();
    try {
        if (equals_nocase(request[1], "list")) {
            co_await list_conflicts(*agents, request[2], reply);
        } else {
            co_await resolve_conflict(*agents, request, reply);
        }
    } catch (...) {
        reply_failure(reply, begin, [&](const std::system_error& e) {
            return fmt::format("ERR visiting {}: {}", request[2], e.what());
        });
    }
}

} // namespace resp
