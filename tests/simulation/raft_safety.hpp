// Checks the safety properties of Raft on the live members of a group, after every step of a simulation.
//
// Source: D. Ongaro, "Consensus: Bridging Theory and Practice", 2014, figure 3.2.
#pragma once

#include "raft/consensus/consensus.hpp"

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <utility>

namespace phoenix::simulation {

class raft_safety {
public:
    using member = const replication::raft::consensus*;

    /// Returns the violated property, or an empty string. Looks only at what has changed since the last call.
    [[nodiscard]] std::string check(std::span<const member> running);

private:
    using log_index = replication::raft::log_index;
    using term = replication::raft::term;

    struct seen_member {
        term leads;
        log_index last;
        term last_term;
        log_index committed;

        friend bool operator==(const seen_member&, const seen_member&) = default;
    };

    struct committed_entry {
        log_index index;
        term of_entry;
        /// The term in which the entry was first seen committed.
        term of_commit;
    };

    [[nodiscard]] std::string check_election_safety(member leader);
    /// Checks that a leader relies only on answers that were given in its own term.
    [[nodiscard]] static std::string check_progress(member leader, std::span<const member> running);
    [[nodiscard]] std::string check_log_matching(member of, const seen_member& before);
    [[nodiscard]] std::string check_commits(member of, const seen_member& before);
    [[nodiscard]] std::string check_leader_completeness(std::span<const member> running) const;

    std::map<replication::raft::member_id, seen_member> seen_;
    std::map<term, replication::raft::member_id> leaders_;
    /// For each entry, a hash of its content and of the previous entry's term.
    std::map<std::pair<log_index, term>, std::uint64_t> entries_;
    std::map<log_index, term> committed_;
    committed_entry highest_;
};

} // namespace phoenix::simulation
