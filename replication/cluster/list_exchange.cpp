// The part of list_exchange that spreads lists, and opens and closes links.
#include <phoenix/replication/cluster/list_exchange.hpp>

#include <phoenix/config.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/number_max.hpp>
#include <phoenix/replication/shard/progress/progress_queries.hpp>
#include <phoenix/replication/cluster/list_rules.hpp>
#include <phoenix/replication/transport/close_reason.hpp>

#include <algorithm>
#include <array>
#include <exception>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::string describe_exclusion(const codec::raft_member_list& list, std::uint64_t self,
                                             std::uint64_t peer) {
    return "member list " + std::to_string(list.number) + " of node " + std::to_string(self) +
           " does not contain node " + std::to_string(has_member(list, self) ? peer : self);
}

[[nodiscard]] std::string describe_refusal(const codec::raft_member_list& list, std::uint64_t self,
                                           std::uint64_t peer) {
    return describe_exclusion(list, self, peer) + ". Node " + std::to_string(peer) +
           " does not take part in agreed lists: restart it with a member_service (phoenix-peer "
           "--agreed-members)";
}

} // namespace

list_exchange::list_exchange(std::string address, bool can_vote, std::uint64_t initial_members,
                             std::function<void()> changed)
    : address_(std::move(address)), can_vote_(can_vote), initial_members_(initial_members), changed_(std::move(changed)) {}

std::span<const codec::frame_kind> list_exchange::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::raft_member_list, codec::frame_kind::list_status,
                                    codec::frame_kind::list_request};
    return all;
}

void list_exchange::attach(const crdt::replica_id& self, const membership& others) {
    self_ = self.node;
    others_ = &others;
}

void list_exchange::set_node(member_host& node) {
    node_ = &node;
}

// --- Lists.

void list_exchange::offer(const codec::raft_member_list& list) {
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
    const bool was_member = has_member(current_, self_);
    if (is_in_second_round_ && node_->keeps_data() && other_members_with_data(list, self_) != other_disks()) {
        to_hand_over_.reset(); // a node that has left may have handed its data to this one
    }
    current_ = std::move(list);
    has_adopted_ = is_unsettled_ = true;
    retry_due_ = {};
    // Links close first, so that nothing arrives from a former member while the node uses the new list.
    std::vector<std::pair<link_id, std::uint64_t>> closing;
    for (const auto& [id, link] : links_) {
        if (link.is_admitted && !may_link(link.node)) {
            closing.emplace_back(id, link.node);
        }
    }
    for (const auto& [id, node] : closing) {
        node_->close_link(id, describe_exclusion(current_, self_, node));
    }
    update_dialling();
    node_->adopt(current_);
    if (current_.number != 0) {
        out.log(net::log_level::info, "member_list_adopted",
                "member list " + std::to_string(current_.number) + " has " +
                    std::to_string(count_members(current_)) + " members" +
                    (has_member(current_, self_) ? "" : ", but not this node"),
                {{"list", current_.number}, {"members", count_members(current_)}});
    }
    if (was_member && has_left_with_last_disk()) {
        out.log(net::log_level::warning, "left_for_now", std::string(last_disk_warning));
    }
    changed_();
}

