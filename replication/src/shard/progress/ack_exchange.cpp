#include "shard/progress/ack_exchange.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "base/options_check.hpp"
#include "base/pacing.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// The budget of spare reports: one in each such period, and a burst after a quiet time.
constexpr net::nanoseconds between_spare_reports = std::chrono::milliseconds(500);
constexpr int spare_reports_burst = 8;

} // namespace

ack_exchange::ack_exchange(object_store& objects, const tracked_vector& joined, shard_membership& others,
                           const settled_time& times, const ack_options& options, const codec::limits& frames,
                           protocol_output& out)
    : objects_(objects), joined_(joined), others_(others), times_(times), options_(options), frames_(frames),
      out_(out), guard_(objects, joined, others, options) {}

// --- Links.

peer_link& ack_exchange::link_up(net::monotonic_time now, link_id link, const crdt::replica_id& peer) {
    guard_.check_peer(peer);
    dependents_.reserve(links_.size() + 1);
    peer_link& made = links_.try_emplace(link, link, peer).first->second;
    agenda_.add(made);
    others_.peers().link_up(peer);
    by_peer_[peer] = &made;
    links_changed();
    all_due_ = net::no_deadline;
    schedule_on(made, now);
    // The ack to the other peers is less urgent: it only tells them about the new link.
    schedule(net::later(now, options_.interval));
    return made;
}

void ack_exchange::link_down(net::monotonic_time now, link_id link) {
    if (const auto found = links_.find(link); found != links_.end()) {
        agenda_.remove(found->second);
        std::erase(dependents_, &found->second);
        if (by_peer_.erase(found->second.peer) > 0) {
            others_.peers().link_down(found->second.peer.node);
        }
        links_.erase(found);
        links_changed();
        schedule(now);
    }
}

peer_link* ack_exchange::find_link(const crdt::replica_id& peer) noexcept {
    const auto found = by_peer_.find(peer);
    return found != by_peer_.end() ? found->second : nullptr;
}

void ack_exchange::links_changed() noexcept {
    ++link_changes_;
    // FNV-1a, over numbers in little-endian order.
    std::uint64_t hash = 0xcbf2'9ce4'8422'2325;
    const auto add = [&hash](const crdt::replica_id& process) {
        for (const std::uint64_t number : {std::uint64_t{process.node}, process.incarnation}) {
            for (int shift = 0; shift < 64; shift += 8) {
                hash = (hash ^ ((number >> shift) & 0xff)) * 0x100'0000'01b3;
            }
        }
    };
    const auto later = by_peer_.upper_bound(objects_.self());
    std::ranges::for_each(by_peer_.begin(), later, add, &decltype(by_peer_)::value_type::first);
    add(objects_.self());
    std::ranges::for_each(later, by_peer_.end(), add, &decltype(by_peer_)::value_type::first);
    links_hash_ = hash | 1;
    for (auto& [id, link] : links_) {
        update_dependence(link);
    }
}

void ack_exchange::update_dependence(peer_link& link) noexcept {
    const bool is_dependent =
        phase() != codec::node_phase::open || link.phase != codec::node_phase::open || !has_same_peers(link);
    if (std::exchange(link.is_dependent, is_dependent) == is_dependent) {
        return;
    }
    if (is_dependent) {
        dependents_.push_back(&link);
    } else {
        std::erase(dependents_, &link);
    }
}

// --- The phase of this node.

void ack_exchange::set_phase(codec::node_phase phase) noexcept {
    others_.set_phase(phase);
    is_empty_ = false;
    for (auto& [id, link] : links_) {
        update_dependence(link);
    }
    schedule_all({});
}

void ack_exchange::set_empty(bool is_empty) noexcept {
    if (std::exchange(is_empty_, is_empty) != is_empty) {
        schedule_all({});
    }
}

void ack_exchange::ask_all() noexcept {
    for (auto& [id, link] : links_) {
        link.last_of_all = link.probes.ask();
    }
    schedule_all({});
}

void ack_exchange::time_stepped_back() {
    others_.peers().forget_times_after(objects_.wall_time());
    for (auto& [id, link] : links_) {
        link.claim.reset();
    }
}

// --- Outgoing acks.

void ack_exchange::schedule(net::monotonic_time due) noexcept {
    if (!pace().takes_turns()) {
        return schedule_all(due);
    }
    turns_owed_ = links_.size();
    if (due < turn_due_) {
        turn_due_ = std::min(turn_due_, std::max(due, net::later(last_turn_, pace().turn())));
    }
}

