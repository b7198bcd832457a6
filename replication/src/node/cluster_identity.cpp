#include "node/cluster_identity.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/error.hpp>

#include "base/failure.hpp"
#include "cluster/list_rules.hpp"
#include "node/peer_directory.hpp"
#include "storage/shortage.hpp"
#include "transport/admission.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <system_error>
#include <utility>

namespace phoenix::replication::detail {

namespace {

[[nodiscard]] std::string list_directory_of(const node_options& options) {
    if (options.raft_members && !options.raft_members->directory.empty()) {
        return options.raft_members->directory;
    }
    return options.directory.empty() ? options.raft.directory : options.directory;
}

} // namespace

cluster_identity::cluster_identity(net::loop& owner, member_list& nodes, const peer_directory& peers,
                                   const node_options& options)
    : loop_(owner), peers_(peers), members_(options.members), bootstrap_expect_(options.bootstrap_expect),
      delay_(options.bootstrap_delay),
      lone_delay_(std::min(delay_, options.tuning.loading.links_max_beside_open)),
      listens_(!options.listen.empty()), may_be_alone_(!options.restore_from.empty()),
      file_(list_directory_of(options)),
      lists_(nodes,
             {.has_disk = !options.directory.empty() || !options.raft.directory.empty(),
              .abstains = options.is_guest || (options.raft_members && !options.raft_members->may_vote)},
             [this] { changed(); }) {
    std::ranges::sort(members_);
    members_.erase(std::ranges::unique(members_).begin(), members_.end());
}

void cluster_identity::changed() {
    // Lists that differ only in their holders need no disk. Otherwise, a hung one would keep this node out of all barriers.
    if (lists_.latest().number > lists_.current().number &&
        (!file_.is_kept() || hash_members(lists_.latest()) == hash_members(lists_.current()))) {
        lists_.use(lists_.latest());
    }
    founding_due_.set();
    saving_due_.set();
    progress_.notify();
    on_change_();
}

// --- The disk.

net::task<> cluster_identity::restore(bool has_past) {
    if (!file_.is_kept()) {
        is_former_ = has_belonged_ = has_past;
        co_return;
    }
    std::optional<codec::raft_member_list> saved;
    try {
        saved = co_await file_.read();
    } catch (const std::system_error& e) {
        if (e.code() != errc::unreadable_data) {
            throw;
        }
        loop_.log(net::log_level::error, node_component, "member_list_damaged",
                  file_.path() + " is damaged, so this node gets the member list from its peers",
                  {{"node", lists_.self()}, {"reason", e.what()}});
    }
    if (!saved && !has_past && lists_.host().keeps_data()) {
        co_await patient::retry([this] { return file_.write({}); });
    }
    is_former_ = !saved && has_past;
    restored_ = saved.value_or(codec::raft_member_list());
    has_belonged_ = is_former_ || restored_.number != 0;
    lists_.offer(restored_);
}

net::task<> cluster_identity::run() {
    lists_.use(restored_);
    co_await net::when_all(found(), save_lists());
}

net::task<> cluster_identity::save_lists() {
    if (!file_.is_kept()) {
        co_return;
    }
    // This records the directory. A failure is repeated, and logged, with the first list.
    std::string failure = co_await failure_of(file_.expect_same_directory());
    // A node uses other members only once they are on disk. After a restart, it must not return to an earlier generation.
    for (std::uint64_t saved = restored_.number;;) {
        saving_due_.reset();
        const codec::raft_member_list list = lists_.latest();
        if (list.number <= saved) {
            co_await saving_due_.wait();
            continue;
        }
        failure = co_await failure_of(file_.write(list));
        if (!failure.empty()) {
            loop_.log(net::log_level::error, node_component, "member_list_unsaved",
                      "this node cannot follow a change of the members until it has saved the list: " +
                          failure,
                      {{"node", lists_.self()}, {"reason", failure}});
            co_await net::sleep_for(list_exchange::retry_interval);
        } else if (saved = list.number; saved > lists_.current().number) {
            lists_.use(list);
        }
    }
}

// --- Founding.

founding_facts cluster_identity::facts() const {
    const membership& others = lists_.others();
    founding_facts found{.self = lists_.self(),
                         .members = members_,
                         .bootstrap_expect = bootstrap_expect_,
                         .known = others.all_nodes(),
                         .is_former = is_former_,
                         .may_be_alone = may_be_alone_ || (!listens_ && !peers_.expects_peers()),
                         .silent = peers_.silent_peers()};
    for (const auto& [node, row] : others.members().rows()) {
        if (row.is_removed()) {
            found.removed.push_back(node);
        } else if (const codec::list_status* const status = lists_.status_of(node);
                   status != nullptr && node != found.self) {
            found.reports[node] = status->founders;
        }
    }
    return found;
}

net::task<> cluster_identity::found() {
    net::event_timer timer(loop_, founding_due_);
    // The report on which all founders agree, and the time at which that will have lasted long enough.
    std::uint64_t agreed = 0;
    net::monotonic_time due = net::no_deadline;
    while (lists_.latest().number == 0 && !codec::is_guest(lists_.self())) {
        founding_due_.reset();
        const founding_facts now = facts();
        const std::uint64_t report = lists_.host().is_fenced() ? 0 : founding_report(now);
        lists_.set_founders(report);
        const bool is_ready = report != 0 && may_found(now).has_value();
        if (!is_ready || std::exchange(agreed, report) != report || due == net::no_deadline) {
            // The members of an existing cluster dial these nodes meanwhile.
            const bool is_reachable = listens_ || peers_.expects_peers();
            const net::nanoseconds delay = are_founders_complete(now) ? net::nanoseconds(0)
                                           : is_reachable             ? delay_
                                                                      : lone_delay_;
            due = is_ready ? net::later(loop_.now(), delay) : net::no_deadline;
        }
        if (due <= loop_.now() && claim_.expired()) {
            const std::vector<node_id> founders = founders_of(now);
            is_founder_ = true;
            lists_.offer(first_list(founders));
            loop_.log(net::log_level::info, node_component, "cluster_founded",
                      fmt::format("founded the cluster {:x} with node {}", lists_.latest().cluster_id,
                                  fmt::join(founders, ", ")),
                      {{"node", now.self}, {"members", founders.size()}});
            break;
        }
        // No event marks the end of a handshake that fails.
        timer.set(due <= loop_.now() ? net::later(loop_.now(), list_exchange::retry_interval) : due);
        co_await founding_due_.wait();
    }
}

codec::raft_member_list cluster_identity::first_list(const std::vector<node_id>& founders) const {
    codec::raft_member_list first{.cluster_id = loop_.random() | 1U, .number = 1};
    for (const node_id node : founders | std::views::take(list_members_max)) {
        const codec::list_status& status = *lists_.status_of(node);
        const std::string& address = lists_.others().members().rows().at(node).address;
        first.rows.push_back({.node = node,
                              .revision = 1,
                              .address = is_member_address(address) ? address : "",
                              .can_vote = status.can_vote,
                              .keeps_data = status.keeps_data});
    }
    first.checksum = codec::checksum_of(first);
    return first;
}

founding_stage cluster_identity::founding() const {
    if (cluster_id() != 0) {
        return founding_stage::founded;
    }
    if (codec::is_guest(lists_.self())) {
        return founding_stage::pending;
    }
    const founding_verdict verdict = may_found(facts());
    const bool is_alone = !verdict && std::holds_alternative<unfounded::solitude>(verdict.error()) &&
                          lists_.latest().number == 0;
    return is_alone ? founding_stage::alone : founding_stage::pending;
}

std::string cluster_identity::describe_founding() const {
    if (codec::is_guest(lists_.self())) {
        return "it is a guest that has reached no member";
    }
    const founding_verdict verdict = may_found(facts());
    return verdict || lists_.latest().number != 0 ? "" : to_string(verdict.error());
}

// --- Handshakes.

std::shared_ptr<void> cluster_identity::introduce(node_id node, std::uint64_t theirs,
                                                  codec::welcome& greeting) {
    const auto& rows = lists_.others().members().rows();
    if (const auto row = rows.find(node); row != rows.end()) {
        greeting.receiver_first_incarnation = row->second.first_incarnation;
    }
    if (theirs == 0) {
        greeting.list = cluster_id() != 0 ? write_list(lists_.current()) : std::vector<std::byte>();
        return nullptr;
    }
    // Otherwise, two clusters could both complete their handshakes, and would both wait for this node.
    std::shared_ptr<std::uint64_t> claim = claim_.lock();
    expect_same_cluster(claim != nullptr && lists_.latest().number == 0 ? *claim : lists_.latest().cluster_id,
                        theirs, node);
    claim_ = claim = claim != nullptr ? claim : std::make_shared<std::uint64_t>(theirs);
    return claim;
}

net::task<> cluster_identity::join(const session_peer* peer) {
    if (peer->cluster_id == 0) {
        if (peer->has_former_cluster) {
            co_await file_.remove_mark();
        }
        co_return;
    }
    if (lists_.latest().number == 0) {
        lists_.offer(read_list(peer->list));
    }
    expect_same_cluster(lists_.latest().cluster_id, peer->cluster_id, peer->replica.node);
    while (cluster_id() == 0) {
        co_await progress_.wait_until(net::no_deadline);
    }
}

bool cluster_identity::inherit_former_cluster(const session_peer& peer) {
    if (cluster_id() != 0 || peer.is_former_cluster_checked) {
        return false;
    }
    if (is_former_) {
        throw handshake_refused(close_reason::replaced,
                                "this node has met a former cluster during the handshake");
    }
    return is_former_ = peer.has_former_cluster;
}

} // namespace phoenix::replication::detail
