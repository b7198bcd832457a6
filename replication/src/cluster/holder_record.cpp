#include "cluster/holder_record.hpp"

#include <phoenix/config.hpp>

#include "cluster/list_rules.hpp"

#include <algorithm>

namespace phoenix::replication {

namespace {

[[nodiscard]] bool may_hold(const codec::list_row& row, std::uint64_t keyspace, std::uint32_t shard) {
    // A node that has not reported yet may hold any shard. Otherwise, a new replica could start empty while that node
    // has the only copy.
    const auto found = row.holdings.find(keyspace);
    return row.is_member() && (row.claim == 0 || (found != row.holdings.end() &&
                                                  std::ranges::binary_search(found->second, shard)));
}

} // namespace

void holder_record::add(std::uint64_t keyspace, std::uint32_t shard) {
    own_.emplace(keyspace, static_cast<std::uint16_t>(shard));
}

void holder_record::remove(std::uint64_t keyspace, std::uint32_t shard) {
    const auto found = own_.find({keyspace, static_cast<std::uint16_t>(shard)});
    PHOENIX_ASSERT(found != own_.end(), "only a recorded copy is deleted", keyspace, shard);
    own_.erase(found);
    static_cast<void>(renew());
}

std::uint64_t holder_record::renew() {
    // The random start sets these claims apart from those of the node's earlier processes, whatever its clock says.
    claim_ = (claim_ == first_claim ? first_claim + loop_.random() / 2 : claim_) + 1;
    work_.set();
    return claim_;
}

bool holder_record::is_committed(std::uint64_t claim) const noexcept {
    const codec::list_row* const row = find_row(list_, members_.self());
    // The upper bound rules out the row of an earlier process, whose random claim may be higher than this one.
    return !is_kept_ || (row != nullptr && claim <= row->claim && row->claim <= claim_);
}

codec::shard_sets holder_record::own() const {
    codec::shard_sets sets;
    for (auto each = own_.begin(); is_kept_ && each != own_.end(); each = own_.upper_bound(*each)) {
        sets[each->first].push_back(each->second);
    }
    return sets;
}

bool holder_record::is_up_to_date() const {
    const codec::list_row* const row = find_row(list_, members_.self());
    return !is_kept_ || (row != nullptr && (claim_ == first_claim ? row->claim != 0 : row->claim == claim_) &&
                         row->holdings == own());
}

std::vector<node_id> holder_record::of(std::uint64_t keyspace, std::uint32_t shard) const {
    if (!is_kept_) {
        return members_.member_ids();
    }
    std::vector<node_id> found;
    for (const codec::list_row& each : list_.rows) {
        if (may_hold(each, keyspace, shard)) {
            found.push_back(node_id(each.node));
        }
    }
    return found;
}

} // namespace phoenix::replication
