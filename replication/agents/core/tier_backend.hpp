// The reads and updates of one field in one tier. All functions may throw `refusal`.
#pragma once

#include <phoenix/replication/agents/core/field_cell.hpp>

namespace phoenix::replication::agents::detail {

inline constexpr const char* moved_expiry_advice =
    "a field that has moved cannot expire, because the tiers have different clocks";

class tier_backend {
public:
    /// Empty if an update has succeeded without waiting. A coroutine would cost more than the rest of such an update.
    using pending_update = std::optional<net::task<result<>>>;

    tier_backend(field_context& context, field_slot& slot, field_cell& cell) noexcept
        : context_(context), slot_(slot), field_(slot.definition()), cell_(cell) {}

    /// `change` must outlive the task. The error is errc::stale if the field has left the tier before the update.
    [[nodiscard]] virtual pending_update update(field_operation& change, consistency_level wanted,
                                                net::monotonic_time deadline) = 0;

    /// See field_slot::expire_after().
    [[nodiscard]] virtual net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                                               consistency_level wanted,
                                                               net::monotonic_time deadline,
                                                               shared_trace trace) = 0;

    /// Returns the value that this node holds, without asking other nodes.
    [[nodiscard]] virtual field_source held() = 0;

    /// Returns a value that keeps the tier's promise and meets the level, unless the field has moved meanwhile.
    [[nodiscard]] virtual net::task<field_source> read(consistency_level wanted,
                                                       net::monotonic_time deadline) = 0;

    /// See field_base::replicas().
    [[nodiscard]] virtual std::vector<node_id> replicas() const = 0;

protected:
    ~tier_backend() = default;

    /// Refuses to add data while the memory is full.
    static void check_memory(const object_store& store, const field_operation* change = nullptr) {
        if (store.is_memory_full() && (change == nullptr || change->may_add_data())) [[unlikely]] {
            throw refusal(errc::memory_full, "the objects of node " + std::to_string(store.self().node) +
                                                 " exceed their share of node_options::memory_max: "
                                                 "free memory with remove() or shrink(), or raise the limit");
        }
    }

    /// Returns the result of an update with durability_level::replicated that all members are too few for.
    [[nodiscard]] result<> too_few_members() const {
        return result<>::unconfirmed(errc::not_durable, "the replication factor is " +
                                                            std::to_string(field_.declared.factor()) +
                                                            ", but the number of members is " +
                                                            std::to_string(context_.schema.members().size()));
    }

    field_context& context_;
    field_slot& slot_;
    const field_definition& field_;
    field_cell& cell_;
};

} // namespace phoenix::replication::agents::detail
