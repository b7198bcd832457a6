// The functions of a field (field.hpp) that do not depend on its type.
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/agents/policy.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>
#include <phoenix/replication/result.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::replication::agents {

inline constexpr net::nanoseconds default_timeout = std::chrono::seconds(5);

namespace detail {
struct field_access;
}

class field_base {
public:
    /// The policy with which the field was declared.
    [[nodiscard]] const policy& declared() const noexcept { return declared_; }

    /// Returns the ids of the nodes that keep the field, ascending, as far as this node knows: this node (`local`), the
    /// owner (`cache`), the group's members (`consensus`), or the agent's replicas. They may be down or behind.
    [[nodiscard]] std::vector<node_id> replicas() const;

    /// Empties the field. Completes like an update, and is accepted while the memory is full.
    /// In the tiers `crdt` and `persistent`, updates that this node has not seen survive. A type that is not
    /// crdt::removable loses these, too, and leaves a small record for ever.
    [[nodiscard]] net::task<result<>> remove(const consistency_level& wanted = consistency_level::local,
                                             net::nanoseconds timeout = default_timeout);

    [[nodiscard]] net::task<result<>> remove(net::nanoseconds timeout) {
        return remove(consistency_level::local, timeout);
    }

    /// Makes the field expire after this time, at most 100 years. Completes like an update. The value is false if the
    /// field is empty. Updates keep the deadline, unless the policy has a TTL or the tier is `cache`. Rejected for a
    /// type that could not have a TTL.
    [[nodiscard]] net::task<result<bool>>
    expire_after(std::chrono::microseconds time, const consistency_level& wanted = consistency_level::local,
                 net::nanoseconds timeout = default_timeout);

    /// Like expire_after(), but removes the deadline. Rejected if the policy has a TTL.
    [[nodiscard]] net::task<result<bool>> persist(const consistency_level& wanted = consistency_level::local,
                                                  net::nanoseconds timeout = default_timeout);

protected:
    field_base() = default;

    explicit field_base(const policy& chosen, crdt::conflict::strategy<detail::encoded_value> strategy = {})
        : declared_(chosen), strategy_(std::move(strategy)) {}

    /// Throws errc::invalid_options unless the field belongs to an agent.
    [[nodiscard]] detail::field_slot& any_slot() const {
        if (slot_ == nullptr) [[unlikely]] {
            throw_unbound();
        }
        return *slot_;
    }

private:
    friend detail::field_access;

    [[noreturn]] static void throw_unbound();

    policy declared_;
    crdt::conflict::strategy<detail::encoded_value> strategy_;
    /// The position in the struct. Set only in the schema's own instance of the struct.
    std::size_t position_ = 0;
    std::shared_ptr<detail::field_slot> slot_;
};

/// The private parts of a field, for schemas, agents and snapshots.
struct detail::field_access {
    [[nodiscard]] static auto& slot(field_base& field) noexcept { return field.slot_; }

    /// Throws like field_base::any_slot().
    [[nodiscard]] static std::shared_ptr<field_slot> bound_slot(const field_base& field) {
        return {field.slot_, &field.any_slot()};
    }

    [[nodiscard]] static std::size_t& position(field_base& field) noexcept { return field.position_; }

    [[nodiscard]] static std::size_t position(const field_base& field) noexcept { return field.position_; }

    [[nodiscard]] static const auto& strategy(const field_base& field) noexcept { return field.strategy_; }
};

} // namespace phoenix::replication::agents
