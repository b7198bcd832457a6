#include <phoenix/replication/raft/group/member_plan.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication::raft {

namespace {

class member_planner {
public:
    member_planner(const group_status& group, const wanted_members& wanted)
        : group_(group), members_(group.members), wanted_(wanted) {
        has_disks_ = std::ranges::any_of(wanted.linked, &candidate::has_disk);
        for (const member& each : members_.voters) {
            if (stays(each.id.node)) {
                ++staying_;
                staying_without_disk_ += may_have_disk(each.id.node) ? 0 : 1;
                has_disks_ = has_disks_ || may_have_disk(each.id.node);
            }
        }
    }

    [[nodiscard]] std::vector<member_change> plan() && {
        plan_additions();
        plan_removals();
        return std::move(changes_);
    }

private:
    using candidate = wanted_members::candidate;

    void plan_additions() {
        std::size_t voters = staying_ - (has_disks_ ? staying_without_disk_ : 0);
        for (const member& each : members_.learners) {
            voters += each.is_joining && stays(each.id.node) && !votes(each.id.node) ? 1 : 0;
        }
        for (const candidate& each : wanted_.linked) {
            const member* const learner = find_node(members_.learners, each.node);
            if (each.is_leaving || votes(each.node) || (learner != nullptr && learner->is_joining) ||
                std::ranges::count(group_.aliases, each.node) > 0) {
                continue;
            }
            if (voters < wanted_.voters_max && (each.has_disk || !has_disks_) &&
                (!wanted_.adds_learners || follows_log(each.node))) {
                changes_.push_back(
                    {each.node, member_kind::voter, learner != nullptr ? learner->priority : 0});
                ++voters;
            } else if (learner == nullptr && has_room_for_learner()) {
                changes_.push_back({each.node, member_kind::learner});
                ++added_learners_;
            }
        }
    }

    void plan_removals() {
        // Committed commands stay durable only if every majority contains a disk.
        const bool can_spare_disk = 2 * staying_without_disk_ <= staying_;
        std::size_t voters = staying_;
        for (const member& each : members_.all()) {
            const node_id node = each.id.node;
            const bool is_voter = members_.is_voter(each.id);
            if (wanted_.is_former(node)) {
                changes_.push_back({node});
            } else if (!stays(node)) {
                if (is_voter ? staying_ > 0 && (can_spare_disk || !may_have_disk(node)) : each.is_joining) {
                    demote(each);
                }
            } else if (is_voter && voters > wanted_.voters_max && has_disks_ && !may_have_disk(node)) {
                demote(each);
                --voters;
            }
        }
    }

    void demote(const member& voter) {
        if (has_room_for_learner()) {
            changes_.push_back({voter.id.node, member_kind::learner, voter.priority});
            ++added_learners_;
        } else {
            changes_.push_back({voter.id.node});
        }
    }

    /// One place stays free for a voter that joins again with a new directory.
    [[nodiscard]] bool has_room_for_learner() const noexcept {
        return wanted_.adds_learners &&
               members_.learners.size() + added_learners_ + 1 < configuration::members_max;
    }

    [[nodiscard]] bool votes(node_id node) const noexcept {
        return find_node(members_.voters, node) != nullptr;
    }

    [[nodiscard]] bool stays(node_id node) const {
        const auto found = std::ranges::find(wanted_.linked, node, &candidate::node);
        return !wanted_.is_former(node) && (found == wanted_.linked.end() || !found->is_leaving);
    }

    [[nodiscard]] bool may_have_disk(node_id node) const noexcept {
        const auto found = std::ranges::find(wanted_.linked, node, &candidate::node);
        return found == wanted_.linked.end() || found->has_disk;
    }

    [[nodiscard]] bool follows_log(node_id node) const noexcept {
        return std::ranges::any_of(group_.followers, [node](const group_status::follower& each) {
            return each.id.node == node && each.state == replication_state::replicating;
        });
    }

    const group_status& group_;
    const configuration& members_;
    const wanted_members& wanted_;
    /// The number of voters that are neither leaving nor removed.
    std::size_t staying_ = 0;
    std::size_t staying_without_disk_ = 0;
    /// False only if all candidates and all staying voters are known to lack a disk.
    bool has_disks_ = false;
    std::size_t added_learners_ = 0;
    std::vector<member_change> changes_;
};

} // namespace

std::vector<member_change> plan_member_changes(const group_status& group, const wanted_members& wanted) {
    return member_planner(group, wanted).plan();
}

} // namespace phoenix::replication::raft
