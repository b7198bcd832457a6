#include "cluster/clock_rules.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <initializer_list>
#include <utility>

namespace phoenix::replication {

namespace {

using codec::clock_standing;
using clock_lead = std::chrono::microseconds;

/// A starting node corrects larger errors by a step, and smaller ones by slewing.
constexpr clock_lead starting_slew_max = std::chrono::milliseconds(100);
/// The same limit for a running node.
constexpr clock_lead running_slew_max = std::chrono::seconds(5);
/// A clock that is further off than this is wrong, and has not merely drifted.
constexpr clock_lead drifted_lead_max = std::chrono::seconds(30);

[[nodiscard]] bool clocks_agree(clock_lead one, clock_lead other) noexcept {
    return std::chrono::abs(one - other) <= clock_tolerance;
}

/// A sorted list of times.
class clock_tally {
public:
    clock_tally() = default;

    /// Lists the times of the other nodes that have one of the standings.
    clock_tally(const clock_poll& poll, std::initializer_list<clock_standing> standings) {
        for (const clock_vote& each : poll.others) {
            if (std::ranges::count(standings, each.standing) > 0) {
                add(each.ahead);
            }
        }
    }

    void add(clock_lead time) { times_.insert(std::ranges::upper_bound(times_, time), time); }

    /// Adds the times that nodes derive from their disks.
    void add_restored(const clock_poll& poll) {
        for (const clock_vote& each : poll.others) {
            if (each.restored) {
                add(*each.restored);
            }
        }
        if (poll.own.restored) {
            add(*poll.own.restored);
        }
    }

    [[nodiscard]] std::size_t size() const noexcept { return times_.size(); }

    [[nodiscard]] bool empty() const noexcept { return times_.empty(); }

    [[nodiscard]] clock_lead latest() const { return times_.at(size() - 1); }

    /// Of two times in the middle, returns the earlier one: a slow clock makes no key expire early.
    [[nodiscard]] clock_lead median() const { return times_.at((size() - 1) / 2); }

    /// Of two times in the middle, returns the one that is closer to `own`.
    [[nodiscard]] clock_lead median_near(clock_lead own) const {
        const clock_lead upper = times_.at(size() / 2);
        return std::chrono::abs(upper - own) < std::chrono::abs(median() - own) ? upper : median();
    }

    [[nodiscard]] std::size_t support(clock_lead time) const {
        return static_cast<std::size_t>(
            std::ranges::count_if(times_, [time](clock_lead each) { return clocks_agree(each, time); }));
    }

