// The closings that one copy of a shard has promised and completed, and the rules by which it refuses data from the past.
//
//   send(ledger.report(here).encode());                         // before any data on a link
//   if (ledger.receive(here, theirs) == closing_verdict::accepted) { ... }
//   ledger.promise(offer);                                      // the answer to the second barrier
//   ledger.complete(offer.id);                                  // once all holders have promised
//
// A closing (shard/gc/closings.hpp) declares that all holders have all batches of some ended incarnations. A copy that
// has missed one may have further batches of them, or data whose tombstones are gone. So two copies exchange data only
// if each has the other's completed closing, or has promised it, or is *new* to it: it has nothing that the closing
// speaks of. A new copy inherits the closing and the promise of its peer, since it is about to get such data.
//
// tests/models/watermarks.py is a model of the rules. The class does no I/O. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/delta.hpp>
#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/crdt/replica.hpp>

#include "base/batch_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::replication {

struct closing {
    /// All zeros for no closing.
    codec::closing_id id = {};
    /// The number of the closer's request for the first barrier.
    std::uint64_t request = 0;
    /// The processes that take part, ascending.
    std::vector<crdt::replica_id> holders = {};
    /// The batches that each of them has when it promises.
    batch_vector horizon = {};
    /// The incarnations that have no further batches. All entries are closed.
    crdt::dot_vector ended = {};

    [[nodiscard]] bool exists() const noexcept { return id.number != 0; }

    /// Returns the incarnation in which a node takes part; 0 if it does not.
    [[nodiscard]] std::uint64_t incarnation_of(node_id node) const noexcept;
    [[nodiscard]] bool has(const crdt::replica_id& process) const noexcept;

    /// True if the closing ends an origin without this batch.
    [[nodiscard]] bool excludes(const crdt::replica_id& origin, std::uint64_t number) const noexcept;
};

/// A process, and the origins of all changes that it has.
struct copy_contents {
    crdt::replica_id process = {};
    std::vector<crdt::replica_id> origins = {};
};

/// The facts by which a copy is judged.
struct closing_standing : copy_contents {
    /// The incarnation in which its directory first met a cluster; 0 unless the process was restored from that directory.
    std::uint64_t first_incarnation = 0;
    codec::closing_id completed = {};
    codec::closing_id promised = {};
    /// The last promise that it has given up.
    codec::closing_id broken = {};
    /// See closing_ledger::excuse() and closing_ledger::ended().
    bool is_excused = false;
    crdt::dot_vector ended = {};
};

/// The content of a `closing_report` frame, and of a ledger on disk.
struct closing_state {
    closing_standing standing = {};
    closing completed = {};
    closing promised = {};

    /// True if a peer would learn nothing from it.
    [[nodiscard]] bool is_blank() const noexcept;

    [[nodiscard]] std::vector<std::byte> encode() const;
    /// Throws crdt::decode_error.
    [[nodiscard]] static closing_state decode(std::span<const std::byte> bytes);
};

enum class closing_verdict : std::uint8_t {
    accepted,
    peer_is_outdated, ///< the peer has missed a completed closing
    self_is_outdated, ///< this copy has
    peer_has_ended,   ///< the promised closing ends the peer's process, so its data must wait for the outcome
};

class closing_ledger {
public:
    [[nodiscard]] const closing& completed() const noexcept { return completed_; }

    /// The last closing whose horizon all guests have, too. It is completed() or an earlier one, and is not saved.
    [[nodiscard]] const closing& settled() const noexcept { return settled_; }

    /// Is later than completed(), or else does not exist.
    [[nodiscard]] const closing& promised() const noexcept { return promised_; }

    /// The id of the last promise that this copy has given up.
    [[nodiscard]] const codec::closing_id& broken() const noexcept { return broken_; }

    /// The incarnations that are known to have ended, whether a closing has closed them or not.
    [[nodiscard]] const crdt::dot_vector& ended() const noexcept { return ended_; }

