#include <resp/consensus/raft_frontend.hpp>

#include <phoenix/replication/error.hpp>

#include <resp/commands/command.hpp>
#include <resp/commands/member_commands.hpp>
#include <resp/consensus/consensus_commands.hpp>
#include <resp/protocol/failure_reply.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <system_error>
#include <utility>

namespace resp {

namespace {

[[nodiscard]] node_id node_argument(std::string_view text) {
    const std::int64_t node = integer_argument(text);
    if (node <= 0) {
        refuse("ERR expected the id of a peer, found " + std::string(text));
    }
    return node_id(static_cast<std::uint64_t>(node));
}

// --- The status.

using named_number = std::pair<std::string_view, std::uint64_t>;

[[nodiscard]] std::vector<named_number> numbers_of(const raft::group_status& now, const raft::kv& keys) {
    const raft::group_counters& total = now.counters;
    return {
        {"node", now.self.node},
        {"leader", now.leader.node},
        {"term", now.term.value},
        {"last_entry", now.last.value},
        {"last_term", now.last_term.value},
        {"durable", now.durable.value},
        {"committed", now.committed.value},
        {"applied", now.applied.value},
        {"snapshot", now.snapshot.value},
        {"keys", keys.size()},
        {"proposals_committed", total.committed},
        {"proposals_rejected", total.rejected},
        {"proposals_unknown", total.unknown},
        {"reads", total.reads},
        {"failed_reads", total.failed_reads},
        {"leader_changes", total.leader_changes},
        {"snapshots_saved", total.snapshots_saved},
        {"snapshots_installed", total.snapshots_installed},
        {"snapshot_bytes_sent", total.snapshot_bytes_sent},
    };
}

[[nodiscard]] std::string_view role_of(const raft::group_status& now) {
    return now.is_running ? to_string(now.role) : "starting";
}

[[nodiscard]] std::string_view leader_reason(const raft::group_status& now) {
    std::string_view latest;
    for (const raft::group_event& each : now.events) {
        latest = each.cause ? to_string(*each.cause) : latest;
    }
    return latest;
}

[[nodiscard]] std::string name_of(const raft::member_id& id) {
    return fmt::format("node={} disk={}", id.node, id.disk);
}

} // namespace

net::task<> raft_frontend::answer(std::span<const std::string_view> request, reply_writer& reply) {
    const std::size_t begin = reply.size();
    try {
        if (equals_nocase(request[0], "phoenix.raft")) {
            co_await administer(request, reply);
        } else if (equals_nocase(request[0], "phoenix.forget")) {
            co_await answer_forget(&node_, request, reply);
        } else if (equals_nocase(request[0], "phoenix.health")) {
            co_await answer_health(&node_, request, reply);
        } else {
            co_await answer_members(members_, node_, request, reply);
        }
    } catch (...) {
        reply_failure(reply, begin, [&](const std::system_error& e) {
            // CLUSTERDOWN promises that nothing was applied. A membership change may still complete, so reply with ERR.
            const bool is_down =
                e.code() == replication::errc::unavailable && equals_nocase(request[0], "phoenix.members");
            return is_down ? cluster_down(e.what()) : "ERR " + std::string(e.what());
        });
    }
}

// --- PHOENIX.RAFT

net::task<> raft_frontend::administer(std::span<const std::string_view> request, reply_writer& reply) {
    const std::string_view wanted = request[1];
    const bool has_argument = request.size() == 3;
    if (equals_nocase(wanted, "status") && request.size() == 2) {
        reply_status(reply);
        co_return;
    }
    if (equals_nocase(wanted, "bootstrap") && request.size() == 2) {
        co_await group_.bootstrap();
    } else if (equals_nocase(wanted, "barrier") && request.size() == 2) {
        co_await replication::or_throw(group_.catch_up());
    } else if (equals_nocase(wanted, "add") && request.size() >= 3) {
        co_await add_member(request);
    } else if (equals_nocase(wanted, "remove") && has_argument) {
        co_await group_.remove_member(node_argument(request[2]));
    } else if (equals_nocase(wanted, "transfer") && has_argument) {
        co_await group_.transfer(node_argument(request[2]));
    } else if (equals_nocase(wanted, "recover") && request.size() == 2) {
        group_.recover();
    } else if (equals_nocase(wanted, "resolve") && has_argument) {
        co_await resolve(request[2], reply);
        co_return;
    } else if (equals_nocase(wanted, "revision") && has_argument) {
        co_await reply_revision(request[2], reply);
        co_return;
    } else if (equals_nocase(wanted, "raise") && has_argument) {
        co_await raise_revisions(request[2]);
    } else {
        refuse("ERR expected PHOENIX.RAFT STATUS, BOOTSTRAP, ADD id [LEARNER] [PRIORITY n], REMOVE id, "
               "TRANSFER id, BARRIER, RECOVER, RAISE number, REVISION key or RESOLVE token");
    }
    reply.ok();
}

net::task<> raft_frontend::add_member(std::span<const std::string_view> request) {
    raft::member_kind kind = raft::member_kind::voter;
    std::int64_t priority = 0;
    for (std::size_t at = 3; at < request.size(); ++at) {
        if (equals_nocase(request[at], "learner")) {
            kind = raft::member_kind::learner;
        } else if (equals_nocase(request[at], "priority") && at + 1 < request.size()) {
            priority = integer_argument(request[++at]);
        } else {
            refuse("ERR expected LEARNER or PRIORITY n, found " + std::string(request[at]));
        }
    }
    if (!std::in_range<std::uint32_t>(priority)) {
        refuse(fmt::format("ERR expected a priority from 0 to 4294967295, found {}", priority));
    }
    return group_.add_member(node_argument(request[2]), kind, static_cast<std::uint32_t>(priority));
}

net::task<> raft_frontend::resolve(std::string_view token, reply_writer& reply) {
    raft::operation_id id;
    const char* const end = token.data() + token.size();
    const auto [middle, error] = std::from_chars(token.data(), end, id.session);
    const bool has_session = error == std::errc() && middle != end && *middle == '-';
    if (!has_session ||
        std::from_chars(middle + 1, end, id.number) != std::from_chars_result{end, std::errc()}) {
        refuse("ERR expected a token from an UNKNOWN error, such as 12345-7, found " + std::string(token));
    }
    const replication::result<raft::kv::receipt> found = co_await keys_.resolve(id);
    if (found.outcome != replication::outcome::rejected) {
        check_consensus_write(found);
    }
    reply.integer(found ? 1 : 0);
}

net::task<> raft_frontend::reply_revision(std::string_view key, reply_writer& reply) {
    if (!prefixes_.matches(key)) {
        refuse(fmt::format("ERR expected a key that begins with one of {}, found {}", prefixes_.to_string(),
                           key));
    }
    const replication::consistency_level level = replication::consistency_level::majority;
    const std::optional<raft::kv::item> found = co_await read_consensus_key(keys_, key, level);
    reply.array(2);
    found ? reply.bulk(found->value) : reply.null();
    reply.integer(found ? static_cast<std::int64_t>(found->revision.value) : 0);
}

net::task<> raft_frontend::raise_revisions(std::string_view floor) {
    // Revisions never fall, so a number near an overflow could not be taken back. JavaScript counts exactly up to 2^53,
    // and half of that range stays free.
    constexpr std::int64_t floor_max = std::int64_t{1} << 52;
    const std::int64_t number = parse_integer(floor).value_or(-1);
    if (number < 0 || number > floor_max) {
        refuse(fmt::format("ERR expected a fencing number from 0 to {}", floor_max));
    }
    const raft::log_index revision(static_cast<std::uint64_t>(number));
    const replication::result<raft::kv::receipt> done = co_await keys_.raise_revisions(revision);
    check_consensus_write(done);
}

void raft_frontend::reply_status(reply_writer& reply) const {
    const raft::group_status now = group_.status();
    const std::vector<named_number> numbers = numbers_of(now, keys_);
    reply_writer fields = reply.for_elements();
    std::size_t count = 0;
    const auto field = [&](std::string_view name) -> reply_writer& {
        ++count;
        return fields.key(name);
    };
    const auto members = [&](std::string_view name, const std::vector<raft::member>& all) {
        field(name).array(all.size());
        for (const raft::member& each : all) {
            fields.bulk(fmt::format("{} priority={}{}", name_of(each.id), each.priority,
                                    each.is_joining ? " joining" : ""));
        }
    };
    field("role").bulk(role_of(now));
    field("failure").bulk(now.failure);
    field("alarm").bulk(now.alarm);
    field("leader_reason").bulk(leader_reason(now));
    // These ids are unsigned 64-bit numbers, which do not fit into RESP's signed integers.
    field("disk").bulk(std::to_string(now.self.disk));
    field("cluster_id").bulk(std::to_string(now.members.cluster_id));
    for (const auto& [name, value] : numbers) {
        field(name).integer(static_cast<std::int64_t>(value));
    }
    members("voters", now.members.voters);
    members("old_voters", now.members.old_voters);
    members("learners", now.members.learners);
    field("followers").array(now.followers.size());
    for (const raft::group_status::follower& each : now.followers) {
        fields.bulk(fmt::format("{} state={} matched={}", name_of(each.id), to_string(each.state),
                                each.matched.value));
    }
    field("events").array(now.events.size());
    for (const raft::group_event& each : now.events) {
        fields.bulk(fmt::format("entry {}: {}", each.index.value, each.text));
    }
    reply.map(count);
    reply.append(fields);
}

bool raft_frontend::may_have_keys() const {
    if (keys_.size() > 0 || group_.is_readable()) {
        return keys_.size() > 0;
    }
    const raft::group_status now = group_.status();
    if (!now.is_running) {
        return group_.follows_members();
    }
    // A copied directory has another member id, but the same keys.
    return std::ranges::any_of(now.members.all(),
                               [&](const raft::member& each) { return each.id.node == now.self.node; });
}

bool raft_frontend::is_outside_list() const {
    const replication::members_status now =
        members_ != nullptr ? members_->status() : replication::members_status();
    return now.is_leaving && !now.is_member;
}

std::string raft_frontend::describe() const {
    const raft::group_status now = group_.status();
    std::vector<named_number> numbers = numbers_of(now, keys_);
    numbers.emplace_back("voters", now.members.voters.size());
    numbers.emplace_back("learners", now.members.learners.size());
    numbers.emplace_back("failed", now.failure.empty() ? 0 : 1);
    numbers.emplace_back("contradicted", now.alarm.empty() ? 0 : 1);
    std::string text = fmt::format("raft_role:{}\r\n", role_of(now));
    for (const auto& [name, value] : numbers) {
        text += fmt::format("raft_{}:{}\r\n", name, value);
    }
    return text;
}

} // namespace resp