void ack_exchange::schedule(net::monotonic_time due, const crdt::replica_id& origin) noexcept {
    if (peer_link* const found = find_link(origin)) {
        schedule_on(*found, due);
    }
}

void ack_exchange::schedule_all(net::monotonic_time due) noexcept {
    if (due >= all_due_) {
        return;
    }
    all_due_ = due;
    for (auto& [id, link] : links_) {
        schedule_on(link, due);
    }
}

void ack_exchange::schedule_on(peer_link& link, net::monotonic_time due) noexcept {
    link.ack_due = std::min(link.ack_due, due);
    agenda_.set_timer(link, std::min(link.timer, due));
}

void ack_exchange::schedule_dependents(net::monotonic_time due) noexcept {
    if (dependents_.size() > options_.links_per_turn) {
        return schedule(due);
    }
    for (peer_link* const each : dependents_) {
        if (due < each->ack_due) {
            schedule_on(*each, due);
        }
    }
}

void ack_exchange::schedule_report(net::monotonic_time now) noexcept {
    const net::monotonic_time due = net::later(now, options_.interval);
    schedule_dependents(due);
    report_due_ = std::min(report_due_, std::max(due, next_spare_report()));
}

net::monotonic_time ack_exchange::next_spare_report() const noexcept {
    return reports_paid_until_ - (spare_reports_burst - 1) * between_spare_reports;
}

bool ack_exchange::owes_report(const peer_link& to) const noexcept {
    // serve() sees to it that the peer learns of this process's own batches.
    return to.own.has_unreported(joined_, [&](const crdt::replica_id& origin) {
        return origin != objects_.self() && !std::ranges::binary_search(to.delivered, origin);
    });
}

void ack_exchange::spend_reports(net::monotonic_time now) noexcept {
    report_due_ = net::no_deadline;
    auto next = by_peer_.upper_bound(last_reported_);
    for (std::size_t left = by_peer_.size(); left > 0; --left, ++next) {
        next = next == by_peer_.end() ? by_peer_.begin() : next;
        peer_link& link = *next->second;
        if (link.is_dependent || !owes_report(link)) {
            continue;
        }
        if (now < next_spare_report()) {
            report_due_ = next_spare_report();
            return;
        }
        reports_paid_until_ = net::later(std::max(reports_paid_until_, now), between_spare_reports);
        last_reported_ = next->first;
        schedule_on(link, now);
    }
}

void ack_exchange::announce_origin(net::monotonic_time now, const crdt::replica_id& origin) noexcept {
    for (auto& [id, link] : links_) {
        if (link.has.at(origin) == 0 && !is_common_peer(link, origin)) {
            schedule_on(link, now);
        }
    }
}

bool ack_exchange::await(net::monotonic_time now, const batch_vector& batches) {
    const bool was_polling = poll_due_ != net::no_deadline;
    // With few links, the acks that a writer has requested usually bring these entries, so no probe is needed.
    const net::monotonic_time first = pace().takes_turns() ? now : net::later(now, options_.interval);
    for (const auto& [origin, number] : batches) {
        if (origin != objects_.self() && number > awaited_.at(origin)) {
            awaited_.advance(origin, number);
            awaited_until_ = net::later(now, options_.repeat_interval);
            poll_due_ = was_polling ? poll_due_ : first;
        }
    }
    return !was_polling && poll_due_ != net::no_deadline;
}

void ack_exchange::poll(net::monotonic_time now) noexcept {
    bool is_reported = true;
    for (auto& [id, link] : links_) {
        if (!link.is_guest() && !awaited_.leq(link.has)) {
            is_reported = false;
            if (!link.probes.awaits_answer()) {
                static_cast<void>(ask(id));
            }
        }
    }
    poll_due_ = net::later(now, options_.interval);
    if (is_reported || awaited_until_ <= now) {
        poll_due_ = net::no_deadline;
    }
    if (!is_reported && awaited_until_ <= now) {
        // The next caller polls again, even for the same batches.
        awaited_ = {};
    }
}

void ack_exchange::take_turn(net::monotonic_time now) noexcept {
    turns_owed_ = std::min(turns_owed_, by_peer_.size());
    auto next = by_peer_.upper_bound(last_in_turn_);
    for (std::size_t left = options_.links_per_turn; left > 0 && turns_owed_ > 0;
         --left, --turns_owed_, ++next) {
        next = next == by_peer_.end() ? by_peer_.begin() : next;
        last_in_turn_ = next->first;
        schedule_on(*next->second, now);
    }
    last_turn_ = now;
    turn_due_ = turns_owed_ > 0 ? net::later(now, pace().turn()) : net::no_deadline;
}

