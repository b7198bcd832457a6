#include <phoenix/replication/detail/memory_shares.hpp>

#include <algorithm>

namespace phoenix::replication::detail {

node_options with_memory_shares(node_options options) {
    if (options.memory_max != 0) {
        const auto lower = [&](std::size_t& limit, std::size_t divisor) {
            limit = std::min(limit, options.memory_max / divisor);
        };
        lower(options.delta.buffer_bytes_max, 8);
        lower(options.durability.journal.backlog_bytes_max, 8);
        lower(options.recording.buffer_bytes_max, 8);
        lower(options.gc.copies_bytes_max, 64);
        if (options.gc.pinned_bytes_max == 0) {
            options.gc.pinned_bytes_max = options.memory_max / 4;
        }
        // Batches in flight are usually in the log too, so their windows need no share of their own.
        lower(options.delta.buffer_bytes_kept, 8);
        lower(options.delta.window_bytes, 8);
        lower(options.delta.transfer_window_bytes, 64);
        lower(options.session.client_bytes_max, 16);
        // Presence entries count as objects.
        lower(options.presence.others_bytes_max, 8);
        lower(options.presence.own_bytes_max, 32);
    }
    if (!options.directory.empty()) {
        options.delta.buffer_bytes_kept = options.delta.buffer_bytes_max;
    }
    return options;
}

memory_status memory_shares_of(const node_options& options) noexcept {
    memory_status all;
    all.limit = options.memory_max;
    all.batches.share = options.delta.buffer_bytes_max;
    all.journal.share = options.directory.empty() ? 0 : options.durability.journal.backlog_bytes_max;
    all.gc.share = options.gc.copies_bytes_max;
    if (all.limit != 0) {
        all.objects_share = all.limit - all.batches.share - all.journal.share - all.gc.share;
        all.objects_share -= options.recording.path.empty() ? 0 : options.recording.buffer_bytes_max;
    }
    return all;
}

} // namespace phoenix::replication::detail
