#include "agents/cache/cache_service.hpp"

#include <phoenix/codec/detail/generated/cache.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/rpc.hpp>

#include "base/builtin_protocol.hpp"
#include "base/options_check.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace phoenix::replication::agents {

namespace {

constexpr wire_method cached_keys_method{"phoenix.cached_keys"};
constexpr std::size_t cached_keys_bytes_max = 8UL * 1024;

} // namespace

cache_service::cache_service(net::loop& owner, const cache_options& options) : shared_(owner, options) {
    options.validate();
}

// --- Reads and updates.

const cache_entry* cache_service::find(std::string_view key) {
    const net::monotonic_time now = shared_.now();
    const detail::cache_store::stored* const found = shared_.store.find(key, now);
    if (found == nullptr || (found->is_own && !authority_.is_held(now))) {
        return nullptr;
    }
    ++hits_;
    return &found->entry;
}

net::task<std::optional<cache_entry>> cache_service::get(std::string key, net::nanoseconds timeout) {
    if (const cache_entry* const found = find(key)) {
        co_return *found;
    }
    std::optional<cache_entry> fetched = co_await client_.fetch(std::move(key), timeout);
    ++(fetched ? hits_ : misses_);
    co_return fetched;
}

net::task<result<>> cache_service::put(std::string key, std::vector<std::byte> value, net::nanoseconds ttl,
                                       net::nanoseconds timeout) {
    return update(
        {.action = codec::cache_action::put, .key = std::move(key), .value = std::move(value), .ttl = ttl},
        timeout);
}

net::task<result<>> cache_service::put_if(std::string key, std::uint64_t version,
                                          std::vector<std::byte> value, net::nanoseconds ttl,
                                          net::nanoseconds timeout) {
    return update({.action = codec::cache_action::put_if,
                   .key = std::move(key),
                   .value = std::move(value),
                   .version = version,
                   .ttl = ttl},
                  timeout);
}

net::task<result<>> cache_service::remove(std::string key, net::nanoseconds timeout) {
    return update({.action = codec::cache_action::invalidate, .key = std::move(key)}, timeout);
}

net::task<result<>> cache_service::update(codec::cache_request request, net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(shared_.now(), timeout);
    const std::string key = request.key;
    result<> updated = co_await client_.update(std::move(request), timeout);
    if (updated && shared_.is_watched(key) && shared_.store.find(key, shared_.now()) == nullptr) {
        [[maybe_unused]] const auto fetched = co_await client_.fetch(key, deadline - shared_.now());
    }
    co_return updated;
}