void ack_exchange::wake_due(net::monotonic_time now) noexcept {
    if (turn_due_ <= now) {
        take_turn(now);
    }
    if (report_due_ <= now) {
        spend_reports(now);
    }
    if (poll_due_ <= now) {
        poll(now);
    }
    agenda_.wake_due(now);
}

net::monotonic_time ack_exchange::next_due() const noexcept {
    return std::min({agenda_.next(), turn_due_, report_due_, poll_due_});
}

net::monotonic_time ack_exchange::next_page(net::monotonic_time now) const noexcept {
    // Rounding lets the pages of several links share a tick.
    const net::monotonic_time due = net::later(now, options_.repeat_interval);
    return rounded_up(due - pace().turn(), pace().turn());
}

bool ack_exchange::is_timed(const peer_link& to, net::monotonic_time now) const noexcept {
    return to.page_due <= now || to.reported_phase != phase() || to.probes.has_unanswered() || to.owes_time;
}

bool ack_exchange::needs_closed_batch(net::monotonic_time now) const noexcept {
    return std::ranges::any_of(agenda_.awake(), [&](const peer_link* each) { return is_timed(*each, now); });
}

void ack_exchange::serve(net::monotonic_time now, peer_link& to, net::monotonic_time other_due) {
    settle_claim(to);
    if (const std::uint64_t made = joined_.at(objects_.self()); made > to.last_own_told) {
        // The batch was not sent, or takes long. Without an ack, the peer would not know that it is missing.
        to.last_own_told = made;
        to.ack_due = std::min(to.ack_due, net::later(now, options_.interval));
    }
    if (sleeps_when_idle()) {
        update_sleep(now, to);
    }
    if (to.ack_due <= now || to.page_due <= now) {
        send(now, to);
    } else if (to.receipt_due <= now) {
        acknowledge(to, pace().takes_turns() ? to.own.take_unreported(joined_, to.delivered)
                                             : to.own.take_unreported(joined_));
    }
    agenda_.set_timer(to, std::min({to.ack_due, to.page_due, to.receipt_due, other_due}));
}

void ack_exchange::write(const peer_link& to, codec::ack& message) {
    const crdt::timestamp& latest = objects_.timestamps().last();
    message.latest = {latest.wall_us, latest.logical};
    message.phase = phase();
    message.is_empty = is_empty_;
    // The time and the answer refer to the whole vector, so only the last frame has them.
    for (const std::size_t room = entries_per_frame(frames_); message.has.size() > room;) {
        const auto end = message.has.begin() + static_cast<std::ptrdiff_t>(room);
        const codec::ack piece{.has = {message.has.begin(), end},
                               .latest = message.latest,
                               .phase = message.phase,
                               .has_more = true,
                               .is_empty = is_empty_};
        out_.send(to.id, codec::encode(piece, frames_));
        message.has.erase(message.has.begin(), end);
    }
    out_.send(to.id, codec::encode(message, frames_));
}

void ack_exchange::acknowledge(peer_link& to, std::vector<codec::vector_entry> entries) {
    to.delivered.clear();
    to.receipt_due = net::no_deadline;
    if (!entries.empty()) {
        codec::ack message{.has = std::move(entries)};
        write(to, message);
    }
}

void ack_exchange::send(net::monotonic_time now, peer_link& to) {
    const bool is_periodic = to.page_due <= now;
    // With many links, most periodic acks carry only the time.
    const bool has_page = is_periodic && to.pages++ % pace().turns() == 0;
    const bool has_time = is_timed(to, now);
    to.ack_due = to.receipt_due = net::no_deadline;
    to.delivered.clear();
    all_due_ = net::no_deadline;
    codec::ack message{.has = to.own.take_unreported(joined_)};
    if (is_periodic) {
        to.page_due = next_page(now);
        to.owes_page = false;
    }
    if (has_page) {
        to.own.add_page(joined_, message.has);
    }
    message.links = has_page || to.reported_links_hash != links_hash_ ? links_hash_ : 0;
    if (has_time && has_opened()) {
        PHOENIX_ASSERT(objects_.pending() == 0,
                       "a report with a time covers everything that was written before it",
                       objects_.pending());
        // Subtract one microsecond, since further writes can still happen in the current microsecond. The time 1 settles
        // nothing, but shows that this node has loaded.
        message.joined_us =
            objects_.is_time_provisional() ? 1 : std::max<std::uint64_t>(objects_.wall_time(), 2) - 1;
        message.stable_us = times_.here();
    }
    add_rival(to, is_periodic || message.links != 0, message);
    if (message.has.empty() && message.links == 0 && !has_time && message.rival == 0 &&
        !to.probes.has_unsent() && to.reported_empty == is_empty_) {
        return;
    }
    to.owes_time = false;
    to.reported_links_hash = links_hash_;
    to.reported_phase = phase();
    to.reported_empty = is_empty_;
    message.asks = to.probes.take_probe();
    message.answers = to.probes.take_unanswered();
    message.wants_times = std::exchange(to.wants_times, false);
    write(to, message);
}

