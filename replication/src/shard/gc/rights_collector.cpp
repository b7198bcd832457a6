#include "shard/gc/rights_collector.hpp"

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
        const std::vector<holding> stranded = co_await search();
        if (!stranded.empty()) {
            co_await take_over(stranded);
        }
    }
}

net::task<std::vector<rights_collector::holding>> rights_collector::search() {
    std::vector<holding> stranded;
    const std::uint64_t since = std::exchange(searched_, objects_.changes());
    for (std::size_t index = 0; (index = objects_.table().find_changed(index, since)) != no_index; ++index) {
        for (const crdt::held_rights& each : objects_.find_rights(index)) {
            if (is_heir_of(each.holder)) {
                stranded.push_back({index, each.holder});
                closings_.note_ended(each.holder);
            }
        }
        if (procedure_.spend(steps_per_holding)) {
            co_await procedure_.yield();
        }
    }
    co_return stranded;
}

net::task<> rights_collector::take_over(std::vector<holding> stranded) {
    // Until a transfer has ended, an object may have a part of a holder's writes.
    const procedure::condition may_take = [this] {
        return delta_.is_covered() && !delta_.has_skipped_changes();
    };
    // An earlier closing is not enough, even if it has closed the holder: the takeover of an earlier heir may be under way.
    co_await closings_.pass();
    co_await procedure_.until(may_take);
    for (const holding& each : stranded) {
        // If another object has taken the index, the holder has ended for that object, too.
        const stored_object* const object = objects_.table().find_at(each.index);
        if (object != nullptr && is_heir_of(each.holder) &&
            closings_.settled().ended.is_closed(each.holder)) {
            const bool is_only_heir =
                each.holder.node == objects_.self().node || closings_.is_latest_closer();
            if (is_only_heir && objects_.can_change(object->type(), object->key())) {
                objects_.take_over(each.index, each.holder);
            } else {
                searched_ = 0;
            }
        }
        if (procedure_.spend(steps_per_holding)) {
            co_await procedure_.yield(may_take);
        }
    }
}

bool rights_collector::is_heir_of(const crdt::replica_id& holder) const {
    const crdt::replica_id& self = objects_.self();
    if (holder.node == self.node) {
        return holder < self;
    }
    if (members_.has_guest(holder)) {
        return false;
    }
    // That includes a node without a row, which is from another cluster, whose backup was restored here.
    return !std::ranges::binary_search(barriers_.participants(), holder.node) && barriers_.is_first_member();
}

} // namespace phoenix::replication
