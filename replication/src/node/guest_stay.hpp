// The two ways in which a guest ends: the members remove it, or it hands its writes over and returns its id.
//
//   children.spawn(stay.run());                     // throws once this guest is removed
//   co_await stay.hand_over(deadline);
//   co_await stay.return_id();
//
// Use the class only on the loop's thread.
#pragma once

#include "node/incarnation_keeper.hpp"
#include "shard/shard.hpp"
#include "transport/handshake.hpp"
#include "transport/rpc_service.hpp"

#include <cstdint>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class guest_stay {
public:
    /// The references must outlive this object.
    guest_stay(net::loop& loop, shard& ordinary, incarnation_keeper& incarnations,
               rpc_service& calls) noexcept
        : loop_(loop), shard_(ordinary), incarnations_(incarnations), calls_(calls) {}

    /// Throws errc::banned once this process can never exchange data again.
    [[nodiscard]] net::task<> run();

    /// Must be called if the settings of the node at one of the `peers` do not match. Needs a tick afterwards.
    void meet_mismatch(const handshake_refused& why, const std::string& address,
                       const std::vector<target_status>& peers);

    /// Waits until a majority has the writes of this guest. Precondition: it makes no more.
    [[nodiscard]] net::task<> hand_over(net::monotonic_time deadline);

    /// Tells the linked members that this guest has ended. They then close their links to it.
    [[nodiscard]] net::task<> return_id();

    /// True if the guest has ended with writes that no majority has confirmed.
    [[nodiscard]] bool has_lost_writes() const noexcept { return has_lost_writes_; }

private:
    [[nodiscard]] bool is_removed() const noexcept;
    [[nodiscard]] std::string describe_removal(bool has_loaded) const;
    /// Returns true if a majority has confirmed all batches of this guest, now or at an earlier call.
    bool update_confirmed();
    [[nodiscard]] net::task<> tell_of_end(node_id member);

    net::loop& loop_;
    shard& shard_;
    incarnation_keeper& incarnations_;
    rpc_service& calls_;
    /// The addresses at which other clusters have answered since the links last changed.
    std::set<std::string> foreign_;
    bool is_cluster_gone_ = false;
    /// The reason of the last mismatch.
    std::string refusal_;
    std::uint64_t confirmed_ = 0;
    bool has_lost_writes_ = false;
};

} // namespace phoenix::replication::detail
