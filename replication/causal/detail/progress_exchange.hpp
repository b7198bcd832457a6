// Sends this node's progress to its peers, and relays the progress of members to which a peer has no link.
// A node with many links collects the reports that a peer needs only for stability (core/pacing.hpp).
#pragma once

#include <phoenix/replication/causal/detail/shared_state.hpp>
#include <phoenix/replication/causal/detail/stability_tracker.hpp>
#include <phoenix/replication/core/pacing.hpp>

#include <cstdint>
#include <map>
#include <utility>

namespace phoenix::replication::causal::detail {

class progress_exchange {
public:
    progress_exchange(shared_state& shared, stability_tracker& stability) noexcept
        : shared_(shared), stability_(stability) {}

    /// Throws errc::protocol_violation.
    void receive(net::monotonic_time now, link_id from, const codec::causal_report& message);

    void link_down(link_id link) noexcept { links_.erase(link); }

    void tick(net::monotonic_time now, const crdt::version_vector& delivered, bool is_open,
              protocol_output& out);

private:
    struct sent_reports {
        /// For each node, the replica and the serial of the latest report about it that the peer has.
        std::map<std::uint64_t, std::pair<crdt::replica_id, std::uint64_t>> latest;
        /// The vector in the last report about this node.
        crdt::version_vector delivered;
        /// The value of `changes_` when reports were last sent.
        std::uint64_t changes = 0;
        net::monotonic_time earliest = {};
        /// True if the peer needs the next report in order to push, to fetch or to load.
        bool is_urgent = false;
        /// Other reports wait until this time.
        net::monotonic_time paused_until = {};
        /// Nothing is relayed before this time, since the peer is still gaining links.
        net::monotonic_time relays_from = {};
        bool owes_relays = false;
    };

    void update_own(const crdt::version_vector& delivered, bool is_open);
    /// Sets `is_urgent` for the peers that are the origin of new operations, or have no link to it.
    void mark_urgent(const crdt::version_vector& delivered);
    void send_reports(net::monotonic_time now, link_id id, const causal_link& link, protocol_output& out);

    shared_state& shared_;
    stability_tracker& stability_;
    progress own_;
    std::map<link_id, sent_reports> links_;
    /// Increases whenever a peer may need a new report.
    std::uint64_t changes_ = 1;
};

} // namespace phoenix::replication::causal::detail
