// A sorted map from keys to totals, the basis of counters and vector clocks. A join keeps the higher totals.
//
// Each entry holds `N` totals that only grow. A total of zero carries no information, so entries with only zeros are
// not stored, and find() returns zeros for an absent key. Lookup takes O(log n); a join moves each entry at most once.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/portable_order.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::crdt {

namespace detail {

/// 128 bits, so that neither a sum of 64-bit totals nor the difference of two sums can overflow.
__extension__ using wide_sum = __int128;

} // namespace detail

template <class Key, std::size_t N, std::size_t Inline = 1>
class max_map {
    static_assert(detail::expect_portable_order<Key>());

public:
    using totals = std::array<std::uint64_t, N>;

    struct entry {
        entry() = default;

        explicit entry(const Key& of, const totals& what = {}) noexcept : key(of), total(what) {}

        friend bool operator==(const entry&, const entry&) = default;

        void join(const entry& theirs) noexcept {
#pragma GCC unroll 8
            for (std::size_t i = 0; i < N; ++i) {
                total[i] = std::max(total[i], theirs.total[i]);
            }
        }

        Key key{};
        totals total{};
    };

    using storage = detail::short_vector<entry, Inline>;

    [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    [[nodiscard]] typename storage::const_iterator begin() const noexcept { return entries_.begin(); }

    [[nodiscard]] typename storage::const_iterator end() const noexcept { return entries_.end(); }

    [[nodiscard]] totals find(const Key& key) const noexcept {
        const entry* const known = entry_of(key);
        return known != nullptr ? known->total : totals{};
    }

    /// Returns null if the key is absent. The caller must not lower any totals.
    [[nodiscard]] entry* entry_of(const Key& key) noexcept {
        if (entries_.size() == 1) [[likely]] {
            return entries_[0].key == key ? entries_.begin() : nullptr;
        }
        return const_cast<entry*>(std::as_const(*this).entry_of(key));
    }

    /// Returns the sum of `total[index]` over all entries.
    [[nodiscard]] detail::wide_sum sum(std::size_t index) const noexcept {
        detail::wide_sum all = 0;
        for (const entry& each : entries_) {
            all += each.total[index];
        }
        return all;
    }

    void raise(const Key& key, std::size_t index, std::uint64_t total) {
        if (total == 0) {
            return;
        }
        std::uint64_t& known = all_of(key)[index];
        known = std::max(known, total);
    }

    /// Adds the key if it is absent, and returns its totals. The caller must not lower any of them, and must leave at
    /// least one above zero.
    [[nodiscard]] totals& all_of(const Key& key) {
        if (entries_.empty()) {
            entries_.emplace_back(key);
            return entries_.back().total;
        }
        entry* known = entry_of(key);
        if (known == nullptr) {
            known = entries_.insert(lower_bound(entries_.begin(), key), entry(key));
        }
        return known->total;
    }

    void reserve(std::size_t keys) { entries_.reserve(keys); }

    /// Appends an entry. Preconditions: its key is the highest, and its totals are not all zero.
    void append(const Key& key, const totals& total) { entries_.emplace_back(key, total); }

    void join(const entry& theirs) {
        if (entry* const known = entry_of(theirs.key)) [[likely]] {
            known->join(theirs);
        } else {
            all_of(theirs.key) = theirs.total;
        }
    }

    void join(const max_map& theirs) {
        // The delta of a single write usually has one entry.
        if (theirs.size() == 1) [[likely]] {
            join(theirs.entries_[0]);
        } else if (!theirs.empty()) {
            join_all(theirs);
        }
    }

    [[nodiscard]] bool leq(const max_map& theirs) const noexcept;

    /// The totals that are higher than in `theirs`.
    [[nodiscard]] max_map newer_than(const max_map& theirs) const;

    max_map delta_and_merge(const max_map& theirs) {
        max_map fresh = theirs.newer_than(*this);
        join(fresh);
        return fresh;
    }

    /// One map for each non-zero total.
    [[nodiscard]] std::vector<max_map> decompose() const;

    template <class Predicate>
    std::size_t erase_if(Predicate&& unwanted) {
        const auto kept = std::remove_if(entries_.begin(), entries_.end(),
                                         [&](const entry& each) { return unwanted(each.key); });
        const auto erased = static_cast<std::size_t>(entries_.end() - kept);
        entries_.truncate(kept);
        return erased;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(entries_); }

    friend bool operator==(const max_map& a, const max_map& b) noexcept {
        return std::equal(a.begin(), a.end(), b.begin(), b.end());
    }

private:
    [[nodiscard]] const entry* entry_of(const Key& key) const noexcept {
        // For a few entries, a linear search is faster than a binary one.
        constexpr std::size_t few = 8;
        if (entries_.size() <= few) {
            for (const entry& each : entries_) {
                if (each.key == key) {
                    return &each;
                }
            }
            return nullptr;
        }
        const auto index = lower_bound(entries_.begin(), key);
        return index != entries_.end() && index->key == key ? &*index : nullptr;
    }

    [[nodiscard]] const entry* lower_bound(typename storage::const_iterator from,
                                           const Key& key) const noexcept {
        return std::lower_bound(from, entries_.end(), key,
                                [](const entry& each, const Key& wanted) { return each.key < wanted; });
    }

    void join_all(const max_map& theirs);

    /// Inserts the entries that only `theirs` has; `missing` is the number of such entries. Starts at the back, so that
    /// no entry moves more than once.
    void insert_missing(const max_map& theirs, std::size_t missing);

    storage entries_;
};

template <class Key, std::size_t N, std::size_t Inline>
void max_map<Key, N, Inline>::join_all(const max_map& theirs) {
    std::size_t missing = 0;
    auto from = entries_.begin();
    for (const entry& each : theirs.entries_) {
        from = entries_.begin() + (lower_bound(from, each.key) - entries_.begin());
        if (from == entries_.end() || from->key != each.key) {
            ++missing;
        } else {
            from->join(each);
        }
    }
    if (missing > 0) {
        insert_missing(theirs, missing);
    }
}

template <class Key, std::size_t N, std::size_t Inline>
bool max_map<Key, N, Inline>::leq(const max_map& theirs) const noexcept {
    auto from = theirs.entries_.begin();
    for (const entry& each : entries_) {
        from = theirs.lower_bound(from, each.key);
        if (from == theirs.entries_.end() || from->key != each.key) {
            return false;
        }
        for (std::size_t i = 0; i < N; ++i) {
            if (each.total[i] > from->total[i]) {
                return false;
            }
        }
    }
    return true;
}

template <class Key, std::size_t N, std::size_t Inline>
max_map<Key, N, Inline> max_map<Key, N, Inline>::newer_than(const max_map& theirs) const {
    max_map newer;
    auto from = theirs.entries_.begin();
    for (const entry& each : entries_) {
        from = theirs.lower_bound(from, each.key);
        const totals known = from != theirs.entries_.end() && from->key == each.key ? from->total : totals{};
        totals higher{};
        for (std::size_t i = 0; i < N; ++i) {
            higher[i] = each.total[i] > known[i] ? each.total[i] : 0;
        }
        if (higher != totals{}) {
            newer.append(each.key, higher);
        }
    }
    return newer;
}

template <class Key, std::size_t N, std::size_t Inline>
std::vector<max_map<Key, N, Inline>> max_map<Key, N, Inline>::decompose() const {
    std::vector<max_map> parts;
    for (const entry& each : entries_) {
        for (std::size_t i = 0; i < N; ++i) {
            if (each.total[i] > 0) {
                parts.emplace_back().raise(each.key, i, each.total[i]);
            }
        }
    }
    return parts;
}

template <class Key, std::size_t N, std::size_t Inline>
void max_map<Key, N, Inline>::insert_missing(const max_map& theirs, std::size_t missing) {
    std::size_t mine = entries_.size();
    entries_.grow_to(mine + missing);
    std::size_t index = entries_.size();
    for (const entry* each = theirs.end(); each-- != theirs.begin();) {
        while (mine > 0 && each->key < entries_[mine - 1].key) {
            entries_[--index] = entries_[--mine];
        }
        if (mine == 0 || entries_[mine - 1].key != each->key) {
            entries_[--index] = *each;
        }
    }
    PHOENIX_ASSERT(index == mine, "a merge fills every place", index, mine);
}

} // namespace phoenix::crdt
