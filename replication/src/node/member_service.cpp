#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/error.hpp>

#include "base/change_signal.hpp"
#include "base/failure.hpp"
#include "base/options_check.hpp"
#include "cluster/list_rules.hpp"
#include "node/list_keeper.hpp"
#include "raft/log/record_file.hpp"
#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <system_error>

namespace phoenix::replication {

namespace {

constexpr record_kind list_record_kind{1};
constexpr const char* no_member_list =
    "this node has no member list: create it with `phoenix-admin members bootstrap`";

/// Returns a list with the number 0 if the file does not exist. Throws errc::unreadable_data if it is damaged.
[[nodiscard]] net::task<codec::raft_member_list> read_list_file(std::string path) {
    try {
        raft::file_records from = co_await raft::file_records::open(std::move(path));
        const std::span<const std::byte> only = co_await from.next();
        co_return detail::read_list(raft::open_record(only, 0).payload);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
    }
    co_return codec::raft_member_list();
}

/// Throws unless the directory has this net::file::origin(). Sets `*origin` if it is still 0.
[[gnu::cold]] [[nodiscard]] net::task<> expect_same_directory(std::string directory, std::uint64_t* origin) {
    const net::file opened = co_await net::file::open(directory);
    const std::uint64_t found = opened.origin();
    if (*origin == 0) {
        *origin = found;
    } else if (found != 0 && found != *origin) {
        throw_error(errc::not_durable, directory + " was replaced or unmounted: restart this node");
    }
}

[[nodiscard]] net::task<> write_list_file(std::string path, codec::frame list) {
    const std::vector<std::byte> only = raft::make_record(list_record_kind, 0, list.payload());
    raft::record_writer file = co_await raft::record_writer::create(path + ".next");
    co_await file.add(only);
    co_await file.commit(path);
}

} // namespace

class member_service::parts {
public:
    /// Returns an outcome once there is one.
    using condition = std::function<std::optional<result<std::uint64_t>>()>;

    parts(net::loop& owner, const member_options& settings, raft::raft_service& voting)
        : loop(owner), options(settings), groups(voting),
          exchange(can_vote(), initial_members(), [this] { changed(); }) {
        if (can_vote()) {
            keeper = std::make_unique<detail::list_keeper>(owner, voting, exchange);
        }
    }

    [[nodiscard]] static net::task<> serve(net::scope& children, parts* self);

    /// Waits until `is_done` returns an outcome. Meanwhile, repeats the request that `wanted` returns, if it is set.
    [[nodiscard]] net::task<result<std::uint64_t>> wait(condition is_done, net::nanoseconds timeout,
                                                        std::function<codec::list_row()> wanted = nullptr);

    /// Runs list_keeper::bootstrap() or recover(), and waits until this node has adopted the list.
    [[nodiscard]] net::task<result<std::uint64_t>> establish(bool recovers, net::nanoseconds timeout);

    [[nodiscard]] bool can_vote() const noexcept {
        return options.may_vote && !groups.options().directory.empty();
    }

    [[nodiscard]] std::uint64_t initial_members() const noexcept { return groups.options().bootstrap_expect; }

    net::loop& loop;
    const member_options options;
    raft::raft_service& groups;
    list_exchange exchange;
    /// Null unless this node can vote.
    std::unique_ptr<detail::list_keeper> keeper;
    /// Set while this node is leaving.
    std::shared_ptr<const departure_plan> leaving;

    /// Returns the reason if the directory is no longer the one of the first call; otherwise, an empty string.
    [[nodiscard]] net::task<std::string> check_directory() {
        return failure_of(expect_same_directory(options.directory, &directory_origin_));
    }

private:
    void changed();
    [[nodiscard]] net::task<std::uint64_t> restore();
    [[nodiscard]] net::task<> save_lists(std::uint64_t saved);
    [[nodiscard]] net::task<> keep_list();

    /// True if this node's directory was separated from its cluster, and the node is still alone and has no list.
    [[nodiscard]] bool is_separated_without_list() const {
        return groups.is_separated() && exchange.latest().number == 0 &&
               count_members(exchange.draft_first()) == 1;
    }

    [[nodiscard]] net::task<> create_list() const {
        constexpr net::nanoseconds timeout = std::chrono::seconds(5);
        [[maybe_unused]] const result<std::uint64_t> made = co_await keeper->bootstrap(timeout);
    }

