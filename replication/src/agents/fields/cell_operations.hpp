// The updates of a field that do not depend on its type.
#pragma once

#include <phoenix/replication/detail/agents/field_slot.hpp>

#include <utility>

namespace phoenix::replication::agents::detail {

class field_removal final : public field_operation {
public:
    explicit field_removal(field_slot& slot, removal_scope scope = removal_scope::field) noexcept
        : slot_(slot), scope_(scope) {}

    void apply_locally(const crdt::replica_id& /*writer*/) override { slot_.clear_local(); }

    void apply_to_cell(const cell_change& context) override {
        const cell_type& cells = *slot_.definition().cells;
        if (context.before != nullptr && !cells.summarize(*context.before).is_empty) {
            cells.remove(context.store, *context.before);
        }
    }

    [[nodiscard]] encoded_state apply_to_raft(encoded_view /*state*/,
                                              const crdt::replica_id& /*writer*/) override {
        return {};
    }

    [[nodiscard]] bool may_add_data() const noexcept override { return false; }

    [[nodiscard]] bool is_removal() const noexcept override { return true; }

    [[nodiscard]] bool removes_agent() const noexcept override { return scope_ == removal_scope::agent; }

private:
    field_slot& slot_;
    removal_scope scope_;
};

/// Applies cell_type::amend() to a cell that exists. Only for the store_backend.
class field_amendment final : public field_operation {
public:
    field_amendment(const field_slot& slot, cell_amendment added) noexcept
        : slot_(slot), added_(std::move(added)) {}

    void apply_locally(const crdt::replica_id& /*writer*/) override {}

    void apply_to_cell(const cell_change& context) override {
        // A new deadline must not revive an expired value, or pass to the next one.
        was_applied_ =
            context.before != nullptr &&
            !(added_.deadline && (context.before->is_removed() || context.before->is_expired(context.now)));
        if (was_applied_) {
            slot_.definition().cells->amend(context.store, slot_.key(), added_);
        }
    }

    [[nodiscard]] encoded_state apply_to_raft(encoded_view state,
                                              const crdt::replica_id& /*writer*/) override {
        return {state.begin(), state.end()};
    }

    [[nodiscard]] bool may_add_data() const noexcept override { return false; }

    [[nodiscard]] bool was_applied() const noexcept { return was_applied_; }

private:
    const field_slot& slot_;
    cell_amendment added_;
    bool was_applied_ = false;
};

} // namespace phoenix::replication::agents::detail
