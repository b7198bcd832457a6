#include "cluster/clock_exchange.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include "base/pacing.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace phoenix::replication {

namespace {

using codec::clock_standing;

constexpr net::nanoseconds clock_probe_interval = std::chrono::seconds(5);
constexpr net::nanoseconds clock_verdict_interval = std::chrono::seconds(1);
/// Changes are collected for this long before they are judged.
constexpr net::nanoseconds clock_change_delay = std::chrono::milliseconds(20);
constexpr net::nanoseconds clock_reading_lifetime = std::chrono::seconds(12);
constexpr net::nanoseconds clock_dispute_time = std::chrono::seconds(15);
static_assert(clock_dispute_time > clock_reading_lifetime, "a single frame must not win a dispute");

constexpr net::nanoseconds clock_record_interval = std::chrono::seconds(10);
constexpr net::nanoseconds clock_record_error_max = std::chrono::milliseconds(500);
constexpr net::nanoseconds first_clock_warning = std::chrono::seconds(30);
constexpr net::nanoseconds clock_warning_interval = std::chrono::minutes(10);
/// corrected_start() ignores smaller errors.
constexpr std::chrono::microseconds start_error_min = std::chrono::seconds(30);

[[nodiscard]] std::chrono::microseconds lead_of(std::uint64_t time_us, std::uint64_t over_us) noexcept {
    return std::chrono::microseconds(static_cast<std::int64_t>(time_us - over_us));
}

[[nodiscard]] std::chrono::microseconds whole_microseconds(net::nanoseconds time) noexcept {
    return std::chrono::floor<std::chrono::microseconds>(time);
}

} // namespace

clock_exchange::clock_exchange(const codec::limits& frames, net::monotonic_time now, surroundings around)
    : frames_(frames), around_(std::move(around)), clock_(now, around_.wall_us()), started_(now),
      started_wall_us_(at(now)), watched_at_(now), watched_wall_us_(at(now)),
      warning_due_(net::later(now, first_clock_warning)) {}

// --- The clocks of this machine.

void clock_exchange::restore(net::monotonic_time now, const saved_clock& saved) {
    PHOENIX_ASSERT(is_provisional() && links_.empty(), "the disk is read before clocks are compared",
                   links_.size());
    record_ = saved;
    offset_ = saved.offset();
    floor_.emplace(now, saved.time_us);
    step(now, own_vote(now).ahead);
    update_trust(now, {});
}

void clock_exchange::renew_record(net::monotonic_time now) {
    // The next process never starts before the saved time. So a provisional one is not saved: a clock that was fast
    // during one start would push all later starts ahead.
    if (!is_provisional()) {
        record_ = {at(now), around_.wall_us()};
        request_tick();
    }
}

void clock_exchange::watch_wall_clock(net::monotonic_time now) {
    const std::uint64_t wall_us = around_.wall_us();
    const microseconds jump = lead_of(wall_us, watched_wall_us_) - whole_microseconds(now - watched_at_);
    watched_at_ = now;
    watched_wall_us_ = wall_us;
    if (std::chrono::abs(jump) <= clock_tolerance) {
        return;
    }
    if (!is_provisional()) {
        gain_ = std::max(gain_ + jump, microseconds(0));
        may_lag_ = gain_ > clock_tolerance;
    } else if (std::chrono::abs(offset_ - jump) <= clock_tolerance) {
        // The offset made up for the error that was just corrected.
        offset_ -= jump;
    }
    if (jump > microseconds(0)) {
        // If the steady clock has stood still, the readings are older than they seem.
        forget_readings();
    }
    announce(now);
    judge_due_ = now;
}

void clock_exchange::forget_readings() noexcept {
    for (auto& [id, link] : links_) {
        link.answer.reset();
        link.probe = 0;
    }
}

void clock_exchange::correct(net::monotonic_time now, std::uint64_t from_us, microseconds amount) {
    // This node may have followed the others already, or another operator may have been faster.
    if (is_provisional() || (amount > microseconds(0) && lead_of(at(now), from_us) > amount / 2)) {
        return;
    }
    const bool is_forward = amount > microseconds(0);
    if (is_forward) {
        // The other members step, too. Their old readings would dispute the new time.
        forget_readings();
        disputed_since_.reset();
        step(now, amount);
    } else {
        // A step back would revive expired objects, and leave the existing timestamps in the future.
        slows_until_ = net::later(now, net::saturated(-amount * cluster_clock::slew_divisor));
    }
    const auto seconds = static_cast<std::uint64_t>(
        std::chrono::round<std::chrono::seconds>(std::chrono::abs(amount)).count());
    warnings_.push_back(
        {net::log_level::warning,
         "time_corrected",
         fmt::format("the cluster time {} {} s, as an operator has requested",
                     is_forward ? "has jumped ahead by" : "runs slower until it has lost", seconds),
         {{"seconds", seconds}}});
    judge_due_ = now;
    request_tick();
}

