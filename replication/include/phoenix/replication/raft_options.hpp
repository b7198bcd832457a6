// Options of a Raft group.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication::raft {

struct raft_options {
    net::nanoseconds heartbeat_interval = std::chrono::milliseconds(50);
    /// A follower starts an election if it has not heard from the leader for this long, plus a random delay of up to
    /// half this time. A leader steps down if it has not heard from a quorum for this long.
    net::nanoseconds election_timeout = std::chrono::milliseconds(200);
    /// On long links, the election timeout grows to four round trips to the farthest voter, but not beyond this limit;
    /// 0 to 1 h. If the limit is not above `election_timeout`, the timeout is fixed. Leases never grow.
    net::nanoseconds election_timeout_max = std::chrono::seconds(5);
    /// A leader whose disk has not completed a write for this long hands over to another member.
    net::nanoseconds disk_timeout = std::chrono::seconds(1);

    /// Lets a leader answer reads without sending messages, as long as a quorum has promised not to elect another
    /// leader. Such a read can be stale if the leader's monotonic clock stopped because its machine was suspended or
    /// its virtual machine was paused.
    bool uses_leases = false;
    /// Maximum difference between the rates of the members' monotonic clocks, in percent. Leases are shortened by this
    /// percentage.
    unsigned clock_drift_percent = 5;

    /// Limits for each follower. An entry larger than `append_bytes_max` is still sent.
    std::size_t append_bytes_max = 64UL * 1024;
    std::size_t in_flight_messages_max = 256;
    std::size_t in_flight_bytes_max = 4UL * 1024 * 1024;
    /// A follower pauses forwarding when this many bytes of its forwarded proposals have not been applied yet. Without
    /// this limit, the follower's replies to the leader would queue behind too many proposals.
    std::size_t forwarded_bytes_max = 256UL * 1024;
    /// A leader refuses further proposals while at least this many bytes are uncommitted. A follower takes no
    /// further entries while this many bytes wait for its state machine.
    std::size_t uncommitted_bytes_max = 64UL * 1024 * 1024;
    /// After a snapshot, the latest entries stay in the log for slow followers, up to this number and this total size.
    std::size_t trailing_entries = 10'000;
    std::size_t trailing_bytes_max = 16UL * 1024 * 1024;

    /// If a follower is catching up or receiving a snapshot, the leader keeps more entries for it, up to this total
    /// size in bytes.
    std::size_t retained_bytes_max = 1024UL * 1024 * 1024;

    /// A group stops sending heartbeats once it has been idle for this long.
    net::nanoseconds quiet_after = std::chrono::seconds(2);

    /// Throws errc::invalid_options with the name of an invalid field.
    void validate() const;
};

} // namespace phoenix::replication::raft
