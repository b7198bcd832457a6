#include <phoenix/replication/shard/store/deadline_index.hpp>

#include <new>

namespace phoenix::replication {

void deadline_index::set(std::size_t index, std::uint64_t at) {
    const auto found = times_.find(index);
    if (found != times_.end() && found->second <= at) {
        return;
    }
    order_.emplace(at, index);
    if (found == times_.end()) {
        times_.emplace(index, at);
    } else {
        order_.erase({found->second, index});
        found->second = at;
    }
}

void deadline_index::erase(std::size_t index) noexcept {
    if (const auto found = times_.find(index); found != times_.end()) {
        order_.erase({found->second, index});
        times_.erase(found);
        shrink();
    }
}

std::optional<std::size_t> deadline_index::pop(std::uint64_t now) {
    if (order_.empty() || order_.begin()->first > now) {
        return std::nullopt;
    }
    const std::size_t index = order_.begin()->second;
    order_.erase(order_.begin());
    times_.erase(index);
    shrink();
    return index;
}

void deadline_index::shrink() noexcept {
    constexpr std::size_t buckets_kept = 1024;
    if (times_.bucket_count() > buckets_kept && times_.size() < times_.bucket_count() / 16) {
        try {
            times_.rehash(0);
        } catch (const std::bad_alloc&) {
            // Shrinking is optional.
        }
    }
}

} // namespace phoenix::replication
