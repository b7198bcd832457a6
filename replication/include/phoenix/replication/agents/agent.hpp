// The state of one agent: a struct of fields, connected to a node.
//
//   agent<worker_state> state = node.open_agent<worker_state>("worker-7");
//   co_await or_throw(state.region.set("north"));
//   const result<snapshot<worker_state>> seen = co_await state.snapshot();
//   if (seen) { std::cout << seen.value[&worker_state::region]; }
//
// Any node can open any agent, and several nodes can update it at the same time. Copies of an agent are handles on the
// same fields. The values of local fields last until their deadline or, without one, as long as this node has a handle
// on the agent. Destroy all handles before the node.
#pragma once

#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/agent_service.hpp>
#include <phoenix/replication/agents/field.hpp>
#include <phoenix/replication/causal_token.hpp>

#include <boost/pfr/core.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents {

/// The result of agent::describe(). It covers the fields in the tiers `crdt`, `persistent` and `consensus`, and is equal
/// on nodes that have seen the same updates.
struct agent_description {
    /// The nodes that keep any of these fields, ascending. Without such fields, the nodes that keep the others.
    std::vector<node_id> replicas = {};
    /// A vector clock with an entry `{node, 0}` for each node that has changed the agent. The entry grows with each
    /// change by that node, but does not count them. Fields that have expired no longer contribute.
    crdt::version_vector version = {};
    /// The cluster time of the latest of these changes, in microseconds since 1970; nothing if all fields are empty.
    std::optional<std::uint64_t> last_modified = {};
};

namespace detail {

using slot_list = std::vector<std::shared_ptr<field_slot>>;

[[nodiscard]] net::task<result<>> remove_agent(slot_list slots, consistency_level wanted,
                                               net::nanoseconds timeout);
[[nodiscard]] net::task<result<agent_description>> describe_agent(slot_list slots, consistency_level wanted,
                                                                  net::nanoseconds timeout);

/// Fetches the fields that only other nodes keep.
[[nodiscard]] net::task<result<>> fetch_agent(slot_list slots, net::monotonic_time deadline);
[[nodiscard]] causal_token token_of_agent(const slot_list& slots);
[[nodiscard]] net::task<result<>> reach_in_agent(slot_list slots, causal_token awaited,
                                                 net::nanoseconds timeout);

} // namespace detail

/// The values of all fields of an agent, as one node held them at one moment. It does not depend on the node.
template <class State>
class snapshot {
public:
    /// A snapshot in which all fields are empty.
    snapshot() = default;

    /// Use agent::snapshot().
    snapshot(std::shared_ptr<const State> layout, std::vector<std::shared_ptr<const void>> values) noexcept
        : layout_(std::move(layout)), values_(std::move(values)) {}

    template <class T>
    [[nodiscard]] const T& operator[](field<T> State::* member) const {
        if (layout_ == nullptr) {
            static const T empty = T();
            return empty;
        }
        return *static_cast<const T*>(values_[detail::field_access::position(*layout_.*member)].get());
    }

private:
    std::shared_ptr<const State> layout_;
    /// In the order of the struct's members.
    std::vector<std::shared_ptr<const void>> values_;
};

template <class State>
class agent : public State {
public:
    /// Use node::open_agent().
    agent(agent_service& owner, std::string_view id)
        : agent(std::static_pointer_cast<const State>(
              owner.layout_of(replication::detail::cpp_type_of<State>()))) {
        for_each_field([&](field_base& member, std::size_t index) {
            detail::field_access::slot(member) =
                owner.open_slot(replication::detail::cpp_type_of<State>(), index, id);
        });
    }

    agent(const agent&) = default;
    agent(agent&&) noexcept = default;

    /// Makes this a handle on the other agent.
    agent& operator=(agent other) noexcept {
        for_each_field([&](field_base& member, auto index) {
            member = std::move(boost::pfr::get<index>(static_cast<State&>(other)));
        });
        layout_ = std::move(other.layout_);
        return *this;
    }

