// Loads objects into the CPU cache shortly before they are used, so that the cache misses overlap with other work.
//
//   object_prefetcher ahead(objects.table());
//   for (const request& each : requests)          // at most object_prefetcher::capacity
//       ahead.announce(type, each.key);
//   for (const request& each : requests) {
//       ahead.advance();
//       execute(each);
//   }
//
// Reaching an object takes two cache misses: one in the index, and one for the object itself. announce() starts the
// first. advance() starts the second, a few objects ahead. Starting all loads at once would be slower, since a CPU has
// room for only about twenty outstanding loads. Prefetching never changes any result, even if objects are created or
// erased meanwhile. Not thread-safe.
#pragma once

#include <phoenix/replication/shard/store/object_table.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace phoenix::replication {

class object_prefetcher {
public:
    /// The number of objects that should be announced in advance. Further ones replace the oldest.
    static constexpr std::size_t capacity = 16;

    /// `table` must outlive the prefetcher.
    explicit object_prefetcher(const object_table& table) noexcept : table_(table) {}

    /// Announces the next object that will be used. The object need not exist.
    void announce(const object_type& type, std::string_view key) noexcept {
        const std::uint64_t hash = object_table::hash_of(type, key);
        table_.prefetch_index(hash);
        announced_[end_++ % capacity] = {hash, type.object_bytes()};
    }

    /// Must be called before each use of an announced object.
    void advance() noexcept {
        used_ += used_ < end_ ? 1 : 0;
        for (; fetched_ < end_ && fetched_ < used_ + lead; ++fetched_) {
            const announced& next = announced_[fetched_ % capacity];
            table_.prefetch_object(next.hash, next.bytes);
        }
    }

    /// Drops the announced objects that were not used.
    void clear() noexcept { used_ = fetched_ = end_; }

private:
    /// The number of objects that are being loaded while one is used.
    static constexpr std::size_t lead = 3;

    struct announced {
        std::uint64_t hash = 0;
        std::size_t bytes = 0;
    };

    const object_table& table_;
    std::array<announced, capacity> announced_{};
    /// The numbers of objects used, fetched and announced so far. Invariant: `used_ <= fetched_ <= end_`.
    std::size_t used_ = 0;
    std::size_t fetched_ = 0;
    std::size_t end_ = 0;
};

} // namespace phoenix::replication
