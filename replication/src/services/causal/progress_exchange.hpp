// Sends this node's progress to its peers, and relays the progress of members to which a peer has no link.
// A node with many links collects the reports that a peer needs only for stability (base/pacing.hpp).
#pragma once

#include "base/pacing.hpp"
#include "services/causal/shared_state.hpp"
#include "services/causal/stability_tracker.hpp"

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

namespace phoenix::replication::causal::detail {

class progress_exchange {
public:
    progress_exchange(shared_state& shared, stability_tracker& stability) noexcept
        : shared_(shared), stability_(stability) {}

    /// Throws errc::protocol_violation.
    void receive(net::monotonic_time now, link_id from, const codec::causal_report& message);

    void link_up(link_id link) { schedule(link); }

    void link_down(link_id link) noexcept;

    void tick(net::monotonic_time now, const crdt::version_vector& delivered, bool is_open,
              protocol_output& out);

private:
    struct sent_reports {
        /// For each node, the replica and the serial of the latest report about it that the peer has.
        std::map<std::uint64_t, std::pair<crdt::replica_id, std::uint64_t>> latest;
        /// The vector in the last report about this node.
        crdt::version_vector delivered;
        /// The time of the link's entry in `agenda_`, if it has one.
        net::monotonic_time due = {};
        net::monotonic_time earliest = {};
        /// True if the peer needs the next report in order to push, to fetch or to load.
        bool is_urgent = false;
        /// Other reports wait until this time.
        net::monotonic_time paused_until = {};
        /// Nothing is relayed before this time, since the peer is still gaining links.
        net::monotonic_time relays_from = {};
    };

    /// Puts a link on the agenda, for the earliest time at which it may get reports.
    void schedule(link_id id);
    void hurry(link_id id);
    /// Returns the links whose peers have no link to `origin`.
    [[nodiscard]] const std::vector<link_id>& links_without(node_id origin);
    void update_own(const crdt::version_vector& delivered, bool is_open);
    /// Sets `is_urgent` for the peers that are the origin of new operations, or have no link to it.
    void mark_urgent(const crdt::version_vector& delivered);
    void send_reports(net::monotonic_time now, link_id id, const causal_link& link, protocol_output& out);

    shared_state& shared_;
    stability_tracker& stability_;
    progress own_;
    std::map<link_id, sent_reports> links_;
    /// The links that may need a report. A tick visits only those that are due.
    std::set<std::pair<net::monotonic_time, link_id>> agenda_;
    /// The links whose peers take part, and have all reports. The next news puts them on the agenda.
    std::set<link_id> informed_;
    bool has_news_ = false;
    /// True if the peers that take part have changed since update_own().
    bool has_new_neighbours_ = false;
    /// The results of links_without(), until the neighbours of a peer change.
    std::map<node_id, std::vector<link_id>> links_without_;
};

} // namespace phoenix::replication::causal::detail
