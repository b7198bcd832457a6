// Tells whether a shard has writes that would be lost with its process, before a stop and after it. handover.hpp
// decides only how long a stop waits, and knows no disks. Use the class only on the loop's thread.
#pragma once

#include "shard/persistence/durable_vectors.hpp"
#include "shard/persistence/persistence.hpp"
#include "shard/progress/handover.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstdint>
#include <functional>

namespace phoenix::replication::detail {

class write_custody {
public:
    /// The arguments, and that of set_disk(), must outlive this object.
    write_custody(const replicator& delta, const durable_vectors& durable) noexcept
        : delta_(delta), durable_(durable) {}

    void set_disk(const persistence& disk) noexcept { disk_ = &disk; }

    /// The loss of a cache is no loss of writes.
    void set_cache(bool is_cache) noexcept { is_cache_ = is_cache; }

    /// Returns the batches that a stop would have to hand over now. Precondition: there is no open batch.
    [[nodiscard]] batch_vector owed() const;
    /// True if some of these batches would be lost with this process: they are neither on its disk, nor at a peer that
    /// can take them over, and for which `stays` is true.
    [[nodiscard]] bool would_lose(const batch_vector& batches,
                                  const std::function<bool(node_id)>& stays) const;

    /// True if a linked peer keeps its copy on a disk.
    [[nodiscard]] bool has_peer_with_disk() const { return is_on_disk_of_peer({}); }

    /// Must be called when the handover has begun, and when it has ended.
    void begin_stop();
    void end_stop(const handover& ended);

    [[nodiscard]] bool is_stopping() const noexcept { return stage_ != stage::running; }

    /// True if the shard has begun to stop, and would_lose() data that its handover has not delivered.
    [[nodiscard]] bool loses_writes() const;

private:
    //   running  -> stopping      begin_stop()
    //   stopping -> handed_over   peers are known to keep all data. Their links may close before the process ends
    enum class stage : std::uint8_t { running, stopping, handed_over };

    [[nodiscard]] bool has_usable_disk() const noexcept { return disk_ != nullptr && !disk_->is_lost(); }

    [[nodiscard]] bool is_on_disk_of_peer(const batch_vector& batches) const;

    const replicator& delta_;
    const durable_vectors& durable_;
    /// Null if the node has no directory.
    const persistence* disk_ = nullptr;
    stage stage_ = stage::running;
    bool is_cache_ = false;
};

} // namespace phoenix::replication::detail
