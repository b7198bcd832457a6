#include "node/rights_exchange.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <limits>
#include <tuple>
#include <utility>

namespace phoenix::replication::detail {

namespace {

constexpr wire_method rights_method{"phoenix.rights"};
/// The pause before a request is repeated doubles between these limits.
constexpr net::nanoseconds rights_pause_min = std::chrono::milliseconds(10);
constexpr net::nanoseconds rights_pause_max = std::chrono::milliseconds(320);

/// The type's id, the key, the caller's incarnation, the number of rights, and request::since.
using rights_call = std::tuple<std::uint64_t, std::string, std::uint64_t, std::uint64_t, std::uint64_t>;

} // namespace

rights_exchange::rights_exchange(net::loop& owner, shard& data, rpc_service& calls)
    : loop_(owner), data_(data), calls_(calls),
      serving_(calls.serve<codec::rpc_value>(rights_method, std::bind_front(&rights_exchange::give, this))) {}

net::task<result<>> rights_exchange::acquire(const object_type* type, std::string key, std::uint64_t amount,
                                             net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(loop_.now(), timeout);
    const auto place =
        waiting_.insert(waiting_.end(), request{type, std::move(key), amount, data_.objects().wall_time()});
    request& wanted = *place;
    const scope_exit leave([this, place] {
        for (const auto& [node, call] : place->calls) {
            calls_.cancel(call.latest);
        }
        waiting_.erase(place);
    });
    net::monotonic_time next_call = loop_.now();
    net::nanoseconds pause = rights_pause_min;
    std::set<node_id> silent;
    for (bool is_fresh = false;;) {
        if (shard_of(*type, wanted.key) == nullptr) {
            co_return result<>::rejected(errc::invalid_request,
                                         fmt::format("acquiring rights of {}: expected a replica of it, "
                                                     "found node {}: only replicas hold rights",
                                                     quote_key(wanted.key), data_.self().node));
        }
        const holdings known = find_holdings(*type, wanted.key);
        if (known.own >= amount) {
            co_return result<>();
        }
        if (std::exchange(is_fresh, false) && known.all < amount) {
            co_return result<>::rejected(
                crdt::errc::insufficient_rights,
                fmt::format("acquiring rights of {}: expected at least {}, found {} on all members together",
                            quote_key(wanted.key), amount, static_cast<std::uint64_t>(known.all)));
        }
        if (deadline <= loop_.now()) {
            co_return describe_timeout(wanted, std::move(silent));
        }
        if (known.all < amount) {
            // Any member may have created rights that this node has not heard of.
            auto reading = read_all(&wanted, deadline, &silent);
            auto restocking = until_stocked(&wanted);
            const auto first = co_await net::when_any(std::move(reading), std::move(restocking));
            is_fresh = first.index() == 0 && std::get<0>(first);
            continue;
        }
        if (next_call <= loop_.now()) {
            ask(wanted, known, pause > rights_pause_min, deadline - loop_.now());
            next_call = net::later(loop_.now(), pause);
            pause = std::min(2 * pause, rights_pause_max);
        }
        // A placed copy does not wake this task.
        const net::monotonic_time until =
            std::min({next_call, deadline, net::later(loop_.now(), rights_pause_min)});
        co_await data_.ticked().wait_until(until);
    }
}

net::task<> rights_exchange::until_stocked(const request* wanted) {
    while (find_holdings(*wanted->type, wanted->key).all < wanted->amount) {
        const net::monotonic_time until = net::later(loop_.now(), rights_pause_min);
        co_await data_.ticked().wait_until(until);
    }
}

net::task<bool> rights_exchange::read_all(const request* wanted, net::monotonic_time deadline,
                                          std::set<node_id>* silent) {
    if (!is_placed(*wanted->type, wanted->key)) {
        const auto read = co_await data_.reads().read_barrier(consistency_level::all, deadline - loop_.now());
        silent->insert(read.value.missing.begin(), read.value.missing.end());
        co_return read.is_ok();
    }
    const result<> read = co_await placed_->read_all(wanted->key, deadline);
    if (!read) {
        co_await net::sleep_for(rights_pause_min);
    }
    co_return read.is_ok();
}

rights_exchange::holdings rights_exchange::find_holdings(const object_type& type,
                                                         std::string_view key) const {
    holdings known;
    shard* const data = shard_of(type, key);
    if (const stored_object* const object =
            data != nullptr ? data->objects().find_object(type, key) : nullptr) {
        for (const crdt::held_rights& each : data->objects().find_rights(object->index())) {
            known.all += each.amount;
            if (each.holder == data->self()) {
                known.own = each.amount;
            } else {
                known.others.push_back(each);
            }
        }
    }
    std::ranges::sort(known.others, std::greater<>(), &crdt::held_rights::amount);
    return known;
}

void rights_exchange::ask(request& wanted, const holdings& known, bool is_repeated,
                          net::nanoseconds timeout) {
    const std::uint64_t missing = wanted.amount - known.own;
    const codec::rpc_value body{crdt::encode(
        rights_call(wanted.type->id(), wanted.key, shard_of(*wanted.type, wanted.key)->self().incarnation,
                    missing, wanted.since))};
    crdt::detail::wide_sum expected = 0;
    for (const crdt::held_rights& each : known.others) {
        const node_id node = each.holder.node;
        const std::optional<link_id> link = calls_.link_to(node);
        if (!link || *link == own_link || (expected >= missing && !is_repeated)) {
            continue;
        }
        expected += each.amount;
        holder_call& call = wanted.calls[node];
        if (std::exchange(call.is_open, true) && call.latest.link == *link) {
            continue;
        }
        calls_.cancel(call.latest);
        call.latest = calls_.start<codec::rpc_value>(*link, rights_method, body, timeout,
                                                     [&call](const result<codec::rpc_value>& reply) {
                                                         call.is_open = false;
                                                         call.was_reached = reply.is_ok();
                                                     });
    }
}

void rights_exchange::give(const rpc_call& call, const codec::rpc_value& body) {
    const auto [id, key, incarnation, missing, since] = crdt::decode<rights_call>(body.value);
    const object_type* const type = data_.objects().types().find(id);
    shard* const data = type != nullptr ? shard_of(*type, key) : nullptr;
    if (const stored_object* const object =
            data != nullptr ? data->objects().find_object(*type, key) : nullptr) {
        const std::size_t index = object->index();
        const holdings known = find_holdings(*type, key);
        std::uint64_t spare = std::min<std::uint64_t>(known.own, std::numeric_limits<std::int64_t>::max());
        for (const request& each : waiting_) {
            if (each.type == type && each.key == key && each.amount <= known.all &&
                std::pair(each.since, data_.self().node) < std::pair(since, call.caller)) {
                spare -= std::min(spare, each.amount);
            }
        }
        if (data->objects().give_rights(index, {{call.caller, incarnation}, std::min(spare, missing)})) {
            data->close_batch();
        }
    }
    calls_.reply(call.id, codec::rpc_value());
}

result<> rights_exchange::describe_timeout(const request& wanted, std::set<node_id> unreachable) const {
    const holdings known = find_holdings(*wanted.type, wanted.key);
    std::string text = fmt::format("acquiring rights of {}: expected {}, found {} on this node",
                                   quote_key(wanted.key), wanted.amount, known.own);
    for (const crdt::held_rights& each : known.others) {
        text += fmt::format(", {} with {}", each.amount, to_string(each.holder));
    }
    shard& data = *shard_of(*wanted.type, wanted.key);
    for (const node_id node : data.others().other_nodes()) {
        const auto call = wanted.calls.find(node);
        if (!calls_.link_to(node) || (call != wanted.calls.end() && !call->second.was_reached)) {
            unreachable.insert(node);
        }
    }
    unreachable.erase(data_.self().node);
    if (unreachable.empty()) {
        return result<>::rejected(
            net::errc::timed_out,
            text + ". A node is loading, taking rights over, or serving earlier requests: try again");
    }
    return result<>::rejected(errc::unavailable, fmt::format("{}. Could not reach node {}", text,
                                                             fmt::join(unreachable, ", node ")));
}

} // namespace phoenix::replication::detail
