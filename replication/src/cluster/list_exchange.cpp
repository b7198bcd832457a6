#include "cluster/list_exchange.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/error.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/holder_record.hpp"
#include "cluster/list_rules.hpp"
#include "transport/admission.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <exception>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::string describe_omission(const codec::raft_member_list& list, node_id self, node_id peer) {
    return fmt::format("member list {} of node {} does not contain node {}", list.number, self,
                       has_member(list, self) ? peer : self);
}

[[nodiscard]] std::string describe_refusal(const codec::raft_member_list& list, node_id self, node_id peer) {
    return fmt::format(
        "{}. Node {} does not take part in Raft-managed member lists: restart it with a member_service",
        describe_omission(list, self, peer), peer);
}

} // namespace

list_exchange::list_exchange(bool can_vote, std::uint64_t initial_members, std::function<void()> changed)
    : can_vote_(can_vote), initial_members_(initial_members), changed_(std::move(changed)) {}

std::span<const codec::frame_kind> list_exchange::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::raft_member_list, codec::frame_kind::list_status,
                                    codec::frame_kind::list_request};
    return all;
}

void list_exchange::attach(const node_context& node) {
    self_ = node.self.node;
    process_ = &node.self;
    others_ = &node.internals.members;
    node_ = &node.internals.host;
    node.internals.host.set_source(*this);
}

// --- Lists.

void list_exchange::offer(const codec::raft_member_list& list) {
    // The numbers of lists that were bootstrapped separately say nothing about each other. Taking the higher one would
    // replace all members by those of another cluster.
    if (list.number > latest_.number && (latest_.number == 0 || list.cluster_id == latest_.cluster_id)) {
        latest_ = list;
        changed_();
    }
    check();
}

void list_exchange::use(codec::raft_member_list list) {
    next_ = std::move(list);
    request_tick();
}

void list_exchange::adopt(codec::raft_member_list list, protocol_output& out) {
    if (is_in_second_round_ && node_->keeps_data() && other_members_with_data(list, self_) != other_disks()) {
        to_hand_over_.reset(); // a node that has left may have handed its data to this one
    }
    // Most lists of a cluster with keyspaces differ only in their holders.
    const auto listing_of = [](const codec::list_row& row) {
        return std::pair(row.node, row.listing);
    };
    const bool has_same_members = std::ranges::equal(list.rows, current_.rows, {}, listing_of, listing_of);
    current_ = std::move(list);
    is_unsettled_ = true;
    retry_due_ = {};
    // Links close first, so that nothing arrives from a former member while the node uses the new list.
    std::vector<std::pair<link_id, node_id>> closing;
    for (const auto& [id, link] : links_) {
        // A peer may have named its list while this node had none. The next handshake refuses it with the reason.
        const bool has_other_list = link.theirs && link.theirs->number != 0 && current_.number != 0 &&
                                    link.theirs->cluster_id != current_.cluster_id;
        if (has_other_list || (link.is_admitted && !may_link(link.node))) {
            closing.emplace_back(id, link.node);
        }
    }
    for (const auto& [id, node] : closing) {
        node_->close_link(id, describe_omission(current_, self_, node));
    }
    update_dialling();
    node_->adopt(current_);
    if (current_.number != 0) {
        out.log(has_same_members ? net::log_level::debug : net::log_level::info, "member_list_adopted",
                fmt::format("member list {} has {} members{}", current_.number, count_members(current_),
                            has_member(current_, self_) ? "" : ", but not this node"),
                {{"list", current_.number}, {"members", count_members(current_)}});
    }
    changed_();
}

void list_exchange::update_dialling() {
    std::set<std::string> wanted;
    for (const codec::list_row& each : current_.rows) {
        if (each.node != self_ && !each.address.empty()) {
            wanted.insert(each.address);
        }
    }
    std::erase_if(dialled_, [&](const std::string& each) {
        const bool is_obsolete = !wanted.contains(each);
        if (is_obsolete) {
            node_->stop_dialling(each);
        }
        return is_obsolete;
    });
    for (const std::string& each : wanted) {
        if (node_->dial(each)) {
            dialled_.insert(each);
        }
    }
}

