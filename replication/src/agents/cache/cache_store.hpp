// The memory of one node's cache: its own entries, its copies, and the records of the leases that it has granted.
//
// All three share the limits of cache_options. Entries and copies are evicted, least recently used first. A lease
// record is never evicted, since its holder still serves a copy. It does not depend on its entry.
#pragma once

#include <phoenix/crdt/detail/keyed_hash.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>

#include "agents/cache/cache_entry.hpp"

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

class cache_store {
public:
    struct stored {
        cache_entry entry;
        /// The end of the TTL. For a copy, the end of its lease if that is earlier.
        net::monotonic_time expiry = net::no_deadline;
        bool is_own = false;
    };

    struct revoked_lease {
        std::uint64_t number;
        link_id holder;
    };

    /// `seed` keeps clients from choosing keys that collide.
    cache_store(const cache_options& options, std::uint64_t seed)
        : options_(options), index_(0, key_hash{crdt::keyed_hash(seed)}) {}

    [[nodiscard]] static constexpr std::size_t bytes_of(std::size_t key, std::size_t value) noexcept {
        return 256 + key + value;
    }

    // --- Entries and copies.

    /// Marks the entry as recently used. Returns null if it is absent or has expired.
    [[nodiscard]] const stored* find(std::string_view key, net::monotonic_time now) noexcept;
    /// Replaces any entry with this key. The value must not exceed cache_options::value_bytes_max.
    void insert(std::string_view key, stored added);
    void erase(std::string_view key) noexcept;
    /// Hides all entries and copies in constant time. collect() frees them.
    void flush() noexcept;

    /// Returns the lowest keys of own entries that begin with `prefix` and follow `after`, until they reach this size.
    [[nodiscard]] std::vector<std::string> own_keys(std::string_view prefix, std::string_view after,
                                                    std::size_t bytes_max, net::monotonic_time now) const;

    [[nodiscard]] bool has_own_entries() const noexcept { return own_entries_ > 0; }

    // --- Leases. Their numbers ascend.

    /// Records a lease. It replaces the holder's previous one, unless that is revoked. Returns false if there is no
    /// room.
    [[nodiscard]] bool add_lease(std::string_view key, link_id holder, net::monotonic_time end);
    /// Marks the key's leases as revoked, and returns those that were not revoked before.
    [[nodiscard]] std::vector<revoked_lease> revoke(std::string_view key);
    /// Removes a revoked lease, unless it has ended already.
    void release(std::uint64_t number) noexcept;
    /// Returns the last end of the key's leases with numbers up to `last`, apart from those of one holder.
    [[nodiscard]] net::monotonic_time leased_until(std::string_view key, std::uint64_t last,
                                                   link_id except) const noexcept;

    [[nodiscard]] std::uint64_t last_lease() const noexcept { return last_lease_; }

    // --- Upkeep.

    /// Frees a bounded number of ended leases, and of expired or flushed entries.
    void collect(net::monotonic_time now) noexcept;
    [[nodiscard]] net::monotonic_time next_collection() const noexcept;
    /// Sets the fields that describe the store.
    void describe(cache_status& status) const noexcept;

private:
    struct slot;
    using slot_list = std::list<slot>;
    using expiry_index = std::multimap<net::monotonic_time, slot*>;

    struct slot {
        std::string key;
        stored content;
        /// The value of `flushes_` at the insertion. The slot is hidden if that has changed.
        std::uint64_t generation;
        /// The end of `expiries_` if the entry does not expire.
        expiry_index::iterator timer;
    };

    struct lease {
        std::string key;
        link_id holder;
        net::monotonic_time end;
        bool is_revoked = false;
    };

    struct key_hash {
        [[nodiscard]] std::size_t operator()(std::string_view key) const noexcept;

        crdt::keyed_hash function;
    };

    [[nodiscard]] bool has_flushed_slots() const noexcept;
    /// Evicts entries until one more item of this size fits.
    void make_room(std::size_t bytes) noexcept;
    void remove_lease(std::uint64_t number) noexcept;
    void check() const noexcept;

    const cache_options options_;
    /// The most recently used slot is first. So the flushed slots are last.
    slot_list slots_;
    /// The keys refer to `slots_`.
    std::unordered_map<std::string_view, slot_list::iterator, key_hash> index_;
    std::set<std::string_view> own_keys_;
    expiry_index expiries_;

    std::map<std::uint64_t, lease> leases_;
    /// The keys refer to `leases_`.
    std::set<std::pair<std::string_view, std::uint64_t>> leases_by_key_;
    std::set<std::pair<net::monotonic_time, std::uint64_t>> leases_by_end_;
    std::uint64_t last_lease_ = 0;

    /// These two do not count flushed slots.
    std::size_t own_entries_ = 0;
    std::size_t copies_ = 0;
    std::size_t slot_bytes_ = 0;
    std::size_t lease_bytes_ = 0;
    std::uint64_t evictions_ = 0;
    std::uint64_t flushes_ = 0;
};

} // namespace phoenix::replication::agents::detail
