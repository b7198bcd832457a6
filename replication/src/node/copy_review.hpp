// Tells the other members whether this node may lack writes that it has confirmed (codec::member::may_lack_writes).
//
// A node that starts empty or damaged is in doubt until it has heard enough members to have all such writes again.
// Meanwhile, no peer takes its copy as evidence. Use the class only on the loop's thread.
#pragma once

#include "base/tick_agenda.hpp"
#include "shard/shard.hpp"

#include <cstdint>
#include <set>

namespace phoenix::replication::detail {

class copy_review {
public:
    /// The references must outlive this object. `has_past` is true if the disk had members or changes.
    copy_review(shard& ordinary, member_exchange& members, tick_agenda& work, const bool& has_past) noexcept
        : shard_(ordinary), members_(members), list_(members.list()), work_(work), has_past_(has_past) {}

    /// True while each tick must call review().
    [[nodiscard]] bool is_due() const noexcept { return is_due_ && !codec::is_guest(self().node); }

    /// Must be called after the member list has changed.
    void members_changed() { is_due_ = is_due_ || list_.rows().at(self().node).may_lack_writes(); }

    /// Must be called when the node begins to load again.
    void restart() noexcept {
        opened_us_ = 0;
        loaded_from_.clear();
        is_due_ = true;
    }

    /// Updates this node's row.
    void review();

private:
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return shard_.self(); }

    shard& shard_;
    member_exchange& members_;
    const member_list& list_;
    tick_agenda& work_;
    const bool& has_past_;
    /// The cluster time at which this process first opened, or 0; and the nodes to which it was linked then.
    std::uint64_t opened_us_ = 0;
    std::set<node_id> loaded_from_;
    bool is_due_ = true;
};

} // namespace phoenix::replication::detail
