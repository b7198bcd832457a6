// Finds members whose state differs from that of the others, because of memory or disk corruption, or because
// state_machine::apply() gives different results on different nodes.
//
// All members save a snapshot at the same entry of the log. Each one then reports a hash of its state through the log,
// so all members see the same reports, and blame the same member.
#pragma once

#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

namespace phoenix::replication::raft {

struct state_report {
    log_index at;
    member_id by;
    /// snapshot_encoder::hash()
    std::uint64_t hash;
    /// applied_state::encoding(). Only reports with equal encodings are compared.
    std::uint64_t encoding = 0;

    [[nodiscard]] std::vector<std::byte> encode() const;

    /// Throws crdt::decode_error.
    [[nodiscard]] static state_report decode(std::span<const std::byte> from);
};

class state_comparison {
public:
    /// Adds a report. Returns the members whose state differs from that of a quorum at the same entry.
    [[nodiscard]] std::vector<member_id> add(const state_report& next, const configuration& members);

    /// True if a quorum has reported the same state as this member in the latest comparison.
    [[nodiscard]] bool is_confirmed(const member_id& who, const configuration& members) const;

private:
    /// The highest state_report::at so far. `reports_` holds the reports for this entry.
    log_index at_;
    std::map<member_id, state_report> reports_;
};

} // namespace phoenix::replication::raft
