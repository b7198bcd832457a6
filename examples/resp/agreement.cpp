#include "agreement.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/replication/core/error.hpp>

#include "command.hpp"

#include <charconv>
#include <system_error>
#include <utility>

namespace resp {

namespace {

/// Redis clients know this code from clusters without a quorum, and try again.
[[nodiscard]] std::string unavailable(const std::string& why) {
    return "CLUSTERDOWN " + why;
}

[[nodiscard]] std::string token_of(const raft::operation_id& id) {
    return std::to_string(id.session) + "-" + std::to_string(id.number);
}

void reply_outcome(const raft::outcome& found, reply_writer& reply) {
    switch (found.kind) {
    case raft::outcome_kind::committed:
        reply.raw({reinterpret_cast<const char*>(found.result.data()), found.result.size()});
        return;
    case raft::outcome_kind::rejected:
        reply.error(unavailable("the command was not applied: " + found.reason));
        return;
    case raft::outcome_kind::unknown:
        reply.error("UNKNOWN the command may have been applied, or may still be: " + found.reason +
                    ". PHOENIX.RAFT RESOLVE " + token_of(found.id) + " settles this");
        return;
    case raft::outcome_kind::expired:
        reply.error("ERR " + found.reason);
        return;
    }
}

[[nodiscard]] std::uint64_t node_argument(std::string_view text) {
    const std::int64_t node = integer_argument(text);
    if (node <= 0) {
        refuse("ERR expected the id of a peer, found " + std::string(text));
    }
    return static_cast<std::uint64_t>(node);
}

} // namespace

std::chrono::milliseconds agreement::since_1970() const {
    return std::chrono::milliseconds(self_.cluster_time() / 1000);
}

net::task<> agreement::answer(client_state& client, std::span<const std::string_view> request,
                              reply_writer& reply) {
    const std::size_t begin = reply.size();
    std::string refused;
    try {
        if (equals_nocase(request[0], "phoenix.raft")) {
            co_await administer(request, reply);
        } else if (equals_nocase(request[0], "watch")) {
            co_await watch(client, request, reply);
        } else if (equals_nocase(request[0], "exec")) {
            agreed_request wanted{reply.protocol(), since_1970(), true};
            wanted.watched = std::exchange(client.watched, {});
            const std::unique_ptr<transaction> block = std::move(client.agreed_block);
            block->for_each([&](std::span<const std::string_view> each) {
                wanted.commands.emplace_back(each.begin(), each.end());
            });
            co_await write(std::move(wanted), reply);
        } else if (find_command(request[0])->has(command_flag::write)) {
            agreed_request wanted{reply.protocol(), since_1970()};
            wanted.commands.emplace_back(request.begin(), request.end());
            co_await write(std::move(wanted), reply);
        } else {
            co_await read(request, reply);
        }
    } catch (const command_error& e) {
        refused = e.what();
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        refused = e.code() == replication::errc::unavailable ? unavailable(e.what())
                                                             : "ERR " + std::string(e.what());
    }
    if (!refused.empty()) {
        reply.cut_back(begin);
        reply.error(refused);
    }
}

net::task<> agreement::read(std::span<const std::string_view> request, reply_writer& reply) {
    co_await group_.catch_up();
    keys_.read(request, since_1970(), reply);
}

net::task<> agreement::write(agreed_request wanted, reply_writer& reply) {
    std::vector<std::byte> command = wanted.encode();
    const raft::outcome found = co_await group_.propose(std::move(command));
    reply_outcome(found, reply);
}

net::task<> agreement::watch(client_state& client, std::span<const std::string_view> request,
                             reply_writer& reply) {
    co_await group_.catch_up();
    for (const std::string_view key : request.subspan(1)) {
        client.watched.push_back({std::string(key), keys_.revision(key)});
    }
    reply.ok();
}

// --- PHOENIX.RAFT

net::task<> agreement::administer(std::span<const std::string_view> request, reply_writer& reply) {
    const std::string_view wanted = request[1];
    const bool has_argument = request.size() == 3;
    if (equals_nocase(wanted, "status") && request.size() == 2) {
        reply_status(reply);
        co_return;
    }
    if (equals_nocase(wanted, "found")) {
        const std::string backup = has_argument ? backup_path(request[2]) : std::string();
        co_await group_.found(backup);
    } else if (equals_nocase(wanted, "backup") && has_argument) {
        co_await group_.backup(backup_path(request[2]));
    } else if (equals_nocase(wanted, "add") && has_argument) {
        co_await group_.add_member(node_argument(request[2]));
    } else if (equals_nocase(wanted, "remove") && has_argument) {
        co_await group_.remove_member(node_argument(request[2]));
    } else if (equals_nocase(wanted, "transfer") && has_argument) {
        co_await group_.transfer(node_argument(request[2]));
    } else if (equals_nocase(wanted, "recover") && request.size() == 2) {
        group_.recover();
    } else if (equals_nocase(wanted, "revision") && has_argument) {
        co_await group_.catch_up();
        reply.integer(static_cast<std::int64_t>(keys_.revision(request[2])));
        co_return;
    } else if (equals_nocase(wanted, "resolve") && has_argument) {
        co_await resolve(request[2], reply);
        co_return;
    } else {
        refuse(
            "ERR expected PHOENIX.RAFT STATUS, FOUND [backup], ADD id, REMOVE id, TRANSFER id, BACKUP name, "
            "RECOVER, REVISION key or RESOLVE token");
    }
    reply.ok();
}

std::string agreement::backup_path(std::string_view name) const {
    constexpr std::string_view allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
    if (backups_.empty()) {
        refuse("ERR expected a peer with --data, which keeps backups in that directory");
    }
    if (name.empty() || name.find_first_not_of(allowed) != std::string_view::npos) {
        refuse("ERR expected a name of letters, digits, _ and -, found " + std::string(name));
    }
    return backups_ + "/" + std::string(name) + ".raft";
}

net::task<> agreement::resolve(std::string_view token, reply_writer& reply) {
    raft::operation_id id;
    const char* const end = token.data() + token.size();
    const char* const middle = std::from_chars(token.data(), end, id.session).ptr;
    if (middle == end || *middle != '-' || std::from_chars(middle + 1, end, id.number).ptr != end) {
        refuse("ERR expected a token from an UNKNOWN error, such as 12345-7, found " + std::string(token));
    }
    const raft::outcome found = co_await group_.resolve(id);
    reply_outcome(found, reply);
}

void agreement::reply_status(reply_writer& reply) const {
    const raft::group_status now = group_.status();
    const auto number = [&](std::string_view name, std::uint64_t value) {
        reply.bulk(name);
        reply.integer(static_cast<std::int64_t>(value));
    };
    const auto members = [&](std::string_view name, const std::vector<raft::member>& all) {
        reply.bulk(name);
        reply.array(all.size());
        for (const raft::member& each : all) {
            reply.integer(static_cast<std::int64_t>(each.id.node));
        }
    };
    reply.map(13);
    reply.bulk("role");
    reply.bulk(now.is_running ? to_text(now.role) : "starting");
    number("leader", now.leader.node);
    number("term", now.term.value);
    number("last_entry", now.last.value);
    number("durable", now.durable.value);
    number("committed", now.committed.value);
    number("applied", now.applied.value);
    number("snapshot", now.snapshot.value);
    number("keys", keys_.size());
    members("voters", now.members.voters);
    members("learners", now.members.learners);
    reply.bulk("failure");
    reply.bulk(now.failure);
    reply.bulk("followers");
    reply.array(now.followers.size());
    for (const raft::group_status::follower& each : now.followers) {
        reply.bulk(std::to_string(each.id.node) + " " + std::string(to_text(each.state)) + " " +
                   std::to_string(each.matched.value));
    }
}

} // namespace resp
