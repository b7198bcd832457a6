#include "node/ban_keeper.hpp"

#include <phoenix/replication/error.hpp>

#include "cluster/lifting.hpp"
#include "cluster/list_rules.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

namespace phoenix::replication::detail {

namespace {

[[nodiscard]] std::string describe_ban(node_id node) {
    if (codec::is_guest(node)) {
        return fmt::format("the guest {} has ended, or was removed", node);
    }
    return fmt::format(
        "node {} was removed for good, and stays out with its present data: restart it with an empty "
        "directory to join again",
        node);
}

} // namespace

ban_keeper::ban_keeper(context node) noexcept
    : loop_(node.loop), shard_(node.ordinary), members_(node.members), list_(node.members.list()),
      mesh_(node.sessions), incarnations_(node.incarnations), departures_(node.departures),
      has_handed_over_(std::move(node.has_handed_over)) {}

result<> ban_keeper::expect_removable(const departure_plan& plan) const {
    const auto refuse = [&](std::string_view why) {
        return result<>::rejected(errc::invalid_request, fmt::format("node {} {}", plan.node, why));
    };
    const auto row = list_.rows().find(plan.node);
    if (list_.number() != 0 && list_.is_member(plan.node)) {
        return refuse("has just become a member: try again");
    }
    if (plan.node == self().node || mesh_.find(plan.node) != nullptr) {
        return refuse("is running: stop it first");
    }
    if (row == list_.rows().end()) {
        return refuse("has never been a member");
    }
    if (list_.is_banned(plan.node)) {
        return refuse("was removed already");
    }
    return expect_no_ban();
}

net::task<result<>> ban_keeper::forget(departure_plan wanted, net::nanoseconds timeout) {
    if (result<> allowed = expect_removable(wanted); !allowed) {
        co_return allowed;
    }
    const auto plan = std::make_shared<const departure_plan>(wanted);
    const net::monotonic_time deadline = net::later(loop_.now(), timeout);
    const result<std::uint64_t> checked = co_await departures_.check(plan, deadline);
    // The node may have returned meanwhile.
    if (result<> allowed = checked ? expect_removable(wanted) : result<>(checked); !allowed) {
        co_return allowed;
    }
    members_.merge({.node = wanted.node, .ban = checked.value});
    co_return result<>(checked);
}

result<> ban_keeper::expect_no_ban() const {
    return stays_out() ? result<>::rejected(own_error(), describe_own_ban()) : result<>();
}

std::string ban_keeper::describe_own_ban() const {
    if (has_left()) {
        return fmt::format("node {} has left: restart it with an empty directory to join again", self().node);
    }
    return list_.is_outdated() ? describe_outdated(self().node) : describe_ban(self().node);
}

void ban_keeper::stay_out() {
    if (!shard_.is_stopping()) {
        shard_.suspend();
    }
    incarnations_.retire();
    shard_.objects().freeze(own_error());
    if (has_left() || codec::is_guest(self().node)) {
        return; // a guest ends with an error instead
    }
    if (list_.is_outdated()) {
        loop_.log(net::log_level::error, node_component, "data_outdated", describe_own_ban(),
                  {{"node", self().node}});
    } else {
        loop_.log(net::log_level::error, node_component, "banned", describe_own_ban(),
                  {{"node", self().node}});
    }
}

void ban_keeper::admit(const session_peer& peer) {
    const node_id node = peer.replica.node;
    const auto row = list_.rows().find(node);
    const bool has_ban = row != list_.rows().end() && row->second.ban != 0;
    // A banned peer's word does not count. If two sides have banned each other by force, both go on, apart.
    if (has_ban && row->second.bans(peer.first_incarnation)) {
        throw handshake_refused(close_reason::banned, describe_ban(node));
    }
    if (peer.receiver_ban != 0 && shard_.guard().is_valid_incarnation(peer.receiver_ban)) {
        members_.merge({.node = self().node, .ban = peer.receiver_ban});
    }
    expect_inside();
    if (has_ban) {
        members_.merge(
            {.node = node, .first_incarnation = std::min(peer.first_incarnation, peer.replica.incarnation)});
    }
}

void ban_keeper::expect_inside() const {
    if (stays_out() || list_.is_banned(self().node)) {
        throw handshake_refused(list_.is_outdated() ? close_reason::outdated : close_reason::banned,
                                describe_own_ban());
    }
}

void ban_keeper::enforce() {
    if (!stays_out() && list_.is_outdated()) {
        stay_out();
    }
    if (!stays_out() && list_.is_banned(self().node) && !shard_.is_stopping()) {
        const std::uint64_t ban = list_.rows().at(self().node).ban;
        if (!codec::is_guest(self().node) && list_.closings().is_fresh() &&
            shard_.guard().is_valid_incarnation(ban + lifting_step)) {
            // No member has seen the data of this node. It only seems older than the ban, as its clock is behind.
            // Another newcomer may have lifted its first incarnation, which must not exceed the present one.
            incarnations_.overtake(ban + lifting_step);
            members_.merge({.node = self().node, .first_incarnation = self().incarnation});
        } else {
            stay_out();
        }
    }
    for (session* const each : mesh_.all()) {
        const session_peer& peer = each->peer();
        const auto row = list_.rows().find(peer.replica.node);
        if (row != list_.rows().end() && row->second.bans(peer.first_incarnation)) {
            mesh_.close(*each, close_reason::banned, describe_ban(peer.replica.node));
        } else if (stays_out() && !peer.is_admin_client()) {
            mesh_.close(*each, list_.is_outdated() ? close_reason::outdated : close_reason::banned,
                        describe_own_ban());
        }
    }
}

} // namespace phoenix::replication::detail
