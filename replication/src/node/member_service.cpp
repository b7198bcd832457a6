#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/error.hpp>

#include "base/change_signal.hpp"
#include "base/failure.hpp"
#include "cluster/list_rules.hpp"
#include "node/cluster_identity.hpp"
#include "node/list_keeper.hpp"
#include "raft/group/raft_service.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

class member_service::parts {
public:
    /// Returns an outcome once there is one.
    using condition = std::function<std::optional<result<std::uint64_t>>()>;

    parts(net::loop& owner, const node_options& settings, detail::cluster_identity& own,
          raft::raft_service& voting)
        : loop(owner), options(settings.raft_members.value_or(member_options())),
          bootstrap_delay(settings.bootstrap_delay), identity(own), exchange(own.lists()), groups(voting) {
        if (options.may_vote && !settings.is_guest) {
            keeper.emplace(owner, voting, exchange, settings.members);
        }
        identity.on_change([this] {
            if (!exchange.is_leaving()) {
                leaving.reset();
            }
            if (keeper) {
                keeper->wake();
            }
        });
    }

    /// Waits until `is_done` returns an outcome. Meanwhile, calls `repeat` at intervals, if it is set.
    [[nodiscard]] net::task<result<std::uint64_t>> wait(condition is_done, net::monotonic_time deadline,
                                                        std::function<void()> repeat = nullptr);

    /// Runs list_keeper::recover(), and waits until this node has adopted the list.
    [[nodiscard]] net::task<result<std::uint64_t>> recover(std::optional<codec::list_row> removed,
                                                           net::monotonic_time deadline);

    /// Takes a member off the list, once the others have checked that.
    [[nodiscard]] net::task<result<std::uint64_t>> remove(std::shared_ptr<const departure_plan> plan,
                                                          net::monotonic_time deadline);

    /// Rejects on a guest, and on a node that was removed.
    [[nodiscard]] result<> expect_part_in_list() const {
        if (codec::is_guest(exchange.self())) {
            return result<>::rejected(
                errc::invalid_request,
                "this node is a guest, which has no part in the member list: ask a member");
        }
        return exchange.host().expect_no_ban();
    }

    /// Says what a change waits for.
    [[nodiscard]] std::string diagnose() const;

    net::loop& loop;
    const member_options options;
    const net::nanoseconds bootstrap_delay;
    detail::cluster_identity& identity;
    list_exchange& exchange;
    raft::raft_service& groups;
    /// Empty if this node abstains.
    std::optional<detail::list_keeper> keeper;
    /// Set while this node is leaving.
    std::shared_ptr<const departure_plan> leaving;
};

std::string member_service::parts::diagnose() const {
    if (exchange.latest().number > exchange.current().number) {
        return "this node has not saved the latest list yet";
    }
    if (exchange.current().number == 0) {
        const std::string why = identity.describe_founding();
        return "this node belongs to no cluster yet" + (why.empty() ? why : ", and " + why);
    }
    const std::vector<node_id> absent = exchange.absent_members();
    const std::string missing =
        absent.empty() ? "" : fmt::format("; no link to node {}", fmt::join(absent, ", "));
    if (exchange.is_handing_over()) {
        return exchange.handover_obstacle() + missing;
    }
    return "the voters have not agreed on the change" +
           (absent.empty() ? "; check their disks, the links between them, and that `members` is empty or "
                             "names a newcomer"
                           : missing + ": start it, or remove it, by force if most voters are lost");
}

net::task<result<std::uint64_t>> member_service::parts::wait(condition is_done, net::monotonic_time deadline,
                                                             std::function<void()> repeat) {
    for (net::monotonic_time retry = loop.now();;) {
        if (std::optional<result<std::uint64_t>> found = is_done()) {
            co_return std::move(*found);
        }
        if (loop.now() >= deadline) {
            co_return result<>::unknown(net::errc::timed_out, "timed out: " + diagnose());
        }
        if (loop.now() >= retry) {
            retry = net::later(loop.now(), list_exchange::retry_interval);
            if (repeat) {
                repeat();
            }
        }
        co_await identity.progress().wait_until(std::min(retry, deadline));
    }
}

net::task<result<std::uint64_t>> member_service::parts::recover(std::optional<codec::list_row> removed,
                                                                net::monotonic_time deadline) {
    if (result<> allowed = expect_part_in_list(); !allowed) {
        co_return allowed;
    }
    if (!keeper) {
        co_return result<>::rejected(errc::invalid_options,
                                     "expected a node that may vote on the list: ask another member");
    }
    // If all members have died while this node waited to be added, it has the only copy of their data.
    const bool is_heir = removed && exchange.absent_members().size() == count_members(exchange.current());
    if (!has_member(exchange.current(), exchange.self()) && !is_heir) {
        co_return result<>::rejected(errc::invalid_options, exchange.current().number == 0
                                                                ? diagnose()
                                                                : "this node is no member: ask one");
    }
    const result<std::uint64_t> made =
        co_await keeper->recover(std::move(removed), (deadline - loop.now()) / 2);
    co_return co_await wait(
        [&] { return exchange.current().number >= made.value ? std::optional(made) : std::nullopt; },
        deadline);
}

