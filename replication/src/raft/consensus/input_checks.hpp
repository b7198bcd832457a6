// Checks of the messages, entries and snapshots that come from a peer or a disk.
//
// The functions throw errc::protocol_violation for a claim that no correct member can make. For a malformed
// configuration, they throw the errors of configuration::decode() and configuration::validate().
#pragma once

#include "raft/consensus/entry_log.hpp"
#include "raft/consensus/message.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>

namespace phoenix::replication::raft {

/// No member is ahead of another by more terms than this: one election per millisecond, for 4,000 years.
inline constexpr std::uint64_t term_lead_max = std::uint64_t{1} << 47;

/// One message raises a member's term by at most this much. Otherwise, a single wrong term just below the limit would
/// put the group out of reach of its absent and future members.
inline constexpr std::uint64_t term_step_max = std::uint64_t{1} << 36;

[[noreturn, gnu::cold, gnu::noinline]] void refuse_number(std::string_view name, std::uint64_t least,
                                                          std::uint64_t most, std::uint64_t found);

/// Checks that `least <= found <= most`. `name` is a phrase such as "a term".
[[gnu::always_inline]] inline void expect_between(std::string_view name, std::uint64_t least,
                                                  std::uint64_t most, std::uint64_t found) {
    if (found < least || found > most) [[unlikely]] {
        refuse_number(name, least, most, found);
    }
}

/// Checks an entry, given the term and the time of its predecessor, and the highest term that its source has seen.
void check_entry(const entry& next, term previous_term,
                 std::optional<std::chrono::microseconds> previous_time, term latest);

void check_point(const snapshot_point& point);

/// Checks everything about a message that does not depend on the receiver's log or role. `current` is the receiver's
/// term.
void check_message(const message& received, term current);

} // namespace phoenix::replication::raft