    /// Copies the values of all fields in one turn of the loop. The values of the tiers `consensus` and `crdt` may be
    /// outdated, and a cached field is empty unless this node has a valid copy. Waits only while the node is loading
    /// or outside the group of its `consensus` fields, and for the fields of which it is no replica; these are fetched
    /// separately. Fails like field::read().
    [[nodiscard]] net::task<result<agents::snapshot<State>>>
    snapshot(net::nanoseconds timeout = default_timeout) {
        net::loop& here = co_await net::this_loop();
        const net::monotonic_time deadline = net::later(here.now(), timeout);
        detail::slot_list slots = field_slots();
        result<> fetched = co_await detail::fetch_agent(std::move(slots), deadline);
        if (!fetched) {
            co_return fetched;
        }
        for (;;) {
            std::vector<std::shared_ptr<const void>> values;
            detail::field_slot* const missing = copy_values(values);
            if (missing == nullptr) {
                co_return result<agents::snapshot<State>>::ok({layout_, std::move(values)});
            }
            result<> held = co_await missing->until_held(deadline);
            if (!held) {
                co_return held;
            }
        }
    }

    /// Returns the agent's replicas, version and time of its last change. With the level `local`, it sees the same
    /// updates as snapshot(), and otherwise the same as field::read(). Fails like these.
    [[nodiscard]] net::task<result<agent_description>>
    describe(const consistency_level& wanted = consistency_level::local,
             net::nanoseconds timeout = default_timeout) {
        return detail::describe_agent(field_slots(), wanted, timeout);
    }

    /// Like node::token(), for the agent's fields in the tiers `crdt` and `persistent`. Call it right after the reads and
    /// updates that it is to name, and merge it into the client's token. It also names all of this node's updates of the
    /// open agent since the previous call. Throws errc::unavailable if it cannot, since a shard has left this node,
    /// until the next update of that field.
    [[nodiscard]] causal_token token() { return detail::token_of_agent(field_slots()); }

    /// Like node::reach(), for these fields. If this node is no replica, its calls on the open agent then use only
    /// replicas that have reached the token, for a further `timeout`.
    [[nodiscard]] net::task<result<>> reach(causal_token awaited,
                                            net::nanoseconds timeout = default_timeout) {
        return detail::reach_in_agent(field_slots(), std::move(awaited), timeout);
    }

    /// Deletes the agent: removes each field like field::remove(). `wanted` applies to the tiers that have levels. The
    /// fields are not removed atomically; if only some of them are, the outcome is `unknown`, and the call should be
    /// repeated. All handles stay valid, and the id can be used again at once.
    [[nodiscard]] net::task<result<>> remove(const consistency_level& wanted = consistency_level::local,
                                             net::nanoseconds timeout = default_timeout) {
        return detail::remove_agent(field_slots(), wanted, timeout);
    }

private:
    explicit agent(std::shared_ptr<const State> layout) : State(*layout), layout_(std::move(layout)) {}

    /// Calls visit(field, index) for each member. Skips members for which schema::add() has reported an error.
    template <class Visit>
    void for_each_field(Visit visit) {
        if constexpr (detail::member_count<State>() > 0) {
            const auto visit_field = [&]<class Member>(Member& member, auto index) {
                if constexpr (detail::valid_field<Member>) {
                    visit(member, index);
                }
            };
            boost::pfr::for_each_field(static_cast<State&>(*this), visit_field);
        }
    }

    [[nodiscard]] detail::slot_list field_slots() {
        detail::slot_list all;
        for_each_field([&](field_base& member, std::size_t /*index*/) {
            all.push_back(detail::field_access::bound_slot(member));
        });
        return all;
    }

    /// Returns a slot whose value this node does not hold yet; null if all values were copied.
    [[nodiscard]] detail::field_slot* copy_values(std::vector<std::shared_ptr<const void>>& values) {
        detail::field_slot* missing = nullptr;
        for_each_field([&]<class T>(field<T>& member, std::size_t /*index*/) {
            auto& slot = static_cast<detail::slot_of<T>&>(*detail::field_access::slot(member));
            if (const std::optional<detail::field_source> source = slot.held()) {
                const T* const value = slot.value(*source);
                values.emplace_back(value != nullptr ? new T(*value) : new T());
            } else {
                missing = &slot;
            }
        });
        return missing;
    }

    std::shared_ptr<const State> layout_;
};

} // namespace phoenix::replication::agents