clock_vote clock_exchange::own_vote(net::monotonic_time now) const {
    clock_vote vote = standing_ == clock_standing::borrowed ? dissent_ : clock_vote();
    vote.standing = standing_;
    if (is_provisional()) {
        const microseconds own = lead_of(around_.wall_us(), at(now)) + offset_;
        vote.ahead = floor_ ? std::max(own, lead_of(floor_->at(now), at(now))) : own;
        // A clock below the floor is known to be wrong.
        if (floor_ && vote.ahead - own <= clock_tolerance) {
            vote.restored = vote.ahead;
        }
    }
    return vote;
}

std::optional<std::uint64_t> clock_exchange::corrected_start(net::monotonic_time now) const {
    const microseconds gained =
        lead_of(around_.wall_us(), started_wall_us_) - whole_microseconds(now - started_);
    const microseconds error = std::max(gained, late_steps_);
    return error > start_error_min
               ? std::optional(started_wall_us_ + static_cast<std::uint64_t>(error.count()))
               : std::nullopt;
}

// --- Verdicts.

clock_exchange::vote_map clock_exchange::collect_votes(net::monotonic_time now) const {
    const member_list& members = cluster_->members();
    vote_map votes;
    for (const auto& [id, link] : links_) {
        if (!members.is_member(link.peer.node) || !link.answer ||
            now - link.read_at > clock_reading_lifetime) {
            continue;
        }
        const microseconds age = whole_microseconds(now - link.read_at);
        clock_vote vote{lead_of(link.answer->time_us, at(now)) + age, link.answer->standing};
        vote.error = link.error;
        if (link.answer->restored_us != 0 && vote.standing != clock_standing::agreed) {
            vote.restored = lead_of(link.answer->restored_us, at(now)) + age;
        }
        votes.insert_or_assign(link.peer.node, vote);
    }
    return votes;
}

clock_poll clock_exchange::make_poll(net::monotonic_time now, const vote_map& votes) const {
    // An unfounded node has its own time only if it is meant to be alone, or has met another node.
    const bool is_placed = cluster_->knows_members() || !quorum_.empty() || around_.named_nodes() == 0;
    clock_poll poll{.own = own_vote(now),
                    .may_decide = !is_provisional() || (cluster_->has_opened() && is_placed),
                    .gain = gain_,
                    .is_urgent = around_.is_urgent && around_.is_urgent(),
                    .is_guest = codec::is_guest(cluster_->members().self())};
    for (const auto& [node, vote] : votes) {
        poll.others.push_back(vote);
        poll.members += std::ranges::binary_search(quorum_, node) ? 0 : 1;
    }
    poll.members += quorum_.size();
    poll.expected = poll.members;
    if (floor_) {
        poll.floor = lead_of(floor_->at(now), at(now));
    } else if (standing_ != clock_standing::agreed && !cluster_->knows_members()) {
        poll.expected = std::max(poll.members, 1 + around_.named_nodes());
    }
    return poll;
}

void clock_exchange::update_quorum() {
    const member_list& members = cluster_->members();
    const std::array<std::uint64_t, 3> revision{members.changes().count(), members.number(),
                                                cluster_->known_nodes()};
    if (revision != quorum_revision_) {
        quorum_ = cluster_->other_members();
        quorum_revision_ = revision;
    }
}

void clock_exchange::judge(net::monotonic_time now) {
    update_quorum();
    watch_wall_clock(now);
    judge_due_ = net::later(now, clock_verdict_interval);
    const clock_poll poll = make_poll(now, collect_votes(now));
    apply(now, poll, judge_clocks(poll));
    was_open_ = cluster_->has_opened();
    // The record is the next process's floor and offset. So it is renewed as it ages, and when the wall clock is set.
    const bool is_record_stale =
        !record_ ||
        std::chrono::abs(lead_of(at(now), record_->time_us)) >= whole_microseconds(clock_record_interval) ||
        std::chrono::abs(lead_of(at(now), watched_wall_us_) - record_->offset()) >
            whole_microseconds(clock_record_error_max);
    if (is_record_stale) {
        renew_record(now);
    }
    update_trust(now, poll);
    warn_if_provisional(now, poll);
}

