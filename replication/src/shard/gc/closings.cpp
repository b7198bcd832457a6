#include "shard/gc/closings.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication {

namespace {

/// The time that a refused peer has to read this node's report, and to close the link itself.
constexpr net::nanoseconds refusal_grace = std::chrono::seconds(1);
/// A report names an origin in up to three lists, with at most 30 bytes each.
constexpr std::size_t report_bytes_per_origin = 128;

} // namespace

std::string describe_outdated(node_id node) {
    return fmt::format(
        "node {} has data from before a closing that the members have completed, as after the rollback of a "
        "volume: keep a copy of its directory, and restart it with an empty one. If you have restored all "
        "volumes of the cluster, run `phoenix-admin accept-rollback` on each directory instead",
        node);
}

// --- Links.

std::span<const codec::frame_kind> closings::kinds() const noexcept {
    static constexpr codec::frame_kind all[] = {codec::frame_kind::closing_report};
    return all;
}

void closings::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    links_[link] = {peer.replica};
    reported_.reset();
    // A node decides that for its ordinary objects, since it also links with nodes outside any cluster.
    if (!members_.is_cluster()) {
        ledger_.meet(delta_.self());
    }
    // The link may bring a batch, and be gone again before a tick sees that the view has changed.
    if (!codec::is_guest(peer.replica.node) && !std::ranges::binary_search(holders_, peer.replica)) {
        give_up();
    }
}

void closings::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
    refused_.erase(link);
}

copy_contents closings::contents() const {
    copy_contents here{delta_.self()};
    for (const batch_vector::entry& each : delta_.covered()) {
        here.origins.push_back(each.replica);
    }
    if (delta_.has_open_batch()) {
        here.origins.push_back(here.process);
    }
    return here;
}

void closings::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    const auto message = codec::decode<codec::closing_report>(frame.payload(), delta_.options().frames);
    link_state& from = links_.at(link);
    if (codec::is_guest(from.peer.node)) {
        throw_error(errc::protocol_violation, "expected no closing report from a guest");
    }
    if (message.state.empty()) {
        // The next link begins with whole reports, from which both sides can tell who is outdated.
        if (!ledger_.complete(message.completed)) {
            throw_error(errc::stale,
                        fmt::format("node {} has completed closing {}: expected a promise for it on "
                                    "this node, found none",
                                    from.peer.node, message.completed.number));
        }
        return apply_completed(now);
    }
    const ack_options& limits = delta_.options().acks;
    if (from.partial.size() / report_bytes_per_origin > limits.origins_max + limits.nodes_max) {
        throw_error(errc::limit_exceeded, "expected a closing report within origins_max, found a larger one");
    }
    from.partial.insert(from.partial.end(), message.state.begin(), message.state.end());
    if (!message.has_more) {
        receive_state(now, link, closing_state::decode(std::exchange(from.partial, {})));
    }
}

void closings::receive_state(net::monotonic_time now, link_id link, const closing_state& theirs) {
    link_state& from = links_.at(link);
    if (theirs.standing.process != from.peer) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected the closing report of {}, found that of {}", to_string(from.peer),
                                to_string(theirs.standing.process)));
    }
    for (const crdt::dot_vector* const ended :
         {&theirs.standing.ended, &theirs.completed.ended, &theirs.promised.ended}) {
        for (const crdt::dot_vector::entry& each : *ended) {
            acks_.guard().check_incarnation(from.peer, each.replica);
        }
    }
    if (is_guest_) {
        ledger_.follow(theirs.completed);
        return apply_completed(now);
    }
    watch_members();
    closing_verdict verdict = ledger_.receive(contents(), theirs);
    if (verdict == closing_verdict::peer_has_ended) {
        // The next closing needs this peer, so it cannot replace the promise.
        kept_out_[from.peer.node] = ledger_.promised().id;
        if (is_promise_abandoned()) {
            ledger_.break_promise();
            verdict = ledger_.receive(contents(), theirs);
        }
    }
    switch (verdict) {
    case closing_verdict::self_is_outdated:
        members_.mark_outdated();
        return refuse(now, link, describe_outdated(members_.self()));
    case closing_verdict::peer_is_outdated:
        return refuse(now, link, describe_outdated(from.peer.node));
    case closing_verdict::peer_has_ended:
        return refuse(now, link, fmt::format("a closing is under way that ends {}", to_string(from.peer)));
    case closing_verdict::accepted:
        break;
    }
    from.standing = theirs.standing;
    apply_completed(now);
    if (view_ != 0 && !offer_ && is_answered(theirs.promised) && theirs.promised.holders == holders_) {
        offer_ = theirs.promised;
    }
}

