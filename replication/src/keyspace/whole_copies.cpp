#include "keyspace/whole_copies.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::detail {

std::string advice_on_loss(node_id node) {
    return fmt::format(
        "its last copy was on node {}, and is lost: bring that node's data back, or accept the "
        "loss: stop the node, remove it with departure::with_loss, and start it again empty",
        node);
}

[[gnu::cold]] void whole_copies::load() {
    if (node_.log == nullptr) {
        return;
    }
    for (const auto& [key, mark] : node_.log->whole_marks()) {
        if (const auto& [shard, node] = key; shard.keyspace == keyspace_ && shard.shards == shards_) {
            merge({shard.number, mark.step, node, mark.first_incarnation});
        }
    }
}

bool whole_copies::merge(const codec::whole_copy& entry) {
    const node_id node(entry.node);
    const whole_mark mark{entry.first_incarnation, entry.step};
    row& known = rows_[{entry.shard, node}];
    if (mark <= known.mark) {
        return false;
    }
    known = {mark, ++changes_};
    if (node_.log != nullptr) {
        node_.log->save_whole_mark({keyspace_, shards_, entry.shard}, node, mark);
    }
    return true;
}

bool whole_copies::set_own(std::uint32_t shard, bool is_keeper) {
    const node_id self = node_.members->self();
    const auto found = rows_.find({shard, self});
    const whole_mark known = found != rows_.end() ? found->second.mark : whole_mark();
    if (!is_keeper) {
        return known.step % 2 != 0 && merge({shard, known.step + 1, self, known.first_incarnation});
    }
    const std::uint64_t first = node_.members->rows().at(self).first_incarnation;
    return merge({shard, known.step | 1U, self, std::max(first, known.first_incarnation)});
}

bool whole_copies::is_keeper(std::uint32_t shard, node_id node) const noexcept {
    const auto found = rows_.find({shard, node});
    if (found == rows_.end() || found->second.mark.step % 2 == 0) {
        return false;
    }
    // A ban outlasts the node's return. A node that has left is removed without one.
    const auto member = node_.members->rows().find(node);
    return member == node_.members->rows().end() ||
           !(member->second.bans(found->second.mark.first_incarnation) || member->second.is_removed());
}

node_id whole_copies::find_keeper(std::uint32_t shard, node_id ignored) const noexcept {
    for (auto each = rows_.lower_bound({shard, node_id()}); each != rows_.end() && each->first.first == shard;
         ++each) {
        if (const node_id node = each->first.second; node != ignored && is_keeper(shard, node)) {
            return node;
        }
    }
    return 0;
}

bool whole_copies::is_stored() const noexcept {
    return node_.log == nullptr || node_.log->has_saved_whole_marks();
}

std::vector<codec::whole_copy> whole_copies::take_changes(std::uint64_t& seen) const {
    std::vector<codec::whole_copy> changed;
    for (auto each = rows_.begin(); seen != changes_ && each != rows_.end(); ++each) {
        if (const auto& [key, known] = *each; known.change > seen) {
            changed.push_back({key.first, known.mark.step, key.second, known.mark.first_incarnation});
        }
    }
    seen = changes_;
    return changed;
}

} // namespace phoenix::replication::detail
