// A hybrid logical clock: its timestamps respect causality and stay close to wall time.
//
//   hybrid_clock clock;
//   const timestamp sent = clock.now(wall_us);         // later than all previous timestamps
//   try {
//       clock.receive(message.stamp, wall_us);         // all following timestamps are later than message.stamp
//   } catch (const std::system_error& e) { ... }       // errc::clock_too_far_ahead
//
// A timestamp consists of a wall time and a counter for events at the same wall time. now() uses the current wall time
// if that is later than the last timestamp, and increments the counter otherwise. receive() does the same, starting
// from the later of the last and the received timestamp. An event that depends on another one therefore has a later
// timestamp, even if wall clocks stand still or go backwards.
//
// A peer whose clock is far ahead would pull all clocks ahead. Therefore receive() refuses timestamps that are more
// than options.future_max ahead of the local wall time, unless the clock has already reached them. Data that came with
// a refused timestamp must still be joined, or the replicas would diverge.
//
// Callers pass the wall time in microseconds since 1970 UTC. After a restart, pass the last timestamp of the previous
// clock to the constructor, or use a new incarnation (replica.hpp). Otherwise, two writes can get the same timestamp
// and replica. Source: S. S. Kulkarni, M. Demirbas et al., Logical Physical Clocks (2014).
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <algorithm>
#include <chrono>
#include <compare>
#include <cstdint>
#include <string>

namespace phoenix::crdt {

struct timestamp {
    static constexpr bool is_canonical = true;

    std::uint64_t wall_us = 0;
    std::uint32_t logical = 0;

    friend auto operator<=>(const timestamp&, const timestamp&) = default;

    void write(byte_writer& out) const {
        out.write_varint(detail::replica_renaming::encoded_time(wall_us));
        out.write_varint(logical);
    }

    [[nodiscard]] static timestamp read(byte_reader& in) {
        timestamp made;
        made.wall_us = in.read_varint();
        made.logical = read_value<std::uint32_t>(in);
        return made;
    }
};

/// Formats the seconds since 1970 and the counter, for example `1700000000.000123+4`.
[[nodiscard]] std::string to_string(const timestamp& when);

struct hybrid_clock_options {
    /// Maximum time by which a received timestamp may be ahead of the local wall time. One minute is far more than the
    /// usual skew of machines with NTP, and still bounds how much a wrong clock can distort the order of events.
    std::chrono::microseconds future_max = std::chrono::minutes(1);

    /// Throws errc::invalid_operation and names the invalid field.
    void validate() const;
};

class hybrid_clock {
public:
    /// `last` is the latest timestamp that this node has issued or accepted, if it was saved.
    explicit hybrid_clock(const hybrid_clock_options& options = {}, const timestamp& last = {});

    /// Returns the timestamp of a local event, later than all timestamps issued or accepted before.
    [[nodiscard]] timestamp now(std::uint64_t wall_us) { return advance(last_, wall_us); }

    /// Accepts a received timestamp and returns a later one for its arrival. Throws errc::clock_too_far_ahead and
    /// changes nothing if the timestamp is too far in the future.
    timestamp receive(const timestamp& remote, std::uint64_t wall_us);

    /// Continues after a timestamp that this node had issued or accepted before it was restarted.
    void restore(const timestamp& last) noexcept { last_ = std::max(last_, last); }

    [[nodiscard]] bool accepts(const timestamp& remote, std::uint64_t wall_us) const noexcept;

    [[nodiscard]] const timestamp& last() const noexcept { return last_; }

    [[nodiscard]] const hybrid_clock_options& options() const noexcept { return options_; }

private:
    timestamp advance(const timestamp& latest, std::uint64_t wall_us);
    [[nodiscard]] static timestamp after(const timestamp& latest, std::uint64_t wall_us);

    hybrid_clock_options options_;
    timestamp last_;
};

} // namespace phoenix::crdt