    /// Returns the median of the earliest group that agrees, and contains more than half of `members`.
    [[nodiscard]] std::optional<clock_lead> majority(std::size_t members) const {
        for (auto first = times_.begin(); first != times_.end(); ++first) {
            const auto count = std::ranges::upper_bound(times_, *first + clock_tolerance) - first;
            if (std::cmp_greater(2 * count, members)) {
                return first[(count - 1) / 2];
            }
        }
        return std::nullopt;
    }

private:
    std::vector<clock_lead> times_;
};

/// Returns the time of a majority if it overrules `claimed`, the time of at most one running node. That node is
/// believed if it is behind, since the others may have had their clocks set while they were off.
[[nodiscard]] std::optional<clock_lead> find_overruling_time(const clock_poll& poll, clock_lead claimed) {
    clock_tally votes(poll, {clock_standing::agreed});
    if (votes.support(claimed) > 1) {
        return std::nullopt;
    }
    votes.add_restored(poll);
    const std::optional<clock_lead> time = votes.majority(poll.members);
    const bool is_impossible = poll.floor && claimed + clock_tolerance < *poll.floor;
    return time && (is_impossible || claimed > *time + clock_tolerance) ? time : std::nullopt;
}

[[nodiscard]] clock_verdict starting_verdict(const clock_poll& poll, clock_lead time,
                                             clock_standing standing) noexcept {
    return {time, poll.may_decide ? standing : clock_standing::provisional,
            std::chrono::abs(time) > starting_slew_max ? clock_move::step : clock_move::slew};
}

[[nodiscard]] clock_verdict judge_provisional_time(const clock_poll& poll) {
    using enum clock_standing;
    // Running nodes are asked first. Their time has advanced with steady clocks, whereas the wall clocks of the
    // starting nodes may all have been set wrongly while they were off.
    for (const clock_standing standing : {agreed, borrowed}) {
        if (clock_tally witnesses(poll, {standing}); !witnesses.empty()) {
            const clock_lead time = witnesses.median_near(poll.own.ahead);
            if (const auto overruling = find_overruling_time(poll, time)) {
                return starting_verdict(poll, *overruling, agreed);
            }
            // A time that rests on one peer is only borrowed. As a vote, it would give that peer's wrong clock a
            // majority.
            witnesses.add(poll.own.ahead);
            return starting_verdict(poll, time, witnesses.support(time) > 1 ? standing : borrowed);
        }
    }
    clock_tally restored;
    restored.add_restored(poll);
    if (const clock_tally initial_members(poll, {founded}); !initial_members.empty() && restored.empty()) {
        return starting_verdict(poll, initial_members.median_near(poll.own.ahead), founded);
    }
    clock_tally votes(poll, {provisional, founded});
    votes.add(poll.own.ahead);
    const std::optional<clock_lead> common = votes.majority(poll.members);
    clock_lead time = common.value_or(votes.median());
    if (!restored.empty()) {
        // Nodes without an offset do not know how far the cluster time is behind their wall clocks.
        time = std::min(time, restored.latest());
    }
    if (!common && votes.size() < poll.expected) {
        // The median of two or more clocks is never that of a single fast one. A node without a floor leaves the
        // decision to those that have one.
        const bool must_decide =
            poll.is_urgent && 2 * votes.size() > poll.expected && (poll.floor || restored.empty());
        return starting_verdict(poll, std::max(time, poll.floor.value_or(time)),
                                must_decide ? agreed : provisional);
    }
    return starting_verdict(poll, time,
                            votes.size() > 1 && 2 * votes.size() > poll.expected ? agreed : founded);
}

/// Returns the median of the running nodes. Differences that network delays can explain do not count, so that these
/// delays cannot change the speed of the cluster time.
[[nodiscard]] clock_lead drift_correction(const clock_poll& poll) {
    clock_tally votes;
    votes.add({});
    for (const clock_vote& each : poll.others) {
        if (each.standing != clock_standing::provisional &&
            std::chrono::abs(each.ahead) <= drifted_lead_max) {
            votes.add(each.ahead - std::clamp(each.ahead, -each.error, each.error));
        }
    }
    return votes.median();
}

[[nodiscard]] clock_verdict outvoted_verdict(const clock_poll& poll, clock_lead time) {
    using enum clock_standing;
    const auto sources = std::ranges::count_if(poll.others, [time](const clock_vote& each) {
        return each.standing == agreed && clocks_agree(each.ahead, time);
    });
    // A step can expire keys for good, so it is made at once only on two independent sources.
    const bool is_seconded = sources + (clocks_agree(poll.own.ahead, time) ? 1 : 0) > 1;
    // A majority that is behind may have been paused, and is then about to catch up.
    const bool may_catch_up = time < clock_lead(0) && poll.own.standing == agreed;
    return {time, poll.own.standing,
            is_seconded && !may_catch_up ? clock_move::step : clock_move::step_if_lasting};
}

[[nodiscard]] clock_verdict judge_running_time(const clock_poll& poll) {
    using enum clock_standing;
    if (poll.own.standing == borrowed) {
        if (const auto overruling = find_overruling_time(poll, {})) {
            return starting_verdict(poll, *overruling, agreed);
        }
    }
    clock_tally running(poll, {founded, borrowed, agreed});
    // The steady clock of a virtual machine may stand still while its host pauses it, and the wall clock then jumps. A
    // peer that is ahead by that very jump tells a pause from a clock that was set. No majority is needed, since the
    // majority may have been paused, too.
    for (const clock_vote& each : poll.others) {
        const bool confirms_pause = each.standing != provisional && poll.gain > clock_tolerance &&
                                    each.ahead > clock_tolerance && clocks_agree(each.ahead, poll.gain);
        if (confirms_pause) {
            return {each.ahead, poll.own.standing, clock_move::step};
        }
    }
    running.add({});
    // A borrowed time only repeats the vote of another node.
    clock_tally votes(poll, {founded, agreed});
    votes.add(poll.own.ahead);
    std::optional<clock_lead> time = votes.majority(poll.members);
    // The members ignore a guest's vote. If it counted here, a guest would stay behind a single member for good.
    if (!time && poll.is_guest) {
        time = clock_tally(poll, {founded, agreed}).majority(poll.members - 1);
    }
    // All members have compared, so waiting cannot bring a majority. Without the median, they would stay apart.
    if (!time && votes.size() == poll.members && poll.own.standing != borrowed) {
        time = votes.median();
    }
    if (time && std::chrono::abs(*time) > running_slew_max) {
        return outvoted_verdict(poll, *time);
    }
    const bool has_majority = poll.members > 1 && 2 * votes.support({}) > poll.expected;
    const bool has_compared_all = poll.own.standing == borrowed && running.size() == poll.members;
    return {drift_correction(poll), has_majority || has_compared_all ? agreed : poll.own.standing,
            clock_move::slew};
}

} // namespace

clock_verdict judge_clocks(const clock_poll& poll) {
    PHOENIX_ASSERT(poll.others.size() < poll.members && poll.members <= poll.expected, "only members vote",
                   poll.others.size(), poll.members, poll.expected);
    return poll.own.standing == clock_standing::provisional ? judge_provisional_time(poll)
                                                            : judge_running_time(poll);
}

} // namespace phoenix::replication
