#include <phoenix/replication/shard/delta/repeated_removals.hpp>

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/shard/delta/part_assembly.hpp>

#include <memory>
#include <utility>

namespace phoenix::replication {

void repeated_removals::members_changed() noexcept {
    const auto& rows = with_.reports.members().rows();
    const auto own = rows.find(with_.objects.self().node);
    const std::uint64_t absences = own != rows.end() ? own->second.listing + own->second.exclusion : 0;
    if (std::exchange(absences_, absences) == absences) {
        return;
    }
    if (with_.objects.table().size() > 0) {
        next_ = 0;
        since_.reset();
    }
}

bool repeated_removals::note_peers() {
    bool have_all_reported = true;
    for (const auto& [id, link] : with_.reports.links()) {
        have_all_reported = have_all_reported && link.has_reported;
        // A peer that has no batches yet cannot have forgotten any removals, so there is nothing to repeat.
        if (!link.has_reported || link.has.empty()) {
            continue;
        }
        if (const std::uint64_t shared = with_.reports.history().find(link.has);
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
    for (std::size_t left = with_.options.batch_changes_max; left > 0 && bytes < with_.options.window_bytes;
         --left, ++next_) {
        next_ = with_.objects.table().find_changed(next_, *since_);
        if (next_ == no_place) {
            return false;
        }
        bytes += repeat(next_);
    }
    return true;
}

std::size_t repeated_removals::repeat(std::size_t place) {
    const std::unique_ptr<stored_object> removals = with_.objects.at(place).part_of({});
    if (removals == nullptr || !removals->has_garbage()) {
        return 0;
    }
    crdt::byte_writer state;
    with_.objects.write_state(*removals, state);
    const codec::limits accepted = with_.options.filled(with_.lowest);
    if (is_accepted(removals->key().size(), state.size(), accepted)) {
        with_.objects.publish(place, *removals);
    } else {
        with_.out.log(net::log_level::error, "too_large",
                      "the removals of an object are not sent again: " +
                          describe_too_large(*removals, state.size(), accepted),
                      {{"key", std::string(removals->key())}, {"bytes", state.size()}});
    }
    return state.size();
}

} // namespace phoenix::replication