net::task<result<std::uint64_t>> member_service::parts::remove(std::shared_ptr<const departure_plan> plan,
                                                               net::monotonic_time deadline) {
    const codec::list_row* const present = find_row(exchange.current(), plan->node);
    const bool had_row = present != nullptr;
    const std::uint64_t listing = had_row ? present->listing | 1U : 1;
    const std::uint64_t checked_members = hash_members(exchange.current());
    const result<std::uint64_t> checked = co_await exchange.host().check_departure(plan, deadline);
    if (!checked) {
        co_return checked;
    }
    const condition is_removed = [&]() -> std::optional<result<std::uint64_t>> {
        // A recovered list may lack the row. A higher listing shows that the node was removed, and has joined again since.
        const codec::list_row* const now = find_row(exchange.current(), plan->node);
        if (now == nullptr ? had_row : now->ban >= checked.value && now->listing >= listing) {
            return result<std::uint64_t>(checked, exchange.current().number);
        }
        if (hash_members(exchange.current()) != checked_members) {
            return result<>::rejected(errc::conflict, "the members have changed since the check");
        }
        return std::nullopt;
    };
    const auto wanted = [&] {
        const codec::list_row* const now = find_row(exchange.current(), plan->node);
        codec::list_row row = removing_row(now != nullptr ? *now : codec::list_row{.node = plan->node});
        row.ban = checked.value;
        row.checked_members = checked_members;
        return row;
    };
    const auto request = [&] {
        exchange.request(wanted(), plan->mode);
    };
    if (plan->mode == removal_mode::forced) {
        // The voters get their chance first.
        const net::monotonic_time soon = net::later(loop.now(), (deadline - loop.now()) / 4);
        result<std::uint64_t> made = co_await wait(is_removed, soon, request);
        if (made.outcome != outcome::unknown) {
            co_return made;
        }
        made = co_await recover(wanted(), deadline);
        if (made.error == errc::invalid_options) {
            co_return result<>::unknown(made.error, made.reason);
        }
    }
    co_return co_await wait(is_removed, deadline, request);
}

// --- The interface.

member_service::member_service(net::loop& owner, const node_options& options,
                               detail::cluster_identity& identity, raft::raft_service& groups)
    : parts_(std::make_unique<parts>(owner, options, identity, groups)) {}

member_service::~member_service() = default;

net::task<> member_service::run() {
    if (parts_->keeper) {
        co_await parts_->keeper->run();
    }
}

net::task<result<std::uint64_t>> member_service::bootstrap(net::nanoseconds timeout) {
    parts& with = *parts_;
    with.identity.allow_lone_founding();
    const auto is_founded = [&with]() -> std::optional<result<std::uint64_t>> {
        const std::uint64_t number = with.exchange.current().number;
        return number != 0 ? std::optional(result<std::uint64_t>::ok(number)) : std::nullopt;
    };
    co_return co_await with.wait(is_founded,
                                 net::later(net::later(with.loop.now(), with.bootstrap_delay), timeout));
}

net::task<result<std::uint64_t>> member_service::recover(net::nanoseconds timeout) {
    return parts_->recover(std::nullopt, net::later(parts_->loop.now(), timeout));
}

net::task<result<std::uint64_t>> member_service::until_joined(net::nanoseconds timeout) {
    const auto has_joined = [&with = *parts_]() -> std::optional<result<std::uint64_t>> {
        const codec::raft_member_list& list = with.exchange.current();
        const node_id self = with.exchange.self();
        if (result<> allowed = with.expect_part_in_list(); !allowed) {
            return allowed;
        }
        if (with.exchange.is_leaving()) {
            return result<>::rejected(
                errc::stopping,
                "this node was told to leave: restart it with an empty directory to join again");
        }
        if (!has_room_for(list, self)) {
            return result<>::rejected(
                errc::limit_exceeded,
                fmt::format(
                    "the list is full: it holds at most {} members, and {} nodes with the former members",
                    list_members_max, list_rows_max));
        }
        if (has_member(list, self) && find_row(list, self)->address == with.exchange.address()) {
            return result<std::uint64_t>::ok(list.number);
        }
        return std::nullopt;
    };
    return parts_->wait(has_joined, net::later(parts_->loop.now(), timeout));
}

