// Finds the objects that differ between this node and a peer, by a descent in their Merkle trees.
//
//   difference_search search(index);
//   while (const auto request = search.ask(peer_limits)) {
//       ... send the request, and wait for the reply ...
//       for (const std::uint64_t key_hash : search.take(reply)) { ... }
//   }
//
// The search requests the hashes of a subtree's children, and continues with those that differ. For a small subtree, it
// sends a list of its objects instead, and the peer names those that differ. state_index.hpp explains key hashes.
//
// If the index has sketches (key_sketch.hpp), they end the descent early. The first request is a sketch of all objects,
// which resolves up to 20 differences. Later, the share of equal children shows how many differences the others have.
// Neighbouring children then share a sketch of just that capacity. If a sketch overflows, the descent goes on.
//
// The index may change between requests. At worst, a difference is missed until the next search. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/replication/merkle_tree.hpp>
#include <phoenix/replication/options.hpp>

#include "shard/repair/state_index.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <vector>

namespace phoenix::replication {

class difference_search {
public:
    /// Searches only the objects in `part`. `index` must outlive the search, and be up to date at each call.
    /// If more than the fraction `threshold` of a subtree's objects differs, their hashes are listed instead of sketched.
    explicit difference_search(const state_index& index, const key_range& part = {}, double threshold = 0.4);

    [[nodiscard]] const key_range& part() const noexcept { return part_; }

    /// Returns the next request; nothing if the search is over. Precondition: the previous request was answered.
    [[nodiscard]] std::optional<codec::merkle_request> ask(const codec::limits& bounds);

    /// Returns the key hashes of the differing objects in a reply. Throws errc::protocol_violation if the reply does
    /// not fit the last request, and errc::limit_exceeded if too many ranges differ.
    std::vector<std::uint64_t> take(const codec::merkle_reply& reply);

    [[nodiscard]] bool is_waiting() const noexcept { return !asked_.empty(); }

private:
    /// A range that is still to be compared. Steps that can share a request are neighbours in their order.
    struct step {
        codec::merkle_query query;
        key_range range;
        /// If the hashes of the range's subtrees were compared: the length of their prefixes, and a bit for each one
        /// that differs.
        unsigned subtree_bits = 0;
        unsigned subtrees = ~0U;
        /// The capacity of a sketch.
        std::size_t capacity = 0;

        friend auto operator<=>(const step&, const step&) = default;
    };

    /// The number of bytes of each hash that are compared.
    [[nodiscard]] std::size_t hash_bytes() const noexcept;
    /// Returns the bytes that a step can take in a request or in its reply, whichever is more.
    [[nodiscard]] std::size_t bytes_of(const step& next) const noexcept;
    void append(const step& next, codec::merkle_request& request) const;
    void take_children(const std::vector<step>& parents, const codec::merkle_reply& reply);
    /// Plans sketches for the `differing` children of a subtree. `density` is the mean number of differences per child.
    void plan_sketches(const key_range& parent, unsigned differing, double density);
    /// Plans to compare the children of a step's subtrees.
    void descend(const step& from);

    const state_index& index_;
    key_range part_;
    double threshold_;
    std::set<step> steps_;
    /// The steps of the request that awaits its reply.
    std::vector<step> asked_;
    std::uint64_t requests_ = 0;
};

} // namespace phoenix::replication
