// The messages between the members of a group.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/raft/entry.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include <cstdint>
#include <string_view>
#include <variant>
#include <vector>

namespace phoenix::replication::raft {

/// Asks for a vote in the message's term.
struct vote_request {
    /// The end of the candidate's log.
    log_index last;
    raft::term last_term;
    /// True for a pre-vote, which only asks whether the receiver would vote. Without pre-votes, an isolated node would
    /// return with a higher term and disrupt the others.
    bool is_pre_vote = false;
    /// True if the leader has asked for this election. Voters then ignore their promise not to replace that leader.
    bool is_transfer = false;
};

struct vote_reply {
    bool is_pre_vote = false;
    bool is_granted = false;
};

/// Replicates entries. Without entries, it is a heartbeat or announces the commit index.
struct append_request {
    /// The number of the leader's replication session with this follower. Replies from earlier sessions are ignored.
    std::uint64_t session = 0;
    /// The leader's heartbeat round (read_rounds.hpp). If 0, an accepted request without entries gets no reply.
    std::uint64_t round = 0;
    /// The entry before `entries`.
    log_index previous;
    raft::term previous_term;
    log_index committed;
    std::vector<entry> entries;
    /// True if no heartbeats follow until the group has work again. Until then, only a lost connection shows that a
    /// node has failed.
    bool is_last = false;
    /// entry_log::fingerprint() of `previous`; 0 if it is unknown.
    std::uint16_t fingerprint = 0;
    /// The leader's election timeout is less than 2^timeout_bits ms; 0 to 31.
    std::uint8_t timeout_bits = 0;

    /// False for a heartbeat that says nothing about the leader's log.
    [[nodiscard]] bool names_entry() const noexcept { return previous != log_index() || !entries.empty(); }

    /// Returns such a heartbeat for the same round. It is accepted even if earlier requests have not arrived.
    [[nodiscard]] append_request bare_heartbeat() const {
        append_request made;
        made.session = session;
        made.round = round;
        made.timeout_bits = timeout_bits;
        return made;
    }
};

/// Answers an `append_request`. A follower also sends it unasked, with round 0, to restart an idle leader's heartbeats.
struct append_reply {
    std::uint64_t session = 0;
    std::uint64_t round = 0;
    bool is_refused = false;
    /// Up to this entry, the sender's log is durable and equals the leader's. In a refusal, this is instead the
    /// request's `previous`.
    log_index index;
    /// If refused: a position up to which the logs may be equal, with its term.
    log_index hint;
    raft::term hint_term;
    /// True if the sender cannot take over as the leader at the moment.
    bool is_unfit = false;
};

/// Tells the receiver to start an election at once, because the leader wants to hand over to it.
struct campaign_request {
    election_cause cause = election_cause::requested;
};

/// Asks the leader to hand over to the voter on the given node.
struct transfer_request {
    node_id node = 0;
};

/// Asks the leader to change the members. `id` is chosen by the sender.
struct change_request {
    std::uint64_t id = 0;
    /// The sender's commit index. The request is refused if the membership has changed after this entry.
    log_index base;
    /// An encoded configuration whose field `old_voters` is empty.
    shared_bytes wanted;
};

/// Asks the leader to append an entry. `id` is chosen by the sender.
struct proposal {
    std::uint64_t id = 0;
    entry_kind kind = first_group_kind;
    shared_bytes data;
};

/// The reason why a proposal or a read was not accepted. The request has no effect, unless the reason is
/// `leader_changed`.
enum class refusal : std::uint8_t {
    no_leader = 1,   ///< no leader is known at the moment
    leader_changed,  ///< the leader changed before it answered; a proposal may still be committed
    transferring,    ///< the leader is handing over to another member
    too_much,        ///< too many bytes are waiting to be committed
    change_pending,  ///< another membership change is in progress, or the leader is too new for one
    invalid_members, ///< the requested configuration is invalid
    no_new_quorum,   ///< too few of the new voters answer, so the change would stop the group
    invalid_command, ///< the leader's state_machine::validate() has refused the command
};

[[nodiscard]] std::string_view to_string(refusal why) noexcept;

struct proposal_refused {
    std::uint64_t id = 0;
    refusal why = refusal::no_leader;
};

struct read_request {
    std::uint64_t id = 0;
};

struct read_reply {
    std::uint64_t id = 0;
    /// All entries that were committed before the read began are at or before this index. 0 if the read was refused.
    log_index index;
    refusal why = refusal::no_leader;
};

struct message {
    member_id from;
    member_id to;
    /// The sender's term. A pre-vote, and a reply that grants it, instead carry the term that the real
    /// election would start.
    raft::term term;
    std::variant<append_request, append_reply, vote_request, vote_reply, campaign_request, proposal,
                 proposal_refused, read_request, read_reply, transfer_request, change_request>
        body;
};

} // namespace phoenix::replication::raft
