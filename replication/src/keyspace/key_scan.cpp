#include "keyspace/key_scan.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <iterator>

namespace phoenix::replication::detail {

key_scan::key_scan(std::string prefix, const query& wanted)
    : prefix_(std::move(prefix)), first_(wanted.first), limit_(std::min(wanted.second, page_keys_max)) {}

bool key_scan::advance(const object_store& objects, std::size_t& budget) {
    const std::uint64_t now = objects.wall_time();
    for (; (index_ = objects.table().find_present(index_)) != no_index && budget > 0; ++index_, --budget) {
        const stored_object& object = objects.at(index_);
        if (!object.key().starts_with(prefix_)) {
            continue;
        }
        const std::uint64_t position = crdt::hash_bytes(key_bytes_of(object.key())) % positions;
        if (first_ <= position && position < end_ && !object.is_expired(now) &&
            keys_.emplace(position, object.key()).second) {
            key_bytes_ += object.key().size();
            trim();
        }
    }
    return index_ == no_index;
}

void key_scan::trim() {
    while (keys_.rbegin()->first != keys_.begin()->first &&
           (keys_.size() > limit_ || key_bytes_ > page_bytes_max || keys_.rbegin()->first == end_)) {
        end_ = keys_.rbegin()->first;
        key_bytes_ -= keys_.rbegin()->second.size();
        keys_.erase(std::prev(keys_.end()));
    }
}

key_scan::page key_scan::found() const {
    std::vector<std::string> keys;
    keys.reserve(keys_.size());
    for (const auto& [position, key] : keys_) {
        keys.push_back(key);
    }
    return {std::move(keys), end_};
}

} // namespace phoenix::replication::detail
