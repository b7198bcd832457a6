#include "node/memory_shares.hpp"

#include "base/options_check.hpp"
#include "shard/store/working_set.hpp"

#include <algorithm>

namespace phoenix::replication::detail {

void validate_memory_max(std::size_t bytes) {
    constexpr std::size_t memory_min = 16UL * 1024 * 1024;
    constexpr options_check expect("node_options");
    expect(bytes == 0 || bytes >= memory_min, "memory_max", "0, or at least 16 MiB");
}

node_options with_memory_shares(node_options options) {
    if (options.memory_max != 0) {
        const auto lower = [&](std::size_t& limit, std::size_t divisor) {
            limit = std::min(limit, options.memory_max / divisor);
        };
        lower(options.tuning.delta.buffer_bytes_max, 8);
        // That limit counts only frames. A small batch takes several times their size.
        constexpr std::size_t small_batch_bytes = 768;
        lower(options.tuning.delta.buffer_batches_max, 8 * small_batch_bytes);
        lower(options.tuning.durability.journal.backlog_bytes_max, 8);
        lower(options.tuning.recording_buffer_bytes_max, 8);
        lower(options.tuning.gc.copies_bytes_max, 64);
        if (options.gc.pinned_bytes_max == 0) {
            options.gc.pinned_bytes_max = options.memory_max / 4;
        }
        // Batches in flight are usually in the log too, so their windows need no share of their own.
        lower(options.tuning.delta.buffer_bytes_kept, 8);
        lower(options.tuning.delta.window_bytes, 8);
        lower(options.tuning.delta.transfer_window_bytes, 64);
        lower(options.clients.client_bytes_max, 16);
        lower(options.pubsub.backlog_bytes_max, 16);
        // The causal log and presence entries count as objects.
        lower(options.tuning.causal.log_bytes_max, 8);
        lower(options.presence.others_bytes_max, 8);
        lower(options.presence.own_bytes_max, 32);
        // Unpacked objects take an eighth.
        lower(options.tuning.store.unpacked_objects_min, 8 * working_set::place_bytes);
        lower(options.tuning.store.unpacked_objects_max, 8 * working_set::place_bytes);
    }
    return options;
}

memory_status memory_shares_of(const node_options& options) noexcept {
    memory_status all;
    all.limit = options.memory_max;
    all.batches.share = options.tuning.delta.buffer_bytes_max;
    all.journal.share = options.directory.empty() ? 0 : options.tuning.durability.journal.backlog_bytes_max;
    all.gc.share = options.tuning.gc.copies_bytes_max;
    if (all.limit != 0) {
        all.objects_share = all.limit - all.batches.share - all.journal.share - all.gc.share;
        all.objects_share -= options.recording.path.empty() ? 0 : options.tuning.recording_buffer_bytes_max;
    }
    return all;
}

} // namespace phoenix::replication::detail
