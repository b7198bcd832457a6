// Unauthenticated connections, which lose their places when newcomers need them.
//
//   if (room.size() >= limit && !room.evict_for(source, now)) { co_return; }
//   const waiting_room::seat taken(room, source, now, [&] { evicted.set(); });
//
// The oldest connection of the source with the most connections is evicted first. So a flood from one source displaces
// only its own connections. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/client_source.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>

namespace phoenix::replication::detail {

class waiting_room {
public:
    /// The place of one connection. The room must outlive it.
    class seat {
    public:
        /// `evict` must make the connection end soon, but must not destroy a seat before it returns.
        seat(waiting_room& room, const client_source& source, net::monotonic_time now,
             std::function<void()> evict);

        seat(const seat&) = delete;
        seat& operator=(const seat&) = delete;

        ~seat() { room_.remove(*this); }

    private:
        friend class waiting_room;

        waiting_room& room_;
        const client_source source_;
        const std::uint64_t number_;
        const net::monotonic_time since_;
        const std::function<void()> evict_;
    };

    /// A connection that is younger than `grace` is evicted only for a source that has at least two fewer. Otherwise,
    /// the clients of a burst would evict each other, and none would finish.
    explicit waiting_room(net::nanoseconds grace) noexcept : grace_(grace) {}

    waiting_room(const waiting_room&) = delete;
    waiting_room& operator=(const waiting_room&) = delete;

    /// Excludes the seats that were evicted.
    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    /// Evicts one connection. Returns false if none has to give way to `newcomer`.
    [[nodiscard]] bool evict_for(const client_source& newcomer, net::monotonic_time now);

private:
    /// The seats of one source by their numbers, and so by age.
    using queue = std::map<std::uint64_t, const seat*>;

    /// Sorts sources so that the next one to lose a seat comes first.
    struct eviction_order {
        [[nodiscard]] bool operator()(const queue* a, const queue* b) const noexcept;
    };

    void add(const seat& added);
    /// Does nothing if the seat was evicted.
    void remove(const seat& removed) noexcept;

    const net::nanoseconds grace_;
    /// No queue is empty.
    std::map<client_source, queue> queues_;
    /// All of `queues_`. A queue is taken out while it changes.
    std::set<const queue*, eviction_order> ranking_;
    std::size_t size_ = 0;
    std::uint64_t arrivals_ = 0;
};

} // namespace phoenix::replication::detail
