// Options of a Raft group.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication::raft {

struct raft_options {
    net::nanoseconds heartbeat_interval = std::chrono::milliseconds(50);
    /// A follower that has not heard from the leader for this time, and for a random time of up to half as much, starts an election. A
    /// leader that has not heard from a quorum for this time steps down.
    net::nanoseconds election_timeout = std::chrono::milliseconds(200);
    /// A leader whose disk has not completed a write for this time hands over to another member.
    net::nanoseconds disk_timeout = std::chrono::seconds(1);

    /// Lets a leader answer reads without messages while a quorum has promised not to elect another one. Such a read can be
    /// stale if the leader's monotonic clock stood still: while the machine was suspended, or its virtual machine paused.
    bool uses_leases = false;
    /// Highest difference between the speeds of the members' monotonic clocks, in percent. Leases are shorter by this.
    unsigned clock_drift_percent = 5;

    /// Limits for each follower. A message has at least one entry, even if that is larger.
    std::size_t append_bytes_max = 64UL * 1024;
    std::size_t in_flight_messages_max = 256;
    std::size_t in_flight_bytes_max = 4UL * 1024 * 1024;
    /// A follower forwards no further proposals while this many bytes of them are not applied yet. Its replies to the leader
    /// wait behind these bytes.
    std::size_t forwarded_bytes_max = 256UL * 1024;
    /// A leader refuses further proposals while more bytes than this wait to be committed.
    std::size_t uncommitted_bytes_max = 64UL * 1024 * 1024;
    /// Entries before a snapshot that are kept for slow followers: at most this number, and at most this size in bytes.
    std::size_t trailing_entries = 10'000;
    std::size_t trailing_bytes_max = 16UL * 1024 * 1024;

    /// A leader keeps more entries for followers that are catching up, or receiving a snapshot, up to this size in bytes.
    std::size_t retained_bytes_max = 1024UL * 1024 * 1024;

    /// An idle group sends no heartbeats after this time.
    net::nanoseconds quiet_after = std::chrono::seconds(2);

    /// Throws errc::invalid_options with the name of an invalid field.
    void validate() const;
};

} // namespace phoenix::replication::raft
