#include "agents/fields/cell_home.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>

#include "shard/shard.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::agents::detail {

namespace {

constexpr std::size_t concurrent_scans = 8;

/// Takes shards from `rest` until none is left.
[[nodiscard]] net::task<> search_homes(field_context* context, const cell_search* search,
                                       std::vector<cell_home>* rest) {
    while (!rest->empty()) {
        const cell_home home = rest->back();
        rest->pop_back();
        cell_scan cells = search->filter;
        do {
            cells.before = search->filter.before;
            const net::monotonic_time deadline = net::later(context->loop.now(), search->timeout);
            result<cell_page> page = co_await home.scan(cells, search->wanted, deadline);
            if (!page && home.space() != nullptr) {
                page.reason = fmt::format("shard {} of keyspace '{}': {}", home.shard(),
                                          home.space()->options().name, page.reason);
            }
            page.throw_if_failed();
            if (page.value.next != 0 && page.value.copy == cells.copy && page.value.next <= cells.next) {
                throw_error(errc::protocol_violation, "expected a page that advances the search");
            }
            for (std::string& key : page.value.keys) {
                co_await search->visit(std::move(key));
            }
            cells.copy = page.value.copy;
            cells.next = page.value.next;
            cells.last_key = page.value.last_key;
            co_await net::next_turn();
        } while (cells.next != 0);
    }
}

} // namespace

cell_home cell_home::of(field_context& context, const field_definition& field, std::string_view key) {
    keyspace* const space = context.spaces[field.index];
    return {context, space, space != nullptr ? space->shard_of(key) : 0};
}

std::vector<cell_home> cell_home::all_of(field_context& context,
                                         std::span<const field_definition* const> fields) {
    std::vector<cell_home> homes;
    for (const field_definition* const field : fields) {
        keyspace* const space = context.spaces[field->index];
        if (field->has_cells() && !std::ranges::contains(homes, space, &cell_home::space)) {
            for (std::uint32_t shard = 0; shard < (space != nullptr ? space->options().shards : 1); ++shard) {
                homes.emplace_back(context, space, shard);
            }
        }
    }
    return homes;
}

object_store* cell_home::placed_store() const {
    replication::detail::shard* const copy = raw().serving_copy(shard_);
    return copy != nullptr ? &copy->objects() : nullptr;
}

change_feed* cell_home::changes() const {
    if (space_ == nullptr) {
        return &context_->changes;
    }
    replication::detail::shard* const copy = raw().serving_copy(shard_);
    return copy != nullptr ? &copy->subscribers().changes() : nullptr;
}

bool cell_home::is_in_transit() const {
    return store() == nullptr && space_->status(shard_).role != shard_role::none;
}

std::vector<node_id> cell_home::replicas() const {
    return space_ != nullptr ? space_->status(shard_).replicas : context_->schema.members();
}

// --- This node's copy.

causal_token cell_home::token() const {
    if (space_ == nullptr) {
        return context_->host.token();
    }
    causal_token issued;
    if (replication::detail::shard* const copy = raw().serving_copy(shard_)) {
        issued.set_part(raw().token_part(shard_), copy->token());
    }
    return issued;
}

causal_token cell_home::token_since(std::uint64_t incarnation) const {
    causal_token issued;
    raw().end_visit(shard_, issued, incarnation);
    return issued;
}

write_receipt cell_home::receipt() const {
    try {
        return {context_->store.self().node, space_ != nullptr ? token() : causal_token()};
    } catch (const std::system_error&) {
        return {};
    }
}

net::task<result<>> cell_home::reach(causal_token awaited, net::monotonic_time deadline) const {
    if (space_ == nullptr) {
        co_return co_await context_->host.reach(awaited, context_->time_left(deadline));
    }
    co_return co_await raw().reach(shard_, awaited, deadline);
}

net::task<result<>> cell_home::read_barrier(consistency_level wanted, net::monotonic_time deadline) const {
    if (space_ == nullptr) {
        co_return co_await context_->host.read_barrier(wanted, context_->time_left(deadline));
    }
    // Usually this node answers. If another replica does, this node must catch up with it.
    causal_token seen;
    const raw_options extras{.token = &seen};
    const encoded_state argument = crdt::encode(cell_barrier());
    const std::string no_key;
    const auto met = co_await call(context_->requests.barrier, operation_kind::query, no_key, argument,
                                   wanted, deadline, extras);
    if (!met) {
        co_return met;
    }
    co_return co_await reach(seen, deadline);
}