void ack_exchange::add_rival(peer_link& to, bool repeats, codec::ack& message) const {
    const crdt::replica_id latest{to.peer.node, others_.incarnation_of(to.peer.node)};
    if (latest == to.peer) [[likely]] {
        return;
    }
    const bool is_alive = by_peer_.contains(latest);
    if (std::exchange(to.reported_rival, latest.incarnation) != latest.incarnation || (is_alive && repeats)) {
        message.rival = latest.incarnation;
        message.rival_us = is_alive ? objects_.wall_time() : 0;
    }
}

// --- Idle shards.

void ack_exchange::update_sleep(net::monotonic_time now, peer_link& link) const noexcept {
    if (link.page_due <= now && is_idle(link)) {
        link.page_due = net::no_deadline;
    } else if (link.page_due == net::no_deadline && !is_idle(link)) {
        link.page_due = next_page(now);
    }
}

bool ack_exchange::is_idle(const peer_link& link) const noexcept {
    return !link.owes_page && phase() == codec::node_phase::open && link.phase == codec::node_phase::open &&
           joined().leq(link.has) && link.has.leq(joined()) && !owes_report(link) &&
           std::ranges::all_of(links_, [this](const auto& each) { return has_same_peers(each.second); });
}

bool ack_exchange::is_asleep() const noexcept {
    return std::ranges::all_of(links_,
                               [](const auto& each) { return each.second.page_due == net::no_deadline; });
}

void ack_exchange::owe_pages(net::monotonic_time now) noexcept {
    for (auto& [id, link] : links_) {
        link.owes_page = true;
        if (link.page_due == net::no_deadline) {
            link.page_due = now;
            schedule_on(link, now);
        }
    }
}

void ack_exchange::owe_times(net::monotonic_time now) noexcept {
    for (auto& [id, link] : links_) {
        link.owes_time = true;
    }
    schedule(now);
}

bool ack_exchange::can_ask_for_times() const {
    // A member without a link holds the time back anyway.
    const auto is_linked = [this](node_id node) {
        return others_.is_linked(node);
    };
    return !objects_.is_time_provisional() && std::ranges::all_of(others_.other_nodes(), is_linked);
}

bool ack_exchange::hurry_times(net::monotonic_time now, net::nanoseconds pause, bool is_for_overlap) {
    if (is_for_overlap ? objects_.is_time_provisional() : !can_ask_for_times()) {
        return false;
    }
    if (now >= next_hurried_request_) {
        next_hurried_request_ = net::later(now, std::max(pause, pace().round()));
        // The first probes make the members tell each other their times. The answers to the next ones are settled.
        for (auto& [id, link] : links_) {
            if (!link.probes.awaits_answer() && !link.is_guest()) {
                link.owes_time = link.wants_times = true;
                static_cast<void>(ask(id));
            }
        }
    }
    return true;
}

void ack_exchange::request_times(net::monotonic_time now) {
    if (now < next_time_request_ || !can_ask_for_times()) {
        return;
    }
    // Expired data stays in memory until the next answer.
    next_time_request_ = net::later(now, options_.repeat_interval / 5);
    owe_pages(now);
    for (const auto& [id, link] : links_) {
        static_cast<void>(ask(id));
    }
}

// --- Incoming acks.

void ack_exchange::check_ack(const peer_link& from, const codec::ack& message) {
    const known_peer* const known = others_.peers().find(from.peer);
    guard_.check_vector(from.peer, message.has, known != nullptr ? known->has : from.has);
    guard_.check_incarnation(from.peer, {objects_.self().node, message.rival});
    ack_guard::check_time(from.peer, std::max({message.joined_us, message.stable_us, message.rival_us}));
    from.probes.check_answer(message.answers);
}

