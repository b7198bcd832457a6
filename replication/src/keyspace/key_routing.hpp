// Finds the shard of a key, and the shards in which keys with a prefix can be.
#pragma once

#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/options.hpp>

#include "keyspace/rendezvous.hpp"

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace phoenix::replication::detail {

/// The shards from `first` up to, but not including, `end`.
struct shard_range {
    std::uint32_t first = 0;
    std::uint32_t end = 0;
};

/// The default of keyspace_options::tag_of.
[[nodiscard]] inline std::string_view tag_in_braces(std::string_view key) {
    const std::size_t open = key.find('{');
    const std::size_t close = key.find('}', open);
    return close != std::string_view::npos ? key.substr(open + 1, close - open - 1) : std::string_view();
}

[[nodiscard]] inline shard_range shards_of(const keyspace_options& space, std::string_view key,
                                           bool is_prefix) {
    const std::string_view tag = space.tag_of != nullptr ? space.tag_of(key) : tag_in_braces(key);
    if (is_prefix && tag.empty()) {
        return {0, space.shards};
    }
    const std::uint32_t shard = shard_of(tag.empty() ? key : tag, space.shards);
    return {shard, shard + 1};
}

} // namespace phoenix::replication::detail
