#include <phoenix/config.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/agents/field.hpp>

#include "base/options_check.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication::agents {

void computed_cache_options::validate() const {
    constexpr options_check expect("computed_cache_options");
    expect(entries_max > 0, "entries_max", "at least 1");
    expect(bytes_max > 0, "bytes_max", "at least 1");
    expect(ttl > net::nanoseconds(0), "ttl", "more than zero");
}

const void* detail::computed_entry::find() noexcept {
    if (cache_ != nullptr && result_ != nullptr) {
        if (expiry_ <= cache_->loop_.now()) {
            clear();
        } else {
            cache_->by_use_.splice(cache_->by_use_.end(), cache_->by_use_, by_use_);
        }
    }
    return result_.get();
}

void detail::computed_entry::store(std::shared_ptr<const void> result, std::size_t bytes) {
    clear();
    if (cache_ == nullptr || cache_->admit(*this, bytes)) {
        result_ = std::move(result);
    }
}

void detail::computed_entry::clear() noexcept {
    if (cache_ != nullptr && result_ != nullptr) {
        cache_->by_use_.erase(by_use_);
        cache_->by_age_.erase(by_age_);
        cache_->bytes_ -= bytes_;
    }
    result_.reset();
}

computed_cache::computed_cache(net::loop& loop, const computed_cache_options& options)
    : timer(&free_expired), loop_(loop), options_(options) {
    options_.validate();
}

computed_cache::~computed_cache() {
    PHOENIX_ASSERT(by_use_.empty(), "a computed_cache outlives its computed values", by_use_.size());
    loop_.disarm(*this);
}

bool computed_cache::admit(detail::computed_entry& entry, std::size_t size) {
    if (size > options_.bytes_max) {
        return false;
    }
    while (by_use_.size() >= options_.entries_max || size > options_.bytes_max - bytes_) {
        by_use_.front()->clear();
    }
    entry.bytes_ = size;
    entry.expiry_ = net::later(loop_.now(), options_.ttl);
    // All allocations come first, so that a failure leaves the cache consistent.
    std::list<detail::computed_entry*> use{&entry};
    std::list<detail::computed_entry*> age{&entry};
    if (!is_armed() && entry.expiry_ != net::no_deadline) {
        loop_.arm(*this, entry.expiry_);
    }
    entry.by_use_ = use.begin();
    entry.by_age_ = age.begin();
    by_use_.splice(by_use_.end(), use);
    by_age_.splice(by_age_.end(), age);
    bytes_ += size;
    return true;
}

void computed_cache::free_expired(net::timer& fired) noexcept {
    constexpr std::size_t steps_per_entry = 2;
    auto& cache = static_cast<computed_cache&>(fired);
    const net::monotonic_time now = cache.loop_.now();
    net::background_slice slice(cache.loop_.background());
    for (bool has_time = true; !cache.by_age_.empty(); has_time = !slice.spend(steps_per_entry)) {
        detail::computed_entry& oldest = *cache.by_age_.front();
        if (oldest.expiry_ > now || !has_time) {
            const net::nanoseconds rest = has_time ? std::chrono::milliseconds(1) : net::nanoseconds(1);
            // This does not allocate, since the timer has just left the queue.
            cache.loop_.arm(cache, std::max(oldest.expiry_, net::later(now, rest)));
            return;
        }
        oldest.clear();
    }
}

} // namespace phoenix::replication::agents
