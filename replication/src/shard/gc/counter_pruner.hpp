// Folds counters: merges the shares of this node's former incarnations into one share (crdt/gc.hpp). This
// happens once in each incarnation. A large map of counters takes several rounds.
//
// The node prepares the folds of several thousand objects, and then waits for a barrier (shard/progress/barriers.hpp).
// The barrier ensures three things: all members agree on the counts in the former shares; every later counter reset
// covers the folded shares; and this node has all earlier resets. Only then does the node complete the folds. If the
// members change in the meantime, the node first waits for another barrier.
//
// A node that was removed from the members could return with a counter reset that does not cover the folded shares.
// Folding therefore waits for such a node, unless it was removed permanently. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/status.hpp>

#include "shard/gc/gc_context.hpp"

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

class counter_pruner {
public:
    explicit counter_pruner(gc_context& context) noexcept : context_(context) {}

    /// Does a small part of the work. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Must be called when the members have changed.
    void members_changed() noexcept { absent_ = context_.delta.acks().members().find_absent(); }

    /// Must be called when the node has a new incarnation.
    void reset() noexcept {
        step_ = step::waiting;
        has_asked_ = false;
        index_ = 0;
        prepared_.clear();
        continued_.clear();
    }

    void describe(gc_status& status) const;

private:
    enum class step : std::uint8_t { waiting, preparing, completing, done };

    /// False if counters cannot be folded now, for example while the disk is full or a type is being upgraded.
    [[nodiscard]] bool can_fold() const;
    [[nodiscard]] bool is_needed() const;
    void prepare_some();
    void ask();
    void complete_some();

    gc_context& context_;
    step step_ = step::waiting;
    /// A former member that may still return; 0 if there is none.
    node_id absent_ = 0;
    /// The number of transfers that this node had joined when it began to look for folds.
    std::uint64_t transfers_ = 0;
    bool has_asked_ = false;
    std::uint64_t request_ = 0;
    /// The value of member_list::arrivals() at the last request.
    std::uint64_t arrivals_ = 0;
    /// The next index that prepare_some() visits; no_index after the last one.
    std::size_t index_ = 0;
    /// The indices of the objects whose folds are prepared.
    std::vector<std::size_t> prepared_;
    /// The objects in which a further fold was prepared after the completion of one. They need the next barrier.
    std::vector<std::size_t> continued_;
    std::uint64_t folded_ = 0;
};

} // namespace phoenix::replication