net::task<result<std::uint64_t>> member_service::leave(net::nanoseconds timeout) {
    list_exchange& lists = parts_->exchange;
    const net::monotonic_time deadline = net::later(parts_->loop.now(), timeout);
    if (result<> allowed = parts_->expect_part_in_list(); !allowed && !lists.has_handed_over()) {
        co_return allowed;
    }
    if (!lists.is_leaving() && lists.current().number != 0 && lists.find_need().empty()) {
        // The node would refuse writes from now on, but could never save the list that ends its membership.
        if (detail::list_file& file = parts_->identity.file(); file.is_kept()) {
            const std::string failure = co_await failure_of(file.expect_same_directory());
            if (!failure.empty()) {
                co_return result<>::rejected(errc::not_durable,
                                             "restart this node first, or stop it and remove it: " + failure);
            }
        }
        const auto plan = std::make_shared<const departure_plan>(departure_plan{lists.self()});
        const result<std::uint64_t> checked = co_await lists.host().check_departure(plan, deadline);
        if (!checked) {
            co_return checked;
        }
        if (parts_->options.before_leaving) {
            std::string obstacle = co_await parts_->options.before_leaving(deadline - parts_->loop.now());
            if (!obstacle.empty()) {
                co_return result<>::rejected(errc::unavailable, std::move(obstacle));
            }
        }
        std::string needed_vote = co_await parts_->groups.give_up_votes(deadline - parts_->loop.now());
        if (!needed_vote.empty()) {
            co_return result<>::rejected(net::errc::timed_out, std::move(needed_vote));
        }
        lists.leave();
        parts_->leaving = plan;
    }
    const parts::condition has_left = [&]() -> std::optional<result<std::uint64_t>> {
        if (lists.has_left()) {
            return result<std::uint64_t>::ok(
                has_member(lists.latest(), lists.self()) ? 0 : lists.latest().number);
        }
        if (result<> allowed = lists.host().expect_no_ban(); !allowed) {
            // A closing needs all members. So if one has overtaken the new list, this node is no longer a member.
            return allowed.error == errc::stale && lists.has_handed_over() ? result<std::uint64_t>::ok(0)
                                                                           : allowed;
        }
        if (!lists.is_leaving()) {
            const std::string_view need = lists.find_need();
            return result<>::rejected(errc::invalid_request,
                                      lists.current().number == 0 ? parts_->diagnose()
                                      : need.empty() ? "the members have changed meanwhile: try again"
                                                     : fmt::format("{}: add one with a disk first", need));
        }
        return std::nullopt;
    };
    co_return co_await parts_->wait(has_left, deadline);
}

net::task<result<std::uint64_t>> member_service::remove(node_id node, departure kind,
                                                        net::nanoseconds timeout, removal_mode mode) {
    const list_exchange& lists = parts_->exchange;
    if (node == lists.self() || lists.list_at(node)) {
        co_return result<>::rejected(errc::invalid_request,
                                     fmt::format("node {} is running: let it leave, or stop it", node));
    }
    if (result<> allowed = parts_->expect_part_in_list(); !allowed) {
        co_return allowed;
    }
    const departure_plan plan{node, kind, mode};
    const net::monotonic_time deadline = net::later(parts_->loop.now(), timeout);
    const auto is_for_list = [&] {
        const member_list& known = lists.others().members();
        if (has_member(lists.current(), node)) {
            return true;
        }
        if (!known.is_known(node)) {
            // A repeated removal can raise the ban, and accept a loss.
            return find_row(lists.current(), node) != nullptr;
        }
        // Otherwise, members that keep only the list on disk would forget the ban.
        return lists.current().number != 0 && known.rows().contains(node) && !codec::is_guest(node) &&
               mode != removal_mode::forced;
    };
    while (is_for_list()) {
        result<std::uint64_t> made =
            co_await parts_->remove(std::make_shared<const departure_plan>(plan), deadline);
        if (made.error != errc::conflict) {
            co_return made;
        }
    }
    const result<> forgotten = co_await lists.host().forget(plan, deadline - parts_->loop.now());
    co_return result<std::uint64_t>(forgotten, forgotten ? lists.current().number : 0);
}

members_status member_service::status() const {
    const list_exchange& lists = parts_->exchange;
    members_status now;
    now.number = lists.current().number;
    now.cluster_id = lists.current().cluster_id;
    now.is_member = has_member(lists.current(), lists.self());
    now.is_leaving = lists.is_leaving();
    for (const codec::list_row& each : lists.current().rows) {
        if (each.is_member()) {
            now.members.push_back(
                {node_id(each.node), each.address, each.can_vote, lists.list_at(node_id(each.node))});
        }
    }
    const raft::group_status group = parts_->keeper ? parts_->keeper->status() : raft::group_status();
    if (group.members.is_voter(group.self)) {
        now.leader = group.leader.node;
        for (const raft::member& each : group.members.voters) {
            now.voters.push_back(each.id.node);
        }
    }
    return now;
}

} // namespace phoenix::replication
