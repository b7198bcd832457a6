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

/// The result of one node::open_agent(), which the agent's copies and their fields share. It opens each field at its
/// first use, and keeps it open from then on.
class agent_handle {
public:
    explicit agent_handle(std::size_t field_count) : fields_(field_count) {}

    agent_handle(const agent_handle&) = delete;
    agent_handle& operator=(const agent_handle&) = delete;
    virtual ~agent_handle() = default;

    /// `position` is that of the field in its struct.
    [[nodiscard]] const field_handle& field(std::size_t position) {
        if (fields_[position].slot == nullptr) {
            open(position);
        }
        return fields_[position];
    }

protected:
    /// Sets an element of `fields_`.
    virtual void open(std::size_t position) = 0;

    std::vector<field_handle> fields_;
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
    using byte_strategy = crdt::conflict::strategy<detail::encoded_value>;

    field_base() = default;

    explicit field_base(const policy& chosen) : declared_(chosen) {}

    field_base(const policy& chosen, byte_strategy strategy)
        : declared_(chosen), strategy_(std::make_shared<const byte_strategy>(std::move(strategy))) {}

    /// Opens the field if this is its first use. Throws errc::invalid_options unless the field belongs to an agent.
    [[nodiscard]] const detail::field_handle& opened() const {
        if (agent_ == nullptr) [[unlikely]] {
            throw_unbound();
        }
        return agent_->field(position_);
    }

    [[nodiscard]] detail::field_slot& any_slot() const { return *opened().slot; }

    [[nodiscard]] const detail::shared_floor& floor() const { return opened().floor; }

private:
    friend detail::field_access;

    [[noreturn]] static void throw_unbound();

    policy declared_;
    /// Null if the field has none. It is shared, since each node::open_agent() copies all fields.
    std::shared_ptr<const byte_strategy> strategy_;
    /// The position in the struct. It is set in the schema's own instance, which agents copy.
    std::size_t position_ = 0;
    std::shared_ptr<detail::agent_handle> agent_;
};

/// The private parts of a field, for schemas, agents and snapshots.
struct detail::field_access {
    static void bind(field_base& field, const std::shared_ptr<agent_handle>& agent) noexcept {
        field.agent_ = agent;
    }

    /// These two throw like field_base::opened().
    [[nodiscard]] static field_handle handle(const field_base& field) { return field.opened(); }

    [[nodiscard]] static std::shared_ptr<field_slot> bound_slot(const field_base& field) {
        return field.opened().slot;
    }

    [[nodiscard]] static std::size_t& position(field_base& field) noexcept { return field.position_; }

    [[nodiscard]] static std::size_t position(const field_base& field) noexcept { return field.position_; }

    [[nodiscard]] static field_base::byte_strategy strategy(const field_base& field) {
        return field.strategy_ != nullptr ? *field.strategy_ : field_base::byte_strategy();
    }
};

} // namespace phoenix::replication::agents
