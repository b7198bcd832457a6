#include "shard/gc/counter_pruner.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include <algorithm>

namespace phoenix::replication {

namespace {

constexpr std::size_t steps_per_fold = 4;
/// The number of objects whose folds share one barrier.
constexpr std::size_t folds_per_barrier = 8192;

} // namespace

net::task<> counter_pruner::run() {
    // Data can still arrive after the loading phase, so look again after each transfer, until a fold was prepared.
    for (;;) {
        if (progress_.incarnation != objects_.self() || !progress_.has_prepared_any) {
            progress_ = progress();
            progress_.incarnation = objects_.self();
        }
        co_await procedure_.until(may_fold_);
        const std::uint64_t transfers = delta_.counters().transfers_joined;
        if (is_needed()) {
            co_await fold_all();
        }
        progress_.is_done = true;
        if (progress_.has_prepared_any) {
            co_return;
        }
        const auto has_joined_transfer = [this, transfers] {
            return delta_.counters().transfers_joined != transfers;
        };
        co_await procedure_.until(has_joined_transfer);
    }
}

net::task<> counter_pruner::fold_all() {
    const scope_exit at_end([this] { request_ = 0; });
    co_await prepare_folds();
    while (!progress_.prepared.empty()) {
        const std::uint64_t arrivals = members_.arrivals();
        // After this, all members agree on the counts in the former shares. Every later reset of a counter covers the
        // prepared share, and this node has all earlier resets.
        co_await barriers_.pass(request_);
        co_await procedure_.until(may_fold_);
        co_await complete_folds(arrivals);
        co_await prepare_folds();
    }
}

bool counter_pruner::may_fold() const {
    // This is false while the disk is full, for example, or while the type is being upgraded.
    const auto accepts_folds = [this](const auto& type) {
        return !type->is_foldable() ||
               (objects_.can_change(*type, {}) && objects_.is_current_everywhere(*type));
    };
    // An absent node could return with a reset that does not cover the folded shares. A transfer that is under way may
    // bring counts that other members lack.
    return skipped_ == 0 && delta_.is_covered() && std::ranges::all_of(objects_.types().all(), accepts_folds);
}

bool counter_pruner::is_needed() const {
    const crdt::replica_id& self = objects_.self();
    const auto is_former = [&](const auto& each) {
        return each.replica.node == self.node && each.replica < self;
    };
    return std::ranges::any_of(objects_.types().all(), &object_type::is_foldable) &&
           std::ranges::any_of(delta_.joined(), is_former);
}

net::task<> counter_pruner::prepare_folds() {
    progress_.prepared.insert(progress_.prepared.end(), progress_.continued.begin(),
                              progress_.continued.end());
    progress_.continued.clear();
    while (progress_.prepared.size() < folds_per_barrier) {
        progress_.next = objects_.table().find_present(progress_.next);
        if (progress_.next == no_index) {
            break;
        }
        if (objects_.fold(progress_.next, fold_step::prepare)) {
            progress_.has_prepared_any = true;
            progress_.prepared.push_back(progress_.next);
        }
        ++progress_.next;
        if (procedure_.spend(steps_per_fold)) {
            co_await procedure_.yield(may_fold_);
        }
    }
}

net::task<> counter_pruner::complete_folds(std::uint64_t arrivals) {
    std::vector<std::size_t>& prepared = progress_.prepared;
    // A node that has arrived since the request may have missed the barrier, so the remaining folds need another one.
    for (; !prepared.empty() && members_.arrivals() == arrivals; prepared.pop_back()) {
        PHOENIX_ASSERT(barriers_.has_passed(request_), "all members have the prepared fold", request_);
        PHOENIX_ASSERT(may_fold(), "no unknown count or reset can arrive", skipped_);
        // The object may have been forgotten. If another object has taken its index, fold() finds nothing prepared.
        const std::size_t index = prepared.back();
        if (objects_.table().find_at(index) != nullptr && objects_.fold(index, fold_step::complete)) {
            if (objects_.fold(index, fold_step::prepare)) {
                progress_.continued.push_back(index);
            } else {
                ++folded_;
            }
        }
        if (procedure_.spend(steps_per_fold)) {
            co_await procedure_.yield(may_fold_);
        }
    }
    if (prepared.empty()) {
        barriers_.announce_fold();
    }
}

void counter_pruner::describe(gc_status& status) const {
    status.folded_objects = folded_;
    const bool is_done = progress_.is_done && progress_.incarnation == objects_.self();
    status.fold_blocked_by =
        !is_done && skipped_ != 0 && is_needed() ? skipped_ : barriers_.find_blocker(request_);
}

} // namespace phoenix::replication
