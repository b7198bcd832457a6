#include "shard/progress/relay.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include "shard/progress/vector_ack.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

namespace phoenix::replication {

void relay::add_rows(net::monotonic_time now, probe_log& probes, std::vector<codec::peer_ack>& rows,
                     net::nanoseconds settling) {
    if (!next_ && is_unneeded()) {
        changes_seen_ = peers_.changes().count();
        return;
    }
    if (withheld_until_ && *withheld_until_ <= now) {
        withheld_until_.reset();
        restart();
    }
    const auto add_changed = [&](const crdt::replica_id& changed) {
        // Skip a node if no row about it was sent yet, and a later page will contain its row anyway.
        const bool has_page = next_ && changed.node >= *next_ && !sent_.contains(changed.node);
        if (!has_page) {
            add_row(now, *peers_.find(changed.node), rows, settling);
        }
    };
    if (!peers_.changes().visit_since(changes_seen_, add_changed)) {
        restart();
    }
    changes_seen_ = peers_.changes().count();
    if (!next_ || !probes.is_answered(page_probe_)) {
        return;
    }
    std::size_t used = 0;
    auto next = peers_.all().lower_bound(*next_);
    while (next != peers_.all().end() && used < page_entries) {
        const std::size_t before = rows.size();
        add_row(now, next->second, rows, settling);
        if (rows.size() > before) {
            used += fixed_size(rows.back()) + rows.back().has.size();
        }
        ++next;
    }
    const bool is_pass_over = next == peers_.all().end();
    has_sent_all_ = has_sent_all_ || is_pass_over;
    if (is_pass_over && !std::exchange(is_to_repeat_, false)) {
        next_.reset();
        return;
    }
    next_ = is_pass_over ? node_id() : next->first;
    page_probe_ = probes.ask();
}

bool relay::is_unneeded() const noexcept {
    const known_peer* const peer = peers_.find(to_);
    const auto is_other = [this](node_id node) {
        return node != to_.node;
    };
    return peer != nullptr && std::ranges::includes(peer->neighbours, peers_.all() | std::views::keys |
                                                                          std::views::filter(is_other));
}

void relay::add_row(net::monotonic_time now, const known_peer& known, std::vector<codec::peer_ack>& rows,
                    net::nanoseconds settling) {
    const node_id node = known.replica.node;
    const known_peer* const peer = peers_.find(to_);
    if (known.replica == to_ || (peer != nullptr && peer->is_neighbour(node))) {
        return;
    }
    sent_state& sent = sent_[node];
    const bool has_times = sent.incarnation == known.replica.incarnation &&
                           sent.joined_us >= known.joined_us && sent.stable_us >= known.stable_us;
    if (has_times && (known.is_retired || sent.revision == known.has.revision())) {
        return;
    }
    // The vector of an absent node is left out, since the node will report its own vector if it returns.
    const bool has_vector = node != to_.node && around_.is_present(now, known);
    const net::monotonic_time settled =
        net::later(peer != nullptr ? std::max(peer->linked, known.linked) : known.linked, settling);
    const bool is_withheld = has_vector && now < settled;
    const std::uint64_t number = is_withheld && !known.has.entries().is_retired(to_) ? known.has.at(to_) : 0;
    if (is_withheld) {
        withheld_until_ = std::min(settled, withheld_until_.value_or(settled));
    }
    if (has_times && (!has_vector || (is_withheld && number == sent.number))) {
        return;
    }
    codec::peer_ack row;
    row.about = to_wire(known.replica);
    row.joined_us = known.joined_us;
    row.stable_us = known.stable_us;
    sent.number = number;
    if (number > 0) {
        row.has.push_back({to_wire(to_), number});
    } else if (has_vector && !is_withheld) {
        known.has.visit_changes(sent.revision, [&](const crdt::replica_id& origin, std::uint64_t newest) {
            row.has.push_back({to_wire(origin), newest});
        });
        sent.revision = known.has.revision();
    }
    sent.incarnation = known.replica.incarnation;
    sent.joined_us = known.joined_us;
    sent.stable_us = known.stable_us;
    rows.push_back(std::move(row));
}

bool relay::is_up_to_date(const known_peer& known) {
    sent_state& sent = sent_[known.replica.node];
    if (sent.incarnation != known.replica.incarnation) {
        sent = {};
        sent.incarnation = known.replica.incarnation;
    }
    return sent.revision == known.has.revision();
}

void relay::received(const known_peer& known, std::uint64_t joined_us, std::uint64_t stable_us,
                     bool was_up_to_date) {
    sent_state& sent = sent_[known.replica.node];
    if (was_up_to_date) {
        sent.revision = known.has.revision();
    }
    sent.joined_us = std::max(sent.joined_us, joined_us);
    sent.stable_us = std::max(sent.stable_us, stable_us);
}

void relay::forget_times() noexcept {
    for (auto& [node, sent] : sent_) {
        sent.joined_us = sent.stable_us = 0;
    }
}

} // namespace phoenix::replication