bool closings::is_promise_abandoned() const {
    const codec::closing_id& id = ledger_.promised().id;
    const crdt::replica_id closer = from_wire(id.closer);
    // A report that knows of the closer's end is final: its sender can hear of a completion only from another holder.
    const auto denies_completion = [&](node_id node) {
        const auto refused = kept_out_.find(node);
        return (refused != kept_out_.end() && refused->second == id) ||
               std::ranges::any_of(links_, [&](const auto& each) {
                   const std::optional<closing_standing>& report = each.second.standing;
                   return each.second.peer.node == node && report && report->ended.is_closed(closer) &&
                          report->completed < id;
               });
    };
    return ledger_.ended().is_closed(closer) &&
           std::ranges::all_of(barriers_.participants(), denies_completion);
}

void closings::watch_closer() {
    const codec::closing_id& id = ledger_.promised().id;
    const crdt::replica_id closer = from_wire(id.closer);
    const bool has_ended = ledger_.ended().is_closed(closer) || !members_.is_known(closer.node);
    if (ledger_.promised().exists() && has_ended && std::exchange(orphaned_, id) != id) {
        ledger_.note_ended(closer, false);
        ledger_.announce();
    }
}

void closings::refuse(net::monotonic_time now, link_id link, std::string reason) {
    refused_.try_emplace(link, refusal{std::move(reason), net::later(now, refusal_grace)});
}

void closings::send_reports(protocol_output& out) {
    const codec::limits& frames = delta_.options().frames;
    const closing& promised = ledger_.promised();
    const crdt::replica_id closer = from_wire(promised.id.closer);
    std::optional<std::vector<std::byte>> state;
    for (auto& [id, link] : links_) {
        const bool has_completed = std::exchange(link.completed, completed().id) != completed().id;
        const bool has_promised =
            std::exchange(link.promised, promised.id) != promised.id && promised.exists();
        const bool has_news = std::exchange(link.news, ledger_.news()) != ledger_.news();
        // A holder gets the offer from the closer if it can. Otherwise, each closing would send N * N views.
        const auto acked = acks_.links().find(id);
        const bool has_offer = promised.has(link.peer) && closer != delta_.self() &&
                               (link.peer == closer || (acked != acks_.links().end() &&
                                                        acks_.is_common_peer(acked->second, closer)));
        if (codec::is_guest(link.peer.node) && !has_completed) {
            continue;
        }
        if (!has_news && (!has_promised || has_offer) && (!has_completed || completed().has(link.peer))) {
            if (has_completed) {
                out.send(id, codec::encode(codec::closing_report{.completed = completed().id}, frames));
            }
            continue;
        }
        if (!state) {
            const closing_state own = ledger_.report(contents());
            state = own.is_blank() ? std::vector<std::byte>() : own.encode();
        }
        for (std::span<const std::byte> rest = *state; !rest.empty();) {
            const auto part = rest.first(std::min<std::size_t>(rest.size(), frames.frame_bytes_max / 2));
            rest = rest.subspan(part.size());
            out.send(id,
                     codec::encode(codec::closing_report{.state = part, .has_more = !rest.empty()}, frames));
        }
    }
    reported_ = ledger_.revision();
}