bool list_exchange::has_heard_of(node_id node) const {
    return others_ != nullptr && others_->members().rows().contains(node);
}

std::string list_exchange::bootstrap_obstacle() const {
    if (latest_.number != 0) {
        return fmt::format("the cluster already has member list {}", latest_.number);
    }
    // A node that cannot be reached may have a list, and this node may be a member that has lost its disk.
    if (const std::string missing = node_->missing_peers(); !missing.empty()) {
        return "expected links to all peers, found none to " + missing;
    }
    std::vector<node_id> all = others_->other_members();
    for (const auto& [id, link] : links_) {
        all.push_back(link.node);
    }
    for (const node_id node : all) {
        if (list_at(node) != std::uint64_t{0}) {
            return fmt::format(
                "node {} is not linked to this node, or does not take part in Raft-managed member lists",
                node);
        }
    }
    // All members see the same candidates, so only one of them bootstraps a list, even if all try at once.
    node_id lowest = self_;
    for (const auto& [id, link] : links_) {
        lowest = link.theirs && link.theirs->can_vote ? std::min(lowest, link.node) : lowest;
    }
    if (lowest != self_) {
        return fmt::format(
            "only node {} can bootstrap the list, since it has the lowest id among the members that can vote",
            lowest);
    }
    return {};
}

codec::raft_member_list list_exchange::draft_first() const {
    codec::raft_member_list first = first_list(*others_);
    put_row(first, own_row(first));
    return first;
}

// --- Links.

bool list_exchange::may_link(node_id node) const noexcept {
    return current_.number == 0 || (has_member(current_, node) && has_member(current_, self_));
}

std::optional<std::uint64_t> list_exchange::list_at(node_id node) const noexcept {
    for (const auto& [id, link] : links_) {
        if (link.node == node && link.is_open && link.theirs) {
            return link.theirs->number;
        }
    }
    return std::nullopt;
}

void list_exchange::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    const bool takes_part = (peer.features & codec::feature::raft_member_list) != 0;
    if (!takes_part && !may_link(peer.replica.node)) {
        throw handshake_refused(close_reason::not_member,
                                describe_refusal(current_, self_, peer.replica.node));
    }
    links_[link] = {.node = peer.replica.node,
                    .takes_part = takes_part,
                    .is_admitted = !takes_part,
                    .is_open = !takes_part};
    is_unsettled_ = true;
}

void list_exchange::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
}

void list_exchange::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    const codec::limits bounds;
    if (frame.kind() == codec::frame_kind::list_status) {
        receive_status(link, codec::decode<codec::list_status>(frame, bounds));
    } else if (frame.kind() == codec::frame_kind::list_request) {
        receive_request(link, codec::decode<codec::list_request>(frame, bounds));
    } else {
        const auto list = codec::decode<codec::raft_member_list>(frame, bounds);
        check_list(list);
        check_number(link, list.cluster_id, list.number);
        offer(list);
    }
    check();
}

void list_exchange::check_number(link_id link, std::uint64_t cluster_id, std::uint64_t number) const {
    expect_same_origin({latest_.cluster_id}, {cluster_id}, links_.at(link).node);
    if ((cluster_id == 0) != (number == 0) || number > latest_.number + list_lead_max) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected node {} to name no member list, or one with a cluster id and a "
                                "number from 1 to {}, found {} and {}",
                                links_.at(link).node, latest_.number + list_lead_max, cluster_id, number));
    }
}

void list_exchange::receive_status(link_id link, const codec::list_status& message) {
    link_state& from = links_.at(link);
    check_number(link, message.cluster_id, message.number);
    from.theirs = message;
    is_unsettled_ = true;
    // Frames of other protocols may follow directly, so the link cannot wait for the next tick.
    open_if_admitted(link, from);
}

void list_exchange::open_if_admitted(link_id id, link_state& link) {
    if (!link.is_open && link.is_admitted && link.theirs && link.theirs->admits) {
        node_->open_link(id);
        link.is_open = true;
        changed_();
    }
}

