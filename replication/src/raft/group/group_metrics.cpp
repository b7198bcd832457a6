#include "raft/group/group_metrics.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

namespace phoenix::replication::raft {

void group_metrics::add(const hosted_group& group) {
    const group_counters& counted = group.counters;
    totals_.committed += counted.committed;
    totals_.rejected += counted.rejected;
    totals_.unknown += counted.unknown;
    totals_.reads += counted.reads;
    totals_.failed_reads += counted.failed_reads;
    totals_.leader_changes += counted.leader_changes;
    totals_.snapshots_saved += counted.snapshots_saved;
    totals_.snapshots_installed += counted.snapshots_installed;
    totals_.snapshot_bytes_sent += counted.snapshot_bytes_sent;

    const group_status status = group.brief_status();
    uncommitted_bytes_ += status.uncommitted_bytes;
    has_alarm_ = has_alarm_ || !status.alarm.empty();
    bool is_unwell = false;
    if (!status.failure.empty()) {
        ++failed_;
        is_unwell = true;
    } else if (status.leader) {
        ++(status.is_leader() ? leading_ : following_);
    } else if (status.last != log_index()) {
        ++leaderless_;
        is_unwell = true;
    } else {
        // The group was not bootstrapped, this node was not added to it, or the service does not run.
        ++inactive_;
    }
    std::size_t& left = first_left_ > 0 || !is_unwell ? first_left_ : unwell_left_;
    if (left > 0) {
        --left;
        write_group(group.status());
    }
}

void group_metrics::write_group(const group_status& status) {
    const telemetry::label_set labels{{"group", status.name}};
    out_.gauge("phoenix_raft_leader_id", "The node that leads the group, or 0.")
        .add(labels, status.leader.node);
    out_.gauge("phoenix_raft_failed", "1 if this node applies no further entries.")
        .add(labels, !status.failure.empty());
    out_.gauge("phoenix_raft_term", "The current term.").add(labels, status.term.value);
    out_.gauge("phoenix_raft_voters", "Voters of the group.").add(labels, status.members.voters.size());
    auto index = out_.gauge("phoenix_raft_index", "The last entry of the log that has reached a stage.");
    const auto add_index = [&](const char* stage, log_index reached) {
        index.add({{"group", status.name}, {"stage", stage}}, reached.value);
    };
    add_index("appended", status.last);
    add_index("durable", status.durable);
    add_index("committed", status.committed);
    add_index("applied", status.applied);
    add_index("snapshot", status.snapshot);
    // A node can be listed twice while its member is being replaced.
    std::map<std::uint64_t, std::uint64_t> behind;
    for (const group_status::follower& each : status.followers) {
        std::uint64_t& entries = behind[each.id.node];
        entries = std::max(entries, status.last.value - std::min(status.last, each.matched).value);
    }
    for (const auto& [node, entries] : behind) {
        out_.gauge("phoenix_raft_follower_backlog_entries", "Entries that a follower has not acknowledged.")
            .add({{"group", status.name}, {"peer", std::to_string(node)}}, entries);
    }
}

void group_metrics::finish() {
    auto groups = out_.gauge("phoenix_raft_groups", "Raft groups, by their state at this node.");
    groups.add({{"state", "leader"}}, leading_);
    groups.add({{"state", "follower"}}, following_);
    groups.add({{"state", "leaderless"}}, leaderless_);
    groups.add({{"state", "failed"}}, failed_);
    groups.add({{"state", "inactive"}}, inactive_);
    out_.gauge("phoenix_raft_contradicted",
               "1 if a leader has contradicted entries that this node had committed.")
        .add(has_alarm_);
    out_.gauge("phoenix_raft_uncommitted_bytes", "Size of the entries that wait to be committed.")
        .add(uncommitted_bytes_);
    auto proposals = out_.counter("phoenix_raft_proposals_total", "Proposals made at this node.");
    proposals.add({{"outcome", "committed"}}, totals_.committed);
    proposals.add({{"outcome", "rejected"}}, totals_.rejected);
    proposals.add({{"outcome", "unknown"}}, totals_.unknown);
    out_.counter("phoenix_raft_reads_total", "Linearizable reads.").add(totals_.reads);
    out_.counter("phoenix_raft_failed_reads_total", "Linearizable reads that failed.")
        .add(totals_.failed_reads);
    out_.counter("phoenix_raft_leader_changes_total", "Terms in which this node has known a leader.")
        .add(totals_.leader_changes);
    auto snapshots = out_.counter("phoenix_raft_snapshots_total", "Snapshots of Raft groups.");
    snapshots.add({{"event", "saved"}}, totals_.snapshots_saved);
    snapshots.add({{"event", "installed"}}, totals_.snapshots_installed);
    out_.counter("phoenix_raft_snapshot_sent_bytes_total", "Bytes of snapshots that were sent to followers.")
        .add(totals_.snapshot_bytes_sent);
}

} // namespace phoenix::replication::raft
