// Makes one page of a listing from the ascending keys of several shards.
//
//   page_merger merger(shards, after, limit);
//   for (auto asked = merger.take_questions(); !asked.empty(); asked = merger.take_questions()) {
//       ...                                 // ask these shards at once; then add() each key, and resume() the shards
//   }
//
// Each shard is first asked for a little more than its even share. It is asked again only while all keys that it has
// given are on the page, and then for as many again. So few keys are fetched in vain, even if one shard has the whole
// page. Not thread-safe.
#pragma once

#include <phoenix/replication/object.hpp>

#include "keyspace/key_routing.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class page_merger {
public:
    struct question {
        std::uint32_t shard = 0;
        std::optional<std::string> after = {};
        std::size_t limit = 0;
        /// The number of keys that the shard has given before.
        std::size_t given = 0;
    };

    /// Precondition: `limit` is not 0.
    page_merger(shard_range shards, const std::optional<std::string>& after, std::size_t limit);

    /// Returns the next questions; none if the page is complete. Precondition: the earlier ones were answered.
    [[nodiscard]] std::vector<question> take_questions();

    void add(std::string key);

    /// Notes that a shard has further keys, after it has answered with `count` keys up to `last`.
    void resume(const question& answered, std::size_t count, std::string last);

    /// Moves up to `count` keys of the complete page into `page`. After the last, sets `next` and returns true.
    [[nodiscard]] bool move_keys(key_page& page, std::size_t count);

private:
    std::size_t limit_;
    std::deque<question> unasked_;
    /// The lowest keys so far; at most `limit_`.
    std::set<std::string> keys_;
    bool has_more_ = false;
};

} // namespace phoenix::replication::detail