net::task<std::vector<std::string>> cache_service::keys_at(node_id owner, std::string prefix,
                                                           std::string after, net::nanoseconds timeout) {
    rpc_service& calls = *shared_.calls;
    const net::monotonic_time now = shared_.loop.now();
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

void cache_service::answer_with_keys(call_id call, const codec::rpc_value& request) {
    const auto [prefix, after] = crdt::decode<std::pair<std::string, std::string>>(request.value);
    const std::size_t bytes_max = std::min<std::size_t>(
        cached_keys_bytes_max, shared_.calls->limits_for(call.link).frame_bytes_max / 4);
    std::vector<std::string> keys;
    if (authority_.is_held(shared_.now())) {
        keys = shared_.store.own_keys(prefix, after, bytes_max, shared_.now());
    }
    shared_.calls->reply(call, codec::rpc_value{crdt::encode(keys)});
}

bool cache_service::refresh(const std::string& key) {
    if (owner_of(key) != shared_.self.node) {
        return client_.prefetch(key);
    }
    owner_.report(shared_.now(), key);
    return true;
}

// --- The node.

void cache_service::attach(const node_context& node) {
    node_self_ = &node.self;
    others_ = &node.internals.members;
    shared_.calls = node.calls.service();
    serving_keys_ = node.calls.service()->serve<codec::rpc_value>(
        cached_keys_method, [this](const rpc_call& call, const codec::rpc_value& request) {
            answer_with_keys(call.id, request);
        });
    serving_ = node.calls.service()->serve<codec::cache_request>(
        shared_.method(), [this](const rpc_call& call, codec::cache_request request) {
            if (call.id.link != own_link) {
                observe_node();
            }
            if (request.action == codec::cache_action::get) {
                owner_.read(shared_.now(), call.id, request);
            } else {
                owner_.update(shared_.now(), call.id, std::move(request));
            }
        });
    serving_promises_ = node.calls.service()->serve<codec::cache_promise_request>(
        detail::promise_method, std::bind_front(&cache_service::answer_with_promise, this));
    serving_revocations_ = node.calls.service()->serve<codec::cache_revocation>(
        detail::revoke_method, [this](const rpc_call& call, const codec::cache_revocation& revocation) {
            observe_node();
            shared_.store.erase(revocation.key);
            shared_.calls->reply(call.id, codec::rpc_value{});
            if (shared_.is_watched(revocation.key)) {
                refresh(revocation.key);
            }
        });
}

void cache_service::answer_with_promise(const rpc_call& call, const codec::cache_promise_request& ask) {
    observe_node();
    const crdt::replica_id asker = shared_.links.at(call.id.link).peer;
    shared_.calls->reply(call.id, authority_.promise(shared_.now(), asker, ask, is_replaced(asker)));
}

bool cache_service::is_replaced(const crdt::replica_id& process) const noexcept {
    const auto& rows = others_->members().rows();
    const auto row = rows.find(process.node);
    return (row != rows.end() && row->second.incarnation > process.incarnation) ||
           others_->incarnation_of(process.node) > process.incarnation;
}

void cache_service::observe_node() {
    const membership::version_type version = others_->version();
    if (std::exchange(observed_, version) == version && shared_.self == *node_self_) {
        return;
    }
    std::vector<node_id> members = others_->members().member_ids();
    const bool is_member = others_->knows_members() && others_->members().is_member(node_self_->node);
    // A loading node may not know all members yet.
    const bool takes_part =
        is_member && others_->phase() == codec::node_phase::open && !is_replaced(*node_self_);
    const std::uint64_t next_view = takes_part ? crdt::bytes_hash(members) | 1U : 0;
    const bool has_changed = next_view != view_ || shared_.self != *node_self_;
    shared_.self = *node_self_;
    shared_.members = std::move(members);
    shared_.is_stopping = others_->phase() == codec::node_phase::stopping;
    if (has_changed) {
        authority_.change_view(shared_.now(), next_view);
        view_ = next_view;
    }
}

void cache_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    shared_.links.try_emplace(link, detail::cache_link{peer.replica, peer.round_trip});
}

void cache_service::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    // Leases and promises stay in force: the other side may not have noticed yet.
    shared_.links.erase(link);
}

void cache_service::tick(net::monotonic_time /*now*/, protocol_output& /*out*/) {
    observe_node();
    const net::monotonic_time now = shared_.now();
    const net::monotonic_time next_ask = authority_.tick(now);
    owner_.tick(now);
    shared_.store.collect(now);
    next_tick_ = std::min({next_ask, owner_.next_tick(), shared_.store.next_collection()});
}

bool cache_service::delays_stop() const noexcept {
    return owner_.waiting_updates() > 0 || client_.has_open_updates();
}

// --- Status.

cache_status cache_service::status() const {
    cache_status found{.waiting_updates = owner_.waiting_updates(),
                       .has_authority = authority_.is_held(shared_.now()),
                       .hits = hits_,
                       .misses = misses_,
                       .requests = client_.requests_sent()};
    shared_.store.describe(found);
    return found;
}

void cache_service::write_metrics(telemetry::metric_writer& out) const {
    const cache_status now = status();
    auto items = out.gauge("phoenix_cache_items", "Entries, copies and lease records in memory.");
    items.add({{"kind", "own"}}, now.own_entries);
    items.add({{"kind", "copy"}}, now.copies);
    items.add({{"kind", "lease"}}, now.leases);
    out.gauge("phoenix_cache_used_bytes", "Memory that these items count for.").add(now.bytes);
    out.gauge("phoenix_cache_limit_bytes", "Limit on this memory.").add(shared_.options.bytes_max);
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
