#include "shard/gc/rights_collector.hpp"

#include <algorithm>

namespace phoenix::replication {

namespace {

/// Limit on the work done in one turn of the event loop.
constexpr std::size_t holdings_per_turn = 512;

} // namespace

rights_collector::rights_collector(gc_context& context)
    : context_(context),
      is_needed_(std::ranges::any_of(context.objects.types().all(), &object_type::keeps_rights)) {}

net::monotonic_time rights_collector::serve(net::monotonic_time now) {
    if (!is_needed_) {
        return net::no_deadline;
    }
    const ack_exchange& acks = context_.delta.acks();
    if (arrivals_ != acks.members().arrivals()) {
        reset();
    }
    if (step_ == step::resting && searched_ == context_.objects.changes()) {
        return net::no_deadline;
    }
    if (now < due_) {
        return due_;
    }
    switch (step_) {
    case step::resting:
        search_began_ = context_.objects.changes();
        index_ = 0;
        step_ = step::searching;
        break;
    case step::searching:
        search_some(now);
        break;
    case step::asking:
        if (!acks.knows_members() || acks.members().find_absent() != 0) {
            return net::no_deadline;
        }
        request_ = context_.barrier.ask();
        step_ = step::taking;
        break;
    case step::taking:
        // Until a transfer has ended, an object may have a part of a holder's writes.
        if (!context_.barrier.has_passed(request_) || !context_.delta.is_covered() ||
            context_.delta.has_skipped_changes()) {
            return net::no_deadline;
        }
        take_some(now);
        break;
    }
    return now;
}

bool rights_collector::is_heir_of(const crdt::replica_id& holder) const {
    const crdt::replica_id& self = context_.objects.self();
    if (holder.node == self.node) {
        return holder < self;
    }
    const ack_exchange& acks = context_.delta.acks();
    const member_list& members = acks.members();
    const auto row = members.rows().find(holder.node);
    // A node without a row is from another cluster, whose backup was restored here.
    const bool has_left = members.number() == 0 && !members.configured().empty()
                              ? !members.is_listed(holder.node)
                              : row == members.rows().end() || row->second.is_dismissed;
    return has_left && !std::ranges::binary_search(context_.barrier.participants(), holder.node) &&
           members.is_listed(self.node) && context_.is_first_member();
}

void rights_collector::search_some(net::monotonic_time now) {
    const net::monotonic_time end = context_.clock() + context_.turn_max;
    for (std::size_t left = holdings_per_turn; left > 0 && context_.clock() < end; --left, ++index_) {
        index_ = context_.objects.table().find_changed(index_, searched_);
        if (index_ == no_index) {
            searched_ = search_began_;
            step_ = step::asking;
            return stranded_.empty() ? pause(now, step::resting) : void();
        }
        for (const crdt::held_rights& each : context_.objects.find_rights(index_)) {
            if (is_heir_of(each.holder)) {
                stranded_.emplace_back(index_, each.holder);
            }
        }
    }
}

void rights_collector::take_some(net::monotonic_time now) {
    dissenter_ = context_.barrier.find_dissenter(request_);
    if (dissenter_ != 0) {
        return pause(now, step::asking);
    }
    object_store& objects = context_.objects;
    const net::monotonic_time end = context_.clock() + context_.turn_max;
    for (std::size_t left = holdings_per_turn; left > 0 && !stranded_.empty() && context_.clock() < end;
         --left, stranded_.pop_back()) {
        // If another object has taken the index, the holder has ended for that object, too.
        const auto& [index, holder] = stranded_.back();
        const stored_object* const object = objects.table().find_at(index);
        if (object == nullptr || !is_heir_of(holder)) {
            continue;
        }
        if (objects.can_change(object->type(), object->key())) {
            objects.take_over(index, holder);
        } else {
            searched_ = 0;
        }
    }
    if (stranded_.empty()) {
        stranded_.shrink_to_fit();
        pause(now, step::resting);
    }
}

void rights_collector::pause(net::monotonic_time now, step next) noexcept {
    step_ = next;
    due_ = net::later(now, context_.options.interval);
}

void rights_collector::link_down() noexcept {
    // A node that is not listed counts as a member while it is linked, so the next search must visit all objects.
    if (!context_.delta.acks().members().configured().empty()) {
        searched_ = search_began_ = 0;
    }
}

void rights_collector::reset() noexcept {
    step_ = step::resting;
    due_ = {};
    searched_ = 0;
    arrivals_ = context_.delta.acks().members().arrivals();
    dissenter_ = 0;
    stranded_.clear();
}

void rights_collector::describe(gc_status& status) const {
    if (status.fold_blocked_by != 0 || step_ < step::asking) {
        return;
    }
    const node_id awaited = step_ == step::asking ? context_.delta.acks().members().find_absent()
                                                  : context_.barrier.find_blocker(request_);
    status.fold_blocked_by = awaited != 0 ? awaited : dissenter_;
}

} // namespace phoenix::replication
