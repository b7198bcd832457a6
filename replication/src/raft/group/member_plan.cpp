#include "raft/group/member_plan.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace phoenix::replication::raft {

namespace {

class member_planner {
public:
    member_planner(const group_status& group, const wanted_members& wanted, const member_watch& watch)
        : group_(group), members_(group.members), wanted_(wanted), watch_(watch),
          has_linked_disks_(std::ranges::any_of(wanted.linked, &candidate::has_disk)),
          has_disks_(has_linked_disks_) {
        for (const member& each : members_.voters) {
            if (stays(each.id.node)) {
                ++staying_;
                staying_without_disk_ += may_have_disk(each.id.node) ? 0 : 1;
                has_disks_ = has_disks_ || may_have_disk(each.id.node);
                count_zone_of(each.id.node);
            }
        }
        for (const member& each : members_.learners) {
            if (is_joining(each) && stays(each.id.node)) {
                ++joining_;
                count_zone_of(each.id.node);
            }
        }
        for (const candidate& each : wanted.linked) {
            const member* const learner = find_node(members_.learners, each.node);
            if (!each.is_leaving && !votes(each.node) && (learner == nullptr || !learner->is_joining) &&
                std::ranges::count(group_.aliases, each.node) == 0) {
                spare_.push_back(each);
            }
        }
    }

    [[nodiscard]] std::vector<member_change> plan() && {
        // A replacement precedes growth: three live voters can spare one, but three of four cannot.
        if (!replace_lost_voter()) {
            add_voters();
            spread_voters();
        }
        add_learners();
        plan_removals();
        return std::move(changes_);
    }

private:
    using candidate = wanted_members::candidate;

    /// Returns true if a lost voter has a successor.
    [[nodiscard]] bool replace_lost_voter() {
        const auto lost = std::ranges::find_if(members_.voters, [this](const member& each) {
            return stays(each.id.node) && watch_.is_lost(each.id.node);
        });
        if (lost == members_.voters.end()) {
            return false;
        }
        // If no linked node has a disk, a majority has none, whatever the lost voter had.
        const node_id successor =
            best_spare([this](const candidate& each) { return each.has_disk || !has_linked_disks_; });
        if (successor != 0) {
            replace(lost->id.node, successor);
        }
        return successor != 0;
    }

    void add_voters() {
        const auto is_fit = [this](const candidate& each) {
            return (each.has_disk || !has_disks_) && (!wanted_.adds_learners || follows_log(each.node));
        };
        while (!has_enough_voters()) {
            const node_id node = best_spare(is_fit);
            if (node == 0) {
                return;
            }
            changes_.push_back({node, member_kind::voter, take_spare(node)});
            ++joining_;
            count_zone_of(node);
        }
    }

    void spread_voters() {
        if (joining_ > 0 || !has_enough_voters()) {
            return;
        }
        // A node that keeps failing must not get a vote at each return.
        const node_id successor = best_spare([this](const candidate& each) {
            return (each.has_disk || !has_disks_) && zone_of(each.node) && !watch_.was_lost(each.node);
        });
        // The leader keeps its vote, which saves an election. A crowded zone always has another voter.
        const auto surplus = [this](const member& each) {
            const node_id node = each.id.node;
            return std::tuple(stays(node) && node != group_.self.node ? voters_in_zone_of(node) : 0,
                              !watch_.keeps_up(node), ~each.priority, node);
        };
        if (successor != 0) {
            const member voter = std::ranges::max(members_.voters, {}, surplus);
            // With a difference of one, the two zones would only swap their counts, and the vote would move back and
            // forth.
            if (std::get<0>(surplus(voter)) >= voters_in_zone_of(successor) + 2) {
                replace(voter.id.node, successor);
            }
        }
    }

    /// Plans the next step of a replacement, if one is due.
    void replace(node_id voter, node_id successor) {
        const std::uint32_t priority = take_spare(successor);
        if (find_node(members_.learners, successor) == nullptr) {
            if (!has_room_for_learner()) {
                const auto is_dispensable = [this](const member& each) {
                    return std::tuple(!each.is_joining, watch_.is_lost(each.id.node), each.id.node);
                };
                changes_.push_back({std::ranges::max(members_.learners, {}, is_dispensable).id.node});
            }
            add_learner(successor, priority);
        } else if (watch_.keeps_up(successor) && !members_.is_joint()) {
            changes_.push_back({successor, member_kind::voter, priority, voter});
        }
    }

