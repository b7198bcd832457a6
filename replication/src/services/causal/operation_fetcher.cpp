#include "services/causal/operation_fetcher.hpp"

#include "services/causal/abridged_vector.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <utility>

namespace phoenix::replication::causal::detail {

void operation_fetcher::take_answer(link_id from) {
    if (!std::exchange(links_[from].is_asked, false)) {
        throw_error(errc::protocol_violation,
                    "expected an answer only after a causal_fetch, found one without");
    }
    if (asked_ == from) {
        asked_.reset();
    }
}

void operation_fetcher::receive(net::monotonic_time now, link_id from, codec::causal_operations message) {
    const crdt::replica_id& peer = shared_.links.at(from).peer;
    if (message.is_reply) {
        take_answer(from);
        if (state_ && state_->from == from) {
            state_.reset();
        }
    }
    const std::uint64_t before = shared_.counters.delivered;
    std::size_t entries = 0;
    for (codec::causal_operation& each : message.operations) {
        if (!message.is_reply && from_wire(each.origin) != peer) {
            throw_error(errc::protocol_violation,
                        fmt::format("expected {} to push only its own operations, found one of {}",
                                    to_string(peer), to_string(from_wire(each.origin))));
        }
        std::optional<crdt::version_vector> past = expand(each.past, order_.delivered());
        if (!past) {
            // A late operation has arrived since this node's last report. A fetch brings the whole vectors.
            break;
        }
        entries += past->size();
        check_entries(entries);
        operation received{from_wire(each.origin), *std::move(past), std::move(each.payload)};
        if (!message.is_reply && &each == &message.operations.front()) {
            record_push(now, from, received.id());
        }
        // An operation that this process has never published is dropped. Its sender may only have relayed it.
        if (received.origin != shared_.self || contains(order_.delivered(), received.id())) {
            order_.receive(from, std::move(received));
        }
    }
    if (message.is_reply && shared_.counters.delivered == before) {
        // Without a pause, a peer that keeps giving useless answers would be asked in a tight loop.
        links_[from].due = net::later(now, shared_.options.fetch_delay);
    }
}

void operation_fetcher::receive(net::monotonic_time now, link_id from, const codec::causal_state& part) {
    take_answer(from);
    if (state_ && state_->from != from) {
        return; // a late answer: another peer is sending its state
    }
    std::optional<incoming_state> state = std::exchange(state_, std::nullopt);
    if (!part.error.empty()) {
        fail(now, from, part.error);
        return;
    }
    if (part.total_bytes > shared_.options.state_bytes_max) {
        fail(now, from,
             fmt::format("the state has {} bytes, expected at most {}: raise tuning.causal.state_bytes_max",
                         part.total_bytes, shared_.options.state_bytes_max));
        return;
    }
    if (part.offset == 0) {
        state = {from, checked_vector(part.covered), part.total_bytes};
        state->bytes.reserve(part.total_bytes);
    } else if (!state) {
        return; // a late answer: this node has abandoned the transfer
    } else if (part.offset != state->bytes.size() || part.total_bytes != state->total_bytes) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected the part at {} of {} bytes, found the one at {} of {}",
                                state->bytes.size(), state->total_bytes, part.offset, part.total_bytes));
    }
    state->bytes.insert(state->bytes.end(), part.data.begin(), part.data.end());
    if (state->bytes.size() == state->total_bytes) {
        merge(now, *state);
    } else {
        state->deadline = net::later(now, state_timeout);
        state_ = std::move(state);
    }
}

void operation_fetcher::record_push(net::monotonic_time now, link_id from, const crdt::dot& pushed) {
    if (pushed.counter <= links_[from].pushed) {
        return;
    }
    links_[from].pushed = pushed.counter;
    if (contains(order_.delivered(), pushed) && std::exchange(has_timed_out_, false) &&
        push_timeout_ < fetch_timeout) {
        push_timeout_ += std::min(push_timeout_, fetch_timeout - push_timeout_);
    }
    for (const link_id id : awake_) {
        source& peer = links_[id];
        if (peer.awaits_pushes && peer.wanted && contains(*peer.wanted, pushed)) {
            peer.due = std::max(peer.due, net::later(now, push_timeout_));
        }
    }
}

