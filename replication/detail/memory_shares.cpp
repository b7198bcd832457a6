#include <phoenix/replication/detail/memory_shares.hpp>

#include <algorithm>

namespace phoenix::replication::detail {

node_options with_memory_shares(node_options how) {
    if (how.memory_max != 0) {
        const auto lower = [&](std::size_t& limit, std::size_t divisor) {
            limit = std::min(limit, how.memory_max / divisor);
        };
        lower(how.delta.buffer_bytes_max, 8);
        lower(how.durability.journal.backlog_bytes_max, 8);
        lower(how.recording.buffer_bytes_max, 8);
        lower(how.forgetting.copies_bytes_max, 64);
        if (how.forgetting.pinned_bytes_max == 0) {
            how.forgetting.pinned_bytes_max = how.memory_max / 4;
        }
        // Batches in flight are usually in the log too, so their windows need no share of their own.
        lower(how.delta.buffer_bytes_kept, 8);
        lower(how.delta.window_bytes, 8);
        lower(how.delta.transfer_window_bytes, 64);
        lower(how.session.client_bytes_max, 16);
        // Presence entries count as objects.
        lower(how.presence.others_bytes_max, 8);
        lower(how.presence.own_bytes_max, 32);
    }
    if (!how.directory.empty()) {
        how.delta.buffer_bytes_kept = how.delta.buffer_bytes_max;
    }
    return how;
}

memory_status memory_shares_of(const node_options& how) noexcept {
    memory_status all;
    all.limit = how.memory_max;
    all.batches.share = how.delta.buffer_bytes_max;
    all.journal.share = how.directory.empty() ? 0 : how.durability.journal.backlog_bytes_max;
    all.forgetting.share = how.forgetting.copies_bytes_max;
    if (all.limit != 0) {
        all.objects_share = all.limit - all.batches.share - all.journal.share - all.forgetting.share;
        all.objects_share -= how.recording.path.empty() ? 0 : how.recording.buffer_bytes_max;
    }
    return all;
}

} // namespace phoenix::replication::detail
