#include <phoenix/replication/agents/cache/detail/cache_client.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/core/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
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
    const std::uint64_t last_earlier_id = last_id_;
    while (shared_.now() < deadline) {
        const std::shared_ptr<exchange> open = share_get(key);
        if (!open) {
            break;
        }
        co_await wait_for(open, deadline);
        if (!open->reply || open->reply->version == 0) {
            break;
        }
        const codec::cache_reply& reply = *open->reply;
        if (reply.ttl > net::nanoseconds(0) && shared_.now() >= shared_.end_of(open->sent, reply.ttl)) {
            break;
        }
        // A request from before this call may have been answered before an update that was done before this call. Only
        // a lease rules that out.
        if (open->id > last_earlier_id || began < shared_.end_of(open->sent, reply.lease)) {
            co_return cache_entry{reply.version, reply.value};
        }
    }
    co_return std::nullopt;
}

std::shared_ptr<cache_client::exchange> cache_client::share_get(const std::string& key) {
    const std::optional<link_id> link = link_to(shared_.owner_of(key));
    if (!link || *link == own_link || key.size() > codec::cache_key_bytes_max) {
        return nullptr;
    }
    if (const auto found = gets_.find({*link, key}); found != gets_.end()) {
        return found->second;
    }
    if (!has_room(*link)) {
        return nullptr;
    }
    codec::cache_request request{.key = key, .wait = shared_.options.lease};
    return gets_.emplace(std::pair(*link, key), start(*link, request)).first->second;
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
        const std::optional<link_id> link = link_to(node);
        if (link && has_room(*link)) {
            request.wait = std::max(last_attempt - shared_.now(), net::nanoseconds(0));
            std::shared_ptr<exchange> open;
            try {
                open = start(*link, request);
            } catch (const std::system_error& e) {
                co_return result<>::rejected(e.code(), e.what());
            }
            if (!open->reply) {
                co_await wait_for(open, deadline);
            }
            if (!open->reply && *link == own_link) {
                co_return cache_result_of(codec::cache_outcome::unconfirmed, node);
            }
            if (!open->reply) {
                co_return result<>::unknown(
                    open->is_over.is_set() ? make_error_code(errc::closed)
                                           : make_error_code(net::errc::timed_out),
                    owner_text(node) + "did not answer " +
                        (open->is_over.is_set() ? "before its link closed" : "in time"));
            }
            if (open->reply->outcome != codec::cache_outcome::not_ready) {
                co_return cache_result_of(open->reply->outcome, node);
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
    if (request.key.size() > codec::cache_key_bytes_max) {
        return result<>::rejected(errc::limit_exceeded,
                                  fmt::format("expected a key of at most {} bytes, found {}",
                                              codec::cache_key_bytes_max, request.key.size()));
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
    if (node != 0 && node == shared_.self.node) {
        return own_link;
    }
    std::optional<link_id> best;
    std::uint64_t incarnation = 0;
    for (const auto& [id, link] : shared_.links) {
        if (link.peer.node == node && link.peer.incarnation >= incarnation) {
            incarnation = link.peer.incarnation;
            best = link.has_cache ? std::optional(id) : std::nullopt;
        }
    }
    return best;
}

bool cache_client::has_room(link_id link) const {
    return link == own_link || shared_.links.at(link).requests < shared_.options.requests_max;
}

std::shared_ptr<cache_client::exchange> cache_client::start(link_id link, codec::cache_request& request) {
    const auto open = std::make_shared<exchange>();
    open->id = request.id = ++last_id_;
    open->key = request.key;
    open->is_get = request.action == codec::cache_action::get;
    open->sent = shared_.now();
    if (link == own_link) {
        open->reply = owner_.update(open->sent, link, request);
    } else {
        shared_.send(link, request);
        ++shared_.links.at(link).requests;
        ++requests_sent_;
    }
    shared_.request_tick();
    if (!open->reply) {
        open_.emplace(std::pair(link, open->id), open);
    }
    return open;
}

net::task<> cache_client::wait_for(std::shared_ptr<exchange> open, net::monotonic_time deadline) {
    try {
        co_await net::with_deadline(open->is_over.wait(), deadline);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
    }
}

void cache_client::receive(net::monotonic_time now, link_id link, codec::cache_reply reply) {
    const auto found = open_.extract({link, reply.id});
    if (found.empty()) {
        throw_error(
            errc::protocol_violation,
            fmt::format("expected a cache_reply to an open request, found one to request {}", reply.id));
    }
    exchange& open = *found.mapped();
    const codec::cache_reply& answer = open.reply.emplace(std::move(reply));
    open.is_over.set();
    if (link == own_link) {
        return;
    }
    --shared_.links.at(link).requests;
    if (open.is_get) {
        gets_.erase({link, open.key});
        // The copy is stored here, and not by the caller, because the next frame may already revoke it.
        const net::monotonic_time end =
            shared_.end_of(open.sent, std::min(answer.lease, shared_.options.lease));
        if (answer.version != 0 && now < end && answer.value.size() <= shared_.options.value_bytes_max) {
            shared_.store.insert(open.key, {{answer.version, answer.value}, end, false});
        }
    } else if (answer.outcome == codec::cache_outcome::conflict) {
        shared_.store.erase(open.key);
    }
}

void cache_client::link_down(link_id link) noexcept {
    for (auto each = open_.lower_bound({link, 0}); each != open_.end() && each->first.first == link;) {
        each->second->is_over.set();
        each = open_.erase(each);
    }
    std::erase_if(gets_, [link](const auto& each) { return each.first.first == link; });
}

bool cache_client::has_open_updates() const noexcept {
    return std::ranges::any_of(open_, [](const auto& each) { return !each.second->is_get; });
}

} // namespace phoenix::replication::agents::detail
