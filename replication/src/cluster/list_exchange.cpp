#include "cluster/list_exchange.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/holder_record.hpp"
#include "cluster/list_rules.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <exception>
#include <utility>
#include <vector>

namespace phoenix::replication {

list_exchange::list_exchange(member_list& nodes, voter role, std::function<void()> changed)
    : nodes_(nodes), changed_(std::move(changed)), own_{.can_vote = role.has_disk && !role.abstains,
                                                        .abstains = role.abstains,
                                                        .lacks_group = role.abstains} {}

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
    own_.keeps_data = node_->keeps_data();
}

// --- Lists.

void list_exchange::offer(const codec::raft_member_list& list) {
    // The Raft directory may have the list of another cluster, whose numbers say nothing about this one.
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
    const bool has_same_members = std::exchange(own_.generation, generation_of(list)) == generation_of(list);
    own_.cluster_id = list.cluster_id;
    own_.number = list.number;
    own_.founders = 0;
    current_ = std::move(list);
    is_unsettled_ = true;
    node_->adopt(current_);
    if (current_.number != 0) {
        out.log(
            has_same_members ? net::log_level::debug : net::log_level::info, "member_list_adopted",
            fmt::format("member list {} has {} members{}", current_.number, count_members(current_),
                        has_member(current_, self_) || codec::is_guest(self_) ? "" : ", but not this node"),
            {{"list", current_.number}, {"members", count_members(current_)}});
    }
}

// --- Links.

const codec::list_status* list_exchange::status_of(node_id node) const noexcept {
    for (const auto& [id, link] : links_) {
        if (link.peer.node == node && link.theirs) {
            return &*link.theirs;
        }
    }
    return node == self_ ? &own_ : nullptr;
}

std::optional<std::uint64_t> list_exchange::list_at(node_id node) const noexcept {
    const codec::list_status* const status = status_of(node);
    return status != nullptr ? std::optional(status->number) : std::nullopt;
}

std::vector<node_id> list_exchange::absent_members() const {
    std::vector<node_id> absent;
    for (const codec::list_row& each : current_.rows) {
        if (each.is_member() && status_of(node_id(each.node)) == nullptr) {
            absent.emplace_back(each.node);
        }
    }
    return absent;
}

void list_exchange::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    links_[link] = {.peer = peer.replica};
    nodes_.set_generation_of(peer.replica, 0);
    is_unsettled_ = true;
}

void list_exchange::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    is_unsettled_ = links_.erase(link) > 0 || is_unsettled_;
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
    if (cluster_id != current_.cluster_id || (cluster_id == 0) != (number == 0) ||
        number > latest_.number + list_lead_max) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected node {} to name a member list of the cluster {:x} with a number up "
                                "to {}, found {:x} and {}",
                                links_.at(link).peer.node, current_.cluster_id,
                                latest_.number + list_lead_max, cluster_id, number));
    }
}

void list_exchange::receive_status(link_id link, const codec::list_status& message) {
    link_state& from = links_.at(link);
    check_number(link, message.cluster_id, message.number);
    from.theirs = message;
    is_unsettled_ = true;
    // An ack may follow directly, so this cannot wait for the next tick.
    nodes_.set_generation_of(from.peer, message.generation);
    node_->add_own_name(message.dialled_address);
    node_->add_own_name(message.dialled_name);
}

void list_exchange::tick(net::monotonic_time now, protocol_output& out) {
    if (next_) {
        adopt(*std::exchange(next_, std::nullopt), out);
    }
    const bool has_opened = others_->has_opened();
    if (std::exchange(is_unsettled_, false) || std::exchange(was_open_, has_opened) != has_opened) {
        was_open_ = has_opened;
        retry_due_ = {};
        retry_pause_ = retry_interval;
        for (auto& [id, link] : links_) {
            try {
                serve(id, link, out);
            } catch (const std::exception& e) {
                out.fail(id, e.what(), true);
            }
        }
        changed_();
    }
    if (is_leaving_ && !has_left() && !find_need().empty()) {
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
        retry_due_ = wanted ? net::later(now, retry_pause_) : net::no_deadline;
        retry_pause_ = wanted ? std::min(2 * retry_pause_, 16 * retry_interval) : retry_interval;
        if (wanted) {
            request(*wanted);
        }
        watch_joining(now, wanted && !has_member(current_, self_), out);
    }
    send_requests(out);
}

void list_exchange::serve(link_id id, link_state& link, protocol_output& out) {
    codec::list_status status = own_;
    if (current_.number == 0) {
        node_->describe_dialling(link.peer.node, status);
    }
    if (std::exchange(link.ours, status) != status) {
        out.send(id, codec::encode(status));
    }
    if (link.theirs && std::max(link.theirs->number, link.list_sent) < current_.number) {
        out.send(id, codec::encode(current_));
        link.list_sent = current_.number;
    }
}

void list_exchange::write_metrics(telemetry::metric_writer& out) const {
    out.gauge("phoenix_member_list_number", "The number of the member list; 0 until the cluster is founded.")
        .add(current_.number);
    out.gauge("phoenix_member_list_members", "Members in the list.").add(count_members(current_));
    out.gauge("phoenix_member_list_contains_self", "1 if the member list contains this node.")
        .add(has_member(current_, self_) ? 1 : 0);
}