void clock_exchange::apply(net::monotonic_time now, const clock_poll& poll, const clock_verdict& verdict) {
    PHOENIX_ASSERT(is_provisional() ? poll.may_decide || verdict.standing == standing_
                                    : verdict.standing != clock_standing::provisional,
                   "a time is confirmed only by a node that may decide, and only once", standing_,
                   verdict.standing, poll.may_decide);
    if (verdict.move == clock_move::step_if_lasting) {
        disputed_since_ = disputed_since_.value_or(now);
        if (now - *disputed_since_ < clock_dispute_time) {
            return;
        }
    }
    disputed_since_.reset();
    if (is_provisional()) {
        dissent_ = poll.own;
    }
    if (verdict.move != clock_move::slew) {
        if (!is_provisional()) {
            warn_of_adoption(verdict.ahead);
        }
        step(now, verdict.ahead);
    } else if (now < slows_until_) {
        clock_.slew(now, -whole_microseconds(slows_until_ - now) / cluster_clock::slew_divisor);
    } else {
        clock_.slew(now, verdict.ahead);
    }
    if (verdict.standing != standing_) {
        if (is_provisional()) {
            warn_of_adoption(verdict.ahead - poll.own.ahead);
        }
        standing_ = verdict.standing;
        announce(now);
    }
}

void clock_exchange::step(net::monotonic_time now, microseconds amount) {
    clock_.step(now, amount);
    for (clock_listener* const each : listeners_) {
        each->time_stepped(amount);
    }
    dissent_.ahead -= amount;
    if (dissent_.restored) {
        *dissent_.restored -= amount;
    }
    if (!is_provisional()) {
        gain_ = {};
        may_lag_ = false;
        slows_until_ = {};
        announce(now);
    } else if (was_open_) {
        late_steps_ += amount;
    }
}

void clock_exchange::update_trust(net::monotonic_time now, const clock_poll& poll) {
    const auto agreeing = 1 + std::ranges::count_if(poll.others, [](const clock_vote& each) {
                              return std::chrono::abs(each.ahead) <= clock_tolerance;
                          });
    may_lag_ = may_lag_ && std::cmp_less_equal(2 * agreeing, poll.members);
    if (std::cmp_equal(agreeing, poll.members)) {
        gain_ = {};
    }
    const time_trust trust = may_lag_ ? time_trust::may_lag : time_trust::confirmed;
    // A disputed time may be about to step back, and an object that was deleted as expired would not return.
    trust_ = is_provisional() || disputed_since_ ? time_trust::provisional : trust;
    floor_us_ = is_provisional() && floor_ ? std::optional(floor_->at(now)) : std::nullopt;
    for (clock_listener* const each : listeners_) {
        if (each->time_judged(*trust_, floor_us_)) {
            judge_due_ = now;
        }
    }
}

void clock_exchange::add_listener(clock_listener& listener) {
    listeners_.push_back(&listener);
    if (trust_ && listener.time_judged(*trust_, floor_us_)) {
        judge_due_ = {};
    }
}

void clock_exchange::warn_of_adoption(microseconds amount) {
    if (std::chrono::abs(amount) <= clock_tolerance) {
        return;
    }
    const auto seconds = static_cast<std::uint64_t>(
        std::chrono::round<std::chrono::seconds>(std::chrono::abs(amount)).count());
    warnings_.push_back({net::log_level::warning,
                         "time_adopted",
                         fmt::format("this node's clock was {}{} the cluster time, which the node has "
                                     "adopted: check the clocks of the machines",
                                     seconds, amount.count() < 0 ? " s ahead of" : " s behind"),
                         {{"seconds", seconds}}});
}

void clock_exchange::warn_if_provisional(net::monotonic_time now, const clock_poll& poll) {
    if (!is_provisional() || !cluster_->has_opened() || now < warning_due_) {
        return;
    }
    warning_due_ = net::later(now, clock_warning_interval);
    const std::uint64_t compared = poll.others.size() + 1;
    warnings_.push_back({net::log_level::warning,
                         "time_provisional",
                         fmt::format("the cluster time is provisional, so no expired object is deleted: "
                                     "expected a majority of {} clocks to agree, found no such majority "
                                     "among the {} within reach: start the missing nodes, or set the clocks",
                                     poll.expected, compared),
                         {{"compared", compared}, {"members", std::uint64_t{poll.expected}}}});
}

// --- Links.

std::span<const codec::frame_kind> clock_exchange::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::clock_probe};
    return all;
}