bool ack_exchange::receive(net::monotonic_time now, peer_link& from, const codec::ack& message) {
    check_ack(from, message);
    // Local writes must get later timestamps than the objects of a state transfer. So a peer sends an ack before such
    // objects, and the ack's field `latest` is at least as late as every timestamp in the objects.
    guard_.receive_timestamp({message.latest.wall_us, message.latest.logical});
    if (std::exchange(from.phase, message.phase) != message.phase) {
        update_dependence(from);
        if (message.phase != codec::node_phase::open) {
            // A peer that stops waits until another node has reported all of its batches.
            schedule_on(from, now);
        }
    }
    if (message.links != 0 && std::exchange(from.links_hash, message.links) != message.links) {
        update_dependence(from);
        // The peer may have lost the link to an origin, and need a new source.
        schedule_on(from, net::later(now, options_.interval));
    }
    from.is_empty = message.is_empty;
    from.has_more = message.has_more;
    from.has_acked = true;
    // A stopping node reports a time only if it has been open.
    from.has_loaded = from.phase == codec::node_phase::open || (from.phase == codec::node_phase::stopping &&
                                                                (from.has_loaded || message.joined_us != 0));
    from.reported = from_wire(message.has);
    from.has.merge(from.reported);
    if (from.is_guest() && from.has_loaded && !from.has_more && !std::exchange(from.is_vetted, true)) {
        guard_.check_loaded_guest(from.peer, from.has);
    }
    others_.peers().raise_vector(from.peer, from.reported);
    guard_.record_rival(message.rival, message.rival_us);
    if (message.joined_us != 0 || message.stable_us != 0) {
        receive_times(from, message);
    }
    if (message.wants_times) {
        owe_times(now);
    }
    if (message.asks != 0) {
        from.probes.receive_probe(message.asks);
        if (sleeps_when_idle()) {
            // The peer may be waiting for a later stable time, which needs this node's time on all members.
            owe_pages(now);
        }
        schedule_on(from, now);
    }
    return from.probes.receive_answer(message.answers);
}

void ack_exchange::receive_batch(net::monotonic_time now, peer_link& from, const crdt::replica_id& origin,
                                 std::uint64_t number) {
    from.has.advance(origin, number);
    insert_sorted(from.delivered, origin);
    from.receipt_due = std::min(from.receipt_due, net::later(now, options_.interval));
    agenda_.set_timer(from, std::min(from.timer, from.receipt_due));
    if (from.claim || sleeps_when_idle()) {
        // The batch may settle the claim, or end the link's sleep.
        agenda_.wake(from);
    }
    others_.peers().raise_vector(from.peer, origin, number);
}

std::uint64_t ack_exchange::held_by_all(const crdt::replica_id& origin) const noexcept {
    std::uint64_t held = links_.empty() ? 0 : others_.held_by_members(origin);
    for (const auto& [id, link] : links_) {
        held = std::min(held, link.has.at(origin));
    }
    return held;
}

// --- The times of the peers.

void ack_exchange::receive_times(peer_link& from, const codec::ack& message) {
    others_.peers().raise_times(from.peer, 0, credible(message.stable_us));
    // A sender that is still loading may not have the cluster time. The time of an earlier ack stays pending until this
    // node has joined all batches that the peer had then. If newer times replaced it, no time would ever be applied under
    // constant load.
    if (message.joined_us != 0 && message.phase != codec::node_phase::loading && !from.claim) {
        from.claim = peer_link::joined_claim{from.has, credible(message.joined_us)};
        settle_claim(from);
    }
}

void ack_exchange::settle_claim(peer_link& from) {
    // Control frames overtake batches. A time that counted on arrival would pass changes that are still under way.
    if (from.claim && from.claim->until.leq(joined())) {
        others_.peers().raise_times(from.peer, from.claim->joined_us, 0);
        from.claim.reset();
    }
}

void ack_options::validate() const {
    constexpr options_check expect("node_options", "tuning.delta.acks.");
    expect(interval >= net::nanoseconds(0), "interval", "no less than zero");
    expect(repeat_interval > net::nanoseconds(0), "repeat_interval", "more than zero");
    expect(links_per_turn > 0, "links_per_turn", "at least 1");
    expect(nodes_max > 0, "nodes_max", "at least 1");
    expect(origins_max > 0, "origins_max", "at least 1");
}

} // namespace phoenix::replication
