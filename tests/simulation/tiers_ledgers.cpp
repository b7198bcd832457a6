#include "tiers_ledgers.hpp"

#include <algorithm>
#include <chrono>

namespace phoenix::simulation {

using namespace std::chrono_literals;
using replication::outcome;

namespace {

/// The monotonic clocks of the world run up to 1% fast or slow.
[[nodiscard]] net::nanoseconds drift_in(net::nanoseconds time) noexcept {
    return time / 50;
}

[[nodiscard]] bool use_same_copy(const field_call& one, const field_call& other) noexcept {
    return one.process == other.process && !one.is_forwarded && !other.is_forwarded;
}

/// Precondition: some bit is set.
[[nodiscard]] std::size_t first_unit_of(const unit_ledger::units& some) {
    std::size_t unit = 0;
    while (!some[unit]) {
        ++unit;
    }
    return unit;
}

} // namespace

// --- The witness.

std::size_t tiers_witness::start_process() {
    is_running_.push_back(true);
    return is_running_.size() - 1;
}

void tiers_witness::lose_disk(node_id node) {
    world_.note("node " + std::to_string(node) + " loses its disk");
    lost_disks_.emplace_back(now(), node);
}

void tiers_witness::distrust_disk(node_id node) {
    world_.note("the disk of node " + std::to_string(node) + " begins to corrupt data");
    lost_disks_.emplace_back(field_call::never, node);
}

bool tiers_witness::survives(const field_call& update, std::size_t disks) const {
    // A single disk is that of the node that has applied the update.
    const auto may_have_applied = [&](std::uint64_t node) {
        return node == update.node || std::ranges::count(update.replicas, node_id(node)) > 0;
    };
    const bool has_lost_replica = std::ranges::any_of(update.replicas, [&](node_id node) {
        return last_ends_.contains(node) && last_ends_.at(node) >= update.begin;
    });
    const auto lost = std::ranges::count_if(lost_disks_, [&](const auto& each) {
        return each.first >= update.begin && (disks > 1 || may_have_applied(each.second));
    });
    return (is_running_[update.process] && !has_lost_replica) || std::cmp_less(lost, disks);
}

void tiers_witness::blame(const std::string& what) {
    if (violation_.empty()) {
        violation_ = what;
        world_.note(what);
    }
}

// --- Counters and sets.

std::size_t unit_ledger::begin_update(const field_call& call, std::optional<std::size_t> removes) {
    updates_.push_back({call, removes});
    return updates_.size() - 1;
}

void unit_ledger::end_update(std::size_t unit, const receipt& result) {
    update& ended = updates_[unit];
    ended.call.end = witness_.now();
    ended.result = result;
    if (result.outcome == outcome::ok) {
        last_done_ = ended.call;
    } else if (result.outcome == outcome::rejected && ever_seen_[unit]) {
        witness_.blame(name_ + ": update " + std::to_string(unit) + " was read, and then rejected");
    }
}

bool unit_ledger::is_applied(const update& each) const noexcept {
    return each.result.outcome == outcome::ok || each.result.outcome == outcome::unconfirmed;
}

bool unit_ledger::must_exist(const update& each) const {
    const bool is_done = each.result.outcome == outcome::ok;
    return is_applied(each) && witness_.survives(each.call, is_done ? each.result.disks : 0);
}

void unit_ledger::blame(const field_call& read, const std::string& what, std::size_t unit) {
    witness_.blame(name_ + ": a read at node " + std::to_string(read.node) + " " + what + " (update " +
                   std::to_string(unit) + ")");
}

void unit_ledger::check_read(const field_call& call, const units& present, bool is_linearizable) {
    if (const units unwritten = present >> size(); unwritten.any()) {
        blame(call, "has an update that nobody made", size() + first_unit_of(unwritten));
    }
    reading found{call, present};
    for (std::size_t unit = 0; unit < size(); ++unit) {
        if (const std::optional<std::size_t> removed = updates_[unit].removes; removed && present[unit]) {
            found.seen.set(*removed);
            if (present[*removed]) {
                blame(call, "has an element that was removed", *removed);
            }
        }
    }
    for (std::size_t unit = 0; unit < size(); ++unit) {
        const update& each = updates_[unit];
        if (found.seen[unit] && each.result.outcome == outcome::rejected) {
            blame(call, "has an update that was rejected", unit);
        }
        if (!found.seen[unit] && is_applied(each) && use_same_copy(each.call, call) &&
            each.call.end < call.begin) {
            blame(call, "lacks an update of its own process", unit);
        }
    }
    if (is_linearizable) {
        check_linearizable(found);
    }
    ever_seen_ |= found.seen;
    last_reads_[call.node] = found;
}

void unit_ledger::check_linearizable(const reading& found) {
    // The read takes effect after its own beginning, and after that of each update that it has seen.
    net::nanoseconds earliest = found.call.begin;
    for (std::size_t unit = 0; unit < size(); ++unit) {
        if (found.seen[unit] && is_applied(updates_[unit]) && updates_[unit].result.is_linearizable) {
            earliest = std::max(earliest, updates_[unit].call.begin);
        }
    }
    for (std::size_t unit = 0; unit < size(); ++unit) {
        if (!found.seen[unit] && updates_[unit].call.end < earliest && must_exist(updates_[unit])) {
            blame(found.call, "is not linearizable: it lacks an acknowledged update", unit);
        }
    }
    for (const reading& other : linearizable_reads_) {
        const units missed = other.seen & ~found.seen;
        const bool is_later = other.call.end < earliest || (found.seen & ~other.seen).any();
        if (missed.any() && is_later) {
            blame(found.call, "is not linearizable: it lacks an update that an earlier read had",
                  first_unit_of(missed));
        }
    }
    linearizable_reads_.push_back(found);
}

std::string unit_ledger::divergence(std::size_t nodes, net::nanoseconds since) const {
    for (node_id node = 1; node <= nodes; ++node) {
        const std::string start = name_ + ": node " + std::to_string(node);
        const auto last = last_reads_.find(node);
        if (last == last_reads_.end() || last->second.call.begin < since) {
            return start + " cannot read the field";
        }
        for (std::size_t unit = 0; unit < size(); ++unit) {
            if (!last->second.seen[unit] && must_exist(updates_[unit])) {
                return start + " lacks the acknowledged update " + std::to_string(unit);
            }
        }
        if (const units differing = last->second.seen ^ last_reads_.at(1).seen; differing.any()) {
            return start + " differs from the first node in update " +
                   std::to_string(first_unit_of(differing));
        }
    }
    return {};
}

// --- Plain values.

std::uint64_t value_ledger::begin_write(const field_call& call) {
    writes_.push_back({call});
    return writes_.size();
}

void value_ledger::end_write(std::uint64_t value, outcome outcome, net::nanoseconds cluster_time,
                             bool is_provisional) {
    write& ended = writes_[value - 1];
    ended.call.end = witness_.now();
    ended.outcome = outcome;
    if (outcome == outcome::ok) {
        ended.applied_by = std::min(ended.applied_by, ended.call.end);
        // A deadline moves when a provisional time is corrected. Skews and jumps set two clocks up to 28 s apart.
        const net::nanoseconds correction_max = are_clocks_close_ ? 1s : 30s;
        written_at_ =
            std::max(written_at_, is_provisional || ended.call.is_forwarded ? cluster_time + correction_max
                                                                            : cluster_time);
    } else if (outcome == outcome::unknown && ended.call.is_forwarded) {
        // The replica may get the write later, and has a clock of its own.
        written_at_ = std::max(written_at_, cluster_time + 30s);
    } else if (outcome == outcome::rejected && ended.applied_by != field_call::never) {
        witness_.blame(name_ + ": the value " + std::to_string(value) + " was read, and then rejected");
    }
}

bool value_ledger::is_replaced(const write& earlier, net::nanoseconds time) const {
    return std::ranges::any_of(writes_, [&](const write& each) {
        return each.outcome == outcome::ok && earlier.applied_by < each.call.begin && each.call.end < time;
    });
}

bool value_ledger::has_expired(const write& found, const field_call& read,
                               net::nanoseconds cluster_time) const {
    // A group commits an expiry like a command.
    constexpr net::nanoseconds commit_time_max = 500ms;
    switch (rules_) {
    case rules::crdt:
        return ttl_ && cluster_time >= written_at_ + *ttl_ &&
               std::ranges::none_of(writes_, [](const write& each) {
                   return each.call.is_forwarded && each.call.end == field_call::never;
               });
    case rules::consensus:
        return ttl_ && read.begin - *ttl_ - commit_time_max > std::max(found.applied_by, group_works_since_);
    case rules::cache:
        break;
    }
    return ttl_ && read.begin - *ttl_ - drift_in(*ttl_) > found.applied_by;
}

bool value_ledger::may_be_empty(const field_call& read) const {
    const auto was_done = [&](const write& each) {
        return each.outcome == outcome::ok && each.call.end < read.begin;
    };
    switch (rules_) {
    case rules::crdt:
        return std::ranges::none_of(writes_, [&](const write& each) {
            return was_done(each) && use_same_copy(each.call, read) &&
                   (!ttl_ || (are_clocks_close_ && read.end < each.call.begin + *ttl_ / 2));
        });
    case rules::consensus:
        return std::ranges::none_of(writes_, was_done) ||
               std::ranges::any_of(writes_, [&](const write& each) {
                   return ttl_ && each.outcome != outcome::rejected &&
                          each.call.begin + *ttl_ - drift_in(*ttl_) <= read.end &&
                          !is_replaced(each, read.begin);
               });
    case rules::cache:
        break;
    }
    return true;
}

void value_ledger::blame(const field_call& read, const std::string& what) {
    witness_.blame(name_ + ": a read at node " + std::to_string(read.node) + " " + what);
}

void value_ledger::check_read(const field_call& call, std::uint64_t value, net::nanoseconds cluster_time) {
    last_reads_[call.node] = {call.begin, value};
    if (value == 0) {
        if (!may_be_empty(call)) {
            blame(call, "finds the field empty too early");
        }
        return;
    }
    const std::string returns = "returns the value " + std::to_string(value);
    if (value > writes_.size() || writes_[value - 1].outcome == outcome::rejected) {
        blame(call, returns + ", which was rejected or never written");
        return;
    }
    write& found = writes_[value - 1];
    found.applied_by = std::min(found.applied_by, call.end);
    if (rules_ != rules::crdt && is_replaced(found, call.begin)) {
        blame(call, returns + " after a later update was done");
    } else if (has_expired(found, call, cluster_time)) {
        blame(call, returns + " after its TTL");
    }
}

std::string value_ledger::divergence(std::size_t nodes, net::nanoseconds since) const {
    for (node_id node = 1; node <= nodes; ++node) {
        const std::string start = name_ + ": node " + std::to_string(node);
        const auto last = last_reads_.find(node);
        if (last == last_reads_.end() || last->second.first < since) {
            return start + " cannot read the field";
        }
        const std::uint64_t expected = ttl_ ? 0 : last_reads_.at(1).second;
        if (last->second.second != expected) {
            return start + " has the value " + std::to_string(last->second.second) + " instead of " +
                   std::to_string(expected);
        }
    }
    return {};
}

} // namespace phoenix::simulation
