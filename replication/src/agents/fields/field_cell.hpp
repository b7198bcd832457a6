// One field's cell (cell.hpp), as this node sees it.
//
// The cell is "here" if this node serves its shard. Otherwise, the accessors show a replica's last answer, and changes
// run on a borrowed draft (remote_cell.hpp), which counts as being here while they do.
#pragma once

#include <phoenix/replication/detail/agents/field_slot.hpp>

#include "agents/fields/field_context.hpp"
#include "agents/fields/remote_cell.hpp"

#include <functional>
#include <limits>
#include <memory>
#include <tuple>

namespace phoenix::replication::agents::detail {

class field_cell {
public:
    field_cell(field_context& context, const field_slot& slot)
        : context_(context), slot_(slot), field_(slot.definition()),
          home_(cell_home::of(context, field_, slot.key())) {}

    [[nodiscard]] const std::string& key() const noexcept { return slot_.key(); }

    [[nodiscard]] const cell_home& home() const noexcept { return home_; }

    /// Returns null unless the cell is here. Valid until the caller is suspended.
    [[nodiscard]] object_store* store() const { return draft_ != nullptr ? draft_ : home_.store(); }

    [[nodiscard]] bool is_here() const { return store() != nullptr; }

    /// False if the cell is elsewhere, and no replica has answered. It then looks empty.
    [[nodiscard]] bool is_known() const { return is_fetched_ || is_here(); }

    /// True if the node that keeps the cell has a directory. Precondition: is_known().
    [[nodiscard]] bool has_disk() const;

    /// Returns a timestamp above those in the cell.
    [[nodiscard]] crdt::timestamp stamp() const;

    /// Looks at the store again. The accessors below show the state as of the last call.
    void refresh();

    /// Returns the unpacked cell; null if there is none. Valid until the store changes or the caller is suspended.
    [[nodiscard]] const stored_object* object() const;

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

    /// True if changes go to this node's copy. While its disk has trouble, they borrow the cell from another replica,
    /// unless they must reach the disks of all replicas anyway.
    [[nodiscard]] bool is_changed_here() const {
        return is_here() &&
               (!home_.passes_writes_on() || field_.declared.durability() == durability_level::replicated);
    }

    /// True if change() would not wait, so that the caller may take its step directly.
    [[nodiscard]] bool can_change_now() const {
        return is_changed_here() && !context_.server.is_reserved(key()) &&
               (remote_ == nullptr || remote_->is_idle());
    }

    /// Calls `step` while the cell is here, and waits until a replica has applied its effect. If a replica refuses
    /// that, `step` is called again. Its exceptions propagate. Steps take effect in the order of the calls.
    [[nodiscard]] net::task<result<write_receipt>> change(std::function<void()> step,
                                                          net::monotonic_time deadline);

    /// Calls `steps` while `draft` stands for the cell's store.
    void with_draft(object_store& draft, const std::function<void()>& steps);

    /// Applies an update, as a part of a step. Returns true if that has certainly made a delta: see
    /// field_host::acknowledge_writes(). Precondition: is_here().
    bool apply(field_operation& change, bool is_awaited);

    // --- Waiting. The first two throw `refusal`.

    /// Waits until the node has loaded its ordinary objects, and knows the members.
    [[nodiscard]] net::task<> until_node_loaded(net::monotonic_time deadline);

    /// Also waits until the cell meets a level, fetches it unless it is here, and calls refresh().
    [[nodiscard]] net::task<> until_loaded(net::monotonic_time deadline,
                                           consistency_level wanted = consistency_level::local);

    /// Fetches a cell that is elsewhere, from a replica that has reached `awaited`.
    [[nodiscard]] net::task<result<>> fetch(consistency_level wanted, causal_token awaited,
                                            net::monotonic_time deadline);

    /// See agent::reach() and agent::token().
    [[nodiscard]] net::task<result<>> reach(causal_token awaited, net::monotonic_time deadline);
    [[nodiscard]] causal_token token();

    /// Names the state that the accessors show, and the updates that this node has just made. Throws like node::token().
    [[nodiscard]] causal_token shown_token() const;

    /// Makes token() name an update, even if the shard moves or this node turns to another replica. A receipt without a
    /// token stands for an update of this node's copy.
    void note_write(const write_receipt& written);

private:
    static constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();

    /// A store, its incarnation and a change number; or null, 0 and a remote_cell::revision().
    using sighting = std::tuple<const object_store*, std::uint64_t, std::uint64_t>;

    [[nodiscard]] remote_cell& remote();
    /// Returns the cell if it is at its last index, and has not changed.
    [[nodiscard]] const stored_object* find_unchanged(const object_store& in) const noexcept;
    void find();
    void note(const object_store* in, const stored_object& found);
    [[nodiscard]] std::uint64_t deadline_after_update(std::uint64_t now) const noexcept;
    [[nodiscard]] object_store& checked_store() const;

    field_context& context_;
    const field_slot& slot_;
    const field_definition& field_;
    const cell_home home_;
    /// Null until another node is asked.
    std::unique_ptr<remote_cell> remote_;
    bool is_fetched_ = false;
    object_store* draft_ = nullptr;
    /// The tokens of the noted writes, and whether token() has been called since the last of them.
    causal_token written_;
    bool is_named_ = false;
    /// True if only this node's copy can name one of them.
    bool lacks_receipt_ = false;

    /// The index of the cell; no_index if there is none.
    std::size_t index_ = no_index;
    sighting seen_;
    /// Grows whenever the cell may have changed, wherever it is.
    std::uint64_t revision_ = 0;
    cell_type::summary summary_{never};
};

} // namespace phoenix::replication::agents::detail
