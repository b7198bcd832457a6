#include "agents/cache/cache_owner.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::agents::detail {

const cache_store::stored* cache_owner::find(net::monotonic_time now, std::string_view key) noexcept {
    const cache_store::stored* const found = authority_.is_held(now) ? shared_.store.find(key, now) : nullptr;
    return found != nullptr && found->is_own ? found : nullptr;
}

void cache_owner::report(net::monotonic_time now, std::string_view key) {
    if (shared_.is_watched(key)) {
        const cache_store::stored* const found = find(now, key);
        shared_.observer->on_entry(key, found != nullptr ? &found->entry : nullptr,
                                   found != nullptr ? found->expiry : net::no_deadline);
    }
}

void cache_owner::read(net::monotonic_time now, call_id call, const codec::cache_request& request) {
    codec::cache_reply reply;
    if (const cache_store::stored* const found = find(now, request.key)) {
        reply.version = found->entry.version;
        reply.value = found->entry.value;
        reply.ttl = found->expiry != net::no_deadline ? found->expiry - now : net::nanoseconds(0);
        const net::monotonic_time end = std::min(found->expiry, authority_.back_lease(now, request.wait));
        const bool confirms_revocations =
            shared_.calls->open_calls(call.link, revoke_method) < shared_.options.entries_max;
        if (end > now && confirms_revocations && shared_.store.add_lease(request.key, call.link, end)) {
            reply.lease = end - now;
        }
    }
    shared_.calls->reply(call, reply);
}

std::optional<codec::cache_outcome> cache_owner::refusal_of(net::monotonic_time now,
                                                            const codec::cache_request& request) {
    if (shared_.owner_of(request.key) != shared_.self.node) {
        return codec::cache_outcome::not_ready;
    }
    if (request.value.size() > shared_.options.value_bytes_max) {
        return codec::cache_outcome::too_large;
    }
    authority_.request(now);
    if (!authority_.is_held(now) || waiting_.size() >= shared_.options.requests_max) {
        return codec::cache_outcome::not_ready;
    }
    if (request.action == codec::cache_action::put_if) {
        const cache_store::stored* const found = find(now, request.key);
        if (request.version != (found != nullptr ? found->entry.version : 0)) {
            return codec::cache_outcome::conflict;
        }
    }
    return std::nullopt;
}

void cache_owner::update(net::monotonic_time now, call_id call, codec::cache_request request) {
    if (const std::optional<codec::cache_outcome> refusal = refusal_of(now, request)) {
        return shared_.calls->reply(call, codec::cache_reply{.outcome = *refusal});
    }
    if (request.action == codec::cache_action::invalidate) {
        shared_.store.erase(request.key);
    } else {
        last_version_ = std::max<std::uint64_t>(last_version_ + 1, 1);
        const net::monotonic_time expiry =
            request.ttl > net::nanoseconds(0) ? net::later(now, request.ttl) : net::no_deadline;
        shared_.store.insert(request.key, {{last_version_, std::move(request.value)}, expiry, true});
    }
    revoke(request.key);
    report(now, request.key);
    waiting_update applied{request.key, shared_.store.last_lease(), call, net::later(now, request.wait)};
    if (now >= stale_until(applied)) {
        return shared_.calls->reply(call, codec::cache_reply{});
    }
    waiting_.push_back(std::move(applied));
}

void cache_owner::revoke(const std::string& key) {
    for (const auto& [number, holder] : shared_.store.revoke(key)) {
        if (!shared_.links.contains(holder)) {
            continue; // the lease has to run out
        }
        const auto release = [this, lease = number](const result<>& confirmation) {
            if (confirmation) {
                shared_.store.release(lease);
            }
        };
        shared_.calls->start<codec::rpc_value>(holder, revoke_method, codec::cache_revocation{key},
                                               no_timeout, release);
    }
}

net::monotonic_time cache_owner::stale_until(const waiting_update& update) const noexcept {
    // The sender of the update need not confirm: its revocation arrives before the reply, in the same lane.
    return shared_.store.leased_until(update.key, update.last_lease, update.call.link);
}

void cache_owner::tick(net::monotonic_time now) {
    next_tick_ = net::no_deadline;
    for (auto each = waiting_.begin(); each != waiting_.end();) {
        const net::monotonic_time until = stale_until(*each);
        if (const net::monotonic_time due = std::min(until, each->deadline); now < due) {
            next_tick_ = std::min(next_tick_, due);
            ++each;
            continue;
        }
        const codec::cache_reply reply{.outcome = now >= until ? codec::cache_outcome::done
                                                               : codec::cache_outcome::unconfirmed};
        shared_.calls->reply(each->call, reply);
        each = waiting_.erase(each);
    }
}

} // namespace phoenix::replication::agents::detail
