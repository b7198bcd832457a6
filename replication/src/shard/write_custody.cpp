#include "shard/write_custody.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication::detail {

batch_vector write_custody::owed() const {
    // As in shard::begin_stop(), a disk keeps the changes that have arrived without their batches.
    return has_usable_disk() ? delta_.joined() : delta_.covered();
}

[[gnu::cold]] bool write_custody::would_lose(const batch_vector& batches,
                                             const std::function<bool(node_id)>& stays) const {
    const auto counts = [&](const peer_link& link) {
        return handover::can_take_over(delta_.acks(), link) && stays(link.peer.node);
    };
    batch_vector saved = has_usable_disk() ? disk_->durable().entries() : batch_vector();
    return !is_cache_ && handover::undelivered(delta_.acks(), batches, std::move(saved), counts) > 0;
}

[[gnu::cold]] bool write_custody::is_on_disk_of_peer(const batch_vector& batches) const {
    return std::ranges::any_of(delta_.acks().links(), [&](const auto& each) {
        return durable_.is_durable_at(each.second.peer, batches);
    });
}

void write_custody::begin_stop() {
    // A peer that stops, too, may close its link before the handover ends.
    stage_ = disk_ == nullptr && is_on_disk_of_peer(delta_.joined()) ? stage::handed_over : stage::stopping;
}

void write_custody::end_stop(const handover& ended) {
    PHOENIX_ASSERT(is_stopping(), "only a stopping shard hands over");
    // This node's own disk does not count yet: only its last sync shows whether the directory is still there.
    const auto keeps_data = [this](const peer_link& link) {
        return handover::can_take_over(delta_.acks(), link) ||
               (disk_ == nullptr && durable_.is_durable_at(link.peer, delta_.joined()));
    };
    if (ended.is_delivered() || handover::undelivered(delta_.acks(), delta_.joined(), {}, keeps_data) == 0) {
        stage_ = stage::handed_over;
    }
}

[[gnu::cold]] bool write_custody::loses_writes() const {
    return stage_ == stage::stopping && would_lose(delta_.joined(), [](node_id) { return true; });
}

} // namespace phoenix::replication::detail
