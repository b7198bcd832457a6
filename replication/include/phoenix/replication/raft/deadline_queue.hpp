// Keys in the order of their deadlines on a Raft group's time (command::time), as a part of a state machine.
//
//   ends_.reschedule(id, old_end, next.time + 5s);              // in apply(next)
//   while (const auto id = ends_.pop(now)) { ... }              // in pass_time(now)
#pragma once

#include <chrono>
#include <cstddef>
#include <optional>
#include <set>
#include <utility>

namespace phoenix::replication::raft {

/// A point in the group's time; nullopt for never.
using log_deadline = std::optional<std::chrono::microseconds>;

template <class Key>
class deadline_queue {
public:
    /// Adds, moves or removes a key. `from` must be its present deadline.
    template <class Like>
    void reschedule(const Like& key, log_deadline from, log_deadline to) {
        if (from) {
            keys_.erase({*from, Key(key)});
        }
        if (to) {
            keys_.emplace(*to, key);
        }
    }

    /// Removes and returns the first key whose deadline is at most `now`. All members get the keys in the same order.
    [[nodiscard]] std::optional<Key> pop(std::chrono::microseconds now) {
        if (keys_.empty() || keys_.begin()->first > now) {
            return std::nullopt;
        }
        return std::move(keys_.extract(keys_.begin()).value().second);
    }

    [[nodiscard]] log_deadline next() const noexcept {
        return keys_.empty() ? log_deadline() : keys_.begin()->first;
    }

    [[nodiscard]] std::size_t size() const noexcept { return keys_.size(); }

private:
    std::set<std::pair<std::chrono::microseconds, Key>> keys_;
};

} // namespace phoenix::replication::raft
