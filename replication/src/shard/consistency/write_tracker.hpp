// Marks this node's writes, and finds out which members have acknowledged them.
//
//   const write_mark mark = writes.mark();
//   const auto written = co_await writes.until_acknowledged(mark, consistency_level::majority, seconds(1));
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>

#include "base/tick_agenda.hpp"
#include "shard/consistency/quorum.hpp"
#include "shard/persistence/durable_vectors.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstdint>
#include <memory>
#include <optional>

namespace phoenix::replication::detail {

class write_tracker {
public:
    /// The arguments must outlive the tracker.
    write_tracker(net::loop& owner, replicator& sync, durable_vectors& on_disk, const quorum& members,
                  tick_agenda& work) noexcept
        : loop_(owner), delta_(sync), on_disk_(on_disk), members_(members), work_(work) {}

    /// Puts all local writes into batches, requests immediate reports, and returns a mark for these writes. Must also
    /// be called right before the process changes its incarnation, so that later marks cover earlier writes.
    [[nodiscard]] write_mark mark();

    /// Counts the members that have this process's writes up to `mark`, and also the batches in `received`.
    [[nodiscard]] acknowledgements acknowledged(const write_mark& mark, consistency_level wanted,
                                                const batch_vector& received = {}) const;

    [[nodiscard]] net::task<result<acknowledgements>> until_acknowledged(write_mark mark,
                                                                         consistency_level wanted,
                                                                         net::nanoseconds timeout,
                                                                         batch_vector received = {});

    /// Like until_acknowledged(), but for everything that the node's objects contain. `mark` must be the latest one.
    [[nodiscard]] net::task<result<acknowledgements>> write_barrier(write_mark mark, consistency_level wanted,
                                                                    net::nanoseconds timeout) {
        return until_acknowledged(mark, wanted, timeout, delta_.covered());
    }

    /// Like until_acknowledged() for a new mark() of this type. But apart from the first, the calls of a turn share the
    /// mark that the next tick makes, since a batch for each of them would multiply their bytes. So they also wait for the
    /// later writes of that turn.
    [[nodiscard]] net::task<result<acknowledgements>>
    acknowledge_writes(std::uint64_t type, consistency_level wanted, net::nanoseconds timeout);

    /// Waits until a majority of the members has everything that this node has. The nodes in `with_disks`, which is
    /// ascending, count only once it is on their disks.
    [[nodiscard]] net::task<result<acknowledgements>> until_spread(std::vector<node_id> with_disks,
                                                                   net::monotonic_time deadline);

    /// Must be called before the replicator's tick.
    void before_tick() noexcept;

    /// Has the peers report soon that they have these batches. Unasked, a peer tells only a batch's origin at once.
    void await_reports(const batch_vector& batches);

    /// If the level is durable, asks the disks that it needs to sync at once.
    void request_sync(const write_mark& mark, consistency_level wanted);

    /// Returns a number that changes whenever the acknowledgements or the members may have changed.
    [[nodiscard]] std::uint64_t progress() const noexcept;

    [[nodiscard]] const wait_totals& waits() const noexcept { return waits_; }

    /// Resumes the waiting coroutines if the acknowledgements or the members may have changed.
    void update();

    /// Makes the marks of renamed incarnations refer to their new names.
    void rename_origins(const crdt::detail::replica_renaming& renaming);

private:
    using future_mark = std::shared_ptr<std::optional<write_mark>>;

    [[nodiscard]] net::task<result<acknowledgements>> until_acknowledged(future_mark shared,
                                                                         std::uint64_t type,
                                                                         consistency_level wanted,
                                                                         net::nanoseconds timeout);

    net::loop& loop_;
    replicator& delta_;
    durable_vectors& on_disk_;
    const quorum& members_;
    tick_agenda& work_;
    /// The last batch of each incarnation of this process.
    batch_vector written_;
    crdt::detail::replica_renaming renaming_;
    /// Receives the result of the next mark(); null if nobody waits for that.
    future_mark next_mark_;
    /// The turn of the loop in which acknowledge_writes() was last called.
    std::optional<std::uint64_t> last_turn_;
    std::uint64_t changes_seen_ = 0;
    codec::node_phase phase_seen_ = codec::node_phase::loading;
    change_signal reported_;
    wait_totals waits_;
};

} // namespace phoenix::replication::detail
