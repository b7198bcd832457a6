// A bound on the memory of computed values (computed.hpp): by their number, their age or their size.
//
//   computed_cache cache(loop, computed_cache_options::lru(1000));
//   auto report = state.audit.computed(render, cache);
//   const std::string text = co_await report.read();
//
// Any number of computed values, of any fields, agents and types, can share a cache. The limits decide only how long a
// valid result is kept. An evicted result is computed again by the next read, and a stale one is never returned.
//
// Use a cache only on its loop's thread. Destroy it after its computed values, and before the loop.
#pragma once

#include <phoenix/net/detail/timer_queue.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <limits>
#include <list>
#include <memory>

namespace phoenix::net {
class loop;
}

namespace phoenix::replication::agents {

/// The limits can be combined. By default, there are none.
struct computed_cache_options {
    /// The number of results. Beyond it, the least recently read result is evicted.
    std::size_t entries_max = std::numeric_limits<std::size_t>::max();
    /// The total size of the results, with the same order of eviction. A result that exceeds it alone is not kept.
    std::size_t bytes_max = std::numeric_limits<std::size_t>::max();
    /// The time after its computation at which a result is freed. Reads do not extend it.
    net::nanoseconds ttl = net::nanoseconds::max();

    [[nodiscard]] static constexpr computed_cache_options lru(std::size_t entries = 1000) noexcept {
        return {.entries_max = entries};
    }

    [[nodiscard]] static constexpr computed_cache_options time_based(net::nanoseconds lifetime) noexcept {
        return {.ttl = lifetime};
    }

    [[nodiscard]] static constexpr computed_cache_options size_based(std::size_t bytes) noexcept {
        return {.bytes_max = bytes};
    }

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

class computed_cache;

namespace detail {

/// The storage for the result of one computed value. Its cache, if it has one, may empty it.
class computed_entry {
public:
    explicit computed_entry(computed_cache* cache) noexcept : cache_(cache) {}

    computed_entry(const computed_entry&) = delete;
    computed_entry& operator=(const computed_entry&) = delete;

    ~computed_entry() { clear(); }

    /// Returns the result, and marks it as recently read. Returns null if there is none.
    [[nodiscard]] const void* find() noexcept;
    void store(std::shared_ptr<const void> result, std::size_t bytes);
    void clear() noexcept;

private:
    friend computed_cache;

    computed_cache* cache_;
    std::shared_ptr<const void> result_;
    /// The remaining members are valid while there are both a cache and a result.
    std::size_t bytes_ = 0;
    net::monotonic_time expiry_{};
    std::list<computed_entry*>::iterator by_use_;
    std::list<computed_entry*>::iterator by_age_;
};

} // namespace detail

class computed_cache : private net::timer {
public:
    /// Throws errc::invalid_options.
    explicit computed_cache(net::loop& loop,
                            const computed_cache_options& options = computed_cache_options::lru());

    computed_cache(const computed_cache&) = delete;
    computed_cache& operator=(const computed_cache&) = delete;
    ~computed_cache();

    /// Returns the number of results in memory.
    [[nodiscard]] std::size_t size() const noexcept { return by_use_.size(); }

    /// Returns the total size of these results.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

private:
    friend detail::computed_entry;

    /// Adds an entry, and evicts others to make room. Returns false if it is too large.
    [[nodiscard]] bool admit(detail::computed_entry& entry, std::size_t size);
    static void free_expired(net::timer& fired) noexcept;

    net::loop& loop_;
    const computed_cache_options options_;
    /// Both lists hold all entries with a result. The next one to be evicted, or to expire, is first.
    std::list<detail::computed_entry*> by_use_;
    std::list<detail::computed_entry*> by_age_;
    std::size_t bytes_ = 0;
};

} // namespace phoenix::replication::agents
