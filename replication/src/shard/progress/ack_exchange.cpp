#include "shard/progress/ack_exchange.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "base/options_check.hpp"
#include "base/pacing.hpp"
#include "shard/progress/ack_writer.hpp"

#include <fmt/format.h>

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

ack_exchange::ack_exchange(object_store& objects, const tracked_vector& joined, const ack_options& options,
                           const codec::limits& frames, protocol_output& out, member_list& members)
    : objects_(objects), joined_(joined), options_(options), frames_(frames), out_(out), members_(members),
      peers_(objects.self().node), around_(peers_), guard_(objects.self(), joined, peers_, options) {}

// --- Links.

peer_link& ack_exchange::link_up(net::monotonic_time now, link_id link, const crdt::replica_id& peer) {
    guard_.check_node(peer, peer);
    peers_.meet_on_link(now, peer);
    dependents_.reserve(links_.size() + 1);
    peer_link& made = links_.try_emplace(link, link, peer, peers_, around_).first->second;
    agenda_.add(made);
    by_peer_[peer] = &made;
    update_neighbourhood();
    peers_.set_present(peer.node);
    all_due_ = net::no_deadline;
    schedule_on(made, now);
    // The ack to the other peers is less urgent: it only tells them about the new link.
    schedule(net::later(now, options_.interval));
    check();
    return made;
}

void ack_exchange::link_down(net::monotonic_time now, link_id link) {
    if (const auto found = links_.find(link); found != links_.end()) {
        agenda_.remove(found->second);
        std::erase(dependents_, &found->second);
        by_peer_.erase(found->second.peer);
        links_.erase(found);
        update_neighbourhood();
        retire_absent(now);
        schedule(now);
    }
    check();
}

peer_link* ack_exchange::find_link(const crdt::replica_id& peer) noexcept {
    const auto found = by_peer_.find(peer);
    return found != by_peer_.end() ? found->second : nullptr;
}

void ack_exchange::update_neighbourhood() {
    std::vector<crdt::replica_id> linked;
    for (const auto& [id, link] : links_) {
        linked.push_back(link.peer);
    }
    around_.set_linked(std::move(linked));
    for (auto& [id, link] : links_) {
        update_dependence(link);
    }
}

bool ack_exchange::has_same_peers(const peer_link& link) const noexcept {
    const auto is_near = [this](node_id node) {
        return node == peers_.self() || around_.is_linked(node);
    };
    const known_peer* const peer = peers_.find(link.peer);
    return peer != nullptr && peer->neighbours.size() == links_.size() &&
           std::ranges::all_of(peer->neighbours, is_near);
}

void ack_exchange::update_dependence(peer_link& link) noexcept {
    const bool is_dependent =
        phase_ != codec::node_phase::open || link.phase != codec::node_phase::open || !has_same_peers(link);
    if (std::exchange(link.is_dependent, is_dependent) == is_dependent) {
        return;
    }
    if (is_dependent) {
        dependents_.push_back(&link);
    } else {
        std::erase(dependents_, &link);
    }
}

void ack_exchange::retire_absent(net::monotonic_time now) {
    std::vector<node_id> absent;
    for (const auto& [node, known] : peers_.all()) {
        if (!known.is_retired && !around_.is_present(now, known)) {
            absent.push_back(node_id(node));
        }
    }
    for (const node_id node : absent) {
        peers_.retire(node);
    }
}

// --- The phase of this node.

void ack_exchange::set_phase(codec::node_phase phase) noexcept {
    phase_ = phase;
    empty_hops_ = 0;
    has_opened_ = phase == codec::node_phase::open || (has_opened_ && phase != codec::node_phase::loading);
    for (auto& [id, link] : links_) {
        update_dependence(link);
    }
    schedule_all({});
    check();
}

