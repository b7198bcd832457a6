// Compares this node's objects with those of one peer, and repairs differences.
//
// state_index.hpp explains key hashes and value hashes. Frames are queued until serve(), which needs an up-to-date
// index. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/merkle_tree.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "base/part_options.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/repair/difference_search.hpp"
#include "shard/repair/difference_server.hpp"
#include "shard/repair/object_fetcher.hpp"
#include "shard/repair/object_server.hpp"
#include "shard/repair/state_index.hpp"

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>

namespace phoenix::replication {

/// The state that all links share.
struct repair_context {
    object_store& objects;
    state_index& index;
    const ack_exchange& others;
    const repair_options& options;
    /// The limits of this node.
    const codec::limits& frames;
};

class repair_link {
public:
    /// The differing value hashes of an object.
    struct two_copies {
        field_element ours;
        field_element theirs;

        friend bool operator==(const two_copies&, const two_copies&) = default;
    };

    using differences = std::map<field_element, two_copies>;

    /// `with` must outlive the link.
    repair_link(const repair_context& context, link_id id, const link_peer& to);

    [[nodiscard]] const crdt::replica_id& peer() const noexcept { return seen_.peer; }

    /// Keeps a frame until serve(). Throws errc::protocol_violation if too many frames are waiting.
    void receive(const codec::received_frame& frame);

    void set_digest(const codec::state_digest& theirs) { digest_ = theirs; }

    /// Sends the digest of a new round to the peer.
    void begin_round(const codec::state_digest& ours, protocol_output& out);

    /// Compares the digests if both nodes have sent theirs in the same round. If they differ, the node with the lower
    /// id begins a search.
    void compare(const codec::state_digest& ours);

    /// Handles queued frames, and sends the frames that are due. Returns the latest time for the next call. Throws if
    /// the peer violated the protocol.
    net::monotonic_time serve(net::monotonic_time now, protocol_output& out);

    /// Returns the peer's value hash of an object in the present round; nothing if it is unknown.
    [[nodiscard]] std::optional<field_element> value_hash_of(field_element key_hash) const;

    /// Returns the objects that a repair did not change: each node joined the other's copy in the previous round, yet
    /// both copies still have the same differing value hashes as before.
    [[nodiscard]] differences contradictions() const;

    /// Tells the peer that its copy is damaged. `correct` is the value hash that this node and most others have.
    void offer_replacement(field_element key_hash, field_element correct) {
        replacements_.emplace(key_hash.value(), correct.value());
    }

    /// Replaces this node's copy, which is damaged, by the peer's copy.
    void fetch_replacement(field_element key_hash, field_element correct) {
        fetcher_.add(key_hash.value(), object_fetcher::purpose::replace, correct.value());
    }

    /// Offers a few of the large collections that this round cannot compare, because their changes are in flight.
    /// Begins at the index `next`, and returns the index for the next call.
    [[nodiscard]] std::size_t offer_busy(std::size_t next, protocol_output& out);

    /// True while this node searches for differences, or requests objects from the peer.
    [[nodiscard]] bool is_busy() const noexcept { return search_.has_value() || fetcher_.is_busy(); }

    /// True if the last comparison has found the peer's objects equal to `ours`, with no changes in flight.
    [[nodiscard]] bool matches(const codec::state_digest& ours) const noexcept {
        return seen_.state == agreement::equal && digest_ && digest_->root == ours.root;
    }

    /// Number of local objects that were repaired with the peer's copies.
    [[nodiscard]] std::uint64_t repaired() const noexcept { return fetcher_.repaired(); }

    [[nodiscard]] const peer_convergence& status() const noexcept { return seen_; }

private:
    void handle(net::monotonic_time now, const codec::frame& frame, protocol_output& out);
    /// Warns once if the scopes keep differing. They may differ briefly during an upgrade.
    void check_scope(std::uint64_t ours, protocol_output& out);
    void take_probe(codec::merkle_request request);
    void take_copies(net::monotonic_time now, const codec::frame& frame, protocol_output& out);
    void record_copies(const std::vector<difference>& joined, protocol_output& out);
    /// Works on `requested_`, and returns the time for the next call.
    [[nodiscard]] net::monotonic_time answer_request(net::monotonic_time now, protocol_output& out);
    void record(const difference& found);
    void record_unknown(field_element key_hash);
    /// Returns the objects to compare in this round: all of them, unless many changes are in flight.
    [[nodiscard]] key_range next_part();
    void end_comparison(const key_range& part);
    /// Returns the highest change number (object_store::changes) up to which the peer has all of this node's changes.
    [[nodiscard]] std::uint64_t last_settled() const noexcept;
    /// False if changes of the object are still in flight between this node and the peer.
    [[nodiscard]] bool is_settled(field_element key_hash) const;
    void finish_answer(protocol_output& out);
    /// Offers objects to the peer, in frames that stay within its limits. See codec::object_offer for `correct`.
    void offer(std::span<const std::uint64_t> key_hashes, std::span<const std::uint64_t> correct,
               protocol_output& out);
    void continue_search(protocol_output& out);
    void set_state(agreement state);

    const repair_context& context_;
    link_id id_;
    /// The limits of the peer.
    codec::limits bounds_;
    std::deque<codec::frame> inbox_;
    std::uint64_t round_ = 0;
    std::optional<codec::state_digest> digest_;
    /// Number of successive rounds in which the scopes differed.
    std::uint64_t incomparable_rounds_ = 0;
    std::optional<difference_search> search_;
    /// The round in which the search began. If the next round begins before the search ends, the search does not count
    /// as the new round's comparison.
    std::uint64_t searched_round_ = 0;
    difference_server answers_;
    object_fetcher fetcher_;
    object_server server_;
    /// The request that `server_` has yet to answer.
    std::optional<codec::object_request> requested_;
    /// No request is sent before this time, to stay within the maximum rate of repairs.
    net::monotonic_time next_request_{};
    /// The objects of which the peer has a damaged copy: their key hashes and their correct value hashes.
    std::map<std::uint64_t, std::uint64_t> replacements_;
    /// The digest of the present round covers this node's changes up to this number (object_store::changes).
    std::uint64_t covered_ = 0;
    /// The objects that were compared in the present round; empty until the comparison has ended.
    std::optional<key_range> compared_;
    /// Selects the next range to search when a round cannot compare all objects.
    range_cursor parts_;
    /// Number of differing objects in the present round.
    std::uint64_t found_ = 0;
    differences differing_;
    /// The objects whose copies this node has joined in the present round.
    std::set<field_element> joined_;
    /// Objects that differ, perhaps only because of changes in flight.
    std::set<field_element> unknown_;
    /// True if the peer has left differing objects out of its answers, because changes to them are in flight.
    bool has_left_out_ = false;
    /// The objects that differed in the previous round, if the two nodes then exchanged and joined their copies.
    differences earlier_;
    peer_convergence seen_;
};

} // namespace phoenix::replication