void closings::apply_completed(net::monotonic_time now) {
    if (std::exchange(applied_, completed().id) != completed().id) {
        awaits_horizon_ = true;
        is_latest_closer_ = is_closer() && is_answered(completed());
        apply_settled();
        if (is_answered(completed())) {
            unsettled_ = {completed().id, noted_};
            give_up();
            // The closer may have missed a short-lived incarnation that this node has seen.
            if (!find_ended().leq(completed().ended)) {
                ledger_.announce();
            }
        }
        for (const auto& [id, link] : links_) {
            if (link.standing && ledger_.refuses(*link.standing)) {
                refuse(now, id, describe_outdated(link.peer.node));
            }
        }
    }
    if (awaits_horizon_ && completed().horizon.leq(delta_.joined())) {
        awaits_horizon_ = false;
        delta_.close_origins(completed().ended);
    }
    apply_settled();
}

void closings::apply_settled() {
    const auto has_ended = [this](const auto& each) {
        return completed().ended.is_closed({each.first, each.second.incarnation});
    };
    if (settled().id != completed().id && std::ranges::all_of(members_.guest_rows(), has_ended)) {
        ledger_.settle();
    }
    if (unsettled_.first <= settled().id) {
        passed_ = std::max(passed_, unsettled_.second);
    }
}

void closings::tick(net::monotonic_time now, protocol_output& out) {
    now_ = now;
    watch_members();
    apply_completed(now);
    const std::array<std::uint64_t, 7> inputs{members_.changes().count(),
                                              acks_.link_changes(),
                                              ledger_.revision(),
                                              barriers_.changes(),
                                              wanted_,
                                              delta_.joined().size(),
                                              std::to_underlying(acks_.phase())};
    if (std::exchange(reviewed_, inputs) != inputs) {
        review();
    }
    if (may_promise()) {
        barriers_.request_seal();
    }
    // A process whose clock was set back may have begun empty in a closed incarnation. Its dots count as removed.
    if (completed().ended.is_closed(delta_.self()) &&
        (delta_.has_open_batch() || delta_.last_own_batch() > 0) && !ledger_.is_cache() &&
        !members_.is_outdated()) [[unlikely]] {
        members_.mark_outdated();
        for (const auto& [id, link] : links_) {
            out.fail(id, describe_outdated(members_.self()));
        }
        request_tick();
    }
    if (reported_ != ledger_.revision() && !is_guest_) {
        send_reports(out);
    }
    for (auto& [id, each] : refused_) {
        if (each.due <= now) {
            each.due = net::no_deadline;
            out.log(net::log_level::warning, "closing_refusal", each.reason,
                    {{"peer", links_.at(id).peer.node}});
            out.fail(id, each.reason);
        }
    }
}

net::monotonic_time closings::next_tick() const noexcept {
    net::monotonic_time next = reviewed_ ? net::no_deadline : net::monotonic_time();
    for (const auto& [id, each] : refused_) {
        next = std::min(next, each.due);
    }
    return next;
}

// --- The view.

void closings::watch_members() {
    if (std::exchange(arrivals_, members_.arrivals()) == members_.arrivals()) {
        return;
    }
    for (const auto& [node, row] : members_.rows()) {
        // Such a process may appear in no vector, and still have left changes in an interrupted transfer.
        if (const std::uint64_t before = std::exchange(incarnations_[node], row.incarnation);
            before != 0 && before < row.incarnation) {
            ledger_.note_ended({node, before}, false);
        }
    }
}

void closings::note_ended(const crdt::replica_id& process) {
    // The peers would close their links on an impossible incarnation, which a program may have put into an object.
    if (acks_.guard().is_valid_incarnation(process.incarnation)) {
        ledger_.note_ended(process, true);
        request_tick();
    }
}

std::vector<crdt::replica_id> closings::find_holders() const {
    std::vector<crdt::replica_id> holders{delta_.self()};
    for (const node_id node : barriers_.participants()) {
        const auto row = members_.rows().find(node);
        holders.push_back({node, row != members_.rows().end() ? row->second.incarnation : 0});
    }
    std::ranges::sort(holders);
    return holders;
}

