// A field's cell in the store (cell.hpp), and the epoch that the cell and the Raft group show.
//
// Every move passes through the cell. Local changes of an earlier epoch are joined into the cell, and the changes in
// the cell are joined into the group's state. After a demotion, the group's state is joined into the cell.
#pragma once

#include <phoenix/replication/agents/core/field_context.hpp>
#include <phoenix/replication/agents/core/field_slot.hpp>

#include <limits>

namespace phoenix::replication::agents::detail {

class field_cell {
public:
    field_cell(field_context& context, const field_slot& slot)
        : context_(context), slot_(slot), field_(slot.definition()),
          epoch_{0, field_.declared.consistency()} {}

    [[nodiscard]] const std::string& key() const noexcept { return slot_.key(); }

    /// Looks at the store and the group again. The accessors below show the state as of the last call.
    void refresh();

    [[nodiscard]] const tier_epoch& epoch() const noexcept { return epoch_; }

    /// Returns the unpacked cell; null if there is none. Valid until the store changes or the caller is suspended.
    [[nodiscard]] const stored_object* object() const;

    [[nodiscard]] std::uint64_t last_change() const noexcept { return seen_change_; }

    /// True if the cell has the mark of the present epoch, or needs none.
    [[nodiscard]] bool is_marked() const noexcept {
        return summary_.mark >= epoch_ || epoch_.stage == epoch_stage::forgotten;
    }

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

    /// The value in the cell, and the value in this node's copy of the group.
    [[nodiscard]] field_source stored_value() const;
    [[nodiscard]] field_source raft_value() const;

    /// Returns true if the change has certainly made a delta: see field_host::acknowledge_writes().
    bool apply(field_operation& change, bool is_awaited);
    void join(encoded_view state, const std::optional<tier_epoch>& mark, write_times times = {});
    /// Marks the cell with the group's epoch. After a demotion or a removal, also joins the group's state.
    void seed();

    /// Waits until the node has loaded its cells.
    [[nodiscard]] net::task<> until_loaded(net::monotonic_time deadline);

    /// False from a change of the epoch until the slot has followed it.
    bool is_adopted = true;

private:
    static constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();

    void find();
    void learn(const tier_epoch& seen) noexcept;
    /// Returns to the declared tier if neither the cell nor the group has an epoch any more.
    void forget_epoch_if_gone();
    [[nodiscard]] std::uint64_t deadline_after_update(std::uint64_t now) const noexcept;
    void check_store() const;

    field_context& context_;
    const field_slot& slot_;
    const field_definition& field_;

    /// The latest epoch that the cell or the group has shown. Until `is_recorded_`, it has the declared tier.
    tier_epoch epoch_;
    bool is_recorded_ = false;
    /// The value of raft_fields::moves() at the last refresh().
    std::uint64_t seen_moves_ = 0;

    /// The index of the cell; no_index if there is none.
    std::size_t index_ = no_index;
    std::uint64_t seen_change_ = 0;
    cell_type::summary summary_{std::nullopt, never};
    /// The group's state of a CRDT, converted from the previous version, and its raft_field::version.
    mutable encoded_value converted_;
    mutable std::uint64_t converted_version_ = 0;
};

} // namespace phoenix::replication::agents::detail
