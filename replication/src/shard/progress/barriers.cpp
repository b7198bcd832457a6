#include "shard/progress/barriers.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// A row expires if it is not updated for this many repeat intervals. A node that is still waiting will have repeated
/// its request by then.
constexpr int intervals_kept = 12;

} // namespace

std::span<const codec::frame_kind> barriers::kinds() const noexcept {
    static constexpr codec::frame_kind all[] = {codec::frame_kind::barrier};
    return all;
}

void barriers::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    if (are_both_guests(self_.node, peer.replica.node)) {
        return;
    }
    ++changes_;
    links_[link] = {};
    busy_.insert(link);
}

void barriers::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    ++changes_;
    links_.erase(link);
    busy_.erase(link);
}

void barriers::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    auto row = codec::decode<codec::barrier>(frame.payload(), frames_);
    const auto from = links_.find(link);
    if (from == links_.end() || row.about != to_wire(acks_.links().at(link).peer)) {
        return;
    }
    // An answer to a request that was never made would let later requests pass at once.
    std::erase_if(row.answers, [this](const codec::vector_entry& each) {
        return each.origin == to_wire(self_) && each.number > asked_;
    });
    from->second.waiting = std::move(row);
    busy_.insert(link);
}

void barriers::tick(net::monotonic_time now, protocol_output& out) {
    for (const link_id id : busy_) {
        accept_rows(now, acks_.links().at(id), links_.at(id));
    }
    std::erase_if(busy_, [&](link_id id) {
        link_state& link = links_.at(id);
        send_row(now, acks_.links().at(id), link, out);
        return !link.claimed && !link.is_unsent;
    });
    if (passed_ < awaited_) {
        update_passed(now);
    }
}

void barriers::accept_rows(net::monotonic_time now, const peer_link& from, link_state& link) {
    while (link.claimed || link.waiting) {
        if (!link.claimed) {
            link.claimed = std::exchange(link.waiting, std::nullopt);
            link.until = from.has;
        }
        // This wait gives a row its meaning. A node answers a request only after it has joined the asker's batches, and
        // the asker counts the answer only after it has joined that node's batches.
        if (!link.until.leq(acks_.joined())) {
            return;
        }
        link.until = {};
        accept(now, *std::exchange(link.claimed, std::nullopt));
    }
}

void barriers::accept(net::monotonic_time now, codec::barrier row) {
    const node_id node = node_id(row.about.node);
    std::erase_if(others_, [&](const auto& each) {
        return now - each.second.arrived > intervals_kept * options_.repeat_interval;
    });
    if (membership_.is_replaced(from_wire(row.about))) {
        return;
    }
    const auto known = others_.find(node);
    const bool is_same_process = known != others_.end() && known->second.row.about == row.about;
    needs_seal_ = needs_seal_ || row.asks != (is_same_process ? known->second.row.asks : 0);
    others_.insert_or_assign(node, accepted_row{std::move(row), now});
    ++changes_;
    request_tick();
}

void barriers::send_row(net::monotonic_time now, const peer_link& to, link_state& link,
                        protocol_output& out) {
    // The row of a former incarnation would be taken for an answer of this one.
    link.is_unsent = link.is_unsent && own_.about == to_wire(self_);
    if (!link.is_unsent) {
        return;
    }
    if (!acks_.has_acked_all(to)) {
        // The peer learns from the last ack which batches a row must wait for. After an older ack, it would accept the
        // row too early. The replicator sends the ack at the beginning of the next tick.
        acks_.schedule(now, to.peer);
        request_tick();
        return;
    }
    link.is_unsent = false;
    out.send(to.id, codec::encode(own_, frames_));
}

const codec::barrier* barriers::find_row(node_id node) const noexcept {
    const auto known = others_.find(node);
    const codec::barrier* const row = known != others_.end() ? &known->second.row
                                      : node == self_.node   ? &own_
                                                             : nullptr;
    // A node that has restarted may have lost the batches that it had when it answered.
    return row != nullptr && !membership_.is_replaced(from_wire(row->about)) ? row : nullptr;
}

const codec::barrier* barriers::find_row_if(const std::function<bool(const codec::barrier&)>& matches) const {
    for (const auto& [node, known] : others_) {
        if (matches(known.row) && find_row(node) != nullptr) {
            return &known.row;
        }
    }
    return nullptr;
}

