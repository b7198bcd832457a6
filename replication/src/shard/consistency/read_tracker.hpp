// Brings this node up to date with enough members before a read.
//
//   const result<acknowledgements> fresh = co_await reads.read_barrier(consistency_level::majority, seconds(1));
//
// A member acknowledges a read once this node has joined everything that the member had at some moment after the read
// began. Earlier reports prove nothing, so each read asks again. It sends a question (probe_log.hpp) to each linked
// member. Concurrent reads share their messages. A member that is loading does not count, since it may have lost writes
// that it acknowledged before its restart.
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>

#include "base/batch_vector.hpp"
#include "base/tick_agenda.hpp"
#include "shard/consistency/quorum.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstdint>
#include <map>

namespace phoenix::replication::detail {

class read_tracker {
public:
    /// The progress of one read.
    struct poll {
        /// The incarnation that asked, and the generation of its members. If either changes, the read starts over.
        crdt::replica_id self;
        std::uint64_t generation = 0;
        /// The number of the question on each link; 0 once it is answered.
        std::map<link_id, std::uint64_t> probes;
        /// The vector that each process had when it answered.
        std::map<crdt::replica_id, batch_vector> answers;
    };

    /// The arguments must outlive the tracker. Setting `work` must cause a tick of the protocols.
    read_tracker(net::loop& owner, replicator& sync, const quorum& members, tick_agenda& work) noexcept
        : loop_(owner), delta_(sync), members_(members), work_(work) {}

    [[nodiscard]] net::task<result<acknowledgements>> read_barrier(consistency_level wanted,
                                                                   net::nanoseconds timeout);

    /// The steps of read_barrier(), for a caller that repeats them after each tick.
    [[nodiscard]] acknowledgements count(poll& read, consistency_level wanted = consistency_level::all) const;
    void ask_linked(poll& read);

    [[nodiscard]] const wait_totals& waits() const noexcept { return waits_; }

    /// Resumes the waiting coroutines. Call it after each tick.
    void update() noexcept { ticked_.notify(); }

private:
    void collect_answers(poll& read) const;
    [[nodiscard]] bool has_acknowledged(const poll& read, const known_peer& peer) const;

    net::loop& loop_;
    replicator& delta_;
    const quorum& members_;
    tick_agenda& work_;
    change_signal ticked_;
    wait_totals waits_;
};

} // namespace phoenix::replication::detail