void list_exchange::tick(net::monotonic_time now, protocol_output& out) {
    if (next_) {
        adopt(std::move(*next_), out);
        next_.reset();
    }
    if (std::exchange(is_unsettled_, false)) {
        if (std::exchange(address_seen_, address()) != address()) {
            retry_due_ = {};
        }
        for (auto& [id, link] : links_) {
            try {
                serve(id, link, out);
            } catch (const std::exception& e) {
                out.fail(id, e.what(), true);
            }
        }
        check();
    }
    if (is_leaving_ && !find_need().empty()) {
        cancel_leaving(out);
    }
    if (is_leaving_ && !has_handed_over_) {
        advance_leaving();
    } else if (is_handing_over() && try_hand_over()) {
        // The members with data on disk have changed, or a member has restarted, so the last round is repeated.
        try_confirm_disks();
    }
    const std::uint64_t claim = node_->holders().claim();
    if (std::exchange(claim_seen_, claim) != claim || retry_due_ <= now) {
        const std::optional<codec::list_row> wanted = own_request();
        retry_due_ = wanted ? net::later(now, retry_interval) : net::no_deadline;
        if (wanted) {
            request(*wanted);
        }
        watch_joining(wanted && !has_member(current_, self_), out);
    }
    send_requests(out);
}

void list_exchange::serve(link_id id, link_state& link, protocol_output& out) {
    if (!link.takes_part) {
        return;
    }
    if (link.theirs && link.theirs->number <= current_.number) {
        // A peer with a newer list is not admitted until this node has that list, which may have removed either of
        // them.
        if (std::max(link.theirs->number, link.list_sent) < current_.number) {
            out.send(id, codec::encode(current_));
            link.list_sent = current_.number;
        }
        link.is_admitted = link.is_admitted || may_link(link.node);
    }
    const codec::list_status status{current_.cluster_id, current_.number, link.is_admitted, can_vote_};
    if (std::exchange(link.ours, status) != status) {
        out.send(id, codec::encode(status));
    }
    open_if_admitted(id, link);
}

void list_exchange::write_metrics(telemetry::metric_writer& out) const {
    out.gauge("phoenix_member_list_number",
              "The number of the Raft-managed member list; 0 before the bootstrap.")
        .add(current_.number);
    out.gauge("phoenix_member_list_members", "Members in the Raft-managed list.")
        .add(count_members(current_));
    out.gauge("phoenix_member_list_contains_self", "1 if the Raft-managed list contains this node.")
        .add(has_member(current_, self_) ? 1 : 0);
}

void list_exchange::check() const noexcept {
    PHOENIX_ASSERT(current_.number <= latest_.number, "a node adopts only committed lists", current_.number,
                   latest_.number);
    for (const auto& [id, link] : links_) {
        PHOENIX_ASSERT(link.is_admitted ? may_link(link.node) : !link.is_open,
                       "only links between members are admitted, and only admitted links are open", link.node,
                       link.is_admitted, current_.number);
    }
}

// --- Requests.

std::string list_exchange::address() const {
    // A restarted node keeps its listed address until a link shows which interface its wildcard stands for.
    const codec::list_row* const own = find_row(current_, self_);
    return node_->address().value_or(own != nullptr ? own->address : "");
}

codec::list_row list_exchange::own_row(const codec::raft_member_list& in) const {
    return joining_row(in, {.node = self_,
                            .address = address(),
                            .can_vote = can_vote_,
                            .keeps_data = node_->keeps_data(),
                            .claim = node_->holders().claim(),
                            .holdings = node_->holders().own()});
}

std::optional<codec::list_row> list_exchange::own_request() const {
    // The row of a fenced process belongs to its successor.
    if (current_.number == 0 || node_->is_fenced()) {
        return std::nullopt;
    }
    const codec::list_row* const own = find_row(current_, self_);
    const bool is_member = own != nullptr && own->is_member();
    if (!has_handed_over_) {
        const bool is_up_to_date = is_member && own->address == address() && own->can_vote == can_vote_ &&
                                   own->keeps_data == node_->keeps_data() && node_->holders().is_up_to_date();
        return is_up_to_date ? std::nullopt : std::optional(own_row(current_));
    }
    if (has_left() || is_handing_over()) {
        return std::nullopt;
    }
    PHOENIX_ASSERT(is_leaving_ && own != nullptr, "a node asks for its removal only while it refuses writes",
                   is_leaving_, current_.number);
    codec::list_row removed = removing_row(*own);
    removed.left_in = process_->incarnation;
    removed.keeps_data = node_->keeps_data();
    removed.disks = confirmed_disks_;
    return removed;
}

