#include "node/departure_check.hpp"

#include <phoenix/crdt/encoded.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>

#include "base/number_max.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <ranges>
#include <set>
#include <utility>

namespace phoenix::replication::detail {

namespace {

constexpr wire_method inventory_method{"phoenix.inventory"};
constexpr net::nanoseconds inventory_retry_pause = std::chrono::milliseconds(50);

/// The link is looked up only when the task starts, since it must be up then.
[[nodiscard]] net::task<result<inventory>>
request_inventory(rpc_service* calls, node_id node, codec::rpc_value body, net::monotonic_time deadline) {
    const std::optional<link_id> link = calls->link_to(node);
    if (!link) {
        co_return result<>::rejected(errc::not_linked, "its link has closed");
    }
    const auto reply = co_await calls->call<codec::rpc_value>(*link, inventory_method, body, deadline);
    if (!reply) {
        co_return result<>(reply);
    }
    try {
        co_return result<inventory>::ok(
            crdt::decode<inventory>(reply.value.value, crdt::unknown_members::skip));
    } catch (const crdt::decode_error& e) {
        co_return result<>::rejected(errc::protocol_violation, e.what());
    }
}

/// Adds the departures that the answers report, and asks for sizes if they matter. Returns true if the query has changed.
[[nodiscard]] bool widen_query(inventory_query& query, const inventories& answers) {
    std::set<node_id> departing(query.departing.begin(), query.departing.end());
    bool measures = query.measures;
    for (const auto& [node, found] : answers) {
        departing.insert(found.departing.begin(), found.departing.end());
        measures = measures || (found.bytes_max != 0 && !found.spaces.empty());
    }
    const bool has_changed = departing.size() > query.departing.size() || measures != query.measures;
    query.departing.assign(departing.begin(), departing.end());
    query.measures = measures;
    return has_changed;
}

} // namespace

departure_check::departure_check(const context& node)
    : node_(node),
      serving_(node.calls.serve<codec::rpc_value>(
          inventory_method, [this](const rpc_call& call, const codec::rpc_value& body) {
              auto query = crdt::decode<inventory_query>(body.value, crdt::unknown_members::skip);
              std::ranges::sort(query.departing);
              node_.calls.spawn(call, answer(call.id, std::move(query)));
          })) {}

// --- Asking.

net::task<result<std::uint64_t>> departure_check::check(std::shared_ptr<const departure_plan> plan,
                                                        net::monotonic_time deadline) {
    const bool is_leave = plan->node == node_.ordinary.self().node;
    if (is_leave) {
        const result<> unneeded = co_await until_not_needed_as_relay(deadline);
        if (!unneeded) {
            co_return unneeded;
        }
    }
    std::erase_if(plans_, [](const auto& each) { return each.expired(); });
    plans_.emplace_back(plan);
    inventory_query query{.node = plan->node, .departing = {plan->node}};
    if (is_leave && take_inventory(query).spaces.empty()) {
        co_return result<>(); // the other members have all ordinary objects anyway
    }
    const result<inventories> answers = co_await gather(*plan, &query, deadline);
    result<std::uint64_t> verdict = answers ? judge(*plan, query, answers.value) : result<>(answers);
    if (!verdict) {
        co_return verdict;
    }
    if (!verdict.reason.empty()) {
        node_.loop.log(net::log_level::warning, node_component, "loss_accepted", verdict.reason,
                       {{"node", node_.ordinary.self().node}, {"peer", plan->node}});
    }
    for (const auto& [node, found] : answers.value) {
        if (node_.ordinary.guard().is_valid_incarnation(found.incarnation)) {
            verdict.value = std::max(verdict.value, found.incarnation);
        }
    }
    if (verdict.value == 0) {
        // No member remembers the node, so the ban covers all data that has begun until now.
        verdict.value = incarnation_at(node_.ordinary.objects().wall_time());
    }
    co_return verdict;
}

net::task<result<>> departure_check::until_not_needed_as_relay(net::monotonic_time deadline) {
    const node_id self = node_.ordinary.self().node;
    const inventory_query query{.node = self, .departing = {self}};
    // After a join or a healed fault, a detour can come up before the direct link, which then replaces it within
    // moments. But a relayed link also ends when one of its ends restarts, so only the ends can tell.
    relayed_.insert_range(node_.sessions.relayed_links());
    while (!relayed_.empty()) {
        std::set<node_id> asked;
        for (const auto& ends : relayed_) {
            asked.insert_range(ends);
        }
        const result<inventories> round = co_await ask(std::ranges::to<std::vector>(asked), query, deadline);
        const std::vector<node_id> members = node_.ordinary.others().other_nodes();
        const auto reports = [&](node_id end, node_id other) {
            const auto answer = round.value.find(end);
            return answer != round.value.end() &&
                   std::ranges::contains(answer->second.linked_otherwise, other);
        };
        // After a failure in one direction, one end still trusts the direct link.
        std::erase_if(relayed_, [&](const auto& ends) {
            const auto [lower, higher] = ends;
            return !std::ranges::contains(members, lower) || !std::ranges::contains(members, higher) ||
                   (reports(lower, higher) && reports(higher, lower));
        });
        relayed_.insert_range(node_.sessions.relayed_links());
        if (relayed_.empty()) {
            break;
        }
        if (deadline <= net::later(node_.loop.now(), inventory_retry_pause)) {
            co_return result<>::rejected(
                errc::unavailable,
                fmt::format(
                    "this node relays between nodes {}, or has done so, and they do not both report another "
                    "link. If one of them is down, start or remove it. Otherwise repair their link; or stop "
                    "this node once may-stop agrees, and remove it",
                    fmt::join(*relayed_.begin(), " and ")));
        }
        co_await net::sleep_for(inventory_retry_pause);
    }
    co_return result<>();
}

net::task<result<inventories>> departure_check::gather(departure_plan plan, inventory_query* query,
                                                       net::monotonic_time deadline) {
    if (plan.mode == removal_mode::forced) {
        // A silent member vouches for nothing, and must leave time for the removal itself.
        const net::monotonic_time halfway = net::later(node_.loop.now(), (deadline - node_.loop.now()) / 2);
        result<inventories> round = co_await ask(node_.ordinary.others().all_nodes(), *query, halfway);
        co_return result<inventories>::ok(std::move(round.value));
    }
    for (;;) {
        const std::vector<node_id> members = node_.ordinary.others().other_nodes();
        result<inventories> round = co_await ask(node_.ordinary.others().all_nodes(), *query, deadline);
        // A departure that has ended during the round is in no plan, but only some of the answers reflect it.
        if (!widen_query(*query, round.value) && round && members == node_.ordinary.others().other_nodes()) {
            co_return round;
        }
        if (!round) {
            if (deadline <= net::later(node_.loop.now(), inventory_retry_pause)) {
                co_return round;
            }
            co_await net::sleep_for(inventory_retry_pause);
        }
    }
}

net::task<result<inventories>> departure_check::ask(std::vector<node_id> asked, inventory_query query,
                                                    net::monotonic_time deadline) {
    std::erase_if(asked, [this](node_id node) { return !node_.calls.link_to(node); });
    const codec::rpc_value body{crdt::encode(query)};
    std::vector<net::task<result<inventory>>> requests;
    requests.reserve(asked.size());
    for (const node_id node : asked) {
        requests.push_back(request_inventory(&node_.calls, node, body, deadline));
    }
    std::vector<result<inventory>> replies = co_await net::when_all(std::move(requests));
    result<> status;
    inventories answers;
    for (std::size_t index = 0; index < asked.size(); ++index) {
        if (replies[index]) {
            answers[asked[index]] = std::move(replies[index].value);
        } else {
            status = result<>::rejected(
                errc::unavailable,
                fmt::format("nothing was changed, since node {} has not reported its shards "
                            "and its memory: {}",
                            asked[index], replies[index].reason));
        }
    }
    co_return result<inventories>(std::move(status), std::move(answers));
}

result<> departure_check::judge(const departure_plan& plan, const inventory_query& query,
                                const inventories& answers) const {
    const member_list& members = node_.ordinary.others().members();
    std::vector<node_id> silent = node_.ordinary.others().other_members();
    std::erase_if(silent, [&](node_id node) { return answers.contains(node); });
    if (plan.node == members.self()) {
        // A removal cannot wait for absent members, but a leave can. It would fill them when they return.
        std::erase_if(silent,
                      [&](node_id node) { return std::ranges::binary_search(query.departing, node); });
        if (query.measures && !silent.empty()) {
            return result<>::rejected(
                errc::unavailable,
                fmt::format("expected all members to have the memory for this node's shards, "
                            "found no link to node {}: start or remove the absent members first",
                            fmt::join(silent, ", ")));
        }
        return judge_room(query, answers);
    }
    for (const auto& [node, found] : answers) {
        if (found.is_linked) {
            return result<>::rejected(
                errc::invalid_request,
                fmt::format("node {} is running, and linked to node {}: let it leave, or stop it", plan.node,
                            node));
        }
    }
    const bool is_checked = plan.mode == removal_mode::checked;
    if (is_checked && !members.is_majority_without(silent)) {
        return result<>::rejected(
            errc::unavailable,
            fmt::format("expected a majority of the members, found no link to node {}. If they "
                        "are down, and not just cut off, force the removal (removal_mode::forced)",
                        fmt::join(silent, ", ")));
    }
    std::vector<node_id> loaded;
    for (const auto& [node, found] : answers) {
        if (found.has_objects) {
            loaded.push_back(node);
        }
    }
    result<> copies = judge_copies(plan, answers, !members.find_sole_holders(loaded, plan.node).empty());
    result<> room = copies && is_checked ? judge_room(query, answers) : result<>();
    if (room) {
        return copies;
    }
    room.reason += ". A forced removal (removal_mode::forced) skips this check";
    return room;
}

// --- Answering.

inventory departure_check::take_inventory(const inventory_query& query) const {
    shard& ordinary = node_.ordinary;
    inventory found{.used_bytes = ordinary.census().memory_max() != 0 ? ordinary.census().used_bytes() : 0,
                    .bytes_max = ordinary.census().memory_max(),
                    .has_objects = node_.has_past || ordinary.progress().has_opened(),
                    .unopened = node_.placed.find_unclaimed().name,
                    .is_linked = node_.calls.link_to(query.node).has_value(),
                    .incarnation = ordinary.highest_incarnation(query.node)};
    const auto& rows = ordinary.others().members().rows();
    if (const auto row = rows.find(query.node); row != rows.end()) {
        const codec::member& known = row->second;
        found.incarnation = std::max({found.incarnation, known.incarnation, known.first_incarnation,
                                      known.is_removed() ? known.ban : 0});
    }
    for (const node_id other : ordinary.others().other_nodes()) {
        const session* const link = node_.sessions.find(other);
        if (link != nullptr && !link->is_silent() && link->relay() != query.node) {
            found.linked_otherwise.push_back(other);
        }
    }
    for (const auto& each : plans_) {
        if (const std::shared_ptr<const departure_plan> plan = each.lock()) {
            found.departing.push_back(plan->node);
        }
    }
    node_.protocols.add_inventory(query, found);
    return found;
}

net::task<> departure_check::answer(call_id call, inventory_query query) {
    inventory found = take_inventory(query);
    for (keyspace_inventory& space : found.spaces) {
        shard_id id{space.id, static_cast<std::uint32_t>(space.shards.size())};
        for (; query.measures && id.number < id.shards; ++id.number) {
            const std::uint64_t bytes = co_await measure(id);
            space.shards[id.number].bytes = bytes;
        }
    }
    node_.calls.reply(call, codec::rpc_value{crdt::encode(found)});
}

net::task<std::uint64_t> departure_check::measure(shard_id id) {
    // The last pass of the census may be half a minute old, and would miss a burst of writes.
    constexpr std::size_t bytes_per_step = 256;
    net::background_slice slice(node_.loop.background());
    std::uint64_t sum = 0;
    // The copy may be dropped between two turns.
    shard* copy = node_.placed.find(id);
    for (std::size_t index = 0; copy != nullptr && index < copy->objects().indices(); ++index) {
        const stored_object* const object = copy->objects().table().find_at(index);
        const std::size_t bytes = object != nullptr ? memory_of(*object) : 0;
        sum += bytes;
        if (slice.spend(1 + bytes / bytes_per_step) || index + 1 == copy->objects().indices()) {
            co_await net::next_turn();
            copy = node_.placed.find(id);
        }
    }
    co_return sum;
}

} // namespace phoenix::replication::detail
