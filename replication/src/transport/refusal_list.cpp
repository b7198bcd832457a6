#include "transport/refusal_list.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <tuple>
#include <utility>

namespace phoenix::replication {

bool refusal_list::add(refusal_status refused, close_reason reason, bool is_proven) {
    const node_id node = refused.node;
    const auto found = rows_.find(node);
    const bool is_new = found == rows_.end() || found->second.reason != reason;
    if (found == rows_.end() && rows_.size() >= size_max) {
        rows_.erase(std::ranges::min_element(rows_, {}, [](const auto& each) {
            return std::tuple(each.second.is_proven, each.second.number);
        }));
    }
    rows_.insert_or_assign(node, row{std::move(refused), reason, is_proven, ++added_});
    check_invariants();
    return is_new;
}

void refusal_list::check_invariants() const {
    PHOENIX_ASSERT(rows_.size() <= size_max, "the list of refusals stays within its limit", rows_.size(),
                   size_max);
    for (const auto& [node, each] : rows_) {
        PHOENIX_ASSERT(each.status.node == node && each.number <= added_,
                       "each refusal is listed under its node", node, each.status.node, each.number, added_);
    }
}

const refusal_status* refusal_list::find_latest(close_reason reason) const noexcept {
    const row* latest = nullptr;
    for (const auto& [node, each] : rows_) {
        latest =
            each.reason == reason && (latest == nullptr || each.number > latest->number) ? &each : latest;
    }
    return latest != nullptr ? &latest->status : nullptr;
}

std::vector<refusal_status> refusal_list::all() const {
    std::vector<refusal_status> rows;
    for (const auto& [node, each] : rows_) {
        rows.push_back(each.status);
    }
    return rows;
}

} // namespace phoenix::replication
