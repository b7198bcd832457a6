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

namespace detail {
struct field_access;

/// The parts of a field that its tasks keep.
struct field_handle {
    std::shared_ptr<field_slot> slot;
    shared_floor floor;
};

/// Lets `work` outlive the last handle on a field.
template <class Result>
[[nodiscard]] net::task<Result> keep_open([[maybe_unused]] std::shared_ptr<field_slot> slot,
                                          net::task<Result> work) {
    co_return co_await std::move(work);
}
} // namespace detail

class field_base {
public:
    /// The policy with which the field was declared.
    [[nodiscard]] const policy& declared() const noexcept { return declared_; }

    /// Returns the ids of the nodes that keep the field, ascending, as far as this node knows: this node (`local`), the
    /// owner (`cache`), the group's members (`consensus`), or the agent's replicas. They may be down or behind.
    [[nodiscard]] std::vector<node_id> replicas() const;

    /// Empties the field. Completes like an update, and is accepted while the memory is full.
    /// In the tiers `crdt` and `persistent`, updates that the replica has not seen survive, and a type that is not
    /// crdt::removable is rejected with errc::unsupported_type.
    [[nodiscard]] net::task<result<raft::operation_id>> remove(const call_options& options = {});

    /// Makes the field expire after this time, at most 100 years. Completes like an update. The value is false if the
    /// field is empty. Updates keep the deadline, unless the policy has a TTL or the tier is `cache`. Rejected for a
    /// type that could not have a TTL.
    [[nodiscard]] net::task<result<bool>> expire_after(std::chrono::microseconds time,
                                                       const call_options& options = {});

    /// Like expire_after(), but removes the deadline. Rejected if the policy has a TTL.
    [[nodiscard]] net::task<result<bool>> persist(const call_options& options = {});

    /// Settles an update of a consensus field whose outcome is unknown, on any node. `which` is the value in its result.
    /// Returns `ok` if the update was applied, and `rejected` if it never will be. Fails like raft::group::resolve().
    /// The outcome stays `unknown` for the empty id, which the other tiers and a stopping node return.
    [[nodiscard]] net::task<result<>> resolve(raft::operation_id which, const call_options& options = {});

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

    [[nodiscard]] const detail::shared_floor& floor() const noexcept { return floor_; }

private:
    friend detail::field_access;

    [[noreturn]] static void throw_unbound();

    policy declared_;
    crdt::conflict::strategy<detail::encoded_value> strategy_;
    /// The position in the struct. Set only in the schema's own instance of the struct.
    std::size_t position_ = 0;
    std::shared_ptr<detail::field_slot> slot_;
    detail::shared_floor floor_;
};

/// The private parts of a field, for schemas, agents and snapshots.
struct detail::field_access {
    static void bind(field_base& field, std::shared_ptr<field_slot> slot) {
        field.floor_ = slot->make_floor();
        field.slot_ = std::move(slot);
    }

    [[nodiscard]] static field_handle handle(const field_base& field) {
        return {bound_slot(field), field.floor_};
    }

    /// Throws like field_base::any_slot().
    [[nodiscard]] static std::shared_ptr<field_slot> bound_slot(const field_base& field) {
        return {field.slot_, &field.any_slot()};
    }

    [[nodiscard]] static std::size_t& position(field_base& field) noexcept { return field.position_; }

    [[nodiscard]] static std::size_t position(const field_base& field) noexcept { return field.position_; }

    [[nodiscard]] static const auto& strategy(const field_base& field) noexcept { return field.strategy_; }
};

} // namespace phoenix::replication::agents
