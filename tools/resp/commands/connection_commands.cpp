#include <resp/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace resp {

namespace {

constexpr std::size_t client_name_max = 64UL * 1024;

constexpr auto client_help_lines = std::to_array<std::string_view>({
    "CLIENT <subcommand> [<argument> ...]. Subcommands are:",
    "GETNAME | SETNAME <name>",
    "    Returns or sets the name of this connection.",
    "ID",
    "    Returns the id of this connection.",
    "INFO | LIST",
    "    Describes this connection, or all connections to this peer.",
    "KILL <address> | [ID <id>] [ADDR <address>] [SKIPME YES|NO]",
    "    Closes the connections to this peer that match all filters.",
    "SETINFO LIB-NAME|LIB-VER <value>",
    "    Records the name or version of the client's library.",
    "HELP",
    "    Returns this text.",
});

std::string printable_argument(std::string_view text, std::string_view what) {
    const bool is_good = std::ranges::all_of(text, [](char c) { return c >= '!' && c <= '~'; });
    if (!is_good || text.size() > client_name_max) {
        refuse(fmt::format("ERR {} cannot contain spaces, newlines or special characters.", what));
    }
    return std::string(text);
}

/// Returns true if the login must wait. It is then left to answer_login().
[[nodiscard]] bool postpone_login(call& c) {
    if (!c.owner.access().delays(c.client.login, c.owner.peers().uptime())) {
        return false;
    }
    if (c.client.runs_block) {
        refuse("ERR too many logins from this address have failed: log in outside MULTI");
    }
    c.then.what = outcome::kind::login;
    return true;
}

void answer_auth(call& c) {
    c.owner.access().authenticate(c.client.login, c.count() == 3 ? c[1] : default_user_name,
                                  c.arguments.back(), c.owner.peers().uptime());
    c.reply.ok();
}

struct hello_request {
    int protocol;
    std::string name;
    /// A user and a password, or nothing.
    std::span<const std::string_view> credentials = {};
};

[[nodiscard]] hello_request parse_hello(const call& c) {
    hello_request made{c.client.protocol, c.client.name};
    if (c.count() > 1) {
        const auto version = parse_integer(c[1]);
        if (!version) {
            refuse("ERR Protocol version is not an integer or out of range");
        }
        if (*version < 2 || *version > 3) {
            refuse("NOPROTO unsupported protocol version");
        }
        made.protocol = static_cast<int>(*version);
    }
    for (std::size_t next = 2; next < c.count();) {
        if (c.is(next, "AUTH") && next + 2 < c.count()) {
            made.credentials = c.arguments.subspan(next + 1, 2);
            next += 3;
        } else if (c.is(next, "SETNAME") && next + 1 < c.count()) {
            made.name = printable_argument(c[next + 1], "Client names");
            next += 2;
        } else {
            // After AUTH, the word may be the rest of a password with a space.
            refuse(fmt::format("ERR Syntax error in HELLO option '{}'",
                               made.credentials.empty() ? c[next] : "(redacted)"));
        }
    }
    return made;
}

void answer_hello(call& c, hello_request wanted) {
    if (!wanted.credentials.empty()) {
        c.owner.access().authenticate(c.client.login, wanted.credentials[0], wanted.credentials[1],
                                      c.owner.peers().uptime());
    }
    if (!c.client.login.is_authenticated) {
        refuse("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH "
               "<user> <pass> option can be used to authenticate the client and select the RESP protocol "
               "version at the same time");
    }
    c.client.name = std::move(wanted.name);
    c.client.protocol = wanted.protocol;
    c.reply.set_protocol(wanted.protocol);
    c.reply.map(7);
    c.reply.key("server").bulk("redis");
    c.reply.key("version").bulk("7.0.15");
    c.reply.key("proto").integer(wanted.protocol);
    c.reply.key("id").integer(static_cast<std::int64_t>(c.client.id));
    c.reply.key("mode").bulk("standalone");
    c.reply.key("role").bulk("master");
    c.reply.key("modules").array(0);
}

struct client_filter {
    std::optional<std::int64_t> id = {};
    std::optional<std::string_view> address = {};
    bool skips_caller = true;

    [[nodiscard]] bool matches(const client_state& client) const {
        return (!id || std::cmp_equal(*id, client.id)) && (!address || *address == client.address);
    }
};

[[nodiscard]] client_filter parse_client_filter(const call& c) {
    if (c.count() == 3) {
        return {.address = c[2], .skips_caller = false};
    }
    if (c.count() % 2 != 0) {
        refuse_syntax();
    }
    client_filter made;
    for (std::size_t next = 2; next < c.count(); next += 2) {
        if (c.is(next, "ID")) {
            made.id = parse_integer(c[next + 1]);
            if (made.id.value_or(0) <= 0) {
                refuse("ERR client-id should be greater than 0");
            }
        } else if (c.is(next, "ADDR")) {
            made.address = c[next + 1];
        } else if (c.is(next, "SKIPME") && (c.is(next + 1, "YES") || c.is(next + 1, "NO"))) {
            made.skips_caller = c.is(next + 1, "YES");
        } else {
            refuse_option("CLIENT KILL " + std::string(c[next]), "the filters are ID, ADDR and SKIPME");
        }
    }
    return made;
}

void kill_clients(call& c) {
    const client_filter wanted = parse_client_filter(c);
    std::int64_t killed = 0;
    for (const auto& [id, client] : c.owner.clients()) {
        if (!client->login.is_revoked && wanted.matches(*client) &&
            !(wanted.skips_caller && client == &c.client)) {
            c.owner.disconnect(id, c.client);
            ++killed;
        }
    }
    if (c.count() > 3) {
        c.reply.integer(killed);
    } else if (killed > 0) {
        c.reply.ok();
    } else {
        refuse("ERR No such client");
    }
}

} // namespace

