// The time that groups spend on applying entries: a limit for each turn of the loop, and an estimate for a backlog.
#pragma once

#include <phoenix/net/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <utility>

namespace phoenix::replication::raft {

/// The time of one turn, shared by all groups of a node. A group applies entries in only one turn of each round, and a
/// round lasts until every waiting group has had its turn. So a slow group cannot starve the others. The shards of
/// keyspaces and the links of clients share their time in the same way, with budgets of their own.
class apply_budget {
public:
    /// The round and the turn in which a group was last admitted.
    struct ticket {
        std::uint64_t round = 0;
        std::uint64_t turn = 0;
    };

    explicit apply_budget(net::nanoseconds limit) noexcept : limit_(limit) {}

    /// Returns true if the group may apply another entry in this turn. Otherwise, it must ask again in the next turn.
    [[nodiscard]] bool admit(ticket& group, std::uint64_t turn) noexcept {
        if (std::exchange(turn_, turn) != turn) {
            spent_ = {};
            round_ += std::exchange(has_waiting_group_, false) ? 0 : 1;
        }
        if (group.round != round_) {
            if (spent_ >= limit_) {
                has_waiting_group_ = true;
                return false;
            }
            group = {round_, turn};
        }
        return group.turn == turn && spent_ < limit_;
    }

    void spend(net::nanoseconds time) noexcept { spent_ += time; }

private:
    net::nanoseconds limit_;
    net::nanoseconds spent_{0};
    std::uint64_t turn_ = 0;
    std::uint64_t round_ = 1;
    bool has_waiting_group_ = false;
};

/// The mean time that a group needs for an entry. It is measured in windows, and the faster of the last two counts. So
/// one pause of the process, or one expensive entry, does not look like an overload.
class apply_speed {
public:
    void record(net::nanoseconds time) noexcept {
        spent_ += time;
        ++entries_;
        if (spent_ >= window_time || entries_ >= window_entries) {
            means_ = {means_.back(), std::exchange(spent_, {}) / std::exchange(entries_, 0)};
        }
    }

    /// Returns the time for applying this many entries; 0 until two windows were measured.
    [[nodiscard]] net::nanoseconds estimate(std::uint64_t entries) const noexcept {
        return std::ranges::min(means_) * static_cast<std::int64_t>(entries);
    }

private:
    static constexpr net::nanoseconds window_time = std::chrono::milliseconds(20);
    static constexpr std::int64_t window_entries = 4096;

    std::array<net::nanoseconds, 2> means_{};
    net::nanoseconds spent_{0};
    std::int64_t entries_ = 0;
};

} // namespace phoenix::replication::raft
