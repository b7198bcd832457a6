// A log of the changed keys of a table. A reader who knows an earlier state can get just the changes from the log.
//
//   change_log<crdt::replica_id> changes;
//   changes.note(origin);
//   if (!changes.visit_since(seen, visit)) { ... }      // any entry may have changed
//   seen = changes.count();
//
// Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/short_vector.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::replication {

template <class Key>
class change_log {
public:
    /// The log reaches back this many different keys.
    static constexpr std::size_t kept = 128;

    [[nodiscard]] std::uint64_t count() const noexcept { return count_; }

    void note(const Key& changed) {
        ++count_;
        // Usually, the same key changes again and again.
        if (!recent_.empty() && recent_.back().key == changed) {
            recent_.back().count = count_;
            return;
        }
        if (const auto earlier = std::ranges::find(recent_, changed, &change::key);
            earlier != recent_.end()) {
            recent_.erase(earlier);
        } else if (recent_.size() == kept) {
            forgotten_ = recent_.front().count;
            recent_.erase(recent_.begin());
        }
        recent_.push_back({changed, count_});
    }

    /// Forgets the last change of a key that satisfies `is_stale`, and all earlier changes.
    template <class Predicate>
    void forget_through(Predicate is_stale) {
        const auto last = std::ranges::find_if(recent_.rbegin(), recent_.rend(), is_stale, &change::key);
        if (last != recent_.rend()) {
            forgotten_ = last->count;
            recent_.erase(recent_.begin(), last.base());
        }
    }

    /// Calls visit(key) once for each key that has changed since count() was `seen`, in ascending order. Returns false,
    /// without any call, if the log no longer reaches back that far.
    template <class Visit>
    [[nodiscard]] bool visit_since(std::uint64_t seen, Visit&& visit) const {
        if (seen < forgotten_) {
            return false;
        }
        const auto first = std::find_if(recent_.rbegin(), recent_.rend(), [&](const change& each) {
                               return each.count <= seen;
                           }).base();
        if (recent_.end() - first == 1) {
            visit(Key(first->key));
        } else if (first != recent_.end()) {
            for (const Key& each : sorted_keys({first, recent_.end()})) {
                visit(each);
            }
        }
        return true;
    }

private:
    struct change {
        Key key;
        /// The value of count() after the last change of this key.
        std::uint64_t count;
    };

    [[nodiscard]] static crdt::detail::short_vector<Key, 8> sorted_keys(std::span<const change> changes) {
        crdt::detail::short_vector<Key, 8> keys;
        for (const change& each : changes) {
            keys.push_back(each.key);
        }
        std::ranges::sort(keys);
        return keys;
    }

    /// The keys that changed last, in the order of their last changes.
    std::vector<change> recent_;
    /// Starts at 1, so that `visit_since(0, visit)` always returns false: a new reader must read the whole table.
    std::uint64_t count_ = 1;
    /// Changes up to this count may be missing from `recent_`.
    std::uint64_t forgotten_ = 1;
};

} // namespace phoenix::replication
