#include <phoenix/replication/delta/repeated_removals.hpp>

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/delta/part_assembly.hpp>

#include <algorithm>
#include <memory>
#include <utility>

namespace phoenix::replication {

void repeated_removals::members_changed() noexcept {
    const auto& rows = with_.reports.members().rows();
    const auto own = rows.find(with_.objects.self().node);
    if (own == rows.end() || std::exchange(listing_, own->second.listing) == own->second.listing) {
        return;
    }
    if (with_.objects.table().size() > 0) {
        next_ = 0;
        since_.reset();
    }
}

std::optional<std::uint64_t> repeated_removals::last_shared_change() const {
    std::optional<std::uint64_t> last;
    for (const auto& [id, link] : with_.reports.links()) {
        if (!link.has_reported) {
            return std::nullopt;
        }
        if (link.phase == codec::node_phase::open) {
            const std::uint64_t found = with_.reports.history().find(link.has);
            last = std::min(last.value_or(found), found);
        }
    }
    return last;
}

bool repeated_removals::repeat_some() {
    if (is_due() && !since_) {
        since_ = last_shared_change();
    }
    if (!is_due() || !since_) {
        return false;
    }
    object_store& objects = with_.objects;
    const codec::limits accepted = with_.options.filled(with_.lowest);
    crdt::byte_writer state;
    std::size_t bytes = 0;
    for (std::size_t left = with_.options.batch_changes_max; left > 0 && bytes < with_.options.window_bytes;
         --left, ++next_) {
        next_ = objects.table().find_changed(next_, *since_);
        if (next_ == no_place) {
            return false;
        }
        const std::unique_ptr<stored_object> removals = objects.at(next_).part_of({});
        if (removals == nullptr || !removals->has_garbage()) {
            continue;
        }
        state.clear();
        objects.write_state(*removals, state);
        bytes += state.size();
        if (is_accepted(removals->key().size(), state.size(), accepted)) {
            objects.publish(next_, *removals);
        }
    }
    return true;
}

} // namespace phoenix::replication
