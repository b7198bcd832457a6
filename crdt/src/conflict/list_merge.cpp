#include "conflict/list_merge.hpp"

#include <phoenix/crdt/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

namespace {

/// Assigns the same number to equal items, so that `edit_graph` compares numbers instead of nested values.
class numbering {
public:
    [[nodiscard]] std::vector<std::uint32_t> operator()(const value::list& items) {
        std::vector<std::uint32_t> numbers;
        numbers.reserve(items.size());
        for (const value& each : items) {
            numbers.push_back(
                numbers_.try_emplace(each, static_cast<std::uint32_t>(numbers_.size())).first->second);
        }
        return numbers;
    }

private:
    struct by_value {
        bool operator()(const value& a, const value& b) const noexcept { return a < b; }
    };

    std::map<std::reference_wrapper<const value>, std::uint32_t, by_value> numbers_;
};

using numbers = std::vector<std::uint32_t>;

/// A longest common subsequence of two lists. Each pair holds an item's positions in the first and the second list.
using matches = std::vector<std::pair<std::size_t, std::size_t>>;

/// Myers' greedy search for the fewest edits that turn `a` into `b`. It finds a path through a grid with a column for
/// each item of `a` and a row for each of `b`. Moving right removes an item of `a`, moving down inserts one of `b`, and
/// diagonal moves along equal items cost nothing. A diagonal's number is the count of removals minus insertions.
/// `rounds_[d][i]` is the furthest position in `a` that a path with `d` edits reaches on diagonal `2i - d`.
class edit_graph {
public:
    edit_graph(const numbers& a, const numbers& b) : a_(a), b_(b) {}

    [[nodiscard]] matches longest(std::size_t edits_max) {
        for (std::size_t edits = 0; edits <= edits_max; ++edits) {
            if (reaches_the_end(edits)) {
                return way_back();
            }
        }
        throw_error(errc::limit_exceeded, fmt::format("expected lists that differ by at most {} edits, found "
                                                      "more: raise edits_max, or keep lists shorter",
                                                      edits_max));
    }

private:
    /// The last edit of a path. If `takes` is true, the edit inserts an item of `b`, else it removes one of `a`. `x` is
    /// the position in `a` after the edit.
    struct step {
        bool takes;
        std::size_t x;
    };

    [[nodiscard]] step entry(std::size_t edits, std::size_t i) const {
        if (edits == 0) {
            return {true, 0};
        }
        const std::vector<std::size_t>& before = rounds_[edits - 1];
        const bool takes = i == 0 || (i < edits && before[i - 1] < before[i]);
        return {takes, takes ? before[i] : before[i - 1] + 1};
    }

    [[nodiscard]] bool reaches_the_end(std::size_t edits) {
        std::vector<std::size_t>& furthest = rounds_.emplace_back();
        furthest.reserve(edits + 1);
        for (std::size_t i = 0; i <= edits; ++i) {
            std::size_t x = entry(edits, i).x;
            std::size_t y = x + edits - 2 * i;
            while (x < a_.size() && y < b_.size() && a_[x] == b_[y]) {
                ++x;
                ++y;
            }
            furthest.push_back(x);
            if (x >= a_.size() && y >= b_.size()) {
                return true;
            }
        }
        return false;
    }

    [[nodiscard]] matches way_back() const {
        matches found;
        std::size_t x = a_.size();
        std::size_t y = b_.size();
        for (std::size_t edits = rounds_.size(); edits-- > 0;) {
            const step from = entry(edits, (x + edits - y) / 2);
            while (x > from.x) {
                found.emplace_back(--x, --y);
            }
            if (edits > 0) {
                --(from.takes ? y : x);
            }
        }
        std::ranges::reverse(found);
        return found;
    }

    const numbers& a_;
    const numbers& b_;
    std::vector<std::vector<std::size_t>> rounds_;
};

} // namespace

matches common_items(const value::list& a, const value::list& b, std::size_t edits_max) {
    numbering number;
    const numbers first = number(a);
    return edit_graph(first, number(b)).longest(edits_max);
}

value::list merge_lists(const value::list& ancestor, std::span<const value::list* const> made,
                        std::size_t edits_max) {
    std::vector<std::size_t> kept_by(ancestor.size(), 0);
    // `inserted[i]` holds the items that were inserted before item `i` of the ancestor.
    std::vector<std::vector<const value*>> inserted(ancestor.size() + 1);
    for (const value::list* const items : made) {
        matches kept = common_items(ancestor, *items, edits_max);
        kept.emplace_back(ancestor.size(), items->size());
        std::size_t index = 0;
        std::size_t next = 0;
        for (const auto& [in_ancestor, in_items] : kept) {
            for (; next < in_items; ++next) {
                inserted[index].push_back(&(*items)[next]);
            }
            if (in_ancestor < ancestor.size()) {
                ++kept_by[in_ancestor];
            }
            index = in_ancestor + 1;
            next = in_items + 1;
        }
    }
    value::list merged;
    for (std::size_t index = 0; index <= ancestor.size(); ++index) {
        for (const value* const each : inserted[index]) {
            merged.push_back(*each);
        }
        if (index < ancestor.size() && kept_by[index] == made.size()) {
            merged.push_back(ancestor[index]);
        }
    }
    return merged;
}

value::list common_subsequence(std::span<const value::list* const> lists, std::size_t edits_max) {
    if (lists.empty()) {
        return {};
    }
    value::list common = *lists.front();
    for (const value::list* const each : lists.subspan(1)) {
        value::list left;
        for (const auto& [in_common, in_each] : common_items(common, *each, edits_max)) {
            left.push_back(common[in_common]);
        }
        common = std::move(left);
    }
    return common;
}

} // namespace phoenix::crdt::conflict
