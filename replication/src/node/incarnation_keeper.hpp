// Keeps the incarnation of a process above all earlier ones of its node, and fences the process while a later one runs.
//
//   keeper.hear_of(highest);                        // a handshake has named an incarnation of this node
//   keeper.check_reports();                         // after each frame
//   keeper.renew_if_due();                          // in each tick, and by renewal_due()
//
// identity_watch decides, and this class acts. Use it only on the loop's thread.
#pragma once

#include "base/tick_agenda.hpp"
#include "cluster/identity_watch.hpp"
#include "shard/shard.hpp"
#include "transport/mesh.hpp"

#include <cstdint>
#include <functional>

namespace phoenix::replication::detail {

/// Returns the machine's wall time in microseconds since 1970 UTC.
[[nodiscard]] std::uint64_t wall_us(net::loop& of) noexcept;

class incarnation_keeper {
public:
    /// The references must outlive this object. `on_fenced` is called whenever the process is fenced, or no longer is.
    incarnation_keeper(net::loop& loop, shard& ordinary, const member_list& list, clock_exchange& clocks,
                       mesh& sessions, tick_agenda& work, std::function<void(bool)> on_fenced);

    /// Reacts to a peer's claim that this node has had the incarnation `highest`.
    void hear_of(std::uint64_t highest);
    /// Reacts to the acks and member rows that contradict this node's identity.
    void check_reports();
    /// Switches to an incarnation above `highest`, which another process with this node's id has used. Closes all links.
    void overtake(std::uint64_t highest);

    /// The same without a warning.
    void renew_above(std::uint64_t highest) { begin_incarnation(incarnation_above(highest)); }

    /// Takes a new incarnation if the identity_watch asks for it. That ends the fencing.
    void renew_if_due();
    [[nodiscard]] net::monotonic_time renewal_due() const noexcept;

    /// Fences the process for good.
    void retire();

    [[nodiscard]] bool is_retired() const noexcept { return is_retired_; }

private:
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return shard_.self(); }

    /// Returns a random incarnation above `highest` and the present one.
    [[nodiscard]] std::uint64_t incarnation_above(std::uint64_t highest);
    void begin_incarnation(std::uint64_t incarnation);
    void set_fenced(bool is_fenced);
    void stop_writing(std::uint64_t later);

    net::loop& loop_;
    shard& shard_;
    const member_list& list_;
    clock_exchange& clocks_;
    mesh& mesh_;
    tick_agenda& work_;
    const std::function<void(bool)> on_fenced_;
    identity_watch identity_{shard_.delta().options().acks.repeat_interval};
    /// Invariant: a retired process is fenced.
    bool is_retired_ = false;
};

} // namespace phoenix::replication::detail
