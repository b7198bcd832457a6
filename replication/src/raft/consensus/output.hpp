// The work that a Raft group asks its host to do.
#pragma once

#include <phoenix/replication/raft/state_machine.hpp>

#include "raft/consensus/entry_log.hpp"
#include "raft/consensus/message.hpp"

#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication::raft {

/// A member's promise: it votes for nobody else in this term. Must survive restarts.
struct vote_record {
    raft::term term;
    member_id voted_for;

    friend bool operator==(const vote_record&, const vote_record&) = default;
};

/// The answer to a read. The entries up to `index` include everything that was committed when the read began.
struct read_outcome {
    std::uint64_t id;
    /// 0 if the read was refused.
    log_index index;
    refusal why;
};

struct snapshot_task {
    member_id to;
    std::uint64_t session;
};

/// Filled by consensus::tick(). Process the fields in the order of their declaration.
struct output {
    /// Messages to send now.
    std::vector<message> messages;

    /// The number of the next write; 0 if there is nothing to write. Write `vote`, if it is set, then the entries in
    /// `unwritten`, then make both durable, and call consensus::written(write).
    std::uint64_t write = 0;
    std::optional<vote_record> vote;
    /// The range may overlap entries that were written earlier; it then replaces all entries from its first index on.
    index_range unwritten;
    /// Messages to send once this write and all earlier ones are durable.
    std::vector<message> messages_after;

    /// Committed entries to apply in order; see consensus::log().
    index_range applicable;
    std::vector<read_outcome> reads;
    std::vector<proposal_refused> refused;

    /// Members to which the latest snapshot must be sent. Each receiver must then call consensus::installed().
    std::vector<snapshot_task> snapshots;
    /// Members that reported entries as durable, but have lost them. They no longer count towards a quorum, and must be
    /// replaced.
    std::vector<member_id> unreliable;

    /// Moves the messages and the answers of `from` here, and clears all else. Both objects keep memory for their lists.
    void take(output& from) noexcept {
        const auto take_list = [](auto& to, auto& list) {
            to.clear();
            if (!list.empty()) {
                to.swap(list);
            }
        };
        take_list(messages, from.messages);
        write = 0;
        vote.reset();
        unwritten = {};
        take_list(messages_after, from.messages_after);
        applicable = {};
        take_list(reads, from.reads);
        take_list(refused, from.refused);
        take_list(snapshots, from.snapshots);
        take_list(unreliable, from.unreliable);
    }

    [[nodiscard]] bool empty() const noexcept {
        return messages.empty() && write == 0 && messages_after.empty() && applicable.empty() &&
               reads.empty() && refused.empty() && snapshots.empty() && unreliable.empty();
    }
};

} // namespace phoenix::replication::raft
