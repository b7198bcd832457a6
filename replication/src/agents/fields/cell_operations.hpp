// The updates of a field that do not depend on its type.
#pragma once

#include <phoenix/replication/detail/agents/field_slot.hpp>

#include <cstdint>

namespace phoenix::replication::agents::detail {

class field_removal final : public field_operation {
public:
    explicit field_removal(field_slot& slot) noexcept : slot_(slot) {}

    void apply_locally(const crdt::replica_id& /*writer*/) override { slot_.clear_local(); }

    void apply_to_cell(const cell_change& context) override {
        const cell_type& cells = *slot_.definition().cells;
        if (context.before != nullptr && !cells.summarize(*context.before).is_empty) {
            context.store.remove(context.before->index());
        }
    }

    [[nodiscard]] bool describe(cell_edit& edit, const cell_base* /*base*/) override {
        edit.what = cell_edit::action::remove;
        return true;
    }

    [[nodiscard]] encoded_state apply_to_raft(encoded_view /*state*/,
                                              const crdt::replica_id& /*writer*/) override {
        return {};
    }

    [[nodiscard]] bool may_add_data() const noexcept override { return false; }

    [[nodiscard]] bool is_removal() const noexcept override { return true; }

private:
    field_slot& slot_;
};

/// Sets the deadline of a cell that has a value, and is no modification otherwise. Only for the store_backend.
class field_expiry final : public field_operation {
public:
    field_expiry(const field_slot& slot, std::uint64_t deadline) noexcept
        : slot_(slot), deadline_(deadline) {}

    void apply_locally(const crdt::replica_id& /*writer*/) override {}

    void apply_to_cell(const cell_change& context) override {
        // A new deadline must not revive an expired value, or pass to the next one.
        is_modification = context.before != nullptr && !context.before->is_removed() &&
                          !context.before->is_expired(context.now);
        if (is_modification) {
            slot_.definition().cells->set_deadline(context.store, slot_.key(), deadline_);
        }
    }

    [[nodiscard]] encoded_state apply_to_raft(encoded_view state,
                                              const crdt::replica_id& /*writer*/) override {
        return {state.begin(), state.end()};
    }

    [[nodiscard]] bool may_add_data() const noexcept override { return false; }

    [[nodiscard]] bool describe(cell_edit& edit, const cell_base* /*base*/) override {
        edit.what = cell_edit::action::deadline;
        edit.parts.emplace_back(text_of(crdt::encode(deadline_)));
        return true;
    }

private:
    const field_slot& slot_;
    std::uint64_t deadline_;
};

} // namespace phoenix::replication::agents::detail
