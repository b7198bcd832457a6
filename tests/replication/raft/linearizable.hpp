// Checks whether the history of a register is linearizable, that is, whether each operation could have taken effect at
// a single moment between its start and its end.
//
//   std::vector<register_operation> history;
//   history.push_back({.begin = 1, .end = 4, .kind = operation_kind::write, .value = 7});
//   BOOST_TEST(is_linearizable(history));
//
// Source: G. Lowe, "Testing for linearizability", 2017.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing {

enum class operation_kind : std::uint8_t { read, write, swap };

struct register_operation {
    std::uint64_t begin = 0;
    /// 0 if the client never learned whether the operation had an effect.
    std::uint64_t end = 0;
    operation_kind kind = operation_kind::read;
    /// The value that was read or written. Written values are unique, and differ from the initial value 0.
    std::uint64_t value = 0;
    /// A swap writes only if the register has this value.
    std::uint64_t expected = 0;
    /// True if the operation is a swap that has written `value`.
    bool has_swapped = false;
};

class linearizability_check {
public:
    explicit linearizability_check(std::vector<register_operation> history) : all_(std::move(history)) {
        // Drop operations of unknown outcome, except for writes whose value another operation may have seen. A failed
        // swap does not record the value that it saw, so it may have seen any write.
        const bool has_failed_swap = std::ranges::any_of(all_, [](const register_operation& each) {
            return each.end != 0 && each.kind == operation_kind::swap && !each.has_swapped;
        });
        std::erase_if(all_, [&](const register_operation& each) {
            const bool may_matter =
                each.kind != operation_kind::read && (has_failed_swap || was_seen(each.value));
            return each.end == 0 && !may_matter;
        });
        std::ranges::sort(all_, {}, &register_operation::begin);
        is_done_.resize(all_.size());
    }

    [[nodiscard]] bool run() { return search(0, 0); }

private:
    [[nodiscard]] bool was_seen(std::uint64_t value) const {
        return std::ranges::any_of(all_, [&](const register_operation& each) {
            return (each.kind == operation_kind::read && each.value == value) ||
                   (each.kind == operation_kind::swap && (each.has_swapped || each.end == 0) &&
                    each.expected == value);
        });
    }

    /// Tries every operation that can take effect next. All operations before the index `first` are done.
    [[nodiscard]] bool search(std::size_t first, std::uint64_t present) {
        while (first < all_.size() && is_done_[first]) {
            ++first;
        }
        std::uint64_t earliest_end = ~std::uint64_t{0};
        std::vector<std::size_t> candidates;
        for (std::size_t at = first; at < all_.size() && all_[at].begin <= earliest_end; ++at) {
            if (is_done_[at]) {
                continue;
            }
            candidates.push_back(at);
            if (all_[at].end != 0) {
                earliest_end = std::min(earliest_end, all_[at].end);
            }
        }
        if (earliest_end == ~std::uint64_t{0}) {
            return true; // only operations of unknown outcome are left
        }
        if (!tried_.emplace(present, candidates).second) {
            return false;
        }
        for (const std::size_t at : candidates) {
            std::uint64_t next = present;
            if (!can_follow(all_[at], next)) {
                continue;
            }
            is_done_[at] = true;
            if (search(first, next)) {
                return true;
            }
            is_done_[at] = false;
        }
        return false;
    }

    /// Returns false if the operation contradicts the current value. Updates that value if the operation writes.
    [[nodiscard]] static bool can_follow(const register_operation& next, std::uint64_t& present) noexcept {
        switch (next.kind) {
        case operation_kind::read:
            return present == next.value;
        case operation_kind::write:
            present = next.value;
            return true;
        case operation_kind::swap:
            break;
        }
        const bool matches = present == next.expected;
        present = matches ? next.value : present;
        return next.end == 0 || matches == next.has_swapped;
    }

    std::vector<register_operation> all_;
    std::vector<bool> is_done_;
    /// The states that were searched: the register's value, and the candidates for the next operation. The candidates
    /// determine `is_done_`: any other operation is done if and only if it began no later than their earliest end.
    std::set<std::pair<std::uint64_t, std::vector<std::size_t>>> tried_;
};

[[nodiscard]] inline bool is_linearizable(std::vector<register_operation> history) {
    return linearizability_check(std::move(history)).run();
}

/// Orders the operations by end time, and returns the first one that contradicts earlier ones. Precondition: the
/// history is not linearizable.
[[nodiscard]] inline register_operation first_contradiction(std::vector<register_operation> history) {
    std::vector<std::uint64_t> ends;
    for (const register_operation& each : history) {
        ends.push_back(each.end);
    }
    std::ranges::sort(ends);
    const auto wrong = std::ranges::partition_point(ends, [&](std::uint64_t last) {
        std::vector<register_operation> earlier = history;
        for (register_operation& each : earlier) {
            each.end = each.end <= last ? each.end : 0;
        }
        return is_linearizable(std::move(earlier));
    });
    return *std::ranges::find(history, *wrong, &register_operation::end);
}

} // namespace phoenix::replication::raft::testing
