#include <resp/commands/member_commands.hpp>

#include <phoenix/replication/health.hpp>
#include <phoenix/replication/status.hpp>

#include <resp/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string>

namespace resp {

namespace {

void reply_members(const replication::members_status& now, const replication::gc_status& gc,
                   reply_writer& reply) {
    const auto number = [&](std::string_view name, std::uint64_t value) {
        reply.key(name).integer(static_cast<std::int64_t>(value));
    };
    reply.map(7);
    number("number", now.number);
    number("is_member", now.is_member ? 1 : 0);
    reply.key("members").array(now.members.size());
    for (const replication::members_status::member& each : now.members) {
        reply.bulk(fmt::format("node={} address={} can_vote={} list={}", each.node, each.address,
                               each.can_vote ? "1" : "0",
                               each.list ? std::to_string(*each.list) : "unknown"));
    }
    reply.key("voters").array(now.voters.size());
    for (const std::uint64_t each : now.voters) {
        reply.integer(static_cast<std::int64_t>(each));
    }
    number("leader", now.leader);
    number("blocked_by", gc.blocked_by);
    number("pinned_bytes", gc.pinned_bytes);
}

struct removal_arguments {
    node_id node = 0;
    replication::departure kind = replication::departure::for_good;
    replication::removal_mode mode = replication::removal_mode::checked;
};

/// Parses `id [ACCEPT-LOSS] [FORCE]`, with the options in any order.
[[nodiscard]] removal_arguments parse_removal(std::span<const std::string_view> words) {
    removal_arguments parsed{peer_argument(words.front())};
    for (const std::string_view word : words.subspan(1)) {
        if (equals_nocase(word, "accept-loss")) {
            parsed.kind = replication::departure::with_loss;
        } else if (equals_nocase(word, "force")) {
            parsed.mode = replication::removal_mode::forced;
        } else {
            refuse("ERR expected ACCEPT-LOSS or FORCE after the id");
        }
    }
    return parsed;
}

/// Answers OK, followed by the warning if the change has one.
void reply_change(const replication::result<>& found, reply_writer& reply) {
    if (found.outcome == replication::outcome::unknown) {
        refuse("UNKNOWN the change may still be made: " + found.reason);
    }
    if (!found.is_ok()) {
        refuse("ERR " + found.reason);
    }
    if (found.reason.empty()) {
        return reply.ok();
    }
    reply.bulk("OK, but " + found.reason);
}

[[nodiscard]] net::task<replication::result<std::uint64_t>>
change_members(replication::member_service& members, std::span<const std::string_view> request) {
    const auto is = [&](std::string_view name, std::size_t words) {
        return request.size() == words && equals_nocase(request[1], name);
    };
    if (is("bootstrap", 2)) {
        return members.bootstrap();
    }
    if (is("leave", 2)) {
        return members.leave();
    }
    if (is("recover", 2)) {
        return members.recover();
    }
    if (request.size() > 2 && equals_nocase(request[1], "remove")) {
        const removal_arguments parsed = parse_removal(request.subspan(2));
        return members.remove(parsed.node, parsed.kind, replication::member_service::default_timeout,
                              parsed.mode);
    }
    refuse("ERR expected PHOENIX.MEMBERS LIST, BOOTSTRAP, LEAVE, RECOVER, or REMOVE id [ACCEPT-LOSS] "
           "[FORCE]");
}

} // namespace

net::task<std::string> find_needed_vote(replication::raft::group keys) {
    if (keys.follows_members()) {
        co_return std::string();
    }
    if (!keys.status().is_running && keys.status().failure.empty()) {
        co_await replication::or_throw(keys.catch_up(replication::consistency_level::local));
    }
    const replication::raft::group_status now = keys.status();
    // The leader may have promoted a joining learner already.
    const replication::raft::member* const learner = find_node(now.members.learners, now.self.node);
    if (!now.members.is_voter(now.self) && (learner == nullptr || !learner->is_joining)) {
        co_return std::string();
    }
    co_return fmt::format("this peer is a voter for the consensus keys. Run PHOENIX.RAFT REMOVE {} first{}",
                          now.self.node,
                          now.members.voters.size() == 1 ? ", after PHOENIX.RAFT ADD of another peer" : "");
}

net::task<> answer_members(replication::member_service* members, const replication::node& local,
                           std::span<const std::string_view> request, reply_writer& reply) {
    if (request.size() == 2 && equals_nocase(request[1], "list")) {
        reply_members(members->status(), local.status(replication::status_scope::brief).gc, reply);
        co_return;
    }
    const replication::result<std::uint64_t> found = co_await change_members(*members, request);
    reply_change(found, reply);
}

net::task<> answer_forget(replication::node* local, std::span<const std::string_view> request,
                          reply_writer& reply) {
    const removal_arguments parsed = parse_removal(request.subspan(1));
    const replication::result<> found = co_await local->admin().remove_member(
        parsed.node, parsed.kind, replication::member_service::default_timeout, parsed.mode);
    reply_change(found, reply);
}

net::task<> answer_health(replication::node* local, std::span<const std::string_view> request,
                          reply_writer& reply) {
    const bool wants_text = request.size() == 2 && equals_nocase(request[1], "text");
    if (request.size() == 1 || wants_text) {
        const replication::cluster_health health = co_await replication::check_health(*local);
        reply.bulk(wants_text ? to_string(health) : to_json(health));
    } else if (request.size() == 2 && equals_nocase(request[1], "stop")) {
        const replication::result<> allowed = co_await replication::request_stop(*local);
        reply.bulk(allowed ? "OK" : allowed.reason);
    } else {
        refuse("ERR expected PHOENIX.HEALTH, PHOENIX.HEALTH TEXT or PHOENIX.HEALTH STOP");
    }
}

} // namespace resp
