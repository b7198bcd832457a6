#include "shard/store/key_listing.hpp"

namespace phoenix::replication {

std::optional<key_listing::page> key_listing::advance(const object_store& objects, std::size_t& budget) {
    const std::uint64_t now = objects.wall_time();
    while (const stored_object* const object = walk_.next(objects.table(), budget)) {
        if (object->is_removed() || object->is_expired(now)) {
            continue;
        }
        if (keys_.size() == limit_ || bytes_ >= bytes_max_) {
            return page(std::move(keys_), true);
        }
        bytes_ += keys_.emplace_back(object->key()).size();
    }
    return walk_.is_done() ? std::optional(page(std::move(keys_), false)) : std::nullopt;
}

} // namespace phoenix::replication