void list_exchange::watch_joining(bool has_asked, protocol_output& out) {
    constexpr std::int64_t patience = std::chrono::seconds(10) / retry_interval;
    requests_to_join_ = has_asked ? requests_to_join_ + 1 : 0;
    if (requests_to_join_ != patience) {
        return;
    }
    std::string missing;
    for (const codec::list_row& each : current_.rows) {
        const auto leads_there = [&](const auto& link) {
            return link.second.node == each.node;
        };
        if (each.is_member() && each.can_vote && std::ranges::none_of(links_, leads_there)) {
            missing +=
                (missing.empty() ? "; it has no connection to node " : ", ") + std::to_string(each.node);
        }
    }
    out.log(
        net::log_level::warning, "joining_delayed",
        "this node is still not on the member list. It needs a direct connection to the list's leader, and a "
        "majority of the voters" +
            missing);
}

void list_exchange::request(const codec::list_row& wanted) {
    outgoing_.insert_or_assign(node_id(wanted.node), wanted);
    collect(wanted);
    request_tick();
}

void list_exchange::receive_request(link_id link, const codec::list_request& message) {
    const codec::list_row& wanted = message.row;
    check_row(wanted);
    if (const node_id sender = links_.at(link).node;
        wanted.is_member() && (wanted.left_in != 0 || wanted.node != sender)) {
        throw_error(
            errc::protocol_violation,
            fmt::format("expected node {} to request a removal or its own membership, found {}{}", sender,
                        wanted.left_in != 0 ? "a member that has left, node " : "the membership of node ",
                        wanted.node));
    }
    if (current_.number != 0 && message.cluster_id == current_.cluster_id) {
        collect(wanted);
    }
}

void list_exchange::collect(const codec::list_row& wanted) {
    // Requests are repeated, so one that does not fit can be dropped.
    if (can_vote_ && collected_.size() < list_members_max && is_applicable(latest_, wanted)) {
        collected_.insert_or_assign(node_id(wanted.node), wanted);
        changed_();
    }
}

list_exchange::requests list_exchange::take_requests() noexcept {
    return std::exchange(collected_, {});
}

void list_exchange::send_requests(protocol_output& out) {
    for (const auto& [node, row] : std::exchange(outgoing_, {})) {
        const codec::frame frame = codec::encode(codec::list_request{current_.cluster_id, row});
        for (const auto& [id, link] : links_) {
            // Until the link is open, a leaving node cannot know whether the peer has restarted without its data.
            if (link.theirs && (link.is_open || row.left_in == 0)) {
                out.send(id, frame);
            }
        }
    }
}

// --- Leaving.

void list_exchange::leave() {
    // Another call may have overtaken this one in member_options::before_leaving.
    if (std::exchange(is_leaving_, true)) {
        return;
    }
    to_hand_over_ = node_->refuse_writes();
    node_->set_leaving(leaving_step::handing_over);
}

void list_exchange::advance_leaving() {
    if (!node_->leaving_obstacle().empty()) {
        is_in_second_round_ = false;
        return;
    }
    // The first round may take long, and the node acknowledges further writes meanwhile. A second round hands these
    // over. Waiting until nothing is left would never end while the others keep writing.
    if (!is_in_second_round_ && try_hand_over()) {
        is_in_second_round_ = true;
        to_hand_over_.reset();
    }
    if (is_in_second_round_ && try_hand_over() && try_confirm_disks()) {
        has_handed_over_ = true;
        node_->set_leaving(leaving_step::done);
    }
}

std::string_view list_exchange::find_need() const {
    if (!has_other_voter(latest_, self_)) {
        return "no other member can vote";
    }
    // If the data stayed only in the memory of the others, their crash would lose durable writes.
    const bool is_last_disk =
        node_->keeps_data() && has_member(latest_, self_) && other_members_with_data(latest_, self_).empty();
    return is_last_disk ? "no other member keeps its objects on disk" : "";
}

