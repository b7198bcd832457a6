// The clocks that decide when keys expire.
//
// Deadlines are based on the cluster time, a clock that all peers share. So a key expires everywhere at the same
// moment, even if the clock of a machine is wrong.
#pragma once

#include <resp/keyspace/deadlines.hpp>

#include <cstdint>

namespace resp {

class expiry_clock {
public:
    virtual ~expiry_clock() = default;

    /// The cluster time. It is constant while a command runs, but advances when a long command pauses (steps.hpp).
    [[nodiscard]] virtual unix_milliseconds now() const = 0;

    /// A past cluster time. Every known node has received all changes made by known nodes before this time. While
    /// writes are about to be refused, absent nodes may be left out: see replication::unstable::expiry_time().
    [[nodiscard]] virtual unix_milliseconds stable_time() const = 0;

    /// Like stable_time(), but never leaves out a node.
    [[nodiscard]] virtual unix_milliseconds complete_time() const { return stable_time(); }

    /// The time of this machine's own clock. Absolute times in the commands of clients refer to this clock.
    [[nodiscard]] virtual unix_milliseconds wall_time() const = 0;

    /// The time between the turns in which the peers delete expired keys.
    [[nodiscard]] virtual unix_milliseconds sweep_turn() const { return 500; }
};

/// Converts between the cluster time and the absolute times in commands such as EXPIREAT. Clients are assumed to agree
/// with this machine's clock. The cluster time may differ from that clock, for example after the clock was corrected.
/// This class stores the offset between the two clocks. EXPIRETIME must return exactly the value given to EXPIREAT, so
/// the offset is updated only when it is wrong by more than a second.
class client_clock {
public:
    explicit client_clock(const expiry_clock& clock) noexcept : clock_(clock) {}

    /// The current time of the clients, in milliseconds since 1970.
    [[nodiscard]] std::int64_t now() { return from_cluster(clock_.now()); }

    /// Converts a client's time to the cluster time. Returns at least 1, the earliest valid deadline.
    [[nodiscard]] unix_milliseconds to_cluster(std::int64_t time);
    [[nodiscard]] std::int64_t from_cluster(unix_milliseconds time);

private:
    [[nodiscard]] std::int64_t ahead();

    const expiry_clock& clock_;
    std::int64_t ahead_ = 0;
};

} // namespace resp