std::uint64_t barriers::answer_of(node_id node) const noexcept {
    const codec::barrier* const row = find_row(node);
    if (row == nullptr) {
        return 0;
    }
    const auto own = std::ranges::find(row->answers, to_wire(self_), &codec::vector_entry::origin);
    return own != row->answers.end() ? own->number : 0;
}

std::vector<node_id> barriers::participants() const {
    std::vector<node_id> all = membership_.other_nodes();
    // A linked node can send its data here, whether it is listed or not.
    for (const auto& [id, link] : acks_.links()) {
        if (!link.is_guest() && !membership_.members().is_known(link.peer.node)) {
            all.push_back(link.peer.node);
        }
    }
    std::ranges::sort(all);
    return all;
}

bool barriers::is_first_member() const {
    const std::vector<node_id> others = participants();
    return !codec::is_guest(self_.node) && (others.empty() || self_.node < others.front());
}

void barriers::update_passed(net::monotonic_time now) {
    if (const std::uint64_t changes = changes_ + membership_.members().changes().count();
        changes != changes_seen_) {
        changes_seen_ = changes;
        // This node's row counts like an answer, so that even a lone node waits for its batches and its disk.
        std::uint64_t answered = own_.about == to_wire(self_) ? own_.asks : 0;
        for (const node_id node : participants()) {
            answered = std::min(answered, answer_of(node));
        }
        if (answered > passed_) {
            passed_ = answered;
            repeat_due_ = net::no_deadline;
            request_tick();
        }
    }
    // Rows can be lost, and nodes answer only new requests. The answer to a later request serves all earlier ones.
    if (repeat_due_ <= now) {
        ++asked_;
        needs_seal_ = true;
        request_tick();
    }
    if (passed_ < awaited_ && (repeat_due_ <= now || repeat_due_ == net::no_deadline)) {
        repeat_due_ = net::later(now, options_.repeat_interval);
    }
    PHOENIX_ASSERT(passed_ <= asked_, "only requests that were made can pass", passed_, asked_);
}

net::task<> barriers::pass(std::uint64_t& request) {
    request = ask();
    const auto may_go_on = [this, awaited = request] {
        return has_passed(awaited) && acks_.phase() == codec::node_phase::open;
    };
    co_await ticked_.until(may_go_on);
}

std::uint64_t barriers::ask() noexcept {
    needs_seal_ = true;
    request_tick();
    return awaited_ = ++asked_;
}

node_id barriers::find_blocker(std::uint64_t request) const {
    if (has_passed(request)) {
        return 0;
    }
    const std::vector<node_id> all = participants();
    const auto silent = std::ranges::find_if(all, [&](node_id node) { return answer_of(node) < request; });
    return own_.asks >= request && silent != all.end() ? *silent : self_.node;
}

std::uint64_t barriers::view() const {
    const member_list& members = membership_.members();
    const auto is_latest = [&](const crdt::replica_id& process) {
        const auto row = members.rows().find(process.node);
        return row != members.rows().end() && row->second.incarnation == process.incarnation;
    };
    const auto leads_to_latest = [&](const auto& each) {
        return each.second.is_guest() || is_latest(each.second.peer);
    };
    // The last batch of a fenced process may still be on its way over its link.
    if (!is_latest(self_) || !std::ranges::all_of(acks_.links(), leads_to_latest)) {
        return 0;
    }
    std::vector<node_id> all = participants();
    all.insert(std::ranges::lower_bound(all, self_.node), self_.node);
    return members.view_of(all);
}

codec::barrier barriers::seal() {
    needs_seal_ = false;
    codec::barrier row{.about = to_wire(self_), .asks = asked_};
    for (const auto& [node, known] : others_) {
        if (known.row.asks > 0 && row.answers.size() < entries_per_frame(frames_)) {
            row.answers.push_back({known.row.about, known.row.asks});
        }
    }
    return row;
}

void barriers::publish(codec::barrier row) {
    PHOENIX_ASSERT(row.about == to_wire(self_) && row.asks >= own_.asks,
                   "a node publishes the rows of its present incarnation, in order", row.asks, own_.asks);
    own_ = std::move(row);
    for (auto& [id, link] : links_) {
        link.is_unsent = true;
        busy_.insert(id);
    }
    ++changes_;
    request_tick();
}

} // namespace phoenix::replication
