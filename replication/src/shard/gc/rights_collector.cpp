#include "shard/gc/rights_collector.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::size_t steps_per_holding = 4;

} // namespace

net::task<> rights_collector::run() {
    const auto has_changed = [this] {
        return objects_.changes() != searched_;
    };
    searched_ = 0;
    for (net::monotonic_time due{};; due = net::later(procedure_.now(), options_.interval)) {
        co_await procedure_.until(has_changed);
        co_await procedure_.sleep_until(due);
        takeover round;
        co_await search(round);
        co_await take_over(round);
    }
}

net::task<> rights_collector::search(takeover& round) {
    const std::uint64_t since = std::exchange(searched_, objects_.changes());
    for (std::size_t index = 0; (index = objects_.table().find_changed(index, since)) != no_index; ++index) {
        for (const crdt::held_rights& each : objects_.find_rights(index)) {
            if (is_heir_of(each.holder)) {
                round.stranded.push_back({index, each.holder});
            }
        }
        if (procedure_.spend(steps_per_holding)) {
            co_await procedure_.yield();
        }
    }
}

net::task<> rights_collector::take_over(takeover& round) {
    current_ = &round;
    const scope_exit at_end([this] { current_ = nullptr; });
    // An excluded node, or one that was removed for now, may have the only copy of a sale.
    const auto may_ask = [this] {
        return delta_.acks().knows_members() && members_.find_skipped() == 0;
    };
    // Until a transfer has ended, an object may have a part of a holder's writes. If the members have changed, the next
    // tick restarts the procedure.
    const std::uint64_t arrivals = members_.arrivals();
    const auto may_take = [this, arrivals] {
        return delta_.is_covered() && !delta_.has_skipped_changes() && members_.arrivals() == arrivals;
    };
    while (!round.stranded.empty()) {
        co_await procedure_.until(may_ask);
        co_await barriers_.pass(round.request);
        co_await procedure_.until(may_take);
        while (take_some(round)) {
            co_await procedure_.yield(may_take);
        }
        round.request = 0;
        if (round.dissenter != 0) {
            const net::monotonic_time retry = net::later(procedure_.now(), options_.interval);
            co_await procedure_.sleep_until(retry);
        }
    }
}

bool rights_collector::take_some(takeover& round) {
    // A late sale would spend rights twice, so the barrier must also show that the holders are closed. That keeps two
    // nodes from taking the same rights, too: each waits for the other's answer, and both must name the same members.
    round.dissenter = barriers_.find_dissenter(round.request);
    if (round.dissenter != 0) {
        return false;
    }
    PHOENIX_ASSERT(barriers_.has_passed(round.request) && delta_.is_covered(),
                   "this node has all sales of the holders", round.request);
    do {
        // If another object has taken the index, the holder has ended for that object, too.
        const auto [index, holder] = round.stranded.back();
        round.stranded.pop_back();
        const stored_object* const object = objects_.table().find_at(index);
        if (object == nullptr || !is_heir_of(holder)) {
            continue;
        }
        if (objects_.can_change(object->type(), object->key())) {
            objects_.take_over(index, holder);
        } else {
            searched_ = 0;
        }
    } while (!procedure_.spend(steps_per_holding) && !round.stranded.empty());
    return !round.stranded.empty();
}

bool rights_collector::is_heir_of(const crdt::replica_id& holder) const {
    const crdt::replica_id& self = objects_.self();
    if (holder.node == self.node) {
        return holder < self;
    }
    const auto row = members_.rows().find(holder.node);
    // A node without a row is from another cluster, whose backup was restored here.
    const bool has_left = members_.number() == 0 && !members_.configured().empty()
                              ? !members_.is_listed(holder.node)
                              : row == members_.rows().end() || row->second.is_dismissed;
    return has_left && !std::ranges::binary_search(barriers_.participants(), holder.node) &&
           members_.is_listed(self.node) && barriers_.is_first_member();
}

void rights_collector::link_down() noexcept {
    // A node that is not listed counts as a member while it is linked, so the next search must visit all objects.
    if (!members_.configured().empty()) {
        searched_ = 0;
    }
}

void rights_collector::describe(gc_status& status) const {
    if (status.fold_blocked_by != 0 || current_ == nullptr) {
        return;
    }
    const node_id awaited =
        current_->request == 0 ? members_.find_skipped() : barriers_.find_blocker(current_->request);
    status.fold_blocked_by = awaited != 0 ? awaited : current_->dissenter;
}

} // namespace phoenix::replication