void clock_exchange::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    links_.emplace(link, link_state{.peer = peer.replica});
    ++unanswered_;
    ready_.insert(link);
}

void clock_exchange::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    if (const auto gone = links_.extract(link); gone && !gone.mapped().has_answered) {
        --unanswered_;
    }
    ready_.erase(link);
}

void clock_exchange::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    const auto found = links_.find(link);
    if (found == links_.end()) {
        return;
    }
    link_state& from = found->second;
    const auto message = codec::decode<codec::clock_probe>(frame.payload(), frames_);
    watch_wall_clock(now);
    ready_.insert(link);
    if (message.asks != 0) {
        from.peer_probe = message.asks;
        if (message.answers == 0 && from.probe == 0) {
            from.due = now;
        }
    }
    // Only the answer to the pending probe has a known round trip. Any other reading may be arbitrarily old.
    if (message.answers == 0 || message.answers != from.probe) {
        return;
    }
    from.probe = 0;
    const auto error = std::chrono::ceil<microseconds>((now - from.asked_at) / 2);
    if (error > clock_tolerance) {
        from.due = now;
        return;
    }
    from.answer = message;
    from.read_at = now - error;
    from.error = error;
    const bool can_wait = are_many_links(links_.size()) && agrees(now, from);
    if (!can_wait) {
        judge_due_ = std::min(judge_due_, net::later(now, clock_change_delay));
    }
    if (!std::exchange(from.has_answered, true)) {
        --unanswered_;
        if (!can_wait) {
            // The frames that follow have stamps, which are checked against the time.
            judge(now);
        }
    }
}

bool clock_exchange::agrees(net::monotonic_time now, const link_state& link) const noexcept {
    return link.answer && std::chrono::abs(lead_of(link.answer->time_us, at(now))) <= clock_tolerance;
}

void clock_exchange::announce(net::monotonic_time now) noexcept {
    for (auto& [id, link] : links_) {
        link.due = std::min(link.due, now);
        send_due_ = std::min(send_due_, now);
    }
}

codec::clock_probe clock_exchange::own_reading(net::monotonic_time now) const {
    const auto absolute = [now_us = static_cast<std::int64_t>(at(now))](microseconds ahead) {
        return static_cast<std::uint64_t>(
            std::clamp<std::int64_t>(now_us + ahead.count(), 1, codec::clock_probe::time_us_max));
    };
    const clock_vote own = own_vote(now);
    return {.time_us = absolute(is_provisional() ? own.ahead : microseconds(0)),
            .restored_us = own.restored ? absolute(*own.restored) : 0,
            .standing = own.standing};
}

void clock_exchange::serve(net::monotonic_time now, link_id id, link_state& link, protocol_output& out) {
    codec::clock_probe message = link.peer_probe != 0 ? own_reading(now) : codec::clock_probe();
    message.answers = std::exchange(link.peer_probe, 0);
    if (link.next_probe() <= now) {
        message.asks = link.probe = ++probes_;
        link.asked_at = now;
        link.due = rounded_up(net::later(now, clock_probe_interval), round_pause(links_.size()) / 4);
    }
    if (message.asks != 0 || message.answers != 0) {
        out.send(id, codec::encode(message, frames_));
    }
}

net::monotonic_time clock_exchange::link_state::next_probe() const noexcept {
    // An unanswered probe is replaced only when its answer would come too late.
    return probe != 0 ? net::later(asked_at, clock_probe_interval) : due;
}

void clock_exchange::send_due_frames(net::monotonic_time now, protocol_output& out) {
    net::monotonic_time next = send_due_;
    if (send_due_ <= now) {
        next = net::no_deadline;
        for (auto& [id, link] : links_) {
            serve(now, id, link, out);
            next = std::min(next, link.next_probe());
        }
    }
    for (const link_id id : ready_) {
        link_state& link = links_.at(id);
        serve(now, id, link, out);
        next = std::min(next, link.next_probe());
    }
    ready_.clear();
    send_due_ = next;
}

void clock_exchange::tick(net::monotonic_time now, protocol_output& out) {
    if (now - watched_at_ >= clock_change_delay) {
        watch_wall_clock(now);
    }
    if (judge_due_ <= now) {
        judge(now);
    }
    if (send_due_ <= now || !ready_.empty()) {
        send_due_frames(now, out);
    }
    for (protocol_output::log_record& each : warnings_) {
        out.records.push_back(std::move(each));
    }
    warnings_.clear();
}

} // namespace phoenix::replication
