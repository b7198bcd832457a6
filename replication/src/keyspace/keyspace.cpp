#include <phoenix/replication/keyspace.hpp>

#include <phoenix/net/background.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "keyspace/key_routing.hpp"
#include "keyspace/keyspace_machine.hpp"
#include "keyspace/page_merger.hpp"
#include "keyspace/request_actions.hpp"
#include "keyspace/request_client.hpp"
#include "keyspace/watch_client.hpp"
#include "shard/store/key_listing.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iterator>
#include <numeric>
#include <set>

namespace phoenix::replication {

namespace {

/// Returns the number of replicas that must acknowledge a request. It is 0 if the node that carries it out is enough.
[[nodiscard]] std::uint32_t copies_for(consistency_level wanted, const keyspace_options& space) {
    if (wanted.is_met_by(true, 0, space.factor) && !wanted.is_met_by(false, space.factor, space.factor)) {
        return wanted.is_durable() ? 1 : 0;
    }
    for (std::uint32_t copies = 1; copies <= space.factor; ++copies) {
        if (wanted.is_met_by(true, copies - 1, space.factor)) {
            return copies;
        }
    }
    throw_error(
        errc::invalid_options,
        fmt::format("using keyspace '{}': expected a level that {} nodes can meet (keyspace_options::factor)",
                    space.name, space.factor));
}

result<acknowledgements> result_in(const codec::keyspace_reply& reply, node_id self) {
    switch (reply.status) {
    case codec::reply_status::elsewhere:
        return result<>::rejected(detail::cause_of(reply, errc::unavailable), reply.error);
    case codec::reply_status::refused:
        return result<>::rejected(detail::cause_of(reply, errc::invalid_request), reply.error);
    case codec::reply_status::full:
        return result<>::rejected(errc::memory_full, reply.error);
    case codec::reply_status::failed:
        return result<>::unknown(errc::interrupted, reply.error);
    case codec::reply_status::done:
        break;
    }
    const auto own = static_cast<std::size_t>(std::ranges::count(reply.nodes, self));
    acknowledgements found{from_wire(reply.nodes), from_wire(reply.missing), reply.nodes.size() - own};
    result<> status;
    if (!reply.is_met) {
        status = result<>::unconfirmed(errc::level_not_met, "level not met: " + to_string(found));
    }
    return {std::move(status), std::move(found)};
}

[[nodiscard]] std::uint64_t token_part_of(const codec::keyspace_request& request) noexcept {
    return request.keyspace + request.shard;
}

/// Makes a part of the token also name what a request has written or read. The request had the part `sent`.
void extend_token(causal_token& token, std::uint64_t part, const causal_token& sent,
                  const codec::keyspace_reply& reply) {
    if (reply.token.empty()) {
        return;
    }
    causal_token issued = causal_token::parse(reply.token);
    // The replica had reached the part that was sent, but a concurrent request may have changed it since.
    if (const causal_token present = token.part(part); present != sent) {
        issued.merge(present);
    }
    token.set_part(part, issued);
}

[[nodiscard]] std::size_t key_bytes_max(const detail::keyspace_machine& space) noexcept {
    return space.shared().node.shard.delta.frames.key_bytes_max;
}

/// Returns the server of the key's shard if it can be called directly. Returns null, without any effect, if the request
/// needs run_request().
[[nodiscard]] detail::request_server* find_direct_server(detail::keyspace_machine& space, operation_kind kind,
                                                         std::string_view key, consistency_level wanted,
                                                         net::nanoseconds timeout,
                                                         const raw_options& extras) {
    // The token for the reply needs a closed batch, and a request without time is not attempted.
    if (!wanted.is_local() || extras.token != nullptr || extras.preferred != 0 || extras.shard ||
        timeout <= net::nanoseconds(0) || key.size() > key_bytes_max(space)) {
        return nullptr;
    }
    detail::request_server& server = space.requests(detail::shards_of(space.options(), key, false).first);
    return server.admits_directly(kind) ? &server : nullptr;
}

/// Completes a request, and has it carried out. See request_client::call() for `made`.
[[nodiscard]] net::task<result<operation_reply>>
run_request(detail::keyspace_machine& space, detail::request_client& client, codec::keyspace_request request,
            consistency_level wanted, net::nanoseconds timeout, raw_options extras,
            detail::direct_write* made = nullptr) {
    if (request.is_read() && wanted.is_durable()) {
        throw_error(errc::invalid_options,
                    "reading: expected a level without durable(), which is for writes");
    }
    const bool has_key = request.action != codec::keyspace_action::list;
    request.keyspace = space.id();
    request.shard = has_key
                        ? extras.shard.value_or(detail::shards_of(space.options(), request.key, false).first)
                        : request.shard;
    request.copies = copies_for(wanted, space.options());
    request.is_durable = wanted.is_durable();
    // The encoder would refuse this, but a request that this node serves is not encoded.
    if (const std::size_t limit = key_bytes_max(space); request.key.size() > limit) {
        ++(request.is_read() ? space.counters().reads_failed : space.counters().writes_rejected);
        co_return result<>::rejected(
            errc::invalid_request,
            fmt::format("expected a key of at most {} bytes, found {}", limit, request.key.size()));
    }
    if (extras.lifetime) {
        request.lifetime_us = static_cast<std::uint64_t>(detail::clamp_lifetime(*extras.lifetime).count());
        request.keeps_deadline = extras.keeps_deadline;
    }
    causal_token sent;
    if (extras.token != nullptr) {
        sent = extras.token->part(token_part_of(request));
        request.token = sent.to_string();
        // Tokens come from clients, and a replica closes the link over one that it cannot read.
        if (request.token.size() > causal_token::text_bytes_max) {
            co_return result<>::rejected(errc::invalid_token,
                                         "the token exceeds causal_token::text_bytes_max");
        }
    }
    codec::keyspace_reply reply = co_await client.call(space, request, timeout, extras.preferred, made);
    result<acknowledgements> met = result_in(reply, space.shared().self.node);
    operation_reply answer{std::move(met.value), std::move(reply.state)};
    if (extras.token != nullptr && has_key) {
        extend_token(*extras.token, token_part_of(request), sent, reply);
    }
    keyspace_counters& counted = space.counters();
    if (!request.is_read()) {
        ++(met.outcome == outcome::rejected  ? counted.writes_rejected
           : met.outcome == outcome::unknown ? counted.writes_unknown
                                             : counted.writes_applied);
    } else if (met) {
        ++counted.reads_answered;
    } else {
        ++counted.reads_failed;
        met.outcome = outcome::rejected;
        answer.value.clear();
    }
    co_return result<operation_reply>(std::move(met), std::move(answer));
}

[[nodiscard]] net::task<result<bool>> existence_after(net::task<result<operation_reply>> write) {
    const result<operation_reply> written = co_await std::move(write);
    co_return result<bool>(written, written.value.value == crdt::encode(true));
}

/// Throws errc::invalid_options if `limit` is 0.
[[nodiscard]] detail::shard_range shards_to_list(const keyspace_options& space, std::string_view prefix,
                                                 std::size_t limit, const raw_options& extras) {
    if (limit == 0) {
        throw_error(errc::invalid_options, "listing objects: expected a limit of at least 1, found 0");
    }
    return extras.shard ? detail::shard_range{*extras.shard, *extras.shard + 1}
                        : detail::shards_of(space, prefix, true);
}

[[nodiscard]] result<> listing_failure(const keyspace_options& space, std::uint32_t shard,
                                       const result<>& cause) {
    return result<>::rejected(
        cause.error, fmt::format("listing shard {} of keyspace '{}': {}", shard, space.name, cause.reason));
}

[[nodiscard]] net::task<result<shard_list>> run_barrier(raw_keyspace* shared, detail::keyspace_machine* space,
                                                        operation_kind kind, shard_list shards,
                                                        consistency_level wanted, net::nanoseconds timeout,
                                                        causal_token* token) {
    constexpr std::size_t named_shards_max = 32;
    const keyspace_options& options = space->options();
    // Only the shard knows which copies a majority read must hear.
    const bool is_fixed =
        kind == operation_kind::query && wanted.which() == consistency_level::kind::majority;
    const std::uint32_t copies = copies_for(wanted, options);
    std::vector<net::task<result<operation_reply>>> calls;
    for (const std::uint32_t shard : shards) {
        consistency_level level = wanted;
        if (const std::size_t replicas = space->shard(shard).replicas().size();
            !is_fixed && replicas > 0 && replicas < copies) {
            const consistency_level fewer = consistency_level::nodes(replicas);
            level = wanted.is_durable() ? fewer.durable() : fewer;
        }
        calls.push_back(shared->call_raw(detail::barrier_operation, kind, {}, {}, level, timeout,
                                         {.token = token, .shard = shard}));
    }
    const std::vector<result<operation_reply>> replies = co_await net::when_all(std::move(calls));
    result<> first;
    shard_list failed;
    std::set<node_id> missing;
    for (std::size_t index = 0; index < replies.size(); ++index) {
        if (!replies[index]) {
            first = first ? result<>(replies[index]) : first;
            failed.push_back(shards[index]);
            const acknowledgements& found = replies[index].value.acknowledged;
            const detail::shard_replica& shard = space->shard(shards[index]);
            const std::vector<node_id> absent = shard.absent_holders();
            const std::vector<node_id> silent = !found.nodes.empty() ? found.missing
                                                : !absent.empty()    ? absent
                                                                     : shard.replicas();
            missing.insert(silent.begin(), silent.end());
        }
    }
    if (failed.empty()) {
        co_return result<>();
    }
    const std::span<const std::uint32_t> named(failed.data(), std::min(failed.size(), named_shards_max));
    const std::string rest = fmt::format(" and {} more", failed.size() - named.size());
    // To a node that is shut out, the healthy members seem to be missing.
    const std::string blamed =
        space->shared().node.is_fenced() ? "" : fmt::format("; missing nodes: {}", fmt::join(missing, ", "));
    const std::string reason =
        fmt::format("too few copies have answered for these shards of keyspace '{}': {}{}{} (shard {}: {})",
                    options.name, fmt::join(named, ", "), named.size() < failed.size() ? rest : "", blamed,
                    failed.front(), first.reason);
    co_return result<shard_list>(result<>::rejected(first.error, reason), std::move(failed));
}

} // namespace

raw_keyspace& raw_keyspace::of(keyspace& space) noexcept {
    return space;
}

const raw_keyspace& raw_keyspace::of(const keyspace& space) noexcept {
    return space;
}

// --- Writes.

net::task<result<operation_reply>> raw_keyspace::call_raw(std::uint64_t id, operation_kind kind,
                                                          std::string key, keyspace::bytes argument,
                                                          consistency_level wanted, net::nanoseconds timeout,
                                                          raw_options extras) {
    std::optional<detail::direct_write> made;
    if (detail::request_server* const server =
            kind != operation_kind::query ? find_direct_server(space_, kind, key, wanted, timeout, extras)
                                          : nullptr) {
        made.emplace(server->write_directly(id, key, argument, extras));
        if (std::optional<acknowledgements> found = server->acknowledge(*made)) {
            ++space_.counters().writes_applied;
            if (client_.count_own_call()) {
                co_await net::next_turn();
            }
            co_return result<operation_reply>::ok(
                {*std::move(found), std::move(std::get<operation_effect>(*made).value)});
        }
    }
    // A direct write that has failed or must wait continues here as the first attempt, so that it does not run twice.
    detail::direct_write* const first = made ? &*made : nullptr;
    const codec::keyspace_action action = kind == operation_kind::update   ? codec::keyspace_action::operate
                                          : kind == operation_kind::shrink ? codec::keyspace_action::shrink
                                                                           : codec::keyspace_action::query;
    codec::keyspace_request request{
        .action = action, .target = id, .key = std::move(key), .argument = std::move(argument)};
    auto rest = run_request(space_, client_, std::move(request), wanted, timeout, extras, first);
    co_return co_await std::move(rest);
}

net::task<result<acknowledgements>>
raw_keyspace::acknowledgements_of(net::task<result<operation_reply>> write) {
    result<operation_reply> written = co_await std::move(write);
    co_return result<acknowledgements>(written, std::move(written.value.acknowledged));
}

net::task<result<acknowledgements>> raw_keyspace::remove_raw(const object_type& type, std::string key,
                                                             consistency_level wanted,
                                                             net::nanoseconds timeout, raw_options extras) {
    codec::keyspace_request request{.action = codec::keyspace_action::remove,
                                    .target = shared_.common_version(type),
                                    .key = std::move(key)};
    return acknowledgements_of(run_request(space_, client_, std::move(request), wanted, timeout, extras));
}

net::task<result<operation_reply>> keyspace::operate(std::uint64_t id, node_id preferred, operation_kind kind,
                                                     std::string key, bytes argument,
                                                     std::optional<expiry> ends,
                                                     const call_options& options) {
    static_assert(expiry::unlimited.count() == codec::keyspace_request::lifetime_us_max);
    raw_options extras{.token = options.token, .preferred = preferred};
    if (ends) {
        extras.lifetime = ends->lifetime();
        extras.keeps_deadline = ends->keeps_deadline();
    }
    return call_raw(id, kind, std::move(key), std::move(argument), detail::level_or_local(options),
                    options.timeout, extras);
}

net::task<result<bool>> keyspace::change_deadline(const object_type& type, std::string key,
                                                  std::uint64_t cluster_time,
                                                  std::optional<std::chrono::microseconds> lifetime,
                                                  const call_options& options) {
    codec::keyspace_request request{.action = codec::keyspace_action::expire,
                                    .target = shared_.common_version(type),
                                    .key = std::move(key),
                                    .argument = crdt::encode(cluster_time)};
    return existence_after(run_request(space_, client_, std::move(request), detail::level_or_local(options),
                                       options.timeout, {.token = options.token, .lifetime = lifetime}));
}

// --- Reads.

keyspace::direct_read keyspace::read_directly(const object_type& type, std::string_view key,
                                              const call_options& options, const detail::value_copier& copy) {
    // Until an upgrade is finalized, a read returns what the previous version can express, as on other nodes.
    if (shared_.common_version(type) != type.id()) {
        return direct_read::declined;
    }
    detail::request_server* const server =
        find_direct_server(space_, operation_kind::query, key, detail::level_or_local(options),
                           options.timeout, {.token = options.token});
    if (server == nullptr) {
        return direct_read::declined;
    }
    try {
        server->read_directly(type, key, copy);
    } catch (const std::exception&) {
        // A read has no effect, so the general path can repeat it, and turn a failure into a result.
        return direct_read::declined;
    }
    ++space_.counters().reads_answered;
    return client_.count_own_call() ? direct_read::must_yield : direct_read::done;
}

net::task<result<keyspace::bytes>> raw_keyspace::read_raw(const object_type& type, std::string key,
                                                          consistency_level wanted, net::nanoseconds timeout,
                                                          raw_options extras) {
    codec::keyspace_request request{.action = codec::keyspace_action::read,
                                    .target = shared_.common_version(type),
                                    .key = std::move(key)};
    auto found = co_await run_request(space_, client_, request, wanted, timeout, extras);
    keyspace::bytes& state = found.value.value;
    if (request.target != type.id() && !state.empty()) {
        state = type.conversion()->from_previous(state);
    }
    co_return result<keyspace::bytes>(found, std::move(state));
}

net::task<result<std::optional<std::uint64_t>>>
keyspace::read_deadline(const object_type& type, std::string key, consistency_level wanted,
                        net::nanoseconds timeout, raw_options extras) {
    codec::keyspace_request request{.action = codec::keyspace_action::deadline,
                                    .target = shared_.common_version(type),
                                    .key = std::move(key)};
    const auto found = co_await run_request(space_, client_, request, wanted, timeout, extras);
    result<std::optional<std::uint64_t>> time(found, std::nullopt);
    if (!found.value.value.empty()) {
        time.value = crdt::decode<std::uint64_t>(found.value.value);
    }
    co_return time;
}

net::task<result<key_page>> raw_keyspace::list_raw(const object_type* type, std::string prefix,
                                                   std::optional<std::string> after, std::size_t limit,
                                                   consistency_level wanted, net::nanoseconds timeout,
                                                   raw_options extras) {
    net::background_slice slice(shared_.node.loop->background());
    detail::page_merger merger(shards_to_list(space_.options(), prefix, limit, extras), after, limit);
    codec::keyspace_request request{.action = codec::keyspace_action::list, .key = std::move(prefix)};
    for (auto asked = merger.take_questions(); !asked.empty(); asked = merger.take_questions()) {
        std::vector<net::task<result<operation_reply>>> calls;
        request.target = shared_.common_version(*type);
        for (const detail::page_merger::question& each : asked) {
            request.shard = each.shard;
            request.argument = crdt::encode(key_listing::query(each.after, each.limit));
            calls.push_back(run_request(space_, client_, request, wanted, timeout, extras));
        }
        const std::vector<result<operation_reply>> replies = co_await net::when_all(std::move(calls));
        for (std::size_t index = 0; index < asked.size(); ++index) {
            if (!replies[index]) {
                co_return listing_failure(space_.options(), asked[index].shard, replies[index]);
            }
            key_listing::page part = crdt::decode<key_listing::page>(replies[index].value.value);
            if (part.second) {
                if (part.first.empty() || part.first.back() <= asked[index].after) {
                    co_return result<>::rejected(errc::protocol_violation,
                                                 "expected a page that advances the listing");
                }
                merger.resume(asked[index], part.first.size(), part.first.back());
            }
            for (std::string& key : part.first) {
                merger.add(std::move(key));
                if (slice.spend()) {
                    co_await net::next_turn();
                }
            }
        }
    }
    key_page page;
    constexpr std::size_t keys_at_once = 128;
    while (!merger.move_keys(page, keys_at_once)) {
        if (slice.spend(keys_at_once)) {
            co_await net::next_turn();
        }
    }
    co_return result<key_page>::ok(std::move(page));
}

// --- Barriers.

net::task<result<shard_list>> keyspace::read_barrier(shard_list shards, const call_options& options) {
    return run_barrier(this, &space_, operation_kind::query, std::move(shards),
                       detail::required_level(options, "a read barrier"), options.timeout, options.token);
}

net::task<result<shard_list>> keyspace::write_barrier(shard_list shards, const call_options& options) {
    return run_barrier(this, &space_, operation_kind::shrink, std::move(shards),
                       detail::required_level(options, "a write barrier"), options.timeout, options.token);
}

// --- Events.

subscription raw_keyspace::watch_raw(const object_type& type, std::string key, change_callback callback) {
    return watches_.watch(type, std::move(key), std::move(callback));
}

subscription raw_keyspace::follow(replication::detail::follow_request request,
                                  replication::detail::patch_callback callback) {
    return watches_.follow(std::move(request), std::move(callback));
}

const object_store& raw_keyspace::followed_objects() {
    return watches_.objects();
}

net::task<result<>> keyspace::until_served(std::string key, bool is_prefix, call_options options) {
    const net::nanoseconds timeout = detail::only_timeout(options, "awaiting a replica");
    space_.expect_node();
    const net::nanoseconds pause = std::chrono::milliseconds(10);
    const net::monotonic_time late = net::later(shared_.node.loop->now(), timeout);
    for (detail::shard_range rest = detail::shards_of(space_.options(), key, is_prefix);
         rest.first < rest.end;) {
        if (client_.choose(space_, rest.first, 0)) {
            ++rest.first;
        } else if (late <= shared_.node.loop->now()) {
            co_return result<>::rejected(errc::unavailable, space_.describe_unserved(rest.first));
        } else {
            co_await net::sleep_for(pause);
        }
    }
    co_return result<>();
}

// --- The layout and the operations.

const type_registry& keyspace::types() const {
    space_.expect_node();
    return space_.shared().node.types;
}

const object_store* keyspace::find_store(std::uint32_t shard) const {
    detail::shard_copy* const copy = space_.shard(shard).copy();
    return copy != nullptr ? &copy->data().objects() : nullptr;
}

replication::detail::shard* raw_keyspace::serving_copy(std::uint32_t shard) {
    const detail::shard_replica& replica = space_.shard(shard);
    return replica.serves() ? &replica.copy()->data() : nullptr;
}

net::task<result<>> raw_keyspace::reach(std::uint32_t shard, causal_token seen,
                                        net::monotonic_time deadline) {
    const causal_token part = seen.part(token_part(shard));
    // A copy can be freed at any time, so no task may wait inside it.
    const change_signal::condition is_decided = [&] {
        detail::shard* const copy = serving_copy(shard);
        return copy == nullptr || copy->tokens().has_reached(part) || copy->tokens().is_outdated(part);
    };
    const bool was_in_time = co_await space_.ticked(shard).until(is_decided, deadline);
    if (!was_in_time) {
        co_return result<>::rejected(net::errc::timed_out, "this node lacks writes of other replicas");
    }
    if (detail::shard* const copy = serving_copy(shard);
        copy != nullptr && !copy->tokens().has_reached(part)) {
        co_return result<>::rejected(errc::invalid_token,
                                     "expected a recent token, found one of retired incarnations");
    }
    co_return result<>();
}

bool raw_keyspace::has_opened_everywhere() const {
    for (std::uint32_t shard = 0; shard < space_.options().shards; ++shard) {
        if (!space_.shard(shard).has_opened_everywhere()) {
            return false;
        }
    }
    return true;
}

shard_companion* raw_keyspace::visit(std::uint32_t shard, operation_kind kind, const causal_token& seen,
                                     std::uint64_t& incarnation) {
    detail::shard_copy* const copy = space_.requests(shard).ready_copy(kind);
    if (copy == nullptr) {
        return nullptr;
    }
    detail::shard& data = copy->data();
    // A copy loses nothing within one incarnation, so only the first call needs to look at the token.
    if (incarnation != data.self().incarnation &&
        (incarnation != 0 || !data.tokens().has_reached(seen.part(token_part(shard))))) {
        return nullptr;
    }
    incarnation = data.self().incarnation;
    ++(kind != operation_kind::query ? space_.counters().writes_applied : space_.counters().reads_answered);
    return copy->companion();
}

void raw_keyspace::end_visit(std::uint32_t shard, causal_token& seen, std::uint64_t incarnation) {
    seen.set_part(token_part(shard), space_.shard(shard).token_since(incarnation));
}

bool raw_keyspace::passes_writes_on(std::uint32_t shard) const {
    return space_.shard(shard).passes_writes_on();
}

std::uint64_t raw_keyspace::token_part(std::uint32_t shard) const noexcept {
    return token_part_of({.keyspace = space_.id(), .shard = shard});
}

causal_token raw_keyspace::watched_token(std::string_view key) const {
    const std::uint32_t shard = detail::shards_of(space_.options(), key, false).first;
    causal_token seen;
    seen.set_part(token_part(shard), watches_.token(shard));
    return seen;
}

const keyspace_options& keyspace::options() const noexcept {
    return space_.options();
}

std::uint32_t keyspace::shard_of(std::string_view key) const noexcept {
    return detail::shards_of(options(), key, false).first;
}

shard_list keyspace::shards_with(std::string_view prefix) const {
    const detail::shard_range range = detail::shards_of(options(), prefix, true);
    shard_list shards(range.end - range.first);
    std::iota(shards.begin(), shards.end(), range.first);
    return shards;
}

void keyspace::repair_now() {
    space_.for_each_copy([](replication::detail::shard& copy) { copy.repairs().repair_now(); });
}

keyspace_status keyspace::status() const {
    return space_.status();
}

shard_status keyspace::status(std::uint32_t shard) const {
    shard_status now = space_.status(shard);
    now.holders =
        space_.shared().node.loop != nullptr ? space_.shard(shard).holders() : std::vector<node_id>();
    return now;
}

std::uint64_t raw_keyspace::define_raw(const std::string& name, operation_body body) {
    const std::uint64_t id = crdt::bytes_hash(name);
    if (!shared_.operations.try_emplace(id, std::move(body)).second) {
        throw_error(errc::invalid_options, "defining operation '" + name + "': expected an unused name");
    }
    return id;
}

void raw_keyspace::set_companions(companion_factory factory) {
    space_.set_companions(std::move(factory));
}

void keyspace::add_deadline_setter(detail::deadline_setter setter) {
    if (std::ranges::count(shared_.deadline_setters, setter) == 0) {
        shared_.deadline_setters.push_back(setter);
    }
}

} // namespace phoenix::replication