bool list_exchange::try_confirm_disks() {
    PHOENIX_ASSERT(to_hand_over_ && has_member(current_, self_),
                   "a member decides on its departure only after it has stopped writing",
                   to_hand_over_.has_value(), current_.number);
    if (node_->keeps_data() &&
        !is_held_by(other_disks(), [this](node_id node) { return is_on_disk_of(node); })) {
        return false;
    }
    confirmed_disks_ = hash_other_disks(current_, self_);
    confirmed_processes_.clear();
    for (const node_id node : others_->other_members()) {
        confirmed_processes_.push_back({node, others_->incarnation_of(node)});
    }
    retry_due_ = {};
    return true;
}

bool list_exchange::is_handing_over() const {
    if (!has_handed_over_) {
        return is_leaving_;
    }
    // The removal may have to wait for the voters. If members restart empty meanwhile, only this node has the data.
    const auto has_restarted = [this](const crdt::replica_id& process) {
        return others_->incarnation_of(process.node) > process.incarnation;
    };
    return !has_left() && (std::ranges::any_of(confirmed_processes_, has_restarted) ||
                           (node_->keeps_data() && confirmed_disks_ != hash_other_disks(current_, self_)));
}

bool list_exchange::has_left() const noexcept {
    // A recovered list may lack the row.
    const codec::list_row* const own = find_row(current_, self_);
    return has_handed_over_ && (own == nullptr || !own->is_member());
}

bool list_exchange::try_hand_over() {
    if (!to_hand_over_) {
        to_hand_over_ = node_->refuse_writes();
    }
    // A newcomer must join first, since only members exchange data.
    if (!to_hand_over_ || !has_member(current_, self_)) {
        return false;
    }
    return is_held_by(others_->other_members(),
                      [this](node_id node) { return others_->has_joined(node, *to_hand_over_); });
}

bool list_exchange::is_held_by(const std::vector<node_id>& members,
                               const std::function<bool(node_id)>& holds) const {
    // A majority is needed, so that majority reads see all writes of this node. A member that has skipped objects
    // does not count.
    const auto counts = [&](node_id node) {
        return holds(node) && others_->members().has_all_for(node, self_);
    };
    // The nodes of that majority may be leaving, too. So every linked member needs the data as well.
    const auto lags = [&](node_id node) {
        return list_at(node) && !holds(node);
    };
    return 2 * static_cast<std::size_t>(std::ranges::count_if(members, counts)) > members.size() &&
           std::ranges::none_of(members, lags);
}

std::vector<node_id> list_exchange::other_disks() const {
    return node_->keeps_data() ? other_members_with_data(current_, self_) : std::vector<node_id>();
}

bool list_exchange::is_on_disk_of(node_id node) const noexcept {
    return node_->is_durable_at({node, others_->incarnation_of(node)}, *to_hand_over_);
}

std::string list_exchange::handover_obstacle() const {
    std::string text = node_->leaving_obstacle();
    if (!text.empty()) {
        return text;
    }
    text = "too few members have all data of this node";
    for (const node_id node : others_->other_members()) {
        if (!others_->members().has_all_for(node, self_)) {
            text += fmt::format("; node {} lacks a type", node);
        }
    }
    for (const node_id node : other_disks()) {
        if (is_in_second_round_ && to_hand_over_ && !is_on_disk_of(node)) {
            text += fmt::format("; node {} has not confirmed that the data is on its disk", node);
        }
    }
    return text;
}

void list_exchange::cancel_leaving(protocol_output& out) {
    is_leaving_ = is_in_second_round_ = has_handed_over_ = false;
    to_hand_over_.reset();
    // A request that is left over would remove this node as soon as another voter has joined.
    outgoing_.erase(self_);
    collected_.erase(self_);
    node_->accept_writes();
    node_->set_leaving(leaving_step::none);
    changed_();
    out.log(net::log_level::warning, "leaving_cancelled",
            fmt::format("this node stays a member, and accepts writes again: {} any more", find_need()));
}

} // namespace phoenix::replication
