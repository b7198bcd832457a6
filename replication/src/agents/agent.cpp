#include <phoenix/replication/agents/agent.hpp>

#include <phoenix/net/when_all.hpp>

#include "agents/fields/tier_backend.hpp"

#include <algorithm>
#include <set>

namespace phoenix::replication::agents::detail {

namespace {

[[nodiscard]] net::task<result<>> read_field(field_handle field, call_options options) {
    // By default, an agent is read from this node's copies. A linearizable read meets every other level.
    if (!options.level || options.level->is_local()) {
        options.level = consistency_level::local;
    } else if (field.slot->where() == tier::consensus && !options.level->is_durable()) {
        options.level = consistency_level::majority;
    }
    co_return co_await field.slot->locate(options, field.floor);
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

net::task<result<>> read_agent(handle_list fields, call_options options) {
    std::vector<net::task<result<>>> reads;
    for (const field_handle& each : fields) {
        if (each.slot->is_shared()) {
            reads.push_back(read_field(each, options));
        }
    }
    co_return co_await await_all(std::move(reads));
}

net::task<result<>> remove_agent(handle_list fields, call_options options) {
    std::vector<net::task<result<raft::operation_id>>> removals;
    for (const field_handle& each : fields) {
        if (result<> possible = each.slot->check_removable(); !possible) {
            co_return each.slot->named(std::move(possible));
        }
        // The level and the token are meant for the fields in keyspaces. They must fail before the first removal.
        const call_options own = each.slot->find_cell() != nullptr ? options : call_options(options.timeout);
        each.slot->check_options(own);
        removals.push_back(each.slot->remove(own));
    }
    const std::vector<result<raft::operation_id>> all = co_await net::when_all(std::move(removals));
    if (all.empty()) {
        co_return result<>();
    }
    const auto [best, worst] = std::ranges::minmax_element(all, {}, &result<>::outcome);
    if (worst->outcome == outcome::rejected && best->outcome != outcome::rejected) {
        co_return result<>::unknown(worst->error, "only some fields were removed: " + worst->reason);
    }
    co_return *worst;
}

net::task<result<agent_description>> describe_agent(handle_list fields, call_options options) {
    result<> fresh = co_await read_agent(fields, options);
    if (!fresh) {
        co_return fresh;
    }
    const bool has_shared_fields = std::ranges::any_of(fields, &field_slot::is_shared, &field_handle::slot);
    agent_description found;
    std::set<node_id> replicas;
    for (const auto& [slot, floor] : fields) {
        found.version.join(slot->backend().times());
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
