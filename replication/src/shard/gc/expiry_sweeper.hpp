// Removes crdt::expiring objects after their deadlines.
//
// Readers stop seeing such an object at its deadline. The object is removed only once all changes made before the
// deadline have reached every member, since one of these changes may have extended the deadline. The first member
// does that for all. A node that is short of memory does not wait for it, nor for the periodic acks.
//
// An absent member would fill the memory of the others. So if memory is pressed, or the expired objects exceed their
// bound, a node removes them *early*: once it has all renewals that a majority had at the deadline. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/deadline_index.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/detail/store/store_observers.hpp>

#include "shard/gc/memory_census.hpp"
#include "shard/gc/restart_settler.hpp"
#include "shard/progress/barriers.hpp"

namespace phoenix::replication {

class expiry_sweeper final : private change_observer {
public:
    /// The arguments must outlive the sweeper. Precondition: the store is empty.
    expiry_sweeper(object_store& objects, ack_exchange& acks, const settled_time& times,
                   const barriers& rounds, memory_census& census, const gc_options& options);

    expiry_sweeper(const expiry_sweeper&) = delete;
    expiry_sweeper& operator=(const expiry_sweeper&) = delete;
    ~expiry_sweeper() override;

    /// Removes some objects. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    void note_link() noexcept { restarts_.note_link(); }

    /// Returns the cluster time up to which expired objects may be removed now.
    [[nodiscard]] std::uint64_t due_time() const;

    /// Makes due_time() advance soon. Returns false if that is impossible.
    [[nodiscard]] bool hurry(net::monotonic_time now);

    [[nodiscard]] std::uint64_t expired() const noexcept { return expired_; }

    [[nodiscard]] std::uint64_t expired_early() const noexcept { return expired_early_; }

private:
    void changed_locally(const stored_object& object) noexcept override { note(object); }

    void changed_remotely(const stored_object& object) noexcept override { note(object); }

    void note(const stored_object& object) noexcept;
    [[nodiscard]] net::monotonic_time sweep(net::monotonic_time now);
    /// Returns the time of the next sweep of a shard that sleeps when it is idle, or is short of memory. Asks the other
    /// replicas for their times if a deadline has passed.
    [[nodiscard]] net::monotonic_time await_deadline(net::monotonic_time now, bool is_short);

    object_store& objects_;
    ack_exchange& acks_;
    const settled_time& times_;
    const barriers& barriers_;
    memory_census& census_;
    const gc_options& options_;
    /// The objects that have a deadline, are not removed, and have no restart.
    deadline_index waiting_;
    restart_settler restarts_;
    cleanup_time next_;
    std::uint64_t expired_ = 0;
    std::uint64_t expired_early_ = 0;
};

} // namespace phoenix::replication
