// Finds one page of a store's keys, in steps: those under a prefix, in ascending order. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/store/prefix_walk.hpp"

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

class key_listing {
public:
    /// The arguments `after` and `limit`, as they are sent to a replica.
    using query = std::pair<std::optional<std::string>, std::uint64_t>;
    /// The keys, and whether further ones follow.
    using page = std::pair<std::vector<std::string>, bool>;

    /// The page ends with `limit` keys, or once their lengths add up to `bytes_max`. Precondition: neither is 0.
    key_listing(const object_type& type, std::string prefix, std::optional<std::string> after,
                std::size_t limit, std::size_t bytes_max = std::numeric_limits<std::size_t>::max())
        : walk_(prefix_walk::ascending(type, std::move(prefix), std::move(after))), limit_(limit),
          bytes_max_(bytes_max) {}

    /// Takes up to `budget` steps, and subtracts their number. Returns the page once it is complete.
    [[nodiscard]] std::optional<page> advance(const object_store& objects, std::size_t& budget);

private:
    prefix_walk walk_;
    std::size_t limit_;
    std::size_t bytes_max_;
    std::vector<std::string> keys_;
    std::size_t bytes_ = 0;
};

} // namespace phoenix::replication
