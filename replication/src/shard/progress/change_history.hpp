// Uses a peer's version vector to determine which changes of the local object store the peer lacks.
//
//   change_history history;
//   history.add(objects.changes(), joined);      // requires that the version vector `joined` covers every change
//   const std::uint64_t last = history.find(peer.has);      // the peer has all changes up to number `last`
//
// Each call of add() sets a mark. At most 63 marks are kept: many recent ones, and few old ones. A peer whose vector
// lies between two marks is considered to have only the changes up to the earlier mark. A state transfer to a returning
// node therefore contains a few percent more changes than necessary. Not thread-safe.
#pragma once

#include "base/batch_vector.hpp"
#include "shard/progress/peer_table.hpp"

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::replication {

class change_history {
public:
    /// add() needs room for one more, and a capacity of 65 would take the memory of 128.
    static constexpr std::size_t marks_max = 63;

    /// Records that `batches` contain all changes up to number `changes` (object_store::changes).
    void add(std::uint64_t changes, const batch_vector& batches);

    /// Returns the number of the last change that a node with these batches is known to have; 0 if it may have none.
    [[nodiscard]] std::uint64_t find(const batch_vector& has) const noexcept;

    /// The number of vector entries in all marks.
    [[nodiscard]] std::size_t entries() const noexcept;

    /// The number of the last change that was recorded; 0 before the first.
    [[nodiscard]] std::uint64_t last() const noexcept { return marks_.empty() ? 0 : marks_.back().changes; }

    /// Like find(), for a repair with `peer`, which is null if it is unknown. A peer that lacks the watermark would not
    /// learn of its removals from copies of objects, so the result is then 0.
    [[nodiscard]] std::uint64_t last_change_at(const known_peer* peer) const noexcept {
        return peer != nullptr && has_watermark(peer) ? find(peer->has) : 0;
    }

    /// Sets the batches of this node's watermarks (shard/delta/watermarks.hpp).
    void set_watermark(batch_vector batches) noexcept {
        watermark_revision_ += batches != watermark_ ? 1U : 0U;
        watermark_ = std::move(batches);
    }

    /// Increases whenever these batches change.
    [[nodiscard]] std::uint64_t watermark_revision() const noexcept { return watermark_revision_; }

    /// True if `peer`, which may be null, is known to have these batches.
    [[nodiscard]] bool has_watermark(const known_peer* peer) const noexcept {
        return watermark_.empty() || (peer != nullptr && watermark_.leq(peer->has));
    }

private:
    struct mark {
        std::uint64_t changes;
        /// Only the entries that the earlier marks lack. Most entries are those of former incarnations, and never change.
        batch_vector added;
    };

    /// Removes the mark that matters least.
    void thin_out();

    std::vector<mark> marks_;
    /// The union of all marks.
    batch_vector all_;
    batch_vector watermark_;
    std::uint64_t watermark_revision_ = 0;
};

} // namespace phoenix::replication
