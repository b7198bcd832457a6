#include "node/backup/restore_lock.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/rpc.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/membership.hpp"
#include "node/backup/backup_catalog.hpp"
#include "transport/rpc_service.hpp"

#include <fmt/format.h>

#include <chrono>
#include <string>

namespace phoenix::replication::detail {

namespace {

constexpr wire_method restore_method{"phoenix.restore"};
constexpr std::uint64_t restore_pause_ms_max = 500;

/// The caller's members, and its ticket or 0.
using restore_call = std::pair<std::vector<node_id>, std::uint64_t>;

void expect_all_members(const result<>& asked) {
    if (!asked) {
        throw_error(
            errc::unavailable,
            "restoring counters, logs or a partial backup: expected all members to take part, since any "
            "of them may have writes that would count twice. Start them, or remove them for good. " +
                asked.reason);
    }
}

/// Returns a node that is excluded or off the list, also off a fixed one, and is not banned; or 0.
[[nodiscard]] node_id find_outsider(const member_list& members) {
    for (const auto& [node, row] : members.rows()) {
        if (!members.is_listed(node) && !row.is_dismissed) {
            return node;
        }
    }
    return members.find_skipped();
}

} // namespace

void restore_lock::attach(const node_context& node) {
    node_.emplace(node);
    rpc_service* const calls = node.calls.service().get();
    const auto serve = [this, calls](const rpc_call& call, const codec::rpc_value& body) {
        const auto [members, ticket] = crdt::decode<restore_call>(body.value);
        if (const result<> status = answer(call.caller, members, ticket)) {
            calls->reply(call.id, codec::rpc_value());
        } else {
            calls->fail(call.id, status);
        }
    };
    serving_ = calls->serve<codec::rpc_value>(restore_method, serve);
}

net::task<std::uint64_t> restore_lock::acquire() {
    net::loop& here = node_->loop;
    for (net::monotonic_time late = net::later(here.now(), backup_timeout);;) {
        is_wanted_ = true;
        members_ = node_->internals.members.members_and_self();
        const std::uint64_t ticket = here.random() | 1;
        result<> asked = co_await ask_all(0);
        if (asked) {
            asked = co_await ask_all(ticket);
        }
        if (asked) {
            co_return ticket;
        }
        is_wanted_ = false;
        if (asked.error == errc::conflict) {
            late = net::later(here.now(), backup_timeout);
        } else if (here.now() >= late) {
            expect_all_members(asked);
        }
        // The pause is random, since two nodes that have seen each other's flags both give way.
        const std::chrono::milliseconds pause(1 + here.random() % restore_pause_ms_max);
        co_await net::sleep_for(pause);
    }
}

net::task<> restore_lock::verify() {
    const result<> asked = co_await ask_all(0);
    // Another node may be asking for the lock, but it will see this node's flag.
    if (asked.error != errc::conflict) {
        expect_all_members(asked);
    }
}

net::task<result<>> restore_lock::ask_all(std::uint64_t ticket) {
    std::vector<net::task<result<>>> calls;
    for (const node_id member : members_) {
        calls.push_back(ask(member, ticket));
    }
    const std::vector<result<>> answers = co_await net::when_all(std::move(calls));
    std::string obstacles;
    result<> others;
    for (std::size_t index = 0; index < answers.size(); ++index) {
        if (answers[index].error == errc::conflict) {
            others = answers[index];
        } else if (!answers[index]) {
            obstacles += fmt::format("{}Node {}: {}", obstacles.empty() ? "" : ". ", members_[index],
                                     answers[index].reason);
        }
    }
    co_return obstacles.empty() ? others : result<>::rejected(errc::unavailable, obstacles);
}

net::task<result<>> restore_lock::ask(node_id member, std::uint64_t ticket) {
    rpc_service& calls = *node_->calls.service();
    const std::optional<link_id> link = calls.link_to(member);
    if (!link) {
        co_return result<>::rejected(errc::unavailable, "it is not linked to this node");
    }
    const codec::rpc_value body{crdt::encode(restore_call(members_, ticket))};
    const net::monotonic_time deadline = net::later(node_->loop.now(), backup_timeout);
    co_return co_await calls.call<codec::rpc_value>(*link, restore_method, body, deadline);
}

result<> restore_lock::answer(node_id caller, const std::vector<node_id>& members, std::uint64_t ticket) {
    // With different lists, two nodes might not ask each other.
    if (!node_->internals.members.knows_members() || members != node_->internals.members.members_and_self()) {
        return result<>::rejected(errc::unavailable, "it has another member list");
    }
    // The holder reads only from members and replicas. Other nodes and copies may bring their writes later.
    if (const node_id absent = find_outsider(node_->internals.members.members()); absent != 0) {
        return result<>::rejected(errc::unavailable, fmt::format("it expects node {} to return", absent));
    }
    if (has_leaving_copies_()) {
        return result<>::rejected(errc::unavailable, "its shards are still moving");
    }
    if (is_wanted_ && caller != node_->self.node) {
        return result<>::rejected(errc::conflict, "it is running a restore");
    }
    ticket_ = ticket != 0 ? ticket : ticket_;
    return {};
}

} // namespace phoenix::replication::detail
