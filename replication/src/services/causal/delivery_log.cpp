#include "services/causal/delivery_log.hpp"

#include "services/causal/shared_state.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::causal::detail {

std::size_t delivery_log::append(operation delivered) {
    const operation& added = operations_.emplace_back(std::move(delivered));
    bytes_ += memory_bytes(added);
    positions_.emplace(added.id(), front_position_ + operations_.size() - 1);
    std::size_t evicted = 0;
    for (; bytes_ > bytes_max_; ++evicted) {
        pop_front();
    }
    return evicted;
}

void delivery_log::trim(const crdt::version_vector& stable) noexcept {
    while (!operations_.empty() && contains(stable, operations_.front().id())) {
        pop_front();
    }
}

void delivery_log::pop_front() noexcept {
    bytes_ -= memory_bytes(operations_.front());
    positions_.erase(operations_.front().id());
    operations_.pop_front();
    ++front_position_;
}

const operation* delivery_log::find(const crdt::dot& id) const noexcept {
    const auto found = positions_.find(id);
    return found != positions_.end() ? &operations_[found->second - front_position_] : nullptr;
}

std::vector<const operation*> delivery_log::next_for(crdt::version_vector theirs,
                                                     const crdt::version_vector& ours,
                                                     std::size_t bytes_max) const {
    std::size_t first = operations_.size();
    for (const auto& [origin, number] : ours) {
        if (theirs.at(origin) < number) {
            const auto found = positions_.find({origin, theirs.at(origin) + 1});
            if (found == positions_.end()) {
                return {};
            }
            first = std::min<std::size_t>(first, found->second - front_position_);
        }
    }
    std::vector<const operation*> chosen;
    std::size_t bytes = 0;
    for (std::size_t index = first; index < operations_.size(); ++index) {
        const operation& each = operations_[index];
        if (contains(theirs, each.id())) {
            continue;
        }
        bytes += wire_bytes(each);
        if (bytes > bytes_max || !each.past.leq(theirs)) {
            break;
        }
        chosen.push_back(&each);
        theirs.tick(each.origin);
    }
    return chosen;
}

} // namespace phoenix::replication::causal::detail
