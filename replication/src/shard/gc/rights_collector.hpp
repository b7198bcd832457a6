// Takes over the rights that ended incarnations hold in bounded counters (crdt::keeps_rights).
//
// Each node takes over from its own former incarnations. The first member also takes over from nodes that have left for
// good, which in a placed shard includes its former replicas. Rights can reach an incarnation after its end, so the
// collector searches all objects that change. For those that it finds, it waits for a barrier that shows the holders to
// be closed (barriers::find_dissenter). That barrier also keeps two nodes from taking the same rights: each waits for
// the other's answer, and both must name the same members.
//
// An excluded node, or one that was removed for now, may have the only copy of a sale. So the takeover waits for it, as
// folding does. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/status.hpp>

#include "shard/gc/gc_context.hpp"

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::replication {

class rights_collector {
public:
    explicit rights_collector(gc_context& context);

    /// Does a small part of the work. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Must be called when a link has ended.
    void link_down() noexcept;

    /// Starts a search of all objects. Must be called when the node has a new incarnation.
    void reset() noexcept;

    void describe(gc_status& status) const;

private:
    enum class step : std::uint8_t { resting, searching, asking, taking };

    /// True if this node is the one that takes over from `holder`.
    [[nodiscard]] bool is_heir_of(const crdt::replica_id& holder) const;
    void search_some(net::monotonic_time now);
    void take_some(net::monotonic_time now);
    void pause(net::monotonic_time now, step next) noexcept;

    gc_context& context_;
    /// False if no type has rights.
    const bool is_needed_;
    step step_ = step::resting;
    /// The earliest time for the present step.
    net::monotonic_time due_{};
    /// The search visits the objects that have changed after change number `searched_`, from `index_` on. It began
    /// after change number `search_began_`.
    std::uint64_t searched_ = 0;
    std::uint64_t search_began_ = 0;
    std::size_t index_ = 0;
    /// The value of member_list::arrivals() at the last reset().
    std::uint64_t arrivals_ = 0;
    std::uint64_t request_ = 0;
    /// The node that did not confirm the last barrier; 0 if all did.
    node_id dissenter_ = 0;
    /// Pairs of an object's index and an ended holder.
    std::vector<std::pair<std::size_t, crdt::replica_id>> stranded_;
};

} // namespace phoenix::replication
