#include <phoenix/replication/agents/agent.hpp>

#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/agents/core/field_tiers.hpp>

#include <algorithm>
#include <set>

namespace phoenix::replication::agents::detail {

namespace {

/// Waits until this node's copy of a field meets the level, if its tier has levels.
[[nodiscard]] net::task<result<>> until_described(field_slot* slot, consistency_level wanted,
                                                  net::nanoseconds timeout) {
    const field_context& context = slot->tiers().context;
    const net::monotonic_time deadline = net::later(context.loop.now(), timeout);
    result<> held = co_await slot->until_held(deadline);
    if (!held || wanted.is_local() || !slot->is_shared()) {
        co_return held;
    }
    co_return co_await slot->locate(wanted, context.time_left(deadline));
}

} // namespace

net::task<result<>> remove_agent(slot_list slots, consistency_level wanted, net::nanoseconds timeout) {
    std::vector<net::task<result<>>> removals;
    for (const std::shared_ptr<field_slot>& slot : slots) {
        try {
            slot->check_removal();
        } catch (const refusal& why) {
            co_return slot->named(result<>::rejected(why.error, why.what()));
        }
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
    const std::vector<result<>> all = co_await net::when_all(std::move(reads));
    if (const auto failed = std::ranges::find(all, false, &result<>::is_ok); failed != all.end()) {
        co_return *failed;
    }
    const bool has_shared_fields = std::ranges::any_of(slots, &field_slot::is_shared);
    agent_description found;
    std::set<node_id> replicas;
    for (const std::shared_ptr<field_slot>& slot : slots) {
        if (slot->has_value() && slot->is_shared()) {
            found.version.join(slot->times().to_vector());
        }
        if (slot->is_shared() || !has_shared_fields) {
            const std::vector<node_id> nodes = slot->tiers().current().replicas();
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
