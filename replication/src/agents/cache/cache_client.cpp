#include "agents/cache/cache_client.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <system_error>

namespace phoenix::replication::agents::detail {

namespace {

constexpr net::nanoseconds update_pause_min = std::chrono::milliseconds(1);
constexpr net::nanoseconds update_pause_max = std::chrono::milliseconds(50);

/// This fraction of an update's time is left for the round trip.
constexpr int round_trips_per_timeout = 8;

[[nodiscard]] std::string owner_text(node_id node) {
    return fmt::format("the key's owner, node {}, ", node);
}

[[nodiscard]] result<> cache_result_of(codec::cache_outcome outcome, node_id owner) {
    switch (outcome) {
    case codec::cache_outcome::done:
        return result<>{};
    case codec::cache_outcome::unconfirmed:
        return result<>::unconfirmed(
            net::errc::timed_out,
            "a holder of a copy did not confirm in time; a timeout above cache_options::lease outlasts it");
    case codec::cache_outcome::conflict:
        return result<>::rejected(errc::conflict, "the entry has another version");
    case codec::cache_outcome::too_large:
        return result<>::rejected(errc::limit_exceeded,
                                  owner_text(owner) + "has a lower cache_options::value_bytes_max");
    case codec::cache_outcome::not_ready:
        break;
    }
    return result<>::rejected(errc::not_ready,
                              owner_text(owner) +
                                  "was not ready in time: it is starting or overloaded, or it lacks links "
                                  "to a majority of members with a cache and the same member list");
}

} // namespace

net::task<std::optional<cache_entry>> cache_client::fetch(std::string key, net::nanoseconds timeout) {
    const net::monotonic_time began = shared_.now();
    const net::monotonic_time deadline = net::later(began, timeout);
    const std::uint64_t earlier_requests = requests_sent_;
    while (shared_.now() < deadline) {
        const std::shared_ptr<shared_get> open = share_get(key);
        if (!open) {
            break;
        }
        try {
            co_await net::with_deadline(open->is_over.wait(), deadline);
        } catch (const std::system_error& e) {
            if (e.code() != net::errc::timed_out) {
                throw;
            }
        }
        if (!open->reply || open->reply->version == 0) {
            break;
        }
        const codec::cache_reply& reply = *open->reply;
        if (reply.ttl > net::nanoseconds(0) && shared_.now() >= shared_.end_of(open->sent, reply.ttl)) {
            break;
        }
        // A request from before this call may have been answered before an update that was done before this call. Only
        // a lease rules that out.
        if (open->number > earlier_requests || began < shared_.end_of(open->sent, reply.lease)) {
            co_return cache_entry{reply.version, reply.value};
        }
    }
    co_return std::nullopt;
}

std::shared_ptr<cache_client::shared_get> cache_client::share_get(const std::string& key) {
    const std::optional<link_id> link = link_to(shared_.owner_of(key));
    if (!link || *link == own_link || key.size() > codec::cache_request::key_bytes_max) {
        return nullptr;
    }
    if (const auto found = gets_.find({*link, key}); found != gets_.end()) {
        return found->second;
    }
    if (!shared_.calls->has_room(*link, shared_.method())) {
        return nullptr;
    }
    const auto open = std::make_shared<shared_get>();
    open->number = ++requests_sent_;
    open->sent = shared_.now();
    gets_.emplace(std::pair(*link, key), open);
    const codec::cache_request request{.key = key, .wait = shared_.lease};
    shared_.calls->start<codec::cache_reply>(*link, shared_.method(), request, no_timeout,
                                             std::bind_front(&cache_client::finish_get, this, *link, key));
    return open;
}

void cache_client::finish_get(link_id link, const std::string& key, result<codec::cache_reply> reply) {
    const std::shared_ptr<shared_get> open = gets_.extract({link, key}).mapped();
    open->is_over.set();
    if (!reply) {
        return;
    }
    // The copy is stored here, and not by the caller, because the next frame may already revoke it.
    const codec::cache_reply& answer = open->reply.emplace(std::move(reply.value));
    const net::monotonic_time end = shared_.end_of(open->sent, std::min(answer.lease, shared_.lease));
    if (answer.version != 0 && shared_.now() < end &&
        answer.value.size() <= shared_.options.value_bytes_max) {
        shared_.store.insert(key, {{answer.version, answer.value}, end, false});
    }
    if (shared_.is_watched(key)) {
        const cache_entry entry{answer.version, answer.value};
        shared_.observer->on_entry(key, answer.version != 0 ? &entry : nullptr,
                                   answer.ttl > net::nanoseconds(0) ? net::later(shared_.now(), answer.ttl)
                                                                    : net::no_deadline);
    }
}

net::task<result<>> cache_client::update(codec::cache_request request, net::nanoseconds timeout) {
    timeout = std::max(timeout, net::nanoseconds(0));
    const net::monotonic_time deadline = net::later(shared_.now(), timeout);
    // Without time for its reply, a last attempt would turn `rejected` into `unknown`.
    const net::monotonic_time last_attempt = deadline - timeout / round_trips_per_timeout;
    for (net::nanoseconds pause = update_pause_min;; pause = std::min(2 * pause, update_pause_max)) {
        if (result<> checked = check(request); !checked) {
            co_return checked;
        }
        const node_id node = shared_.owner_of(request.key);
        std::optional<link_id> link = link_to(node);
        const wire_method method = shared_.method();
        if (link && shared_.calls->has_room(*link, method)) {
            request.wait = std::max(last_attempt - shared_.now(), net::nanoseconds(0));
            requests_sent_ += *link != own_link ? 1 : 0;
            ++open_updates_;
            const scope_exit leave([this] { --open_updates_; });
            const result<codec::cache_reply> reply =
                co_await shared_.calls->call<codec::cache_reply>(*link, method, request, deadline);
            if (reply && reply.value.outcome == codec::cache_outcome::conflict && *link != own_link) {
                shared_.store.erase(request.key);
            }
            if (reply && reply.value.outcome != codec::cache_outcome::not_ready) {
                co_return cache_result_of(reply.value.outcome, node);
            }
            if (reply.error == net::errc::timed_out && *link == own_link) {
                co_return cache_result_of(codec::cache_outcome::unconfirmed, node);
            }
            if (reply.error == errc::unknown_method) {
                link.reset(); // the owner may yet add its cache
            } else if (!reply && reply.error != errc::overloaded) {
                co_return result<>(reply);
            }
        }
        if (net::later(shared_.now(), pause) >= last_attempt) {
            if (node == 0) {
                co_return result<>::rejected(
                    errc::not_ready,
                    "expected a running node that has added this cache: await its run() beside this task");
            }
            if (!link) {
                co_return result<>::rejected(errc::not_linked,
                                             owner_text(node) + "is not linked, or has no cache");
            }
            co_return cache_result_of(codec::cache_outcome::not_ready, node);
        }
        co_await net::sleep_for(pause);
    }
}

result<> cache_client::check(const codec::cache_request& request) const {
    if (request.key.size() > codec::cache_request::key_bytes_max) {
        return result<>::rejected(errc::limit_exceeded,
                                  fmt::format("expected a key of at most {} bytes, found {}",
                                              codec::cache_request::key_bytes_max, request.key.size()));
    }
    if (request.value.size() > shared_.options.value_bytes_max) {
        return result<>::rejected(
            errc::limit_exceeded,
            fmt::format("expected a value of at most {} bytes (cache_options::value_bytes_max), found {}",
                        shared_.options.value_bytes_max, request.value.size()));
    }
    if (request.ttl < net::nanoseconds(0)) {
        return result<>::rejected(
            errc::invalid_request,
            fmt::format("expected a TTL of 0 or more, found {} ns", request.ttl.count()));
    }
    return shared_.is_stopping
               ? result<>::rejected(errc::stopping, fmt::format("node {} is stopping", shared_.self.node))
               : result<>();
}

std::optional<link_id> cache_client::link_to(node_id node) const noexcept {
    return node != 0 ? shared_.calls->link_to(node) : std::nullopt;
}

} // namespace phoenix::replication::agents::detail
