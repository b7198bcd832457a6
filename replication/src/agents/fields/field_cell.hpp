// One field's cell (cell.hpp), as this node sees it.
//
// The cell is "here" if this node serves its shard. Otherwise, the accessors show a replica's last answer, and updates
// are requests to the keyspace (cell_requests.hpp).
#pragma once

#include <phoenix/net/semaphore.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>

#include "agents/fields/cell_home.hpp"
#include "agents/fields/tier_backend.hpp"

#include <limits>
#include <memory>
#include <tuple>

namespace phoenix::replication::agents::detail {

/// A replica's answer to a read.
struct fetched_cell {
    /// Never null. It is empty if the replica has no such cell.
    std::shared_ptr<const unpacked_object> object;
    cell_version version;
    causal_token token;
};

/// The latest state that a handle has read.
struct read_floor {
    /// The copy that had the state; empty before the first read.
    crdt::replica_id copy;
    /// Null if that was this node's copy, which loses nothing within one incarnation.
    std::shared_ptr<const fetched_cell> fetched;

    friend bool operator==(const read_floor&, const read_floor&) = default;
};

/// The result of field_cell::send().
struct sent_update {
    write_receipt receipt;
    bool has_own_delta = false;
};

class field_cell {
public:
    field_cell(field_context& context, const field_slot& slot)
        : context_(context), slot_(slot), field_(slot.definition()),
          home_(cell_home::of(context, field_, slot.key())) {}

    [[nodiscard]] const std::string& key() const noexcept { return slot_.key(); }

    [[nodiscard]] const cell_home& home() const noexcept { return home_; }

    /// Returns null unless the cell is here. Valid until the caller is suspended.
    [[nodiscard]] object_store* store() const { return home_.store(); }

    [[nodiscard]] bool is_here() const { return store() != nullptr; }

    /// False if the cell is elsewhere, and no replica has answered. It then looks empty.
    [[nodiscard]] bool is_known() const { return is_fetched_ || is_here(); }

    /// Returns a timestamp above those in the cell.
    [[nodiscard]] crdt::timestamp stamp() const;

    /// Looks at the store again. The accessors below show the state as of the last call.
    void refresh();

    /// Returns the unpacked cell; null if there is none. Valid until the store changes or the caller is suspended.
    [[nodiscard]] const stored_object* object() const { return object_in(store()); }

    /// False if the cell is missing, empty or expired.
    [[nodiscard]] bool has_value() const {
        return !summary_.is_empty &&
               (summary_.deadline == never || context_.store.wall_time() < summary_.deadline);
    }

    [[nodiscard]] bool has_deadline() const noexcept {
        return !summary_.is_empty && summary_.deadline != never;
    }

    /// Returns the deadline for field_base::expire_after(), which later updates keep.
    [[nodiscard]] std::uint64_t chosen_deadline(std::optional<std::chrono::microseconds> time) const;

    [[nodiscard]] field_source stored_value() const;

    // --- Changes.

    /// True if changes go to this node's copy. While its disk has trouble, they go to another replica,
    /// unless they must reach the disks of all replicas anyway.
    [[nodiscard]] bool is_changed_here() const {
        return is_here() &&
               (!home_.passes_writes_on() || field_.declared.durability() == durability_level::replicated);
    }

    /// Applies an update. Returns true if that has certainly made a delta: see field_host::acknowledge_writes().
    /// Precondition: is_here(), and refresh() was called.
    bool apply(field_operation& change, write_time time, bool is_awaited);

    /// Has a replica apply an update, once it has reached `awaited`. If the update depends on the state, reads that, and
    /// repeats both steps until the replica still has it. Exceptions of the user's function propagate.
    [[nodiscard]] net::task<result<sent_update>> send(field_operation* change, causal_token awaited,
                                                      net::monotonic_time deadline);

    // --- Monotonic reads.

    /// True if the state that the accessors show is known to be no older than a floor. It then becomes the floor.
    /// Precondition: is_known().
    [[nodiscard]] bool admit(read_floor& floor) const;

    /// Looks for a replica that has all that the floor's copy had, so that admit() can succeed. Throws `refusal`.
    [[nodiscard]] net::task<> catch_up(read_floor* floor, net::monotonic_time deadline);

    /// Waits until the accessors show no older state than the handle of an update has read. Unlike a read, it leaves
    /// the floor as it is. Throws `refusal`. Precondition: is_known().
    [[nodiscard]] net::task<> reach_floor(const field_operation* change, net::monotonic_time deadline);

    // --- Waiting. The first two throw `refusal`.

    /// Waits until the node has loaded its ordinary objects, and knows the members.
    [[nodiscard]] static net::task<> until_node_loaded(field_context* context, net::monotonic_time deadline);

    /// Also waits until the cell meets the level and has reached the token, fetches it unless it is here, and calls
    /// refresh().
    [[nodiscard]] net::task<> until_loaded(field_call call);

    /// Fetches a cell that is elsewhere, from a replica that has reached `awaited`. See cell_request::loan_ms.
    [[nodiscard]] net::task<result<>> fetch(consistency_level wanted, causal_token awaited,
                                            net::monotonic_time deadline, std::uint64_t loan_ms = 0);

    /// Names the state that the accessors show. Throws like node::token(). Precondition: is_known().
    [[nodiscard]] causal_token token() const { return is_here() ? home_.token() : fetched_->token; }

private:
    static constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();

    /// A store, its incarnation and a change number; or null, 0 and a value of `fetches_`.
    using sighting = std::tuple<const object_store*, std::uint64_t, std::uint64_t>;

    /// Throws if the report is malformed.
    [[nodiscard]] std::shared_ptr<const unpacked_object> decode(const cell_report& report) const;
    [[nodiscard]] net::task<net::semaphore::permit> until_sole_writer(net::monotonic_time deadline);
    /// Fills the request from the last answer, or without a state. Returns false if it needs one.
    [[nodiscard]] bool describe(field_operation& change, bool has_state, cell_write& request,
                                std::exception_ptr& failure) const;
    void raise(read_floor& floor) const;
    /// Returns the cell if it is at its last index, and has not changed.
    [[nodiscard]] const stored_object* find_unchanged(const object_store& in) const noexcept;
    /// In both, `in` is the result of store().
    [[nodiscard]] const stored_object* object_in(const object_store* in) const;
    void find(const object_store* in);
    void note(const object_store* in, const stored_object& found);
    [[nodiscard]] std::uint64_t deadline_after_update(std::uint64_t now) const noexcept;
    [[nodiscard]] object_store& checked_store() const;

    field_context& context_;
    const field_slot& slot_;
    const field_definition& field_;
    const cell_home home_;

    /// The last answer to a read; null if there was none. The accessors show it while `is_fetched_`.
    std::shared_ptr<const fetched_cell> fetched_;
    bool is_fetched_ = false;
    /// The number of answers that have brought another state.
    std::uint64_t fetches_ = 0;
    /// The version in the last answer that has lent dots.
    cell_version loan_;
    /// The replica that has answered last, which requests prefer.
    node_id replica_ = 0;
    /// The conditional writes of this node take turns, or all but one of them would have to be repeated.
    net::semaphore conditional_writer_{1};

    /// The index of the cell; no_index if there is none.
    std::size_t index_ = no_index;
    sighting seen_;
    /// Grows whenever the cell may have changed, wherever it is.
    std::uint64_t revision_ = 0;
    cell_type::summary summary_{never};
};

} // namespace phoenix::replication::agents::detail