std::string describe_client(const client_state& client, net::nanoseconds now) {
    const auto seconds_since = [&](net::nanoseconds then) {
        return std::to_string((now - then) / std::chrono::seconds(1));
    };

    const auto count = [&](subscription_kind kind) {
        return client.subscriptions != nullptr ? client.subscriptions->of(kind).size() : 0;
    };
    return fmt::format(
        "id={} addr={} name={} age={} idle={} db=0 sub={} psub={} ssub={} multi={} qbuf=0 qbuf-free=0 "
        "argv-mem=0 obl=0 "
        "oll=0 omem=0 tot-mem=0 cmd={} resp={} lib-name={} lib-ver={}",
        client.id, client.address, client.name, seconds_since(client.connected), seconds_since(client.heard),
        count(subscription_kind::channel), count(subscription_kind::pattern), count(subscription_kind::shard),
        client.block != nullptr ? static_cast<std::int64_t>(client.block->size()) : -1,
        client.last != nullptr ? client.last->name : "NULL", client.protocol, client.library,
        client.library_version);
}

void run_quit(call& c) {
    c.reply.ok();
    c.then.what = outcome::kind::close;
}

void run_readonly(call& c) {
    c.client.allows_stale_reads = true;
    c.reply.ok();
}

void run_readwrite(call& c) {
    c.client.allows_stale_reads = false;
    c.reply.ok();
}

void run_reset(call& c) {
    c.client.has_wrong_database = false;
    c.client.allows_stale_reads = false;
    c.client.name.clear();
    c.client.block = nullptr;
    c.client.presence.clear();
    c.client.subscriptions = nullptr;
    c.owner.access().greet(c.client.login);
    c.client.protocol = 2;
    c.reply.set_protocol(2);
    c.reply.simple("RESET");
}

void run_select(call& c) {
    // The executor has refused all other databases than 0.
    c.client.has_wrong_database = false;
    c.reply.ok();
}

void run_auth(call& c) {
    if (c.count() > 3) {
        refuse_syntax();
    }
    if (c.count() == 2 && !c.owner.access().has_password()) {
        refuse(
            "ERR AUTH <password> called without any password configured for the default user. Are you sure "
            "your configuration is correct?");
    }
    if (!postpone_login(c)) {
        answer_auth(c);
    }
}

void run_hello(call& c) {
    hello_request wanted = parse_hello(c);
    if (wanted.credentials.empty() || !postpone_login(c)) {
        answer_hello(c, std::move(wanted));
    }
}

void answer_login(executor& run, client_state& client, std::span<const std::string_view> request,
                  reply_writer& reply) {
    call c{request, reply, run, client};
    try {
        if (c.is(0, "AUTH")) {
            answer_auth(c);
        } else {
            answer_hello(c, parse_hello(c));
        }
    } catch (const command_error& refused) {
        reply.error(refused.what());
    }
}

void run_client(call& c) {
    check_subcommand(c);
    if (c.is(1, "SETNAME")) {
        c.client.name = printable_argument(c[2], "Client names");
        c.reply.ok();
    } else if (c.is(1, "GETNAME")) {
        if (c.client.name.empty()) {
            c.reply.null();
        } else {
            c.reply.bulk(c.client.name);
        }
    } else if (c.is(1, "SETINFO")) {
        if (c.is(2, "LIB-NAME")) {
            c.client.library = printable_argument(c[3], "lib-name");
        } else if (c.is(2, "LIB-VER")) {
            c.client.library_version = printable_argument(c[3], "lib-ver");
        } else {
            refuse(fmt::format("ERR Unrecognized option '{}'", c[2]));
        }
        c.reply.ok();
    } else if (c.is(1, "ID")) {
        c.reply.integer(static_cast<std::int64_t>(c.client.id));
    } else if (c.is(1, "INFO")) {
        c.reply.text(describe_client(c.client, c.owner.peers().uptime()) + "\n");
    } else if (c.is(1, "KILL")) {
        kill_clients(c);
    } else if (c.is(1, "LIST")) {
        if (c.count() > 2) {
            refuse_option("CLIENT LIST " + std::string(c[2]), "the command always lists all clients");
        }
        std::string text;
        for (const auto& [id, client] : c.owner.clients()) {
            text += describe_client(*client, c.owner.peers().uptime()) + "\n";
        }
        c.reply.text(text);
    } else {
        reply_lines(c.reply, client_help_lines);
    }
}

} // namespace resp