void list_exchange::update_dialling() {
    std::erase_if(moves_, [this](const auto& each) { return !is_applicable(current_, each.second); });
    std::set<std::string> wanted;
    for (const codec::list_row& each : current_.rows) {
        if (each.node != self_ && !each.address.empty()) {
            wanted.insert(each.address);
        }
    }
    for (const auto& [node, row] : moves_) {
        wanted.insert(row.address);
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

std::string list_exchange::bootstrap_obstacle() const {
    if (latest_.number != 0) {
        return "the cluster already has member list " + std::to_string(latest_.number);
    }
    // A node that cannot be reached may have a list, and this node may be a member that has lost its disk.
    if (const std::string missing = node_->missing_peers(); !missing.empty()) {
        return "expected links to all peers, found none to " + missing;
    }
    std::vector<std::uint64_t> all = other_members(others_->peers(), others_->members());
    for (const auto& [id, link] : links_) {
        all.push_back(link.node);
    }
    for (const std::uint64_t node : all) {
        if (list_at(node) != std::uint64_t{0}) {
            return "node " + std::to_string(node) +
                   " is not linked to this node, or does not take part in agreed member lists";
        }
    }
    // All members see the same candidates, so only one of them founds a list, even if all try at once.
    std::uint64_t founder = self_;
    for (const auto& [id, link] : links_) {
        founder = link.theirs && link.theirs->can_vote ? std::min(founder, link.node) : founder;
    }
    if (founder != self_) {
        return "only node " + std::to_string(founder) +
               " can found the list, since it has the lowest id among the members that can vote";
    }
    return {};
}

codec::raft_member_list list_exchange::draft_first() const {
    codec::raft_member_list first = first_list(*others_);
    put_row(first, own_row(first));
    return first;
}

// --- Links.

bool list_exchange::may_link(std::uint64_t node) const noexcept {
    return has_adopted_ && (current_.number == 0 ||
                            (has_member(current_, node) && has_member(current_, self_)));
}

bool list_exchange::is_foreign(const link_state& link) const noexcept {
    return link.theirs && link.theirs->number != 0 && current_.number != 0 &&
           link.theirs->cluster_id != current_.cluster_id;
}

std::optional<std::uint64_t> list_exchange::list_at(std::uint64_t node) const noexcept {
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
                                has_adopted_ ? describe_refusal(current_, self_, peer.replica.node)
                                             : "node " + std::to_string(self_) +
                                                   " has not read its member list from disk yet");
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
    if ((cluster_id == 0) != (number == 0) || number > latest_.number + list_lead_max) {
        throw_error(errc::protocol_violation,
                    "expected node " + std::to_string(links_.at(link).node) +
                        " to name no member list, or one with a founding id and a number from 1 to " +
                        std::to_string(latest_.number + list_lead_max) + ", found " +
                        std::to_string(cluster_id) + " and " + std::to_string(number));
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
    if (has_adopted_ && std::exchange(is_unsettled_, false)) {
        for (auto& [id, link] : links_) {
            try {
                serve(id, link, out);
            } catch (const std::exception& e) {
                out.fail(id, e.what(), true);
            }
        }
    }
    if (is_leaving_ && !has_other_voter(latest_, self_)) {
        cancel_leaving(out);
    }
    if (is_leaving_ && !has_handed_over_) {
        advance_leaving();
    } else if (is_handing_over()) {
        repeat_handover();
    }
    if (retry_due_ <= now) {
        const std::optional<codec::list_row> wanted = own_request();
        retry_due_ = wanted ? net::later(now, retry_interval) : net::no_deadline;
        if (wanted) {
            request(*wanted);
        }
    }
    send_requests(out);
    check();
}

void list_exchange::serve(link_id id, link_state& link, protocol_output& out) {
    if (!link.takes_part) {
        return;
    }
    if (is_foreign(link)) {
        const std::string why = "node " + std::to_string(link.node) +
                                " has a member list that was founded separately. Keep one list, and restart "
                                "the nodes of the other with empty directories";
        if (!std::exchange(link.has_logged_bootstrap, true)) {
            out.log(net::log_level::error, "member_list_founded_twice", why, {{"peer", link.node}});
        }
        if (link.is_admitted) {
            return out.fail(id, why, true);
        }
    } else if (link.theirs && link.theirs->number <= current_.number) {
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
    out.gauge("phoenix_member_list_number", "The number of the agreed member list; 0 before the founding.")
        .add(current_.number);
    out.gauge("phoenix_member_list_members", "Members in the agreed list.").add(count_members(current_));
    out.gauge("phoenix_member_list_contains_self", "1 if the agreed list contains this node.")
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

} // namespace phoenix::replication
