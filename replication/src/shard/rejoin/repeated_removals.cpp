#include "shard/rejoin/repeated_removals.hpp"

#include <memory>
#include <utility>

namespace phoenix::replication {

void repeated_removals::members_changed() noexcept {
    const auto& rows = context_.members.rows();
    const auto own = rows.find(context_.objects.self().node);
    const std::uint64_t absences = own != rows.end() ? own->second.listing + own->second.exclusion : 0;
    if (std::exchange(absences_, absences) == absences) {
        return;
    }
    if (context_.objects.table().size() > 0) {
        next_ = 0;
        since_.reset();
    }
}

bool repeated_removals::note_peers() {
    bool have_all_reported = true;
    for (const auto& [id, link] : context_.acks.links()) {
        have_all_reported = have_all_reported && link.has_acked;
        // A peer that has no batches yet cannot have collected any removals, so there is nothing to repeat.
        if (!link.has_acked || link.has.empty()) {
            continue;
        }
        if (const std::uint64_t shared = context_.acks.history().find(link.has);
            !since_ || shared < *since_) {
            since_ = shared;
            next_ = 0;
        }
    }
    return have_all_reported;
}

bool repeated_removals::serve(bool must_wait) {
    if (!note_peers() || !since_ || must_wait) {
        return false;
    }
    std::size_t bytes = 0;
    for (std::size_t left = context_.options.batch_changes_max;
         left > 0 && bytes < context_.options.window_bytes; --left, ++next_) {
        next_ = context_.objects.table().find_changed(next_, *since_);
        if (next_ == no_index) {
            return false;
        }
        bytes += repeat(next_);
    }
    return true;
}

std::size_t repeated_removals::repeat(std::size_t index) {
    const std::unique_ptr<unpacked_object> removals = context_.objects.at(index).part_of({});
    if (removals == nullptr || !removals->has_garbage()) {
        return 0;
    }
    crdt::byte_writer state;
    context_.objects.write_state(*removals, state);
    context_.objects.publish(index, *removals);
    return state.size();
}

} // namespace phoenix::replication
