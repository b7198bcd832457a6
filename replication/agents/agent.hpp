// The state of one agent: a struct of fields, connected to a node.
//
//   agent<worker_state> state = node.open_agent<worker_state>("worker-7");
//   const result<> done = co_await state.region.set("north");
//   const result<snapshot<worker_state>> seen = co_await state.snapshot();
//   if (seen) { std::cout << seen.value[&worker_state::region]; }
//
// Any node can open any agent, and several nodes can update it at the same time. Copies of an agent are handles on the
// same fields. The values of local fields last as long as this node has a handle on the agent. Destroy all handles
// before the node.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/agent_service.hpp>
#include <phoenix/replication/agents/field.hpp>

#include <boost/pfr/core.hpp>

#include <cstddef>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents {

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
        : agent(std::static_pointer_cast<const State>(owner.layout_of(typeid(State)))) {
        for_each_field([&](field_base& member, std::size_t index) {
            detail::field_access::slot(member) = owner.open_slot(typeid(State), index, id);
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

    /// Copies the values of all fields in one turn of the loop. Asks no other node, so the values of the tiers
    /// `consensus` and `crdt` may be outdated, and a cached field is empty unless this node has a valid copy. Waits
    /// only while the node is loading. Fails like field::read().
    [[nodiscard]] net::task<result<agents::snapshot<State>>>
    snapshot(net::nanoseconds timeout = default_timeout) {
        net::loop& here = co_await net::this_loop();
        const net::monotonic_time deadline = net::later(here.now(), timeout);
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
