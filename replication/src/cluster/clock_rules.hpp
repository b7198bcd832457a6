// The rules by which a node derives the cluster time from the clocks of the members.
//
//   const clock_verdict verdict = judge_clocks(poll);
//   if (verdict.move == clock_move::step) { clock.step(now, verdict.ahead); }
//
// docs/internals/cluster-time.md has the rules. For each of them, tests/models/cluster_time.py shows a schedule that
// fails without it. All times are relative to the node's present cluster time, and positive if they are ahead of it.
#pragma once

#include <phoenix/codec/detail/generated/clock.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication {

/// Two clocks agree if they differ by at most this much.
inline constexpr std::chrono::microseconds clock_tolerance = std::chrono::seconds(2);

/// The clock of one node. See codec::clock_probe.
struct clock_vote {
    std::chrono::microseconds ahead{0};
    codec::clock_standing standing = codec::clock_standing::provisional;
    std::optional<std::chrono::microseconds> restored = {};
    /// The maximum error of both times.
    std::chrono::microseconds error{0};
};

struct clock_poll {
    /// Here, `ahead` is the node's own clock while its time is provisional or borrowed, and 0 otherwise.
    clock_vote own = {};
    /// One vote for each linked member that has answered lately.
    std::vector<clock_vote> others = {};
    /// The number of members, including this node; more than others.size().
    std::size_t members = 1;
    /// The number of nodes that the cluster may have according to the configured peers; at least `members`.
    std::size_t expected = 1;
    /// False while the node waits for its first links, or may not know the members. A provisional time then stays so.
    bool may_decide = true;
    /// The cluster time is known to have reached this value.
    std::optional<std::chrono::microseconds> floor = {};
    /// The time that the wall clock has gained by jumps. The steady clock may have stood still for that long.
    std::chrono::microseconds gain{0};
    /// True if memory is short. The node must free expired data then, and cannot wait for the clocks of absent members.
    bool is_urgent = false;
    /// True if this node is no member, although `members` counts it.
    bool is_guest = false;
};

enum class clock_move : std::uint8_t {
    slew,
    step,
    step_if_lasting, ///< a step that a single frame or a passing state could have caused
};

struct clock_verdict {
    std::chrono::microseconds ahead;
    codec::clock_standing standing;
    clock_move move;
};

[[nodiscard]] clock_verdict judge_clocks(const clock_poll& poll);

} // namespace phoenix::replication
