// Keeps the data of removed nodes out of the cluster. If this node is the banned one, it stops working.
//
//   bans.admit(peer);                               // at the end of each handshake
//   bans.enforce();                                 // after the member list has changed
//
// A node that has missed a closing is outdated, and stays out in the same way. Use the class only on the loop's thread.
#pragma once

#include "node/departure_check.hpp"
#include "node/incarnation_keeper.hpp"

#include <functional>
#include <string>

namespace phoenix::replication::detail {

class ban_keeper {
public:
    /// The parts of the node. They must outlive this object, which must outlive its tasks.
    struct context {
        net::loop& loop;
        shard& ordinary;
        member_exchange& members;
        mesh& sessions;
        incarnation_keeper& incarnations;
        departure_check& departures;
        /// True if the node has been told to leave, and the other members have all its data.
        std::function<bool()> has_handed_over;
    };

    explicit ban_keeper(context node) noexcept;

    /// See member_host::forget().
    [[nodiscard]] net::task<result<>> forget(departure_plan wanted, net::nanoseconds timeout);

    /// True once this node stays out, because it is banned or outdated. That lasts until the process ends.
    [[nodiscard]] bool stays_out() const noexcept { return incarnations_.is_retired(); }

    /// True if this node stays out only because it has left.
    [[nodiscard]] bool has_left() const { return stays_out() && has_handed_over_(); }

    /// Rejects if this node stays_out().
    [[nodiscard]] result<> expect_no_ban() const;
    /// Learns of a ban from a peer. Throws handshake_refused if the peer or this node is banned.
    void admit(const session_peer& peer);
    /// Throws handshake_refused if this node is banned or outdated.
    void expect_inside() const;

    /// Closes the links of banned nodes, and all links to members if this node is banned.
    void enforce();

private:
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return shard_.self(); }

    /// Rejects a removal that the present members forbid.
    [[nodiscard]] result<> expect_removable(const departure_plan& plan) const;

    /// The error with which this node refuses writes while it stays_out().
    [[nodiscard]] errc own_error() const {
        return has_left() ? errc::stopping : list_.is_outdated() ? errc::stale : errc::banned;
    }

    void stay_out();
    [[nodiscard]] std::string describe_own_ban() const;

    net::loop& loop_;
    shard& shard_;
    member_exchange& members_;
    const member_list& list_;
    mesh& mesh_;
    incarnation_keeper& incarnations_;
    departure_check& departures_;
    std::function<bool()> has_handed_over_;
};

} // namespace phoenix::replication::detail
