// The part of one copy in the quorums of its shard: decides when the copy may open, enrols it, retires former replicas,
// and counts acknowledgements towards levels. quorum_rules.hpp has the rules.
//
//   none -> enrolling -> confirming -> retiring -> none
//
// Each step to the right but the first and the third follows a *round*: a barrier (shard/progress/barriers.hpp), after
// which the copies that have answered have this copy's record and data on their disks, and this copy has theirs.
// A barrier may skip a failed disk, so is_written_back() checks the disks itself.
//
// - **Enrolling.** An open replica enters the record, and confirms writes once a quorum has answered a round.
// - **Retiring.** Once a new replica confirms, a replica marks the one that it replaces. A first round collects the writes
//   that these may have confirmed. It also fences them: a copy that answers sends the mark ahead of its later
//   acknowledgements. A second round puts these writes on a majority. Only then do the former replicas leave the record.
//
// Any replica continues the retirement that another has begun. Use the class only on the loop's thread.
#pragma once

#include "keyspace/quorum_rules.hpp"
#include "keyspace/service_state.hpp"
#include "keyspace/shard_copy.hpp"
#include "keyspace/shard_peer.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

/// Returns the nodes that may store data of a shard, ascending.
[[nodiscard]] std::vector<node_id> find_holders(const keyspace_state& space, std::uint32_t shard);

/// Returns the end of an error message: it names these absent holders, and says what an operator can do.
[[nodiscard]] std::string advice_on_holders(std::span<const node_id> absent);

class shard_quorum {
public:
    struct tally {
        /// The nodes whose acknowledgements count, and those that are lacking; both ascending.
        std::vector<node_id> nodes;
        std::vector<node_id> missing;
        bool is_met = false;
    };

    /// The arguments must outlive this object. `replicas` is ascending.
    shard_quorum(keyspace_state& space, std::uint32_t number, shard_copy& copy, const shard_peers& peers,
                 const std::vector<node_id>& replicas) noexcept
        : space_(space), number_(number), copy_(copy), peers_(peers), replicas_(replicas) {}

    // --- Opening.

    /// True if this node is recorded as a holder, and knows the others. The first call asks Raft for that.
    [[nodiscard]] bool is_recorded();

    /// True if this closed copy will have all confirmed writes that still exist, once it has joined everything that its
    /// channels lead to. A cache gives up if it `is_late`.
    [[nodiscard]] bool may_open(bool is_late);

    /// True once all peers with the keyspace have answered a question, and so have announced what they knew then.
    [[nodiscard]] bool has_heard_all_peers();

    /// True if the last decision of this copy of a cache was made without evidence.
    [[nodiscard]] bool has_given_up() const noexcept { return has_given_up_; }

    // --- Rounds.

    /// Discards the answers so far. Must be called when a link, a peer's stage or this copy's incarnation has changed.
    void restart() noexcept;

    /// Takes the next step of enrolling and retiring. Precondition: this node is a replica, and its copy is open.
    /// The copy does not finish enrolling unless the shard `is_remembered` by the members.
    void advance(net::monotonic_time now, bool is_remembered);

    /// True while each tick must call advance().
    [[nodiscard]] bool is_busy() const noexcept { return is_busy_; }

    [[nodiscard]] net::monotonic_time next_tick(net::monotonic_time now) const noexcept;

    // --- The record.

    [[nodiscard]] bool is_counted(node_id node) const noexcept { return standing_of(node) != standing::none; }

    [[nodiscard]] bool may_confirm(node_id node) const noexcept {
        return standing_of(node) == standing::confirming;
    }

    [[nodiscard]] bool may_any_confirm() const noexcept;

    /// Ascending.
    [[nodiscard]] std::vector<node_id> counted() const;

    /// Returns what the latest copy of another member has announced; null if there is no channel to that copy.
    [[nodiscard]] const shard_peer* find_peer(node_id node) const;

    /// True if `node` has an open copy that is this one, or to which this one has a channel.
    [[nodiscard]] bool is_open(node_id node) const;

    /// True if this copy has all writes that it has confirmed, and no copy can have been counted without its knowledge
    /// unless a majority of its record is silent.
    [[nodiscard]] bool vouches() const;

    // --- Levels. `copies` is as in codec::keyspace_request, and `acknowledged` is ascending.

    /// True if a request needs no acknowledgement of another node.
    [[nodiscard]] bool is_met_alone(std::size_t copies) const;

    [[nodiscard]] tally count_write(std::span<const node_id> acknowledged, std::size_t copies) const;
    [[nodiscard]] tally count_read(std::span<const node_id> acknowledged, std::size_t copies) const;

private:
    using answers = std::function<answer(node_id)>;

    struct round {
        std::uint64_t barrier = 0;
        net::monotonic_time began;
        /// The steps of the record when the round began.
        std::map<node_id, std::uint64_t> steps = {};
        /// True in the second round of a retirement, which stores the batches that the first one has collected.
        bool is_second = false;
    };

    [[nodiscard]] node_id self() const noexcept { return space_.shared.self.node; }

    [[nodiscard]] codec::member_standing entry_of(node_id node) const noexcept;

    [[nodiscard]] standing standing_of(node_id node) const noexcept {
        return detail::standing_of(entry_of(node));
    }

    [[nodiscard]] std::vector<witness> list_counted(const answers& heard) const;
    /// `heard` is called for this node, and for the nodes to which this copy has a channel.
    [[nodiscard]] bool is_enough(const answers& heard, bool is_late);
    [[nodiscard]] bool has_census(const answers& heard);

    void mark_former_replicas(net::monotonic_time now);
    /// True if `node` has answered the present round. This node has once the round's data is on its disk.
    [[nodiscard]] bool has_answered(node_id node) const;
    void end_first_round();
    [[nodiscard]] bool is_written_back() const;

    keyspace_state& space_;
    const std::uint32_t number_;
    shard_copy& copy_;
    const shard_peers& peers_;
    const std::vector<node_id>& replicas_;
    /// The results of holder_record::renew() and keyspace_state::ask(); 0 until they are needed.
    std::uint64_t claim_ = 0;
    std::uint64_t question_ = 0;
    std::optional<round> round_;
    /// A node with another member list may enrol again as soon as it is retired, so the next mark waits until this time.
    net::monotonic_time next_mark_{};
    bool is_busy_ = false;
    bool has_given_up_ = false;
};

} // namespace phoenix::replication::detail
