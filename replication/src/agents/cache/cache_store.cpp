#include "agents/cache/cache_store.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <chrono>

namespace phoenix::replication::agents::detail {

namespace {

/// The number of entries, and of leases, that one collect() frees at most.
constexpr std::size_t collected_max = 1024;

/// Expired items may stay in memory for this long, so that one tick frees many of them.
constexpr net::nanoseconds collection_delay = std::chrono::milliseconds(50);

} // namespace

std::size_t cache_store::key_hash::operator()(std::string_view key) const noexcept {
    return function(key_bytes_of(key)).low;
}

// --- Entries and copies.

const cache_store::stored* cache_store::find(std::string_view key, net::monotonic_time now) noexcept {
    const auto found = index_.find(key);
    if (found == index_.end() || found->second->generation != flushes_ ||
        now >= found->second->content.expiry) {
        return nullptr;
    }
    slots_.splice(slots_.begin(), slots_, found->second);
    return &found->second->content;
}

void cache_store::insert(std::string_view key, stored added) {
    erase(key);
    added.entry.value.shrink_to_fit();
    const std::size_t bytes = bytes_of(key.size(), added.entry.value.size());
    make_room(bytes);
    // The slot is built aside, so that a failed allocation leaves the store consistent.
    slot_list fresh;
    expiry_index timer;
    fresh.push_back({std::string(key), std::move(added), flushes_, expiries_.end()});
    slot& made = fresh.front();
    if (made.content.expiry != net::no_deadline) {
        timer.emplace(made.content.expiry, &made);
    }
    std::set<std::string_view> own_key;
    if (made.content.is_own) {
        own_key.insert(made.key);
    }
    index_.emplace(made.key, fresh.begin());
    own_keys_.merge(own_key);
    if (!timer.empty()) {
        made.timer = expiries_.insert(timer.extract(timer.begin()));
    }
    slots_.splice(slots_.begin(), fresh);
    ++(made.content.is_own ? own_entries_ : copies_);
    slot_bytes_ += bytes;
    check();
}

void cache_store::erase(std::string_view key) noexcept {
    const auto found = index_.find(key);
    if (found == index_.end()) {
        return;
    }
    const slot_list::iterator gone = found->second;
    if (gone->generation == flushes_) {
        --(gone->content.is_own ? own_entries_ : copies_);
    }
    if (gone->timer != expiries_.end()) {
        expiries_.erase(gone->timer);
    }
    slot_bytes_ -= bytes_of(gone->key.size(), gone->content.entry.value.size());
    if (gone->content.is_own) {
        own_keys_.erase(gone->key);
    }
    index_.erase(found);
    slots_.erase(gone);
}

std::vector<std::string> cache_store::own_keys(std::string_view prefix, std::string_view after,
                                               std::size_t bytes_max, net::monotonic_time now) const {
    std::vector<std::string> keys;
    std::size_t bytes = 0;
    for (auto key = own_keys_.lower_bound(std::max(prefix, after));
         key != own_keys_.end() && key->starts_with(prefix) && bytes < bytes_max; ++key) {
        const slot& found = *index_.at(*key);
        if (*key != after && found.generation == flushes_ && now < found.content.expiry) {
            keys.emplace_back(*key);
            bytes += key->size();
        }
    }
    return keys;
}

void cache_store::flush() noexcept {
    if (own_entries_ + copies_ > 0) {
        ++flushes_;
        own_entries_ = copies_ = 0;
    }
}

bool cache_store::has_flushed_slots() const noexcept {
    return !slots_.empty() && slots_.back().generation != flushes_;
}

void cache_store::make_room(std::size_t bytes) noexcept {
    while (slots_.size() + leases_.size() >= options_.entries_max ||
           slot_bytes_ + lease_bytes_ + bytes > options_.bytes_max) {
        PHOENIX_ASSERT(!slots_.empty(), "the lease records leave room for any entry", leases_.size(), bytes);
        evictions_ += has_flushed_slots() ? 0 : 1;
        erase(slots_.back().key);
    }
}

// --- Leases.

bool cache_store::add_lease(std::string_view key, link_id holder, net::monotonic_time end) {
    for (auto each = leases_by_key_.lower_bound({key, 0}); each != leases_by_key_.end() && each->first == key;
         ++each) {
        lease& known = leases_.find(each->second)->second;
        if (known.holder == holder && !known.is_revoked) {
            auto timer = leases_by_end_.extract({known.end, each->second});
            timer.value().first = known.end = std::max(known.end, end);
            leases_by_end_.insert(std::move(timer));
            return true;
        }
    }
    const std::size_t bytes = bytes_of(key.size(), 0);
    if (leases_.size() >= options_.entries_max / 2 || lease_bytes_ + bytes > options_.bytes_max / 2) {
        return false;
    }
    make_room(bytes);
    const std::uint64_t number = ++last_lease_;
    const lease& added = leases_.emplace(number, lease{std::string(key), holder, end}).first->second;
    lease_bytes_ += bytes;
    try {
        leases_by_key_.emplace(added.key, number);
        leases_by_end_.emplace(end, number);
    } catch (...) {
        remove_lease(number);
        throw;
    }
    check();
    return true;
}

std::vector<cache_store::revoked_lease> cache_store::revoke(std::string_view key) {
    std::vector<revoked_lease> revoked;
    for (auto each = leases_by_key_.lower_bound({key, 0}); each != leases_by_key_.end() && each->first == key;
         ++each) {
        lease& known = leases_.find(each->second)->second;
        if (!std::exchange(known.is_revoked, true)) {
            revoked.push_back({each->second, known.holder});
        }
    }
    return revoked;
}

void cache_store::release(std::uint64_t number) noexcept {
    if (leases_.contains(number)) {
        remove_lease(number);
    }
}

net::monotonic_time cache_store::leased_until(std::string_view key, std::uint64_t last,
                                              link_id except) const noexcept {
    net::monotonic_time until = net::monotonic_time::min();
    const auto end = leases_by_key_.upper_bound({key, last});
    for (auto each = leases_by_key_.lower_bound({key, 0}); each != end; ++each) {
        const lease& known = leases_.find(each->second)->second;
        until = known.holder != except ? std::max(until, known.end) : until;
    }
    return until;
}

void cache_store::remove_lease(std::uint64_t number) noexcept {
    const auto gone = leases_.find(number);
    lease_bytes_ -= bytes_of(gone->second.key.size(), 0);
    leases_by_key_.erase({gone->second.key, number});
    leases_by_end_.erase({gone->second.end, number});
    leases_.erase(gone);
}

// --- Upkeep.

void cache_store::collect(net::monotonic_time now) noexcept {
    for (std::size_t left = collected_max;
         left > 0 && !leases_by_end_.empty() && leases_by_end_.begin()->first <= now; --left) {
        remove_lease(leases_by_end_.begin()->second);
    }
    for (std::size_t left = collected_max; left > 0; --left) {
        if (has_flushed_slots()) {
            erase(slots_.back().key);
        } else if (!expiries_.empty() && expiries_.begin()->first <= now) {
            erase(expiries_.begin()->second->key);
        } else {
            break;
        }
    }
    check();
}

net::monotonic_time cache_store::next_collection() const noexcept {
    if (has_flushed_slots()) {
        return {};
    }
    const net::monotonic_time entry = expiries_.empty() ? net::no_deadline : expiries_.begin()->first;
    const net::monotonic_time record =
        leases_by_end_.empty() ? net::no_deadline : leases_by_end_.begin()->first;
    return net::later(std::min(entry, record), collection_delay);
}

void cache_store::describe(cache_status& status) const noexcept {
    status.own_entries = own_entries_;
    status.copies = copies_;
    status.leases = leases_.size();
    status.bytes = slot_bytes_ + lease_bytes_;
    status.evictions = evictions_;
    status.flushes = flushes_;
}

void cache_store::check() const noexcept {
    PHOENIX_ASSERT(index_.size() == slots_.size() && own_entries_ + copies_ <= slots_.size(),
                   "each slot is indexed, and counted at most once", index_.size(), slots_.size());
    PHOENIX_ASSERT(leases_by_key_.size() == leases_.size() && leases_by_end_.size() == leases_.size(),
                   "each lease is indexed", leases_.size());
    PHOENIX_ASSERT(slots_.size() + leases_.size() <= options_.entries_max &&
                       slot_bytes_ + lease_bytes_ <= options_.bytes_max,
                   "the store is within its limits", slots_.size(), slot_bytes_, lease_bytes_);
}

} // namespace phoenix::replication::agents::detail
