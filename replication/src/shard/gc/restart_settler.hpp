// Ends the restarts of objects that were written after their deadlines (crdt/expiring.hpp).
//
// A restart hides the old content until this node has all renewals that a majority had at the time of the write. The
// writer then removes that content, unless it was renewed. The others do so a little later, in case the writer is gone.
// The settler also gives the store the times by which a write decides on a restart. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/deadline_index.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/settled_time.hpp"

namespace phoenix::replication {

class restart_settler {
public:
    /// The arguments must outlive the settler.
    restart_settler(object_store& objects, ack_exchange& acks, const settled_time& times);

    restart_settler(const restart_settler&) = delete;
    restart_settler& operator=(const restart_settler&) = delete;
    ~restart_settler();

    /// Must be called after each change of an object that may have given it a restart.
    void note(const unpacked_object& object);

    /// Must be called when a link begins or ends.
    void note_link() noexcept { last_link_us_ = objects_.wall_time(); }

    /// Settles the restarts of some objects, and calls settled(object) for each. Returns the latest time for the next
    /// call.
    net::monotonic_time serve(net::monotonic_time now,
                              const std::function<void(const stored_object&)>& settled);

    [[nodiscard]] bool is_idle() const noexcept { return waiting_.size() == 0; }

private:
    object_store& objects_;
    ack_exchange& acks_;
    const settled_time& times_;
    /// The objects with restarts, by the time that settled_time::overlap() must reach.
    deadline_index waiting_;
    net::monotonic_time next_turn_{};
    std::uint64_t last_link_us_ = 0;
};

} // namespace phoenix::replication
