// Finds one page of a shard's keys of all types, in steps, for raw_keyspace::scan_raw().
//
// Pages follow the order of the keys' positions. A position is a hash of the key, so any replica can continue a listing.
// Keys with the same position are always on the same page. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/store/object_store.hpp>

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

/// The limits for a shard's page of a scan or a listing.
inline constexpr std::uint64_t page_keys_max = 16'384;
inline constexpr std::size_t page_bytes_max = 384UL * 1024;

class key_scan {
public:
    /// The number of positions. A cursor has the shard in the remaining 12 bits.
    static constexpr std::uint64_t positions = std::uint64_t{1} << 52;

    /// The first position, and the maximum number of keys.
    using query = std::pair<std::uint64_t, std::uint64_t>;
    /// The keys, and the first position of the next page; `positions` if there is none.
    using page = std::pair<std::vector<std::string>, std::uint64_t>;

    key_scan(std::string prefix, const query& wanted);

    /// Examines up to `budget` objects, and subtracts their number. Returns true once all are examined.
    [[nodiscard]] bool advance(const object_store& objects, std::size_t& budget);

    [[nodiscard]] page found() const;

private:
    /// Leaves the last keys to the next page, until the page fits its limits.
    void trim();

    std::string prefix_;
    std::uint64_t first_;
    std::uint64_t limit_;
    std::uint64_t end_ = positions;
    std::size_t index_ = 0;
    /// All matching keys so far whose positions are from `first_` to below `end_`, and the sum of their lengths.
    std::set<std::pair<std::uint64_t, std::string>> keys_;
    std::size_t key_bytes_ = 0;
};

} // namespace phoenix::replication::detail
