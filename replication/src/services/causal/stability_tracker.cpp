#include "services/causal/stability_tracker.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::causal::detail {

namespace {

/// Returns the operations that both vectors contain.
[[nodiscard]] crdt::version_vector meet(const crdt::version_vector& one, const crdt::version_vector& other) {
    crdt::version_vector both;
    for (const auto& [origin, number] : one) {
        if (const std::uint64_t common = std::min(number, other.at(origin)); common > 0) {
            both.advance(origin, common);
        }
    }
    return both;
}

} // namespace

void stability_tracker::observe(const member_list& listed) {
    if (arrivals_ != listed.arrivals()) {
        adopt(listed);
        arrivals_ = listed.arrivals();
    }
    former_ = 0;
    const auto examine = [&](const crdt::replica_id& replica) {
        const auto row = listed.rows().find(replica.node);
        if (row != listed.rows().end() && row->second.incarnation != replica.incarnation) {
            former_ = replica.node;
        }
    };
    for (const auto& [id, link] : shared_.links) {
        examine(link.peer);
    }
    examine(shared_.self);
}

void stability_tracker::adopt(const member_list& listed) {
    // Each member with its incarnation. A configured member may have no row yet.
    std::map<std::uint64_t, std::uint64_t> all;
    for (const node_id node : listed.configured()) {
        all[node] = {};
    }
    for (const auto& [node, row] : listed.rows()) {
        if (listed.is_listed(node)) {
            all[node] = row.incarnation;
        }
    }
    std::vector<node_id> ids;
    for (const auto& [node, incarnation] : all) {
        ids.emplace_back(node);
        if (node != listed.self()) {
            member_progress& member = members_[node_id(node)];
            member = {incarnation, std::move(member.latest), {}, {}};
        }
    }
    view_ = listed.view_of(ids);
    std::erase_if(members_, [&](const auto& each) { return !all.contains(each.first); });
    // A peer may have reported while it was not listed.
    for (const auto& [id, link] : shared_.links) {
        if (link.report) {
            record(*link.report);
        }
    }
}

void stability_tracker::record(const progress& report) {
    const auto found = members_.find(report.replica.node);
    if (found == members_.end()) {
        return;
    }
    std::optional<progress>& latest = found->second.latest;
    // A member's own word replaces that of a relay, whatever their serial numbers.
    const bool corrects = latest && latest->is_relayed && !report.is_relayed &&
                          report.replica.incarnation == found->second.incarnation;
    if (!latest || corrects ||
        std::pair(latest->replica, latest->serial) < std::pair(report.replica, report.serial)) {
        latest = report;
    }
}

std::optional<crdt::version_vector> stability_tracker::find_stable(const crdt::version_vector& delivered) {
    bool is_complete = former_ == 0;
    crdt::version_vector stable = delivered;
    for (auto& [node, member] : members_) {
        if (member.latest && member.latest->view == view_ &&
            member.latest->replica.incarnation == member.incarnation) {
            const crdt::version_vector& latest = member.latest->delivered;
            if (latest.leq(delivered)) {
                member.covered = latest;
                member.awaited.reset();
            } else if (!member.awaited) {
                member.awaited = latest;
            } else if (member.awaited->leq(delivered)) {
                member.covered = std::exchange(member.awaited, latest);
            }
        }
        if (!member.covered) {
            is_complete = false;
        } else if (is_complete && !stable.leq(*member.covered)) {
            stable = meet(stable, *member.covered);
        }
    }
    return is_complete ? std::optional(std::move(stable)) : std::nullopt;
}

node_id stability_tracker::find_blocker(const crdt::version_vector& delivered) const noexcept {
    if (former_ != 0) {
        return former_;
    }
    // A member that is absent or far behind matters more than one whose latest report is on its way.
    node_id blocker = 0;
    std::uint64_t missing_max = 0;
    for (const auto& [node, member] : members_) {
        if (!member.covered) {
            return node;
        }
        std::uint64_t missing = 0;
        for (const auto& [origin, number] : delivered) {
            missing += number - member.covered->at(origin);
        }
        if (missing > missing_max) {
            blocker = node;
            missing_max = missing;
        }
    }
    return blocker;
}

} // namespace phoenix::replication::causal::detail
