// The findings of the present round about one member's objects, and those of the previous round.
//
// Both sides of a search record them. They give the peer's status, and its vote on damaged copies. state_index.hpp
// explains key hashes and value hashes. Not thread-safe.
#pragma once

#include <phoenix/replication/merkle_tree.hpp>
#include <phoenix/replication/status.hpp>

#include "shard/repair/repair_link.hpp"
#include "shard/repair/state_index.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <set>

namespace phoenix::replication {

class peer_comparison {
public:
    /// The differing value hashes of an object.
    struct two_copies {
        field_element ours;
        field_element theirs;

        friend bool operator==(const two_copies&, const two_copies&) = default;
    };

    using differences = std::map<field_element, two_copies>;

    /// `link` must outlive the comparison.
    explicit peer_comparison(const repair_link& link)
        : link_(link), index_(link.index()), status_{link.peer()} {}

    void begin_round(std::uint64_t round);

    [[nodiscard]] std::uint64_t round() const noexcept { return round_; }

    /// Records that the objects in `part` were compared. Does nothing if a later round has begun since the search did.
    void end_search(std::uint64_t round, const key_range& part);

    /// Records that the peer hashes its objects differently.
    void set_incomparable() {
        is_incomparable_ = true;
        set_state(agreement::unknown);
    }

    /// True from the beginning of a round until neither side searches any more.
    [[nodiscard]] bool is_open() const noexcept { return round_ != 0 && !compared_ && !is_incomparable_; }

    /// False if changes of the object are still in flight between this node and the peer.
    [[nodiscard]] bool is_settled(field_element key_hash) const;

    /// Counts a differing object. Returns false, instead, if changes in flight may explain the difference.
    [[nodiscard]] bool count(field_element key_hash);
    /// Records the peer's value hash of a differing object.
    void record(const difference& found);
    /// Records that this node has joined the peer's copy.
    void record_joined(const difference& found);

    /// Records that the peer was sent this node's whole copy.
    void record_sent(field_element key_hash) { sent_.insert(key_hash); }

    /// Records that the peer has left differing objects out of a reply, because changes to them are in flight.
    void record_left_out() noexcept { has_left_out_ = true; }

    /// Returns the peer's value hash of an object in the present round; nothing if it is unknown.
    [[nodiscard]] std::optional<field_element> value_hash_of(field_element key_hash) const;

    /// Returns the objects that a repair did not change: each node joined the other's copy in the previous round, yet
    /// both copies still have the same differing value hashes as before.
    [[nodiscard]] differences contradictions() const;

    [[nodiscard]] const peer_convergence& status() const noexcept { return status_; }

private:
    void record_unknown(field_element key_hash);
    void set_state(agreement state);

    const repair_link& link_;
    const state_index& index_;
    std::uint64_t round_ = 0;
    /// The digest of the present round covers this node's changes up to this number (object_store::changes).
    std::uint64_t covered_ = 0;
    /// The objects that were compared in the present round; empty until the search has ended.
    std::optional<key_range> compared_;
    bool is_incomparable_ = false;
    /// Number of differing objects in the present round.
    std::uint64_t found_ = 0;
    differences differing_;
    std::set<field_element> joined_;
    std::set<field_element> sent_;
    /// Objects that differ, perhaps only because of changes in flight.
    std::set<field_element> unknown_;
    bool has_left_out_ = false;
    /// The objects that differed in the previous round, if the two nodes then exchanged and joined their copies.
    differences earlier_;
    peer_convergence status_;
};

} // namespace phoenix::replication
