// The right of this node to act as the owner of its keys, and the promises that give other nodes the same right.
//
// Nodes with different member lists may both take themselves for a key's owner, and so may two processes with one node
// id. So an owner needs promises from a majority of its members, itself included. A promise lasts for one lease at
// most. During that time, its giver backs no other member list, and no other process with the receiver's node id. No
// lease on a copy outlasts the promises. So a new owner can begin only after all leases of the former one have ended.
//
// Source: C. Gray, D. Cheriton, Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache Consistency
// (1989).
#pragma once

#include "agents/cache/cache_context.hpp"

#include <cstdint>
#include <map>

namespace phoenix::replication::agents::detail {

class authority {
public:
    explicit authority(cache_context& shared) noexcept : shared_(shared) {}

    /// Gives up the authority, and drops all entries. `view` is the hash of the member list, or 0 if this node must
    /// neither own keys nor give promises.
    void change_view(net::monotonic_time now, std::uint64_t view);

    [[nodiscard]] bool is_held(net::monotonic_time now) const noexcept { return is_free(now) && now < end_; }

    /// Drops the entries if the authority has lapsed, since their keys may have had another owner in the meantime.
    void flush_if_lapsed(net::monotonic_time now) noexcept;

    /// Asks for promises for some time from now on. Without this call, only a node with own entries asks.
    void request(net::monotonic_time now) noexcept;

    /// Returns the end of a lease that this node grants at `now`. Precondition: is_held(now).
    [[nodiscard]] net::monotonic_time back_lease(net::monotonic_time now, net::nanoseconds wanted) noexcept;

    /// Answers an ask. `is_replaced` is true if a later process with the asker's node id is known.
    [[nodiscard]] codec::cache_promise promise(net::monotonic_time now, const crdt::replica_id& asker,
                                               const codec::cache_promise_request& ask, bool is_replaced);

    /// Sends the asks that are due, and returns the time for the next call.
    [[nodiscard]] net::monotonic_time tick(net::monotonic_time now);

private:
    struct given_promise {
        std::uint64_t incarnation = 0;
        net::monotonic_time end = {};
    };

    /// True if the obligations of earlier views and processes have ended.
    [[nodiscard]] bool is_free(net::monotonic_time now) const noexcept { return now >= grace_end_; }

    /// Handles the answer to the ask that was sent at `asked`, for `view`.
    void receive_answer(link_id link, std::uint64_t view, net::monotonic_time asked,
                        const result<codec::cache_promise>& answer);
    void follow_round_trip(net::monotonic_time now);

    /// Returns the time until which a majority backs this node.
    [[nodiscard]] net::monotonic_time majority_end() const;

    cache_context& shared_;
    std::uint64_t view_ = 0;
    /// The promises for the current view, by node id. They outlive their links.
    std::map<std::uint64_t, given_promise> given_;
    std::map<std::uint64_t, net::monotonic_time> received_;
    /// The end of all promises and leases that this node has given, in this process or the previous one.
    net::monotonic_time obligations_end_ = {};
    /// The end of those for earlier views. Until then, this node backs nobody, not even itself.
    net::monotonic_time grace_end_ = {};
    net::monotonic_time round_trip_due_ = {};
    /// The value of majority_end().
    net::monotonic_time end_ = {};
    net::monotonic_time requested_until_ = {};
    bool has_had_view_ = false;
};

} // namespace phoenix::replication::agents::detail
