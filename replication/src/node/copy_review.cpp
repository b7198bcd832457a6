#include "node/copy_review.hpp"

#include <vector>

namespace phoenix::replication::detail {

void copy_review::review() {
    const codec::member& own = list_.rows().at(self().node);
    if (shard_.is_loading()) {
        // Otherwise, an emptied peer would take this node's remains for all that it has confirmed.
        if (shard_.has_disk() && shard_.disk()->is_damaged() && !own.may_lack_writes()) {
            members_.merge({.node = self().node, .standing = {.step = own.standing.step + 1}});
            work_.set();
        }
        return;
    }
    const bool is_first = opened_us_ == 0;
    opened_us_ = is_first ? shard_.objects().wall_time() : opened_us_;
    std::vector<node_id> heard;
    for (const auto& [node, row] : list_.rows()) {
        // Loading has fetched everything from the linked peers. The others count once they have reported a later time.
        const known_peer* const peer = shard_.others().find_latest(node);
        if (is_first && shard_.others().is_linked(node)) {
            loaded_from_.insert(node);
        }
        if (node == self().node || (loaded_from_.contains(node) && !row.may_lack_writes()) ||
            (peer != nullptr && peer->joined_us > opened_us_)) {
            heard.push_back(node);
        }
    }
    const bool is_in_doubt = (is_first && !has_past_) || own.may_lack_writes();
    is_due_ = is_in_doubt && !list_.find_sole_holders(heard, self().node).empty();
    if (is_due_ != own.may_lack_writes()) {
        members_.merge({.node = self().node, .standing = {.step = own.standing.step + 1}});
        work_.set();
    }
}

} // namespace phoenix::replication::detail