crdt::dot_vector closings::find_ended() const {
    // Only incarnations of which there is a trace are closed. A node that has restarted empty, and has met no peer yet,
    // would otherwise close its earlier ones, whose data the peers still have.
    const std::vector<crdt::replica_id> holders = find_holders();
    crdt::dot_vector ended;
    const auto add = [&](crdt::replica_id last) {
        const auto holder = std::ranges::lower_bound(holders, crdt::replica_id{last.node, 0});
        if (holder != holders.end() && holder->node == last.node && *holder <= last) {
            last.incarnation = std::max<std::uint64_t>(holder->incarnation, 1) - 1;
        }
        // The row of a guest bans all of its earlier processes, and nothing else ends one.
        if (const auto row = members_.rows().find(last.node);
            codec::is_guest(last.node) && row != members_.rows().end() && !row->second.is_banned()) {
            last.incarnation = std::min(last.incarnation, row->second.ban);
        }
        if (last.incarnation != 0) {
            ended.advance(last, crdt::dot_vector::closed);
        }
    };
    for (const crdt::dot_vector::entry& each : ledger_.ended()) {
        add(each.replica);
    }
    for (const batch_vector::entry& each : delta_.joined()) {
        if (!std::ranges::binary_search(holders, each.replica)) {
            add(each.replica);
        }
    }
    for (const auto& [node, row] : members_.rows()) {
        if (const crdt::replica_id process{node, row.incarnation};
            node != members_.self() && !std::ranges::binary_search(holders, process)) {
            add(process);
        }
    }
    return ended;
}

node_id closings::find_absent() const {
    const std::vector<node_id> others = barriers_.participants();
    const auto absent =
        std::ranges::find_if(others, [this](node_id node) { return !delta_.others().is_linked(node); });
    return absent != others.end() ? *absent : node_id();
}

std::uint64_t closings::view() const {
    // An unfounded node does not know who holds the data. Its closing would shut out the cluster that it joins later.
    return acks_.has_opened() && delta_.others().knows_members() && !is_guest_ ? barriers_.view() : 0;
}

// --- The steps of a closing.

net::task<> closings::pass() {
    request_tick();
    if (is_guest_) {
        co_return co_await pass_as_guest();
    }
    const auto has_passed = [this, awaited = ++wanted_] {
        return passed_ >= awaited && acks_.phase() == codec::node_phase::open;
    };
    co_await ticked_.until(has_passed);
}

net::task<> closings::pass_as_guest() {
    delta_.close_batch(now_);
    const batch_vector own = delta_.covered();
    ++wanted_;
    const scope_exit at_end([this] { ++passed_; });
    const auto has_passed = [&] {
        return own.leq(settled().horizon) && completed().horizon.leq(delta_.joined()) &&
               acks_.phase() == codec::node_phase::open;
    };
    co_await ticked_.until(has_passed);
}

void closings::review() {
    check_view();
    watch_closer();
    if (is_guest_ || (find_ended().leq(completed().ended) && completed().ended.leq(settled().ended))) {
        closing_due_ = net::no_deadline;
    } else if (closing_due_ == net::no_deadline) {
        // The pause lets one closing serve several restarts.
        closing_due_ = net::later(now_, options_.interval / 4);
    }
    if (wants() > sealed_wants_ || find_opening() != nullptr) {
        barriers_.request_seal();
    }
    changed_.notify();
}

bool closings::is_wanted() const {
    const auto wants_next = [this](const codec::barrier& row) {
        return row.wants > completed().id.number;
    };
    return is_wanted_here() || barriers_.find_row_if(wants_next) != nullptr;
}

std::uint64_t closings::open() noexcept {
    is_opening_ = true;
    return barriers_.ask();
}

void closings::complete(net::monotonic_time now) {
    if (ledger_.complete(offer_->id)) {
        apply_completed(now);
    } else {
        give_up();
    }
    request_tick();
}

std::uint64_t closings::offer() {
    // The id exceeds those of all promises, so that a new copy can tell which closing may still complete.
    // Nobody gives a broken promise again.
    codec::closing_id latest = std::max({completed().id, ledger_.promised().id, ledger_.broken()});
    for (const crdt::replica_id& each : holders_) {
        latest = std::max(latest, barriers_.find_row(each.node)->promised);
    }
    const codec::closing_id id{latest.shared + (holders_.size() > 1 ? 1U : 0U), latest.number + 1,
                               to_wire(delta_.self())};
    offer_ = closing{id, answered_.number, holders_, delta_.joined(), find_ended()};
    return barriers_.ask();
}

