// The metrics of the Raft groups of a node. docs/reference/metrics.md lists them.
//
//   group_metrics metrics(out, groups_max);
//   metrics.add(group);                             // for each group
//   metrics.finish();
//
// Totals cover all groups. Series with the label `group` are limited, since a node may have thousands of groups.
#pragma once

#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "raft/group/hosted_group.hpp"

#include <cstddef>

namespace phoenix::replication::raft {

class group_metrics {
public:
    /// The first `groups_max` groups get their own series. Up to `groups_max` further groups get series if they have
    /// failed or have no leader.
    group_metrics(telemetry::metric_writer& out, std::size_t groups_max) noexcept
        : out_(out), first_left_(groups_max), unwell_left_(groups_max) {}

    void add(const hosted_group& group);

    /// Writes the totals.
    void finish();

private:
    void write_group(const group_status& status);

    telemetry::metric_writer& out_;
    std::size_t first_left_;
    std::size_t unwell_left_;
    group_counters totals_;
    std::size_t uncommitted_bytes_ = 0;
    bool has_alarm_ = false;
    /// The number of groups in each state.
    std::size_t leading_ = 0;
    std::size_t following_ = 0;
    std::size_t leaderless_ = 0;
    std::size_t failed_ = 0;
    std::size_t inactive_ = 0;
};

} // namespace phoenix::replication::raft
