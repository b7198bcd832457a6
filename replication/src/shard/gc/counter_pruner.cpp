#include "shard/gc/counter_pruner.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// Limit on the work done in one turn of the event loop.
constexpr std::size_t folds_per_turn = 512;
/// The number of objects whose folds share one barrier.
constexpr std::size_t folds_per_barrier = 8192;

} // namespace

net::monotonic_time counter_pruner::serve(net::monotonic_time now) {
    // Data can still arrive after the loading phase, so start over after a later transfer. But do not start over if a
    // fold was prepared. An incarnation has only one share to fold into, so it must not fold an object twice.
    if (step_ == step::done && !has_asked_ && context_.delta.counters().transfers_joined != transfers_) {
        reset();
    }
    // A transfer that is under way may bring counts that other members lack.
    if (step_ == step::done || absent_ != 0 || !can_fold() || !context_.delta.is_covered()) {
        return net::no_deadline;
    }
    if (step_ == step::waiting) {
        transfers_ = context_.delta.counters().transfers_joined;
        step_ = is_needed() ? step::preparing : step::done;
    } else if (step_ == step::preparing) {
        prepare_some();
    } else if (!context_.barrier.has_passed(request_)) {
        return net::no_deadline;
    } else if (context_.delta.acks().members().arrivals() != arrivals_) {
        ask();
    } else {
        complete_some();
    }
    return now;
}

bool counter_pruner::can_fold() const {
    const object_store& objects = context_.objects;
    return std::ranges::all_of(objects.types().all(), [&](const auto& type) {
        return !type->is_foldable() ||
               (objects.can_change(*type, {}) && objects.is_current_everywhere(*type));
    });
}

bool counter_pruner::is_needed() const {
    const crdt::replica_id& self = context_.objects.self();
    const auto is_former = [&](const auto& each) {
        return each.replica.node == self.node && each.replica < self;
    };
    return std::ranges::any_of(context_.objects.types().all(), &object_type::is_foldable) &&
           std::ranges::any_of(context_.delta.joined(), is_former);
}

void counter_pruner::prepare_some() {
    const net::monotonic_time end = context_.clock() + context_.turn_max;
    for (std::size_t left = folds_per_turn; left > 0 && context_.clock() < end; --left, ++index_) {
        index_ = context_.objects.table().find_present(index_);
        if (index_ == no_index || prepared_.size() >= folds_per_barrier) {
            step_ = prepared_.empty() ? step::done : step::completing;
            if (!prepared_.empty()) {
                ask();
            }
            return;
        }
        if (context_.objects.fold(index_, fold_step::prepare)) {
            prepared_.push_back(index_);
        }
    }
}

void counter_pruner::ask() {
    has_asked_ = true;
    request_ = context_.barrier.ask();
    arrivals_ = context_.delta.acks().members().arrivals();
}

void counter_pruner::complete_some() {
    const net::monotonic_time end = context_.clock() + context_.turn_max;
    for (std::size_t left = folds_per_turn; left > 0 && !prepared_.empty() && context_.clock() < end;
         --left, prepared_.pop_back()) {
        // The object may have been forgotten. If another object has taken its index, fold() finds nothing prepared.
        const std::size_t index = prepared_.back();
        if (context_.objects.table().find_at(index) == nullptr ||
            !context_.objects.fold(index, fold_step::complete)) {
            continue;
        }
        if (context_.objects.fold(index, fold_step::prepare)) {
            continued_.push_back(index);
        } else {
            ++folded_;
        }
    }
    if (prepared_.empty()) {
        prepared_ = std::exchange(continued_, {});
        context_.barrier.announce_fold();
        step_ = step::preparing;
    }
}

void counter_pruner::describe(gc_status& status) const {
    status.folded_objects = folded_;
    if (step_ != step::done && absent_ != 0 && is_needed()) {
        status.fold_blocked_by = absent_;
    } else if (step_ == step::completing) {
        status.fold_blocked_by = context_.barrier.find_blocker(request_);
    }
}

} // namespace phoenix::replication
