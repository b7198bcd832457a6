#include "raft/group/version_switch.hpp"

#include <phoenix/crdt/bytes.hpp>

namespace phoenix::replication::raft {

void version_switch::propose(net::monotonic_time now, consensus& core, const applied_state& state) {
    // A new group begins with the oldest version of the release that creates it.
    const entry_log& log = core.log();
    bool is_new = log.snapshot().index == log_index();
    for (log_index index = log.last(); is_new && index > log.base(); index = index.previous()) {
        is_new = log.at(index).kind < first_group_kind;
    }
    const std::uint32_t wanted = is_finalized_ ? state.versions().latest
                                 : is_new      ? state.versions().oldest
                                               : 1;
    const std::pair proposal(core.vote().term, wanted);
    if (wanted > state.version() && proposal != proposed_) {
        crdt::byte_writer data;
        data.write_varint(wanted);
        const log_index last = log.last();
        core.propose(now, {0, version_entry, shared_bytes::copy_of(data.bytes())});
        if (log.last() > last) {
            proposed_ = proposal;
        }
    }
}

} // namespace phoenix::replication::raft
