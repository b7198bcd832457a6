#include "agents/cache/cache_service.hpp"

#include <phoenix/codec/detail/generated/cache.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/rpc.hpp>

#include "agents/cache/cache_client.hpp"
#include "agents/cache/cache_owner.hpp"
#include "agents/cache/cache_store.hpp"
#include "base/builtin_protocol.hpp"
#include "base/options_check.hpp"
#include "cluster/membership.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace phoenix::replication::agents {

static_assert(cache_service::key_bytes_max == codec::cache_request::key_bytes_max);

namespace {

constexpr wire_method cached_keys_method{"phoenix.cached_keys"};
constexpr std::size_t cached_keys_bytes_max = 8UL * 1024;

} // namespace

struct cache_service::parts {
    parts(net::loop& loop, const cache_options& options) : shared(loop, options) {}

    /// True if a later process with the same node id is known.
    [[nodiscard]] bool is_replaced(const crdt::replica_id& process) const noexcept {
        const auto& rows = others->members().rows();
        const auto row = rows.find(process.node);
        return (row != rows.end() && row->second.incarnation > process.incarnation) ||
               others->incarnation_of(process.node) > process.incarnation;
    }

    /// Follows the node's identity, phase and member list. Call it only during calls from the node.
    void observe_node();
    void answer_with_promise(const rpc_call& call, const codec::cache_promise_request& ask);

    [[nodiscard]] net::task<result<>> update(codec::cache_request request, net::nanoseconds timeout) {
        return shared.is_watched(request.key) ? update_and_fetch(std::move(request), timeout)
                                              : client.update(std::move(request), timeout);
    }

    void answer_with_keys(call_id call, const codec::rpc_value& request);

    /// Lets the observer see the update, or a later one, before it returns.
    [[nodiscard]] net::task<result<>> update_and_fetch(codec::cache_request request,
                                                       net::nanoseconds timeout);

    detail::cache_context shared;
    detail::authority authority{shared};
    detail::cache_owner owner{shared, authority};
    detail::cache_client client{shared};
    subscription serving;
    subscription serving_keys;
    subscription serving_promises;
    subscription serving_revocations;

    const crdt::replica_id* node_self = nullptr;
    const membership* others = nullptr;
    membership::version_type observed;
    std::uint64_t view = 0;
    net::monotonic_time next_tick = net::no_deadline;
    std::uint64_t hits = 0;
    std::uint64_t misses = 0;
};

cache_service::cache_service(net::loop& owner, const cache_options& options) {
    options.validate();
    parts_ = std::make_unique<parts>(owner, options);
}

cache_service::~cache_service() = default;

// --- Reads and updates.

const cache_entry* cache_service::find(std::string_view key) {
    const net::monotonic_time now = parts_->shared.now();
    const detail::cache_store::stored* const found = parts_->shared.store.find(key, now);
    if (found == nullptr || (found->is_own && !parts_->authority.is_held(now))) {
        return nullptr;
    }
    ++parts_->hits;
    return &found->entry;
}

net::task<std::optional<cache_entry>> cache_service::get(std::string key, net::nanoseconds timeout) {
    if (const cache_entry* const found = find(key)) {
        co_return *found;
    }
    std::optional<cache_entry> fetched = co_await parts_->client.fetch(std::move(key), timeout);
    ++(fetched ? parts_->hits : parts_->misses);
    co_return fetched;
}

net::task<result<>> cache_service::put(std::string key, std::vector<std::byte> value, net::nanoseconds ttl,
                                       net::nanoseconds timeout) {
    return parts_->update(
        {.action = codec::cache_action::put, .key = std::move(key), .value = std::move(value), .ttl = ttl},
        timeout);
}

net::task<result<>> cache_service::put_if(std::string key, std::uint64_t version,
                                          std::vector<std::byte> value, net::nanoseconds ttl,
                                          net::nanoseconds timeout) {
    return parts_->update({.action = codec::cache_action::put_if,
                           .key = std::move(key),
                           .value = std::move(value),
                           .version = version,
                           .ttl = ttl},
                          timeout);
}

net::task<result<>> cache_service::remove(std::string key, net::nanoseconds timeout) {
    return parts_->update({.action = codec::cache_action::invalidate, .key = std::move(key)}, timeout);
}

