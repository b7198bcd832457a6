// The reads and updates of one field in its tier. All functions may throw `refusal`.
#pragma once

#include <phoenix/replication/detail/agents/field_slot.hpp>

#include "agents/fields/field_context.hpp"

namespace phoenix::replication::agents::detail {

/// The call_options of a call that has begun.
struct field_call {
    consistency_level wanted;
    net::monotonic_time deadline;
    causal_token* token = nullptr;
};

class tier_backend {
public:
    /// Empty if an update has succeeded without waiting. A coroutine would cost more than the rest of such an update.
    using pending_update = std::optional<net::task<result<>>>;

    tier_backend(field_context& context, field_slot& slot) noexcept
        : context_(context), slot_(slot), field_(slot.definition()) {}

    tier_backend(const tier_backend&) = delete;
    tier_backend& operator=(const tier_backend&) = delete;
    virtual ~tier_backend() = default;

    /// `change` must outlive the task.
    [[nodiscard]] virtual pending_update update(field_operation& change, const field_call& call) = 0;

    /// See field_slot::expire_after().
    [[nodiscard]] virtual net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                                               field_call call) = 0;

    /// Returns the value that this node holds, without asking other nodes; nothing if read() must be awaited.
    [[nodiscard]] virtual std::optional<field_source> held() = 0;

    /// Returns the result of read() at the level `local`, if that needs no waiting.
    [[nodiscard]] virtual std::optional<field_source> try_read() { return held(); }

    /// Returns a value that meets the level.
    [[nodiscard]] virtual net::task<field_source> read(field_call call) = 0;

    /// See field_base::replicas().
    [[nodiscard]] virtual std::vector<node_id> replicas() const = 0;

    /// Returns the times of the field's writes, as of the last read. An empty field has none, and only the
    /// shared tiers keep them.
    [[nodiscard]] virtual crdt::version_vector times() { return {}; }

protected:
    /// Refuses to add data while the memory is full.
    static void check_memory(object_store& store, const field_operation* change = nullptr) {
        if ((change == nullptr || change->may_add_data()) && !store.admits_growth()) [[unlikely]] {
            throw refusal(errc::memory_full, store.describe_full_memory());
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
};

} // namespace phoenix::replication::agents::detail