    /// `revision` counts all changes, and `news` those that peers cannot find out by themselves.
    [[nodiscard]] std::uint64_t revision() const noexcept { return revision_; }

    [[nodiscard]] std::uint64_t news() const noexcept { return news_; }

    /// Records that a process and its predecessors have ended. Set `is_news` unless the peers see that, too.
    void note_ended(const crdt::replica_id& process, bool is_news);

    /// Makes the whole state news.
    void announce() noexcept {
        ++revision_;
        ++news_;
    }

    // --- Closings in which this process takes part.

    /// Precondition: the offer is later than completed().
    void promise(const crdt::replica_id& self, closing offer);

    /// Completes the promised closing. Returns false if that has another id, unless `id` was completed or superseded.
    [[nodiscard]] bool complete(const codec::closing_id& id);

    /// Makes the completed closing the settled one. Otherwise, that happens when its successor completes.
    void settle() {
        settled_ = completed_;
        ++revision_;
    }

    /// Gives up the promise. Peers that have it, too, follow when they get the next report.
    void break_promise() noexcept;

    // --- Links.

    /// Must be called when the copy gets into a cluster. From then on, it may have votes and data that others rely on.
    void meet(const crdt::replica_id& self) noexcept;

    /// True if no cluster can have any data of this copy.
    [[nodiscard]] bool is_fresh() const noexcept {
        return first_incarnation_ == 0 && !is_excused_ && !is_moved_;
    }

    [[nodiscard]] closing_state report(copy_contents here) const;

    /// Judges both copies. If they may exchange data, learns from the peer. Otherwise, changes nothing.
    [[nodiscard]] closing_verdict receive(const copy_contents& here, const closing_state& theirs);

    /// The counterpart of receive() for a guest, which neither promises nor judges.
    void follow(const closing& completed);

    /// True if a peer has missed the completed closing. The standing may be an old one of that process.
    [[nodiscard]] bool refuses(const closing_standing& peer) const;

    /// True if a peer must get this batch by a state transfer. From the log, it could get a write without the later
    /// ones, which the holders have folded or forgotten.
    [[nodiscard]] bool withholds(const crdt::replica_id& peer, const crdt::replica_id& origin,
                                 std::uint64_t number) const noexcept;

    // --- The disk.

    [[nodiscard]] std::vector<std::byte> save(const crdt::replica_id& self) const;
    /// Replaces the state by a result of save(). Throws crdt::decode_error.
    void restore(node_id self, std::span<const std::byte> saved);

    /// Lets the copy pass for a new one until its next promise: after damage, or if an operator has accepted a rollback.
    void excuse() noexcept;

    [[nodiscard]] bool is_excused() const noexcept { return is_excused_; }

    /// A cache is always excused, since it opens without absent holders, and may bring removed data back.
    void set_cache(bool is_cache) noexcept { is_cache_ = is_cache; }

    [[nodiscard]] bool is_cache() const noexcept { return is_cache_; }

private:
    [[nodiscard]] closing_standing standing(copy_contents here) const;
    [[nodiscard]] closing_verdict judge(const closing_standing& own, const closing_state& theirs) const;
    /// True if the peer shows that the promised closing has failed, or that some copy has met data from before it.
    [[nodiscard]] bool is_promise_void(const closing_standing& peer) const;
    void adopt(closing later);
    void merge_ended(const crdt::dot_vector& more, bool is_news);

    closing completed_;
    closing promised_;
    closing settled_;
    codec::closing_id broken_;
    crdt::dot_vector ended_;
    /// Follows the incarnation of a process that began empty. Its first one may only seem old, if its clock was behind.
    std::uint64_t first_incarnation_ = 0;
    bool is_restored_ = false;
    /// True if the directory has been in a cluster under another node id.
    bool is_moved_ = false;
    bool is_excused_ = false;
    bool is_cache_ = false;
    std::uint64_t revision_ = 0;
    std::uint64_t news_ = 0;
};

} // namespace phoenix::replication
