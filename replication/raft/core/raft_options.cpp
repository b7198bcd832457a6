#include <phoenix/replication/raft/core/raft_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication::raft {

void raft_options::validate() const {
    constexpr options_check expect("raft_options");
    constexpr net::nanoseconds zero(0);
    expect(heartbeat_interval >= std::chrono::milliseconds(1), "heartbeat_interval", "at least 1 ms");
    expect(election_timeout >= 2 * heartbeat_interval, "election_timeout",
           "at least twice heartbeat_interval");
    expect(disk_timeout > zero, "disk_timeout", "more than zero");
    expect(clock_drift_percent < 100, "clock_drift_percent", "less than 100");
    expect(append_bytes_max > 0, "append_bytes_max", "at least 1");
    expect(in_flight_messages_max > 0, "in_flight_messages_max", "at least 1");
    expect(in_flight_bytes_max >= append_bytes_max, "in_flight_bytes_max", "at least append_bytes_max");
    expect(forwarded_bytes_max > 0, "forwarded_bytes_max", "at least 1");
    expect(uncommitted_bytes_max > 0, "uncommitted_bytes_max", "at least 1");
    expect(quiet_after >= heartbeat_interval, "quiet_after", "at least heartbeat_interval");
}

} // namespace phoenix::replication::raft
