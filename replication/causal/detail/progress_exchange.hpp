// Sends this node's progress to its peers, and relays the progress of members to which a peer has no link.
#pragma once

#include <phoenix/replication/causal/detail/shared_state.hpp>
#include <phoenix/replication/causal/detail/stability_tracker.hpp>

#include <cstdint>
#include <map>
#include <utility>

namespace phoenix::replication::causal::detail {

class progress_exchange {
public:
    progress_exchange(shared_state& shared, stability_tracker& stability) noexcept
        : shared_(shared), stability_(stability) {}

    /// Throws errc::protocol_violation.
    void receive(link_id from, const codec::causal_report& message);

    void link_down(link_id link) noexcept { links_.erase(link); }

    void tick(net::monotonic_time now, const crdt::version_vector& delivered, bool is_open,
              protocol_output& out);

private:
    struct sent_reports {
        /// For each node, the replica and the serial of the latest report about it that the peer has.
        std::map<std::uint64_t, std::pair<crdt::replica_id, std::uint64_t>> latest;
        /// The value of `changes_` when reports were last sent.
        std::uint64_t changes = 0;
        net::monotonic_time earliest = {};
    };

    void update_own(const crdt::version_vector& delivered, bool is_open);
    void send_reports(link_id id, const causal_link& link, protocol_output& out);

    shared_state& shared_;
    stability_tracker& stability_;
    progress own_;
    std::map<link_id, sent_reports> links_;
    /// Increases whenever a peer may need a new report.
    std::uint64_t changes_ = 1;
};

} // namespace phoenix::replication::causal::detail
