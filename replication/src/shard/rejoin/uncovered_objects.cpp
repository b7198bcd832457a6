#include "shard/rejoin/uncovered_objects.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <functional>

namespace phoenix::replication {

std::vector<std::size_t>& uncovered_objects::changed_by(const peer_link& from) noexcept {
    return from.has.leq(context_.joined.vector.entries()) ? unnumbered_ : indices_;
}

void uncovered_objects::add(std::span<const std::size_t> indices) {
    indices_.insert(indices_.end(), indices.begin(), indices.end());
    // Removes duplicates: the same objects are added again whenever a peer repeats a malformed batch.
    if (indices_.size() > 2 * distinct_ + context_.options.batch_changes_max) {
        std::ranges::sort(indices_);
        indices_.erase(std::ranges::unique(indices_).begin(), indices_.end());
        distinct_ = indices_.size();
    }
}

void uncovered_objects::add(std::size_t index, const batch_vector& has) {
    add(std::span(&index, 1));
    covered_by_.merge(has);
}

void uncovered_objects::cover_by(const batch_vector& has, net::monotonic_time now) {
    covered_by_.merge(has);
    if (publish_due_ == net::no_deadline) {
        publish_due_ = net::later(now, 3 * context_.options.stall_max);
    }
}

void uncovered_objects::stop_waiting(net::monotonic_time now) noexcept {
    if ((!indices_.empty() || context_.marks.has_kept()) && waits_until_ <= now) {
        publish_due_ = now;
        waits_until_ = net::later(now, 3 * context_.options.stall_max);
    }
}

net::monotonic_time uncovered_objects::serve(net::monotonic_time now, bool is_receiving, bool is_under_way) {
    // No further objects are published until the peers have received last_batch(). Otherwise, the log could evict
    // batches that were not sent yet.
    net::monotonic_time due = net::no_deadline;
    if (!is_under_way && !unnumbered_.empty()) {
        publish_some(unnumbered_);
        due = !unnumbered_.empty() ? now : due;
    }
    check(is_receiving);
    if (is_receiving || publish_due_ == net::no_deadline) {
        return due;
    }
    if (covered_by_.leq(context_.joined.vector.entries())) {
        drop(is_receiving);
        return due;
    }
    const bool is_coming = std::ranges::any_of(
        context_.acks.links(), [&](const auto& each) { return covered_by_.leq(each.second.has); });
    if (is_coming && publish_due_ <= now) {
        publish_due_ = net::later(now, context_.options.stall_max);
    }
    if (publish_due_ > now) {
        return std::min(due, publish_due_);
    }
    return !is_under_way && !publish_some(is_receiving) ? now : due;
}

bool uncovered_objects::publish_some(bool is_receiving) {
    publish_some(unnumbered_);
    const bool is_covered = !is_receiving && covered_by_.leq(context_.joined.vector.entries());
    if (!is_covered) {
        publish_some(indices_);
    }
    if (is_covered || indices_.empty()) {
        drop(is_receiving);
    }
    return indices_.empty() && unnumbered_.empty();
}

void uncovered_objects::drop(bool is_receiving) {
    // A kept watermark that has changed none of the remaining objects is as if it had never arrived.
    if (!is_receiving && unnumbered_.empty()) {
        context_.marks.drop_kept();
    }
    indices_.clear();
    distinct_ = 0;
    covered_by_ = {};
    if (is_receiving || !context_.marks.has_kept()) {
        publish_due_ = net::no_deadline;
    }
}

bool uncovered_objects::is_held_by(const peer_link& peer, bool is_fed_elsewhere) const {
    return unnumbered_.empty() && (indices_.empty() || (!is_fed_elsewhere && covered_by_.leq(peer.has)));
}

bool uncovered_objects::is_elsewhere() const {
    const bool is_covered =
        indices_.empty() || std::ranges::any_of(context_.acks.links(), [&](const auto& each) {
            return each.second.phase != codec::node_phase::stopping && !each.second.is_guest() &&
                   covered_by_.leq(each.second.has);
        });
    return is_covered && unnumbered_.empty();
}

void uncovered_objects::publish_some(std::vector<std::size_t>& indices) {
    if (indices.empty()) {
        return;
    }
    const std::size_t rest = indices.size() - std::min(indices.size(), context_.options.batch_changes_max);
    const auto first = indices.begin() + static_cast<std::ptrdiff_t>(rest);
    std::sort(first, indices.end(), std::greater<>());
    indices.erase(std::unique(first, indices.end()), indices.end());
    for (std::size_t bytes = 0; indices.size() > rest && bytes < context_.options.window_bytes;) {
        const std::size_t index = indices.back();
        indices.pop_back();
        bytes += publish(index);
    }
}

std::size_t uncovered_objects::publish(std::size_t index) {
    const stored_object* const found = context_.objects.table().find_at(index);
    if (found == nullptr) {
        return 0;
    }
    crdt::byte_writer state(crdt::large_strings::shared);
    context_.objects.write_state(*found, state);
    context_.blocks.note_published();
    context_.marks.publish(index);
    const crdt::replica_id& self = context_.objects.self();
    last_batch_ = {};
    last_batch_.advance(self, context_.joined.vector.at(self) + 1);
    ++context_.counters.objects_published;
    return state.size();
}

void uncovered_objects::check(bool is_receiving) const noexcept {
    PHOENIX_ASSERT(is_receiving || indices_.empty() || !covered_by_.empty(),
                   "some batch contains the changes of these objects", indices_.size(), covered_by_.size());
}

} // namespace phoenix::replication
