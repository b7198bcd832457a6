// Marks this node's writes, and counts how many other nodes have received these writes.
//
//   const write_mark mark = writes.mark();
//   const std::size_t nodes = co_await writes.wait_for_holders(mark, 2, seconds(1));
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/delta/delta_machine.hpp>
#include <phoenix/replication/durability/durable_vectors.hpp>
#include <phoenix/replication/node.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::replication::detail {

class write_tracker {
public:
    /// The arguments must outlive the tracker.
    write_tracker(net::loop& owner, delta_machine& sync, const durable_vectors& on_disk) noexcept
        : loop_(owner), delta_(sync), on_disk_(on_disk) {}

    /// Puts all local writes into batches, requests immediate reports, and returns a mark for these writes. Must also
    /// be called right before the process changes its incarnation, so that later marks cover earlier writes.
    [[nodiscard]] write_mark mark();

    [[nodiscard]] std::size_t holders(const write_mark& mark, copy_kind kind) const;

    [[nodiscard]] net::task<std::size_t> wait_for_holders(write_mark mark, std::size_t nodes,
                                                          net::nanoseconds at_most, copy_kind kind);

    /// Resumes the waiting coroutines if peers have reported something new.
    void update();

private:
    [[nodiscard]] net::task<> until_held(write_mark mark, std::size_t nodes, copy_kind kind);

    net::loop& loop_;
    delta_machine& delta_;
    const durable_vectors& on_disk_;
    /// The last batch of each incarnation of this process.
    crdt::version_vector written_;
    std::uint64_t reports_seen_ = 0;
    /// An event that wakes the waiting coroutines after new reports. It is set and then immediately reset.
    net::event reported_;
};

} // namespace phoenix::replication::detail