    [[nodiscard]] std::string diagnose() const;
    /// Waits until `bootstrap_due_`. Returns the reason if this node must not found a list; otherwise, an empty string.
    [[nodiscard]] net::task<std::string> delay_bootstrap();

    [[nodiscard]] std::string path() const { return options.directory + "/members"; }

    /// The end of node_options::bootstrap_delay. Unknown until run() begins.
    net::monotonic_time bootstrap_due_ = net::no_deadline;
    std::uint64_t directory_origin_ = 0;
    net::event saving_due_;
    net::event keeping_due_;
    change_signal progress_;
};

void member_service::parts::changed() {
    // Without a disk, run() is not involved. A stopping node can then still join, and hand over its only copy.
    // Lists that differ only in their holders need no disk. Otherwise, a hung one would keep this node out of all barriers.
    if (exchange.latest().number > exchange.current().number &&
        (options.directory.empty() || hash_members(exchange.latest()) == hash_members(exchange.current()))) {
        exchange.use(exchange.latest());
    }
    if (!exchange.is_leaving()) {
        leaving.reset();
    }
    saving_due_.set();
    keeping_due_.set();
    progress_.notify();
}

// --- Running.

// NOLINTNEXTLINE(cppcoreguidelines-avoid-reference-coroutine-parameters): with_scope() keeps the scope alive
net::task<> member_service::parts::serve(net::scope& children, parts* self) {
    constexpr options_check expect("node_options");
    expect(self->can_vote() || !self->exchange.is_initial_member(), "directory",
           "set on the nodes that found the member list");
    self->bootstrap_due_ = net::later(self->loop.now(), self->groups.options().bootstrap_delay);
    self->progress_.notify();
    if (self->options.directory.empty()) {
        self->exchange.use(self->exchange.latest());
    } else {
        const std::uint64_t saved = co_await self->restore();
        children.spawn(self->save_lists(saved));
    }
    if (self->keeper) {
        children.spawn(self->keep_list());
    }
    net::event cancelled;
    co_await cancelled.wait();
}

net::task<std::uint64_t> member_service::parts::restore() {
    codec::raft_member_list saved;
    try {
        saved = co_await read_list_file(path());
    } catch (const std::system_error& e) {
        if (e.code() != errc::unreadable_data) {
            throw;
        }
        loop.log(net::log_level::error, detail::node_component, "member_list_damaged",
                 path() + " is damaged, so this node gets the member list from its peers",
                 {{"node", exchange.self()}, {"reason", e.what()}});
    }
    exchange.offer(saved);
    // The Raft group may have supplied a list first. If that list has another bootstrapping, it replaces the saved one.
    if (saved.cluster_id != exchange.latest().cluster_id) {
        saved = {};
    }
    exchange.use(saved);
    co_return saved.number;
}

net::task<> member_service::parts::save_lists(std::uint64_t saved) {
    // A node uses other members only once they are on disk. After a restart, it must not return to a list without a
    // newcomer that it has fed.
    // A failure is repeated, and logged, with the first list.
    std::string failure = co_await check_directory();
    for (;;) {
        co_await saving_due_.wait();
        saving_due_.reset();
        if (exchange.latest().number <= saved) {
            continue;
        }
        const codec::raft_member_list list = exchange.latest();
        // If the path now leads to another directory, nothing must be created there.
        failure = co_await check_directory();
        if (failure.empty()) {
            failure = co_await failure_of(write_list_file(path(), codec::encode(list)));
        }
        if (failure.empty()) {
            saved = list.number;
            if (saved > exchange.current().number) {
                exchange.use(list);
            }
            continue;
        }
        loop.log(net::log_level::error, detail::node_component, "member_list_unsaved",
                 "this node cannot follow a change of the members until it has saved the list: " + failure,
                 {{"node", exchange.self()}, {"reason", failure}});
        co_await net::sleep_for(list_exchange::retry_interval);
        saving_due_.set();
    }
}

net::task<> member_service::parts::keep_list() {
    // The timer lets a new leader find its work, and lets any leader repeat a change that has failed.
    net::event_timer timer(loop, keeping_due_);
    for (;;) {
        keeping_due_.reset();
        if (is_separated_without_list()) {
            // After a failure, the next round tries again.
            [[maybe_unused]] const std::string failure = co_await failure_of(create_list());
        }
        co_await keeper->serve();
        timer.set(net::later(loop.now(), list_exchange::retry_interval));
        co_await keeping_due_.wait();
    }
}

// --- Waiting for changes.

std::string member_service::parts::diagnose() const {
    const codec::raft_member_list& list = exchange.current();
    if (exchange.latest().number > list.number) {
        return "this node has not saved the latest list yet";
    }
    if (list.number == 0 && initial_members() != 0) {
        return fmt::format(
            "no linked peer has a member list: check that the nodes 1 to {} run, and see their logs",
            initial_members());
    }
    if (list.number == 0) {
        return "no linked peer has a member list: found one, or check the peers of this node";
    }
    std::string missing;
    for (const codec::list_row& each : list.rows) {
        if (each.is_member() && each.node != exchange.self() && !exchange.list_at(node_id(each.node))) {
            missing += (missing.empty() ? "; no link to node " : ", ") + std::to_string(each.node);
        }
    }
    if (exchange.is_handing_over()) {
        return exchange.handover_obstacle() + missing;
    }
    if (missing.empty() || !has_member(list, exchange.self())) {
        missing = "; check their disks, and the links between them";
    }
    return "the voters have not agreed on the change" + missing;
}

net::task<result<std::uint64_t>> member_service::parts::wait(condition is_done, net::nanoseconds timeout,
                                                             std::function<codec::list_row()> wanted) {
    const net::monotonic_time deadline = net::later(loop.now(), timeout);
    for (net::monotonic_time retry = loop.now();;) {
        if (std::optional<result<std::uint64_t>> found = is_done()) {
            co_return std::move(*found);
        }
        if (loop.now() >= deadline) {
            co_return result<>::unknown(net::errc::timed_out, "timed out: " + diagnose());
        }
        if (loop.now() >= retry) {
            retry = net::later(loop.now(), list_exchange::retry_interval);
            if (wanted) {
                exchange.request(wanted());
            }
        }
        co_await progress_.wait_until(std::min(retry, deadline));
    }
}

net::task<std::string> member_service::parts::delay_bootstrap() {
    // Other obstacles are checked only once, since a link that is still opening would count as one.
    std::string obstacle = loop.now() < bootstrap_due_ ? exchange.bootstrap_obstacle() : std::string();
    while (obstacle.empty() && loop.now() < bootstrap_due_ && exchange.latest().number == 0) {
        co_await progress_.wait_until(bootstrap_due_);
    }
    co_return obstacle;
}

net::task<result<std::uint64_t>> member_service::parts::establish(bool recovers, net::nanoseconds timeout) {
    if (!keeper) {
        co_return result<>::rejected(errc::invalid_options,
                                     "expected a node that can vote, found one without a disk");
    }
    if (recovers && exchange.latest().number == 0) {
        co_return result<>::rejected(errc::invalid_request, no_member_list);
    }
    if (!recovers) {
        std::string obstacle = co_await delay_bootstrap();
        if (!obstacle.empty()) {
            co_return result<>::rejected(errc::unavailable, std::move(obstacle));
        }
    }
    const net::monotonic_time deadline = net::later(loop.now(), timeout);
    net::task<result<std::uint64_t>> work = recovers ? keeper->recover(timeout) : keeper->bootstrap(timeout);
    result<std::uint64_t> made;
    try {
        made = co_await std::move(work);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        made = result<>::rejected(e.code(), e.what());
    }
    const condition is_adopted = [&] {
        return exchange.current().number >= made.value ? std::optional(made) : std::nullopt;
    };
    co_return co_await wait(is_adopted, deadline - loop.now());
}

// --- The interface.

member_service::member_service(net::loop& owner, const member_options& options, raft::raft_service& groups)
    : parts_(std::make_unique<parts>(owner, options, groups)) {}

member_service::~member_service() = default;

std::vector<protocol*> member_service::protocols() {
    return {&parts_->exchange};
}

net::task<> member_service::run() {
    return net::with_scope(&parts::serve, parts_.get());
}

net::task<result<std::uint64_t>> member_service::bootstrap(net::nanoseconds timeout) {
    return parts_->initial_members() != 0 ? until_joined(timeout) : parts_->establish(false, timeout);
}

net::task<result<std::uint64_t>> member_service::recover(net::nanoseconds timeout) {
    return parts_->establish(true, timeout);
}

net::task<result<std::uint64_t>> member_service::until_joined(net::nanoseconds timeout) {
    const auto has_joined = [&with = *parts_]() -> std::optional<result<std::uint64_t>> {
        const codec::raft_member_list& list = with.exchange.current();
        const node_id self = with.exchange.self();
        if (result<> allowed = with.exchange.host().expect_no_ban(); !allowed) {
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
    return parts_->wait(has_joined, timeout);
}

net::task<result<std::uint64_t>> member_service::leave(net::nanoseconds timeout) {
    list_exchange& lists = parts_->exchange;
    const net::monotonic_time deadline = net::later(parts_->loop.now(), timeout);
    if (result<> allowed = lists.host().expect_no_ban(); !allowed) {
        co_return allowed;
    }
    if (!lists.is_leaving() && lists.current().number != 0 && lists.find_need().empty()) {
        // The node would refuse writes from now on, but could never save the list that ends its membership.
        if (!parts_->options.directory.empty()) {
            const std::string failure = co_await parts_->check_directory();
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
            return result<std::uint64_t>::ok(lists.current().number);
        }
        if (result<> allowed = lists.host().expect_no_ban(); !allowed) {
            // A closing needs all members. So if one has overtaken the new list, this node is no longer a member.
            return allowed.error == errc::stale && lists.has_handed_over() ? result<std::uint64_t>::ok(0)
                                                                           : allowed;
        }
        if (!lists.is_leaving()) {
            const std::string_view need = lists.find_need();
            return result<>::rejected(errc::invalid_request,
                                      lists.current().number == 0 ? no_member_list
                                      : need.empty() ? "the members have changed meanwhile: try again"
                                                     : fmt::format("{}: add one with a disk first", need));
        }
        return std::nullopt;
    };
    co_return co_await parts_->wait(has_left, deadline - parts_->loop.now());
}

net::task<result<std::uint64_t>> member_service::remove(node_id node, departure kind,
                                                        net::nanoseconds timeout, removal_mode mode) {
    const list_exchange& lists = parts_->exchange;
    if (node == lists.self() || lists.list_at(node)) {
        co_return result<>::rejected(errc::invalid_request,
                                     fmt::format("node {} is running: let it leave, or stop it", node));
    }
    // A node that has missed the first list has no row, but closings wait for it (closings::find_guest).
    const bool had_row = find_row(lists.current(), node) != nullptr;
    const auto removal = [&] {
        const codec::list_row* const present = find_row(lists.current(), node);
        return removing_row(present != nullptr ? *present : codec::list_row{.node = node});
    };
    if (!had_row && (lists.current().number == 0 || !lists.has_heard_of(node))) {
        co_return result<>::rejected(
            errc::invalid_request,
            lists.current().number == 0
                ? no_member_list
                : fmt::format("expected the id of a member, but node {} has never been one", node));
    }
    const std::uint64_t listing = removal().listing;
    const net::monotonic_time deadline = net::later(parts_->loop.now(), timeout);
    const auto plan = std::make_shared<const departure_plan>(departure_plan{node, kind, mode});
    for (;;) {
        const std::uint64_t checked_members = hash_members(lists.current());
        const result<std::uint64_t> checked = co_await lists.host().check_departure(plan, deadline);
        if (!checked) {
            co_return checked;
        }
        const std::uint64_t ban = checked.value;
        const parts::condition is_removed = [&]() -> std::optional<result<std::uint64_t>> {
            // A recovered list may lack the row. A higher listing shows that the node was removed, and has joined
            // again since.
            const codec::list_row* const now = find_row(lists.current(), node);
            if (now == nullptr ? had_row : now->ban >= ban && now->listing >= listing) {
                return result<std::uint64_t>(checked, lists.current().number);
            }
            if (hash_members(lists.current()) != checked_members) {
                return result<>::rejected(errc::conflict, "the members have changed since the check");
            }
            return std::nullopt;
        };
        const std::function<codec::list_row()> wanted = [&] {
            codec::list_row row = removal();
            row.ban = ban;
            row.checked_members = checked_members;
            return row;
        };
        result<std::uint64_t> made = co_await parts_->wait(is_removed, deadline - parts_->loop.now(), wanted);
        if (made.error != errc::conflict) {
            co_return made;
        }
    }
}

members_status member_service::status() const {
    const list_exchange& lists = parts_->exchange;
    members_status now;
    now.number = lists.current().number;
    now.is_member = has_member(lists.current(), lists.self());
    now.is_leaving = lists.is_leaving();
    for (const codec::list_row& each : lists.current().rows) {
        if (each.is_member()) {
            now.members.push_back(
                {node_id(each.node), each.address, each.can_vote,
                 each.node == lists.self() ? now.number : lists.list_at(node_id(each.node))});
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