void ack_exchange::set_empty_hops(std::uint32_t hops) noexcept {
    if (std::exchange(empty_hops_, hops) != hops) {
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
    peers_.forget_times_after(objects_.wall_time());
    for (auto& [id, link] : links_) {
        link.claim.reset();
        link.others.forget_times();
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
        if (link.has.at(origin) == 0 && !are_linked(link.peer, origin.node)) {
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
        if (!awaited_.leq(link.has)) {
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
    return to.page_due <= now || to.reported_phase != phase_ || to.probes.has_unanswered() || to.owes_times;
}

bool ack_exchange::needs_closed_batch(net::monotonic_time now) const noexcept {
    return std::ranges::any_of(agenda_.awake(), [&](const peer_link* each) { return is_timed(*each, now); });
}

void ack_exchange::serve(net::monotonic_time now, peer_link& to, net::monotonic_time other_due) {
    settle_claim(now, to);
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

codec::ack ack_exchange::empty_ack() const {
    const crdt::timestamp& latest = objects_.timestamps().last();
    return {.latest = {latest.wall_us, latest.logical}, .phase = phase_, .empty_hops = empty_hops_};
}

void ack_exchange::acknowledge(peer_link& to, std::vector<codec::vector_entry> entries) {
    codec::peer_ack own{.about = to_wire(objects_.self()), .has = std::move(entries)};
    to.delivered.clear();
    to.receipt_due = net::no_deadline;
    if (!own.has.empty()) {
        ack_writer writer(empty_ack(), frames_, out_, to.id);
        writer.add(std::move(own));
        writer.finish(!to.has_relayed_all);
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
    codec::peer_ack own;
    own.about = to_wire(objects_.self());
    own.has = to.own.take_unreported(joined_);
    if (is_periodic) {
        to.page_due = next_page(now);
        to.owes_page = false;
    }
    if (has_page) {
        to.own.add_page(joined_, own.has);
    }
    own.tells_neighbours = has_page || to.neighbours_revision != around_.revision();
    own.neighbours = own.tells_neighbours ? to_wire(around_.linked()) : std::vector<std::uint64_t>();
    if (has_time && has_opened_) {
        PHOENIX_ASSERT(objects_.pending() == 0,
                       "a report with a time covers everything that was written before it",
                       objects_.pending());
        // Subtract one microsecond, since further writes can still happen in the current microsecond.
        own.joined_us = objects_.is_time_provisional() ? ++provisional_acks_
                                                       : std::max<std::uint64_t>(objects_.wall_time(), 2) - 1;
        own.stable_us = settled_here();
    }
    std::vector<codec::peer_ack> rows;
    to.others.add_rows(now, to.probes, rows, 2 * pace().round());
    if (is_periodic || own.tells_neighbours) {
        add_rival(to, rows);
    }
    if (std::exchange(to.owes_times, false)) {
        add_neighbour_times(to, rows);
    }
    const bool tells_all = to.others.has_sent_all();
    if (own.has.empty() && !own.tells_neighbours && !has_time && rows.empty() && !to.probes.has_unsent() &&
        tells_all == to.has_relayed_all && to.reported_empty_hops == empty_hops_) {
        return;
    }
    to.has_relayed_all = tells_all;
    to.neighbours_revision = around_.revision();
    to.reported_phase = phase_;
    to.reported_empty_hops = empty_hops_;
    codec::ack head = empty_ack();
    head.asks = to.probes.take_probe();
    head.answers = to.probes.take_unanswered();
    ack_writer writer(std::move(head), frames_, out_, to.id);
    writer.add(std::move(own));
    for (codec::peer_ack& each : rows) {
        writer.add(std::move(each));
    }
    writer.finish(!tells_all);
}

void ack_exchange::add_rival(const peer_link& to, std::vector<codec::peer_ack>& rows) const {
    const crdt::replica_id& latest = peers_.find(to.peer.node)->replica;
    if (latest != to.peer && by_peer_.contains(latest)) {
        std::erase_if(rows, [&](const codec::peer_ack& each) { return each.about.node == latest.node; });
        rows.push_back({.about = to_wire(latest), .joined_us = objects_.wall_time()});
    }
}

void ack_exchange::add_neighbour_times(const peer_link& to, std::vector<codec::peer_ack>& rows) const {
    // Such a row has the meaning of a relayed one: a peer that has this node's batches has all that the node had then.
    for (const node_id node : around_.linked()) {
        const known_peer* const known = peers_.find(node);
        const auto is_about = [node](const codec::peer_ack& each) {
            return each.about.node == node;
        };
        if (known != nullptr && known->joined_us != 0 && node != to.peer.node && node != peers_.self() &&
            are_linked(to.peer, node) && std::ranges::none_of(rows, is_about)) {
            rows.push_back({.about = to_wire(known->replica), .joined_us = known->joined_us});
        }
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
    return !link.owes_page && phase_ == codec::node_phase::open && link.phase == codec::node_phase::open &&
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

bool ack_exchange::can_ask_for_times() const {
    // A member without a link is either absent, and holds the time back anyway, or reports through relays.
    const auto is_linked = [this](node_id node) {
        return around_.is_linked(node);
    };
    return !objects_.is_time_provisional() && std::ranges::all_of(other_members(), is_linked);
}

bool ack_exchange::hurry_times(net::monotonic_time now, net::nanoseconds pause, bool is_for_overlap) {
    if (is_for_overlap ? objects_.is_time_provisional() : !can_ask_for_times()) {
        return false;
    }
    if (now >= next_hurried_request_) {
        next_hurried_request_ = net::later(now, std::max(pause, pace().round()));
        // The first answers bring the members' times. The next probes pass these on, and their answers are settled.
        for (auto& [id, link] : links_) {
            if (!link.probes.awaits_answer()) {
                link.owes_times = true;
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
    static const batch_vector nothing;
    for (const codec::peer_ack& each : message.peers) {
        const known_peer* const known = peers_.find(from_wire(each.about));
        const batch_vector& before = known != nullptr ? known->has.entries() : nothing;
        if (from_wire(each.about) == from.peer) {
            guard_.check_vector(from.peer, each.has, before);
        } else {
            guard_.check_incarnation(from.peer, from_wire(each.about));
            guard_.check_relayed(from.peer, each.has, before);
        }
        ack_guard::check_time(from.peer, each.joined_us);
        ack_guard::check_time(from.peer, each.stable_us);
    }
    from.probes.check_answer(message.answers);
}

bool ack_exchange::receive(net::monotonic_time now, peer_link& from, const codec::ack& message) {
    check_ack(from, message);
    // Local writes must get later timestamps than the objects of a state transfer. So a peer sends an ack before such
    // objects, and the ack's field `latest` is at least as late as every timestamp in the objects.
    receive_timestamp({message.latest.wall_us, message.latest.logical});
    if (std::exchange(from.phase, message.phase) != message.phase) {
        update_dependence(from);
        if (message.phase != codec::node_phase::open) {
            // A peer that stops waits until another node has reported all of its batches.
            schedule_on(from, now);
        }
    }
    from.empty_hops = message.empty_hops;
    from.reported = {};
    from.has_more = message.tells_more;
    const auto own = std::ranges::find(message.peers, to_wire(from.peer), &codec::peer_ack::about);
    if (own != message.peers.end()) {
        receive_own_row(now, from, *own);
    }
    std::vector<std::pair<crdt::replica_id, std::uint64_t>> joined_us;
    for (const codec::peer_ack& each : message.peers) {
        const crdt::replica_id about = from_wire(each.about);
        if (about.node == objects_.self().node) {
            guard_.record_own_node(about.incarnation, each.joined_us);
        } else if (about != from.peer) {
            receive_relayed_row(now, from, each);
        }
        // A sender that is still loading may not have the cluster time.
        const bool has_own_time = about == from.peer && message.phase == codec::node_phase::loading;
        if (each.joined_us != 0 && about.node != objects_.self().node && !has_own_time) {
            joined_us.emplace_back(about, credible(each.joined_us));
        }
    }
    // The times of an earlier ack stay pending until this node has joined all batches that the peer had then. If
    // newer times replaced them, no time would ever be applied under constant load.
    if (!from.claim && !joined_us.empty()) {
        from.claim = peer_link::joined_claim{from.has, std::move(joined_us)};
        settle_claim(now, from);
    }
    if (message.asks != 0) {
        from.probes.receive_probe(message.asks);
        if (sleeps_when_idle()) {
            // The peer may be waiting for a later stable time, which needs this node's time on all members.
            owe_pages(now);
        }
        schedule_on(from, now);
    }
    const bool is_answer = from.probes.receive_answer(message.answers);
    if (is_answer && from.others.has_more()) {
        schedule_on(from, now);
    }
    check();
    return is_answer;
}

void ack_exchange::receive_own_row(net::monotonic_time now, peer_link& from, const codec::peer_ack& row) {
    from.reported = from_wire(row.has);
    from.has_acked = true;
    // A stopping node reports a time only if it has been open.
    from.has_loaded = from.phase == codec::node_phase::open ||
                      (from.phase == codec::node_phase::stopping && (from.has_loaded || row.joined_us != 0));
    from.has.merge(from.reported);
    known_peer* const known = peers_.meet(from.peer);
    if (known == nullptr) {
        // A later process of the same node is known, and `peers_` describes only the latest one.
        return;
    }
    if (row.tells_neighbours && !std::ranges::equal(known->neighbours, row.neighbours)) {
        for (const node_id node : from_wire(row.neighbours)) {
            if (!known->is_neighbour(node)) {
                peers_.set_present(node);
            }
        }
        known->neighbours = from_wire(row.neighbours);
        update_dependence(from);
        // The peer may have lost links to nodes that reported to it directly. Relay the acks that it now lacks.
        from.others.restart();
        schedule(net::later(now, options_.interval));
    }
    const bool has_advanced = peers_.raise_vector(from.peer, from.reported);
    if (peers_.raise_times(from.peer, 0, credible(row.stable_us)) || has_advanced) {
        schedule_dependents(net::later(now, options_.interval));
    }
}

void ack_exchange::receive_relayed_row(net::monotonic_time now, peer_link& from, const codec::peer_ack& row) {
    const crdt::replica_id about = from_wire(row.about);
    guard_.check_node(from.peer, about);
    const known_peer* const before = peers_.find(about.node);
    if (before != nullptr && before->replica.incarnation > about.incarnation) {
        correct_incarnation(from, before->replica);
        return;
    }
    if (before != nullptr && before->replica == about && around_.is_linked(about.node)) {
        // That node reports to this node directly, and direct acks are more recent than relayed ones.
        return;
    }
    const bool is_new = before == nullptr || before->replica != about;
    const known_peer& known = *peers_.meet(about);
    const bool was_up_to_date = from.others.is_up_to_date(known) || is_new;
    bool has_advanced = false;
    for (const codec::vector_entry& each : row.has) {
        if (const crdt::replica_id origin = from_wire(each.origin); !guard_.is_unmade(origin, each.number)) {
            has_advanced = peers_.raise_vector(about, origin, each.number) || has_advanced;
        }
    }
    const bool is_settled_further = peers_.raise_times(about, 0, credible(row.stable_us));
    from.others.received(known, credible(row.joined_us), credible(row.stable_us), was_up_to_date);
    if (has_advanced || is_settled_further || row.joined_us > known.joined_us) {
        peers_.set_relayed(about, now);
    }
    if (is_new || has_advanced || is_settled_further) {
        schedule(net::later(now, options_.interval));
    }
}

void ack_exchange::correct_incarnation(const peer_link& to, const crdt::replica_id& latest) {
    codec::ack message = empty_ack();
    message.tells_more = !to.has_relayed_all;
    message.peers.emplace_back().about = to_wire(latest);
    out_.send(to.id, codec::encode(message, frames_));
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
    if (peers_.raise_vector(from.peer, origin, number)) {
        schedule_dependents(net::later(now, options_.interval));
    }
}

void ack_exchange::check_type(const peer_link& from, std::uint64_t type, std::string_view key) const {
    if (objects_.types().find(type) == nullptr && !members_.may_send(from.peer, type)) {
        throw_error(errc::protocol_violation,
                    fmt::format("node {} sent key {} with the unknown type {}: expected a type that a node "
                                "has announced in its welcome",
                                to_string(from.peer), quote_key(key), type_to_string(type)));
    }
}

void ack_exchange::check_types(const peer_link& from, const codec::entries_view& entries) const {
    for (const std::uint32_t end : entries.type_ends()) {
        const codec::entry last = entries[end - 1];
        check_type(from, last.type, key_text(last.key));
    }
}

void ack_exchange::receive_timestamp(const crdt::timestamp& latest) {
    if (latest <= objects_.timestamps().last()) {
        return;
    }
    if (objects_.timestamps().accepts(latest, objects_.wall_time())) {
        objects_.timestamps().receive(latest, objects_.wall_time());
    } else {
        ++refused_timestamps_;
    }
}

std::uint64_t ack_exchange::held_by_all(const crdt::replica_id& origin) const noexcept {
    std::uint64_t held = links_.empty() ? 0 : held_by_members(peers_, members_, origin);
    for (const auto& [id, link] : links_) {
        held = std::min(held, link.has.at(origin));
    }
    return held;
}

// --- Settled time.

void ack_exchange::settle_claim(net::monotonic_time now, peer_link& from) {
    // Control frames overtake batches. A time that counted on arrival would pass changes that are still under way.
    if (!from.claim || !from.claim->until.leq(joined_.entries())) {
        return;
    }
    const peer_link::joined_claim claim = *std::exchange(from.claim, std::nullopt);
    for (const auto& [replica, joined_us] : claim.joined_us) {
        if (peers_.find(replica) != nullptr && peers_.raise_times(replica, joined_us, 0)) {
            schedule_dependents(net::later(now, options_.repeat_interval));
        }
    }
}

std::uint64_t ack_exchange::settled_here() const noexcept {
    // A node does not know all other nodes until it has finished loading.
    return has_opened_ && unknown_members_ == 0 && !objects_.is_time_provisional()
               ? std::min(objects_.wall_time(), earliest_time(peers_, members_, &known_peer::joined_us))
               : 0;
}

std::uint64_t ack_exchange::stable_time() const noexcept {
    return std::min(settled_here(), earliest_time(peers_, members_, &known_peer::stable_us));
}

std::uint64_t ack_exchange::overlap_time() const {
    if (!has_opened_ || objects_.is_time_provisional()) {
        return 0;
    }
    const std::uint64_t now = objects_.wall_time();
    std::vector<node_id> nodes = other_members();
    nodes.push_back(members_.self());
    std::vector<std::uint64_t> times(unknown_members_);
    for (const node_id node : nodes) {
        const auto row = members_.rows().find(node);
        // Only the counted copies of a placed shard confirm writes (keyspace/shard_quorum.hpp).
        if (!members_.is_cluster() && row != members_.rows().end() && row->second.standing.step % 4 == 0) {
            continue;
        }
        // An emptied copy may have been part of the majority, and has forgotten that.
        const bool is_emptied =
            members_.is_cluster() && row != members_.rows().end() && row->second.may_lack_writes();
        const known_peer* const known = peers_.find(node);
        const std::uint64_t time = node == members_.self() ? now : known != nullptr ? known->joined_us : 0;
        times.push_back(is_emptied ? 0 : std::min(time, now));
    }
    std::ranges::sort(times);
    return times.empty() ? 0 : times[times.size() / 2];
}

void ack_exchange::check() const noexcept {
    PHOENIX_ASSERT(links_.empty() == around_.linked().empty() && around_.linked().size() <= links_.size(),
                   "the neighbourhood has the nodes of the links", links_.size(), around_.linked().size());
    PHOENIX_ASSERT(has_opened_ ? phase_ != codec::node_phase::loading : phase_ != codec::node_phase::open,
                   "an open node has opened, and a loading one has not", phase_, has_opened_);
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
