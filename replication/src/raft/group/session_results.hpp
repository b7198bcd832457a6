// The results that a group remembers for one session, by the number of their operation.
#pragma once

#include <phoenix/replication/raft/state_machine.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

struct stored_result {
    /// 0 if a fence has prevented the operation.
    log_index index = {};
    std::vector<std::byte> bytes = {};
};

/// Nearly all results are added and forgotten in the order of their numbers, so they form a queue.
class session_results {
public:
    [[nodiscard]] std::size_t size() const noexcept { return queue_.size() + late_.size(); }

    /// Returns null if there is no such result.
    [[nodiscard]] const stored_result* find(std::uint64_t number) const noexcept {
        if (is_next(number)) {
            return nullptr;
        }
        // A command of a pipeline asks for the latest result.
        const auto queued = number == queue_.back().first
                                ? queue_.end() - 1
                                : std::ranges::lower_bound(queue_, number, {}, &numbered_result::first);
        if (queued->first == number) {
            return &queued->second;
        }
        const auto late = late_.find(number);
        return late != late_.end() ? &late->second : nullptr;
    }

    /// Adds a result, unless there is one with this number. Returns the result with this number, which stays valid
    /// until it is forgotten.
    const stored_result& add(std::uint64_t number, stored_result added) {
        if (is_next(number)) {
            return queue_.emplace_back(number, std::move(added)).second;
        }
        const stored_result* const found = find(number);
        return found != nullptr ? *found : late_.emplace(number, std::move(added)).first->second;
    }

    /// Adds the result of execute(). The memory is allocated first: a command that has run, but has left no result, would
    /// run again. Preconditions: there is no such result, and execute() does not use this object.
    template <class Execute>
    const stored_result& record(std::uint64_t number, log_index index, const Execute& execute) {
        const bool is_queued = is_next(number);
        stored_result& added = is_queued ? queue_.emplace_back(number, stored_result{index}).second
                                         : late_.emplace(number, stored_result{index}).first->second;
        try {
            added.bytes = execute();
        } catch (...) {
            is_queued ? queue_.pop_back() : static_cast<void>(late_.erase(number));
            throw;
        }
        return added;
    }

    void forget_before(std::uint64_t number) noexcept {
        while (!queue_.empty() && queue_.front().first < number) {
            queue_.pop_front();
        }
        while (!late_.empty() && late_.begin()->first < number) {
            late_.erase(late_.begin());
        }
    }

    /// Calls `visit(number, result)` for each result, in ascending order.
    template <class Visit>
    void for_each(const Visit& visit) const {
        auto late = late_.begin();
        for (const numbered_result& each : queue_) {
            for (; late != late_.end() && late->first < each.first; ++late) {
                visit(late->first, late->second);
            }
            visit(each.first, each.second);
        }
    }

private:
    using numbered_result = std::pair<std::uint64_t, stored_result>;

    [[nodiscard]] bool is_next(std::uint64_t number) const noexcept {
        return queue_.empty() || number > queue_.back().first;
    }

    /// Ascending.
    std::deque<numbered_result> queue_;
    /// Results whose numbers are below the last one of `queue_`. Inserting them there would take quadratic time when a
    /// process repeats many refused proposals.
    std::map<std::uint64_t, stored_result> late_;
};

} // namespace phoenix::replication::raft
