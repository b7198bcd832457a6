#include <phoenix/replication/agents/agent.hpp>

#include <phoenix/net/when_all.hpp>

#include "agents/fields/field_cell.hpp"
#include "agents/fields/tier_backend.hpp"

#include <algorithm>
#include <set>

namespace phoenix::replication::agents::detail {

namespace {

/// Waits until this node's copy of a field meets the level, if its tier has levels.
[[nodiscard]] net::task<result<>> until_described(field_slot* slot, consistency_level wanted,
                                                  net::nanoseconds timeout) {
    const field_context& context = slot->context();
    const net::monotonic_time deadline = net::later(context.loop.now(), timeout);
    const result<> held = co_await slot->until_held(deadline);
    if (!held || wanted.is_local() || !slot->is_shared()) {
        co_return held;
    }
    co_return co_await slot->locate(wanted, context.time_left(deadline));
}

/// Returns the first failure, if there is one.
[[nodiscard]] net::task<result<>> await_all(std::vector<net::task<result<>>> calls) {
    if (calls.empty()) {
        co_return result<>();
    }
    const std::vector<result<>> all = co_await net::when_all(std::move(calls));
    const auto failed = std::ranges::find(all, false, &result<>::is_ok);
    co_return failed != all.end() ? *failed : result<>();
}

} // namespace

net::task<result<>> fetch_agent(slot_list slots, net::monotonic_time deadline) {
    std::vector<net::task<result<>>> reads;
    for (const std::shared_ptr<field_slot>& slot : slots) {
        // Before the node has loaded, nothing was fetched that could be outdated.
        if (const field_cell* const cell = slot->find_cell();
            cell != nullptr && !cell->is_here() && (cell->is_known() || !slot->context().host.is_loading())) {
            reads.push_back(slot->until_held(deadline));
        }
    }
    co_return co_await await_all(std::move(reads));
}

causal_token token_of_agent(const slot_list& slots) {
    causal_token all;
    for (const std::shared_ptr<field_slot>& slot : slots) {
        if (field_cell* const cell = slot->find_cell()) {
            all.merge(cell->token());
        }
    }
    return all;
}

net::task<result<>> reach_in_agent(slot_list slots, causal_token awaited, net::nanoseconds timeout) {
    std::vector<net::task<result<>>> waits;
    for (const std::shared_ptr<field_slot>& slot : slots) {
        if (field_cell* const cell = slot->find_cell()) {
            waits.push_back(cell->reach(awaited, net::later(slot->context().loop.now(), timeout)));
        }
    }
    co_return co_await await_all(std::move(waits));
}

net::task<result<>> remove_agent(slot_list slots, consistency_level wanted, net::nanoseconds timeout) {
    std::vector<net::task<result<>>> removals;
    for (const std::shared_ptr<field_slot>& slot : slots) {
        removals.push_back(slot->remove(removal_scope::agent, wanted, timeout));
    }
    const std::vector<result<>> all = co_await net::when_all(std::move(removals));
    if (all.empty()) {
        co_return result<>();
    }
    const auto [best, worst] = std::ranges::minmax_element(all, {}, &result<>::outcome);
    if (worst->outcome == outcome::rejected && best->outcome != outcome::rejected) {
        co_return result<>::unknown(worst->error, "only some fields were removed: " + worst->reason);
    }
    co_return *worst;
}

net::task<result<agent_description>> describe_agent(slot_list slots, consistency_level wanted,
                                                    net::nanoseconds timeout) {
    std::vector<net::task<result<>>> reads;
    for (const std::shared_ptr<field_slot>& slot : slots) {
        reads.push_back(until_described(slot.get(), wanted, timeout));
    }
    result<> fresh = co_await await_all(std::move(reads));
    if (!fresh) {
        co_return fresh;
    }
    const bool has_shared_fields = std::ranges::any_of(slots, &field_slot::is_shared);
    agent_description found;
    std::set<node_id> replicas;
    for (const std::shared_ptr<field_slot>& slot : slots) {
        if (slot->has_value() && slot->is_shared()) {
            found.version.join(slot->backend().times().to_vector());
        }
        if (slot->is_shared() || !has_shared_fields) {
            const std::vector<node_id> nodes = slot->backend().replicas();
            replicas.insert(nodes.begin(), nodes.end());
        }
    }
    found.replicas.assign(replicas.begin(), replicas.end());
    for (const crdt::version_vector::entry each : found.version) {
        found.last_modified = std::max(found.last_modified.value_or(0), each.counter / 1000);
    }
    co_return result<agent_description>::ok(std::move(found));
}

} // namespace phoenix::replication::agents::detail