net::task<result<>> cache_service::parts::update_and_fetch(codec::cache_request request,
                                                           net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(shared.now(), timeout);
    const std::string key = request.key;
    result<> updated = co_await client.update(std::move(request), timeout);
    if (updated && shared.store.find(key, shared.now()) == nullptr) {
        [[maybe_unused]] const auto fetched = co_await client.fetch(key, deadline - shared.now());
    }
    co_return updated;
}

net::task<std::vector<std::string>> cache_service::keys_at(node_id owner, std::string prefix,
                                                           std::string after, net::nanoseconds timeout) {
    rpc_service& calls = *parts_->shared.calls;
    const net::monotonic_time now = parts_->shared.loop.now();
    std::vector<std::string> keys;
    const std::optional<link_id> link = calls.link_to(owner);
    if (!link) {
        co_return keys;
    }
    const codec::rpc_value request{crdt::encode(std::pair(prefix, after))};
    const auto reply =
        co_await calls.call<codec::rpc_value>(*link, cached_keys_method, request, net::later(now, timeout));
    try {
        if (reply) {
            keys = crdt::decode<std::vector<std::string>>(reply.value.value);
        }
    } catch (const crdt::decode_error&) { // NOLINT(bugprone-empty-catch): any failure is a miss
    }
    std::erase_if(keys, [&](const std::string& key) { return key <= after || !key.starts_with(prefix); });
    std::ranges::sort(keys);
    co_return keys;
}

void cache_service::parts::answer_with_keys(call_id call, const codec::rpc_value& request) {
    const auto [prefix, after] = crdt::decode<std::pair<std::string, std::string>>(request.value);
    const std::size_t bytes_max =
        std::min<std::size_t>(cached_keys_bytes_max, shared.calls->limits_for(call.link).frame_bytes_max / 4);
    std::vector<std::string> keys;
    if (authority.is_held(shared.now())) {
        keys = shared.store.own_keys(prefix, after, bytes_max, shared.now());
    }
    shared.calls->reply(call, codec::rpc_value{crdt::encode(keys)});
}

void cache_service::set_observer(cache_observer& observer) noexcept {
    parts_->shared.observer = &observer;
}

bool cache_service::refresh(const std::string& key) {
    if (owner_of(key) != parts_->shared.self.node) {
        return parts_->client.prefetch(key);
    }
    parts_->owner.report(parts_->shared.now(), key);
    return true;
}

net::nanoseconds cache_service::lease() const noexcept {
    return parts_->shared.lease;
}

node_id cache_service::owner_of(std::string_view key) const noexcept {
    return parts_->shared.owner_of(key);
}

// --- The node.

void cache_service::attach(const node_context& node) {
    if (parts_->others != nullptr) {
        throw_error(errc::invalid_options, "adding a cache_service: expected one that no node has used");
    }
    parts_->node_self = &node.self;
    parts_->others = &node.internals.members;
    parts_->shared.calls = node.calls.service();
    parts_->serving_keys = node.calls.service()->serve<codec::rpc_value>(
        cached_keys_method, [this](const rpc_call& call, const codec::rpc_value& request) {
            parts_->answer_with_keys(call.id, request);
        });
    parts_->serving = node.calls.service()->serve<codec::cache_request>(
        parts_->shared.method(), [this](const rpc_call& call, codec::cache_request request) {
            if (call.id.link != own_link) {
                parts_->observe_node();
            }
            if (request.action == codec::cache_action::get) {
                parts_->owner.read(parts_->shared.now(), call.id, request);
            } else {
                parts_->owner.update(parts_->shared.now(), call.id, std::move(request));
            }
        });
    parts_->serving_promises = node.calls.service()->serve<codec::cache_promise_request>(
        detail::promise_method, std::bind_front(&parts::answer_with_promise, parts_.get()));
    parts_->serving_revocations = node.calls.service()->serve<codec::cache_revocation>(
        detail::revoke_method, [this](const rpc_call& call, const codec::cache_revocation& revocation) {
            parts_->observe_node();
            parts_->shared.store.erase(revocation.key);
            parts_->shared.calls->reply(call.id, codec::rpc_value{});
            if (parts_->shared.is_watched(revocation.key)) {
                refresh(revocation.key);
            }
        });
}

void cache_service::parts::answer_with_promise(const rpc_call& call,
                                               const codec::cache_promise_request& ask) {
    observe_node();
    const crdt::replica_id asker = shared.links.at(call.id.link).peer;
    shared.calls->reply(call.id, authority.promise(shared.now(), asker, ask, is_replaced(asker)));
}

