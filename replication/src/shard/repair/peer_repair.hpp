// Finds the objects in which this node and one member differ, and repairs them. Start reading at run().
//
// This is the side that asks. The peer answers through its repair_server. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/merkle_tree.hpp>
#include <phoenix/replication/status.hpp>

#include "shard/repair/object_fetcher.hpp"
#include "shard/repair/peer_comparison.hpp"
#include "shard/repair/repair_link.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <span>

namespace phoenix::replication {

class peer_repair {
public:
    /// `link` must outlive this object.
    explicit peer_repair(repair_link& link)
        : link_(link), context_(link.context()), comparison_(link),
          fetcher_(context_.objects, link.index(), link, context_.bounds) {}

    /// Ends only by an exception.
    [[nodiscard]] net::task<> run();

    [[nodiscard]] const crdt::replica_id& peer() const noexcept { return link_.peer(); }

    /// True from the moment at which the roots differ, or before objects are requested, until the last copy is joined.
    [[nodiscard]] bool is_busy() const noexcept { return search_.has_value() || is_fetching_; }

    // --- Rounds.

    /// Sends the digest of a new round to the peer.
    void begin_round(const codec::state_digest& ours);

    void set_digest(const codec::state_digest& theirs) { digest_ = theirs; }

    /// Compares the roots if both nodes have sent theirs in the same round. If they differ, the node with the lower id
    /// begins a search.
    void compare_roots(const codec::state_digest& ours);

    [[nodiscard]] peer_comparison& comparison() noexcept { return comparison_; }

    [[nodiscard]] const peer_convergence& status() const noexcept { return comparison_.status(); }

    /// True if the last comparison has found the peer's objects equal to `ours`, with no changes in flight.
    [[nodiscard]] bool matches(const codec::state_digest& ours) const noexcept {
        return status().state == agreement::equal && digest_ && digest_->root == ours.root;
    }

    // --- Offers.

    void receive(const codec::object_offer& offer);

    /// Tells the peer, in the next begin_round(), that its copy is damaged. `correct` is the value hash that this node
    /// and most others have.
    void offer_replacement(field_element key_hash, field_element correct) {
        replacements_.emplace(key_hash.value(), correct.value());
    }

    /// Replaces this node's copy, which is damaged, by the peer's copy.
    void fetch_replacement(field_element key_hash, field_element correct);

    /// Offers a few of the large collections that this round cannot compare, because their changes are in flight.
    /// Begins at the index `next`, and returns the index for the next call.
    [[nodiscard]] std::size_t offer_busy(std::size_t next);

private:
    [[nodiscard]] net::task<> search();
    [[nodiscard]] net::task<codec::merkle_reply> ask_for_hashes(const codec::merkle_request& request);
    [[nodiscard]] net::task<> fetch_and_offer();
    [[nodiscard]] net::task<codec::object_copies> ask_for_objects(const codec::object_request& request);
    /// Returns the objects to compare in this round: all of them, unless many changes are in flight.
    [[nodiscard]] key_range next_part();
    /// Warns once if the scopes keep differing. They may differ briefly during an upgrade.
    void check_scope(std::uint64_t ours);
    /// Offers objects to the peer, in frames that stay within the limits. See codec::object_offer for `correct`.
    void offer(std::span<const std::uint64_t> key_hashes, std::span<const std::uint64_t> correct);

    struct planned_search {
        std::uint64_t round;
        key_range part;
    };

    repair_link& link_;
    repair_context& context_;
    peer_comparison comparison_;
    object_fetcher fetcher_;
    /// The peer's latest digest.
    std::optional<codec::state_digest> digest_;
    /// Number of successive rounds in which the scopes differed.
    std::uint64_t incomparable_rounds_ = 0;
    /// Set from the moment at which the roots differ until the search has ended.
    std::optional<planned_search> search_;
    /// Selects the next range to search when a round cannot compare all objects.
    range_cursor parts_;
    bool is_fetching_ = false;
    /// No objects are requested before this time, to stay within the maximum rate of repairs.
    net::monotonic_time next_request_{};
    /// The objects of which the peer has a damaged copy: their key hashes and their correct value hashes.
    std::map<std::uint64_t, std::uint64_t> replacements_;
};

} // namespace phoenix::replication