void operation_fetcher::merge(net::monotonic_time now, const incoming_state& complete) {
    if (complete.covered.at(shared_.self) > order_.delivered().at(shared_.self)) {
        return fail(now, complete.from, "it covers operations that this process has never published");
    }
    try {
        order_.merge_state(complete.bytes, complete.covered);
        failure_.clear();
        links_[complete.from].due = net::later(now, shared_.options.fetch_delay);
    } catch (const std::exception& e) {
        fail(now, complete.from, std::string("the handler's merge_state() failed: ") + e.what());
    }
}

void operation_fetcher::fail(net::monotonic_time now, link_id from, const std::string& reason) {
    failure_ = fmt::format(
        "this node lacks operations that node {} no longer keeps, and cannot use that node's state: {}",
        shared_.links.at(from).peer.node, reason);
    ++shared_.counters.states_failed;
    shared_.log(net::log_level::error, "causal_state_failed", failure_);
    links_[from].due = net::later(now, state_timeout);
}

void operation_fetcher::link_down(link_id link) noexcept {
    links_.erase(link);
    awake_.erase(link);
    push_timeout_ = shared_.options.fetch_delay;
    if (asked_ == link) {
        asked_.reset();
    }
    if (state_ && state_->from == link) {
        state_.reset();
    }
}

void operation_fetcher::update_wanted(net::monotonic_time now, source& peer, const causal_link& link) const {
    const crdt::version_vector& delivered = order_.delivered();
    const crdt::version_vector& reported = link.report.value().delivered;
    const bool is_new = std::exchange(peer.reports, link.reports) != link.reports;
    if (peer.wanted && peer.wanted->leq(delivered)) {
        peer.wanted.reset();
    } else if (!is_new || (peer.wanted && !peer.awaits_pushes)) {
        return;
    }
    for (const crdt::version_vector::entry each : reported) {
        if (each.counter <= delivered.at(each.replica)) {
            continue;
        }
        if (!peer.wanted) {
            peer.wanted = reported;
            peer.due = net::later(now, push_timeout_);
            peer.awaits_pushes = true;
        }
        // A linked origin pushes its operations. Those of any other origin arrive only if they are fetched.
        if (!shared_.linked.contains(each.replica)) {
            peer.due = std::min(peer.due, now);
            peer.awaits_pushes = false;
        }
    }
}

void operation_fetcher::tick(net::monotonic_time now, protocol_output& out) {
    std::optional<link_id> first;
    for (const link_id id : awake_) {
        source& peer = links_[id];
        update_wanted(now, peer, shared_.links.at(id));
        if (peer.wanted && !peer.is_asked && (!first || peer.due < links_[*first].due)) {
            first = id;
        }
    }
    std::erase_if(awake_, [this](link_id id) { return !links_[id].wanted; });
    if (awake_.empty()) {
        failure_.clear();
    }
    if (state_ && now >= state_->deadline) {
        state_.reset();
    }
    if (state_) {
        if (!links_[state_->from].is_asked) {
            ask(now, state_->from, state_->bytes.size(), out);
        }
        shared_.wake_at(state_->deadline);
    } else if (first) {
        const net::monotonic_time due = std::max(links_[*first].due, asked_ ? answer_deadline_ : now);
        if (due <= now) {
            ask(now, *first, 0, out);
        }
        shared_.wake_at(due <= now ? answer_deadline_ : due);
    }
}

void operation_fetcher::ask(net::monotonic_time now, link_id link, std::uint64_t state_offset,
                            protocol_output& out) {
    out.send(link, codec::encode(codec::causal_fetch{to_wire(order_.delivered()), state_offset}));
    links_[link].is_asked = true;
    has_timed_out_ = std::exchange(links_[link].awaits_pushes, false) || has_timed_out_;
    asked_ = link;
    answer_deadline_ = net::later(now, fetch_timeout);
    ++shared_.counters.fetches;
}

} // namespace phoenix::replication::causal::detail