void cache_service::parts::observe_node() {
    const membership::version_type version = others->version();
    if (std::exchange(observed, version) == version && shared.self == *node_self) {
        return;
    }
    std::vector<node_id> members = others->members_and_self();
    const bool is_member = others->members().is_listed(node_self->node);
    if (!is_member) {
        std::erase(members, node_self->node);
    }
    // A loading node may not know all members yet.
    const bool takes_part =
        is_member && others->phase() == codec::node_phase::open && !is_replaced(*node_self);
    const std::uint64_t next_view = takes_part ? crdt::bytes_hash(members) | 1U : 0;
    const bool has_changed = next_view != view || shared.self != *node_self;
    shared.self = *node_self;
    shared.members = std::move(members);
    shared.is_stopping = others->phase() == codec::node_phase::stopping;
    if (has_changed) {
        authority.change_view(shared.now(), next_view);
        view = next_view;
    }
}

void cache_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    parts_->shared.links.try_emplace(link, detail::cache_link{peer.replica, peer.round_trip});
}

void cache_service::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    // Leases and promises stay in force: the other side may not have noticed yet.
    parts_->shared.links.erase(link);
}

void cache_service::tick(net::monotonic_time /*now*/, protocol_output& /*out*/) {
    detail::cache_context& shared = parts_->shared;
    parts_->observe_node();
    const net::monotonic_time now = shared.now();
    const net::monotonic_time next_ask = parts_->authority.tick(now);
    parts_->owner.tick(now);
    shared.store.collect(now);
    parts_->next_tick = std::min({next_ask, parts_->owner.next_tick(), shared.store.next_collection()});
}

net::monotonic_time cache_service::next_tick() const noexcept {
    return parts_->next_tick;
}

bool cache_service::delays_stop() const noexcept {
    return parts_->owner.waiting_updates() > 0 || parts_->client.has_open_updates();
}

// --- Status.

cache_status cache_service::status() const {
    cache_status found{.waiting_updates = parts_->owner.waiting_updates(),
                       .has_authority = parts_->authority.is_held(parts_->shared.now()),
                       .hits = parts_->hits,
                       .misses = parts_->misses,
                       .requests = parts_->client.requests_sent()};
    parts_->shared.store.describe(found);
    return found;
}

void cache_service::write_metrics(telemetry::metric_writer& out) const {
    const cache_status now = status();
    auto items = out.gauge("phoenix_cache_items", "Entries, copies and lease records in memory.");
    items.add({{"kind", "own"}}, now.own_entries);
    items.add({{"kind", "copy"}}, now.copies);
    items.add({{"kind", "lease"}}, now.leases);
    out.gauge("phoenix_cache_used_bytes", "Memory that these items count for.").add(now.bytes);
    out.gauge("phoenix_cache_limit_bytes", "Limit on this memory.").add(parts_->shared.options.bytes_max);
    out.gauge("phoenix_cache_waiting_updates", "Updates that wait for a holder.").add(now.waiting_updates);
    auto reads = out.counter("phoenix_cache_reads_total", "Reads of this node's program.");
    reads.add({{"outcome", "hit"}}, now.hits);
    reads.add({{"outcome", "miss"}}, now.misses);
    out.counter("phoenix_cache_requests_total", "Requests sent to other nodes.").add(now.requests);
    out.counter("phoenix_cache_evictions_total", "Entries and copies dropped to meet a limit.")
        .add(now.evictions);
    out.counter("phoenix_cache_flushes_total", "Times that all entries were dropped.").add(now.flushes);
}

void cache_options::validate() const {
    using namespace std::chrono_literals;
    constexpr options_check expect("node_options", "cache.");
    constexpr std::size_t overhead = detail::cache_store::bytes_of(codec::cache_request::key_bytes_max, 0);
    expect(lease >= 10ms && lease <= 1h, "lease", "from 10 ms to 1 h");
    expect(lease_max >= 0s && lease_max <= 1h, "lease_max", "from 0 to 1 h");
    expect(previous_lease >= 0s && previous_lease <= 1h, "previous_lease", "from 0 to 1 h");
    expect(clock_drift >= 0 && clock_drift <= 0.5, "clock_drift", "from 0 to 0.5");
    expect(entries_max > 0, "entries_max", "at least 1");
    expect(bytes_max >= 2 * overhead, "bytes_max", "at least 1536");
    expect(value_bytes_max <= bytes_max / 2 - overhead, "value_bytes_max",
           "at most half of bytes_max, less 768");
    expect(requests_max > 0, "requests_max", "at least 1");
}

} // namespace phoenix::replication::agents
