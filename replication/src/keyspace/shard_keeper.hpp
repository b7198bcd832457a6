// This node's part in the record of whole copies (whole_copies.hpp), for one shard: decides when its copy is whole,
// keeps its entry, and notices when no whole copy is left. Use the class only on the loop's thread.
#pragma once

#include "keyspace/service_state.hpp"
#include "keyspace/shard_peer.hpp"
#include "shard/persistence/persistence.hpp"

#include <cstdint>
#include <optional>

namespace phoenix::replication::detail {

class shard_keeper {
public:
    /// The arguments must outlive this object.
    shard_keeper(keyspace_state& space, std::uint32_t number, const shard_peers& peers) noexcept
        : space_(space), number_(number), peers_(peers) {}

    // --- This node's copy.

    /// `disk` is null if the node has none. Otherwise, it must live until end_copy().
    void begin_copy(persistence* disk) noexcept;

    void end_copy() noexcept { own_ = {}; }

    /// For a new copy that had been open before a restart, or that a whole copy has filled.
    void inherit_wholeness() noexcept;
    /// Must be called when the copy opens, unless it was open before and has not been closed since.
    void opened(bool is_alone) noexcept;
    void closed() noexcept;
    /// Makes the copy whole as soon as it may be. Precondition: the copy is open.
    void advance();

    [[nodiscard]] bool is_whole() const noexcept { return own_.stage >= wholeness::unrecorded; }

    /// True from an opening alone until all other members have announced whether there was an earlier copy.
    [[nodiscard]] bool may_replace_lost_copy() const noexcept { return own_.stage == wholeness::in_doubt; }

    /// True if there was such a copy. This node's copy must then close.
    [[nodiscard]] bool replaces_lost_copy() const {
        return may_replace_lost_copy() && !has_whole_peer() && find_keeper() != 0;
    }

    // --- This node's entry.

    /// Makes this node a keeper, or ends that once it `has_no_copy` and a replica has taken over.
    void update_entry(bool has_no_copy);
    /// True if a majority has stored that this node is a keeper. May ask the members.
    [[nodiscard]] bool is_entry_stored();

    /// True from an opening alone until confirm_entry(). The copy then confirms writes only while its node is alone.
    [[nodiscard]] bool lacks_entry() const noexcept {
        return own_.stage != wholeness::partial && own_.stage != wholeness::whole;
    }

    /// Precondition: lacks_entry() and is_entry_stored().
    void confirm_entry() noexcept;

    // --- All copies.

    /// True if this node or a peer has a whole copy.
    [[nodiscard]] bool sees_whole_copy() const noexcept { return is_whole() || has_whole_peer(); }

    /// True if the members that this node has heard would know of a keeper, and none has named one so far.
    [[nodiscard]] bool knows_no_keeper() const;
    /// Must be called when the record, a peer's announcement or is_whole() has changed.
    void watch_for_loss();
    /// Returns a keeper that has announced no whole copy, nor is about to, while none is in sight; otherwise 0.
    [[nodiscard]] node_id missed_keeper() const;

private:
    //   partial    -> whole        inherit_wholeness(); or advance(), once the opening is saved or there is a keeper
    //   partial    -> in_doubt     opened() alone, unless the keyspace is a cache
    //   in_doubt   -> unsaved      advance(), once all other members have announced; or closed()
    //   unsaved    -> unrecorded   advance(), on the same condition
    //   unrecorded -> whole        confirm_entry()
    //
    // After closed(), opened() begins anew: it treats `unsaved` like `partial`, and `unrecorded` like `whole`.
    enum class wholeness : std::uint8_t { partial, in_doubt, unsaved, unrecorded, whole };

    struct own_copy {
        persistence* disk = nullptr;
        wholeness stage = wholeness::partial;
        /// The position from which on the disk shows that the copy has been open.
        std::optional<persistence::position> opening = {};
        /// The question that has followed this copy's entry in the record; 0 until it is needed.
        std::uint64_t entry_question = 0;
    };

    /// Returns a keeper whose copy no empty one may replace; 0 if there is none.
    [[nodiscard]] node_id find_keeper() const;
    [[nodiscard]] bool has_whole_peer() const noexcept;

    [[nodiscard]] bool is_damaged() const noexcept { return own_.disk != nullptr && own_.disk->is_damaged(); }

    keyspace_state& space_;
    const std::uint32_t number_;
    const shard_peers& peers_;
    /// Has the default values while this node has no copy.
    own_copy own_{};
    /// A keeper, while no whole copy is in sight, and the question that has followed this finding; otherwise 0.
    node_id missed_ = 0;
    std::uint64_t missed_question_ = 0;
};

} // namespace phoenix::replication::detail