    void add_learners() {
        for (const candidate& each : spare_) {
            if (wanted_.adds_learners && find_node(members_.learners, each.node) == nullptr &&
                has_room_for_learner()) {
                add_learner(each.node, 0);
            }
        }
        for (const node_id guest : wanted_.guests) {
            if (find_node(members_.learners, guest) == nullptr && has_room_for_learner()) {
                add_learner(guest, 0);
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
                const bool is_vote_dispensable = staying_ > 0 && (can_spare_disk || !may_have_disk(node));
                if (is_voter ? is_vote_dispensable : each.is_joining) {
                    demote(each);
                }
            } else if (is_voter && voters > wanted_.voters_max && has_disks_ && !may_have_disk(node)) {
                demote(each);
                --voters;
            } else if (is_joining(each) && watch_.is_lost(node)) {
                changes_.push_back(
                    {node, member_kind::learner, each.priority}); // frees the vote for another member
            }
        }
    }

    void demote(const member& voter) {
        if (has_room_for_learner()) {
            add_learner(voter.id.node, voter.priority);
        } else {
            changes_.push_back({voter.id.node});
        }
    }

    void add_learner(node_id node, std::uint32_t priority) {
        changes_.push_back({node, member_kind::learner, priority});
        ++added_learners_;
    }

    /// Returns the spare member that should vote next, among those that are fit and not lost; 0 if there is none.
    [[nodiscard]] node_id best_spare(const std::function<bool(const candidate&)>& is_fit) const {
        const auto rank = [this](node_id node) {
            return std::tuple(voters_in_zone_of(node), watch_.was_lost(node), !follows_log(node), node);
        };
        node_id best = 0;
        for (const candidate& each : spare_) {
            if (is_fit(each) && !watch_.is_lost(each.node) && (best == 0 || rank(each.node) < rank(best))) {
                best = each.node;
            }
        }
        return best;
    }

    /// Excludes a member from further changes, and returns its priority.
    [[nodiscard]] std::uint32_t take_spare(node_id node) {
        std::erase_if(spare_, [node](const candidate& each) { return each.node == node; });
        const member* const learner = find_node(members_.learners, node);
        return learner != nullptr ? learner->priority : 0;
    }

    [[nodiscard]] std::optional<std::uint64_t> zone_of(node_id node) const {
        return wanted_.zone_of ? wanted_.zone_of(node) : std::nullopt;
    }

    void count_zone_of(node_id voter) {
        if (const std::uint64_t zone = zone_of(voter).value_or(0); zone != 0 && !watch_.is_lost(voter)) {
            zones_.push_back(zone);
        }
    }

    [[nodiscard]] std::ptrdiff_t voters_in_zone_of(node_id node) const {
        return zones_.empty() ? 0 : std::ranges::count(zones_, zone_of(node).value_or(0));
    }

    [[nodiscard]] bool has_enough_voters() const noexcept {
        return staying_ - (has_disks_ ? staying_without_disk_ : 0) + joining_ >= wanted_.voters_max;
    }

    /// One place stays free for a voter that joins again with a new directory.
    [[nodiscard]] bool has_room_for_learner() const noexcept {
        return members_.learners.size() + added_learners_ + 1 < configuration::learners_max;
    }

    /// True for a learner that is about to become an additional voter.
    [[nodiscard]] bool is_joining(const member& learner) const noexcept {
        return learner.is_joining && !votes(learner.id.node);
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
    const member_watch& watch_;
    /// The number of voters that are neither leaving nor removed.
    std::size_t staying_ = 0;
    std::size_t staying_without_disk_ = 0;
    /// The number of learners that become additional voters, including the planned ones.
    std::size_t joining_ = 0;
    /// The zone of each staying or joining voter that has one, and is not lost.
    std::vector<std::uint64_t> zones_;
    /// The linked members that could be given a vote, and have no planned change.
    std::vector<candidate> spare_;
    const bool has_linked_disks_;
    /// False only if all candidates and all staying voters are known to lack a disk.
    bool has_disks_;
    std::size_t added_learners_ = 0;
    std::vector<member_change> changes_;
};

} // namespace

std::vector<member_change> plan_member_changes(const group_status& group, const wanted_members& wanted,
                                               const member_watch& watch) {
    return member_planner(group, wanted, watch).plan();
}

} // namespace phoenix::replication::raft