void closings::check_view() {
    if (view_ != 0 && view_ != barriers_.view()) {
        give_up();
    }
}

void closings::seal(codec::barrier& row) {
    check_view();
    if (std::exchange(is_opening_, false) && view() != 0 && barriers_.is_first_member()) {
        answer({row.about, row.asks});
    } else if (const codec::barrier* const opening = find_opening()) {
        answer(opening->answered);
    }
    if (may_promise()) {
        ledger_.promise(delta_.self(), *offer_);
    }
    row.view = view_;
    row.answered = answered_;
    row.promised = ledger_.promised().id;
    row.wants = sealed_wants_ = wants();
}

const codec::barrier* closings::find_opening() const {
    return barriers_.find_row_if([this](const codec::barrier& row) {
        if (row.view == 0 || row.answered.origin != row.about) {
            return false;
        }
        // A view can come back, but an answer must not: this process may have taken data from another one meanwhile.
        const auto last = openings_.find(node_id(row.about.node));
        return (last == openings_.end() || last->second < row.answered) && row.view == view();
    });
}

void closings::answer(const codec::vector_entry& opening) {
    give_up();
    openings_[node_id(opening.origin.node)] = answered_ = opening;
    holders_ = find_holders();
    view_ = view();
    noted_ = wanted_;
    is_latest_closer_ = is_latest_closer_ && is_closer();
}

void closings::give_up() noexcept {
    if (std::exchange(view_, 0) != 0) {
        // Only the closer knows that the closing can no longer complete. A process that it would have ended waits for
        // this outcome, and may be a holder again, without which no later closing can run.
        if (offer_ && offer_->id == ledger_.promised().id && from_wire(offer_->id.closer) == delta_.self()) {
            ledger_.break_promise();
        }
        offer_.reset();
        reviewed_.reset();
        request_tick();
    }
}

void closings::restart() noexcept {
    give_up();
    answered_ = {};
    sealed_wants_ = 0;
    is_opening_ = is_latest_closer_ = false;
}

bool closings::is_answered(const closing& other) const noexcept {
    return other.exists() && answered_ == codec::vector_entry{other.id.closer, other.request};
}

bool closings::may_promise() const {
    return offer_ && offer_->id > completed().id && offer_->id != ledger_.promised().id &&
           offer_->id != ledger_.broken() && offer_->horizon.leq(delta_.joined()) && !has_excluded_batches();
}

bool closings::has_excluded_batches() const {
    const auto has_any = [this](const batch_vector& has) {
        return std::ranges::any_of(has, [this](const batch_vector::entry& each) {
            return offer_->excludes(each.replica, each.counter);
        });
    };
    // Only a guest can bring such a batch after the first barrier. The next attempt includes it.
    return !members_.guest_rows().empty() &&
           (has_any(delta_.covered()) || std::ranges::any_of(acks_.links(), [&](const auto& each) {
                return each.second.is_guest() && has_any(each.second.has);
            }));
}

node_id closings::find_silent() const {
    const auto silent = std::ranges::find_if(holders_, [this](const crdt::replica_id& each) {
        const codec::barrier* const row = barriers_.find_row(each.node);
        return row == nullptr || row->about != to_wire(each) || row->answered != answered_ ||
               (offer_ && row->promised != offer_->id);
    });
    return silent != holders_.end() ? silent->node : node_id();
}

node_id closings::find_blocker() const {
    if (wants() == 0 && closing_due_ > now_) {
        return 0;
    }
    if (const node_id absent = find_absent(); absent != 0) {
        return absent;
    }
    const node_id silent = view_ != 0 ? find_silent() : awaited_guest_;
    return silent != 0 || wants() == 0 ? silent : find_holders().front().node;
}

} // namespace phoenix::replication