void list_exchange::check() const noexcept {
    PHOENIX_ASSERT(current_.number <= latest_.number, "a node adopts only committed lists", current_.number,
                   latest_.number);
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
                            .can_vote = own_.can_vote,
                            .keeps_data = node_->keeps_data(),
                            .claim = node_->holders().claim(),
                            .holdings = node_->holders().own()});
}

std::optional<codec::list_row> list_exchange::own_request() const {
    // The row of a fenced process belongs to its successor.
    if (current_.number == 0 || node_->is_fenced() || nodes_.is_banned(self_) || codec::is_guest(self_)) {
        return std::nullopt;
    }
    const codec::list_row* const own = find_row(current_, self_);
    const bool is_member = own != nullptr && own->is_member();
    if (!has_handed_over_) {
        // A member that is still loading would be missing from majorities.
        if (!is_member && (is_leaving_ || !others_->has_opened())) {
            return std::nullopt;
        }
        const bool is_up_to_date = is_member && own->address == address() && own->can_vote == own_.can_vote &&
                                   own->keeps_data == node_->keeps_data() && node_->holders().is_up_to_date();
        return is_up_to_date ? std::nullopt : std::optional(own_row(current_));
    }
    if (has_left() || is_handing_over()) {
        return std::nullopt;
    }
    PHOENIX_ASSERT(is_leaving_, "a node asks for its removal only while it refuses writes", current_.number);
    codec::list_row removed = removing_row(own != nullptr ? *own : codec::list_row{.node = self_});
    removed.left_in = process_->incarnation;
    removed.keeps_data = node_->keeps_data();
    removed.disks = confirmed_disks_;
    return removed;
}

void list_exchange::watch_joining(net::monotonic_time now, bool has_asked, protocol_output& out) {
    warning_due_ = has_asked ? std::min(warning_due_, net::later(now, warning_pause_)) : net::no_deadline;
    if (now < warning_due_) {
        return;
    }
    warning_due_ = net::no_deadline;
    warning_pause_ = std::chrono::minutes(10);
    const std::vector<node_id> absent = absent_members();
    out.log(net::log_level::warning, "joining_delayed",
            "this node serves, but is not on the member list, and so counts for no majority. " +
                (absent.empty() ? std::string("Check that `members` of the other nodes is empty or names it, "
                                              "and that a majority of the list's voters is up")
                                : fmt::format("It has no link to node {}: start or remove that member",
                                              fmt::join(absent, ", "))));
}

void list_exchange::request(const codec::list_row& wanted, removal_mode mode) {
    const codec::list_request made{current_.cluster_id, wanted, mode == removal_mode::forced};
    outgoing_.insert_or_assign(node_id(wanted.node), made);
    collect(made);
    request_tick();
}

void list_exchange::receive_request(link_id link, const codec::list_request& message) {
    const codec::list_row& wanted = message.row;
    check_row(wanted);
    if (const node_id sender = links_.at(link).peer.node;
        wanted.is_member() && (wanted.left_in != 0 || wanted.node != sender)) {
        throw_error(
            errc::protocol_violation,
            fmt::format("expected node {} to request a removal or its own membership, found {}{}", sender,
                        wanted.left_in != 0 ? "a member that has left, node " : "the membership of node ",
                        wanted.node));
    }
    if (current_.number != 0 && message.cluster_id == current_.cluster_id) {
        collect(message);
    }
}

void list_exchange::collect(const codec::list_request& wanted) {
    // Requests are repeated, so one that does not fit can be dropped.
    if (!own_.abstains && collected_.size() < list_members_max && is_applicable(latest_, wanted.row)) {
        collected_.insert_or_assign(node_id(wanted.row.node), wanted);
        changed_();
    }
}

list_exchange::requests list_exchange::take_requests() noexcept {
    return std::exchange(collected_, {});
}

void list_exchange::send_requests(protocol_output& out) {
    for (const auto& [node, wanted] : std::exchange(outgoing_, {})) {
        const codec::frame frame = codec::encode(wanted);
        for (const auto& [id, link] : links_) {
            out.send(id, frame);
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
    const bool is_last_disk = node_->keeps_data() && other_members_with_data(latest_, self_).empty();
    return is_last_disk ? "no other member keeps its objects on disk" : "";
}

bool list_exchange::try_confirm_disks() {
    PHOENIX_ASSERT(to_hand_over_, "a node decides on its departure only after it has stopped writing",
                   current_.number);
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
    const codec::list_row* const own = find_row(current_, self_);
    // The members may ban this node before it has their list.
    return has_handed_over_ &&
           ((own != nullptr && !own->is_member() && own->left_in == process_->incarnation) ||
            nodes_.is_banned(self_));
}

bool list_exchange::try_hand_over() {
    if (!to_hand_over_) {
        to_hand_over_ = node_->refuse_writes();
    }
    if (!to_hand_over_) {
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