// --- Any copy.

net::task<result<>> cell_home::acknowledge(const object_type& type, write_receipt written, bool has_own_delta,
                                           consistency_level wanted, net::monotonic_time deadline) const {
    if (space_ == nullptr) {
        co_return co_await context_->host.acknowledge_writes(type, has_own_delta, wanted,
                                                             context_->time_left(deadline));
    }
    if (!written.token) {
        co_return result<>::unconfirmed(errc::level_not_met, "the replica has a change that it cannot send");
    }
    // With the token, another replica can take over if the shard moves meanwhile.
    const raw_options extras{.token = &*written.token, .preferred = written.replica};
    const bool is_own_disk = wanted.which() == consistency_level::kind::local;
    const consistency_level counted = is_own_disk ? consistency_level::local : wanted;
    const encoded_state argument = crdt::encode(cell_barrier{has_own_delta, is_own_disk});
    const std::string no_key;
    const auto met = co_await call(context_->requests.barrier, operation_kind::shrink, no_key, argument,
                                   counted, deadline, extras);
    co_return met ? result<>() : result<>::unconfirmed(errc::level_not_met, met.reason);
}

net::task<result<cell_page>> cell_home::scan(const cell_scan& cells, consistency_level wanted,
                                             net::monotonic_time deadline) const {
    if (space_ != nullptr) {
        const raw_options extras{.preferred = cells.copy.node};
        const encoded_state argument = crdt::encode(cells);
        const std::string no_key;
        const auto reply = co_await call(context_->requests.scan, operation_kind::query, no_key, argument,
                                         wanted, deadline, extras);
        co_return decode_reply<cell_page>(reply);
    }
    result<> fresh;
    if (cells.next == 0 && !wanted.is_local()) {
        fresh = co_await read_barrier(wanted, deadline);
    }
    if (context_->host.is_loading()) {
        fresh = result<>::rejected(errc::not_ready, "this node has begun to load again");
    }
    co_return result<cell_page>(fresh, scan_cells(context_->declared, context_->store, cells));
}

net::task<result<operation_reply>> cell_home::call(std::uint64_t operation, operation_kind kind,
                                                   std::string key, encoded_state argument,
                                                   consistency_level wanted, net::monotonic_time deadline,
                                                   raw_options extras) const {
    const std::size_t factor = space_->options().factor;
    // A small cluster may once have been larger, so only the shard knows which copies a majority read must hear.
    const bool is_majority_read =
        kind == operation_kind::query && wanted.which() == consistency_level::kind::majority;
    const bool may_shrink = wanted.depends_on_members() && !is_majority_read;
    if (const std::size_t copies = may_shrink ? context_->at_most_members(factor) : factor; copies < factor) {
        const consistency_level counted = consistency_level::nodes(
            wanted.which() == consistency_level::kind::all ? copies : std::min(copies, factor / 2 + 1));
        wanted = wanted.is_durable() ? counted.durable() : counted;
    }
    extras.shard = shard_;
    co_return co_await raw().call_raw(operation, kind, std::move(key), std::move(argument), wanted,
                                      context_->time_left(deadline), extras);
}

net::task<> cell_search::run(field_context& context) {
    std::vector<cell_home> rest = cell_home::all_of(context, fields);
    std::vector<net::task<result<shard_list>>> barriers;
    for (const cell_home& home : rest) {
        if (home.space() != nullptr && home.shard() == 0 &&
            wanted.which() == consistency_level::kind::majority) {
            barriers.push_back(
                home.space()->read_barrier(home.space()->shards_with({}), call_options(wanted, timeout)));
        }
    }
    const std::vector<result<shard_list>> answers = co_await net::when_all(std::move(barriers));
    result<> all;
    for (const result<>& each : answers) {
        if (!each) {
            all = result<>::rejected(each.error, all ? each.reason : all.reason + "; " + each.reason);
        }
    }
    all.throw_if_failed();

    for (const field_definition* const field : fields) {
        filter.fields.push_back(field->name);
    }
    std::vector<net::task<>> work;
    while (work.size() < std::min(concurrent_scans, rest.size())) {
        work.push_back(search_homes(&context, this, &rest));
    }
    co_await net::when_all(std::move(work));
}

} // namespace phoenix::replication::agents::detail
