#include "keyspace/request_client.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include "cluster/failure_detector.hpp"
#include "keyspace/rendezvous.hpp"
#include "keyspace/request_actions.hpp"

#include <algorithm>
#include <chrono>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

using codec::reply_status;

namespace {

constexpr net::nanoseconds retry_pause_min = std::chrono::milliseconds(1);
constexpr net::nanoseconds retry_pause_max = std::chrono::milliseconds(50);
constexpr std::size_t own_calls_per_turn = 256;

[[nodiscard]] codec::keyspace_reply own_reply(reply_status status, std::string error) {
    return {.status = status, .error = std::move(error)};
}

[[nodiscard]] bool lacks_token(const codec::keyspace_reply& reply) {
    return cause_of(reply, errc::unavailable) == net::errc::timed_out;
}

} // namespace

net::task<codec::keyspace_reply> request_client::call(keyspace_machine& space,
                                                      codec::keyspace_request& request,
                                                      net::nanoseconds timeout, node_id preferred,
                                                      direct_write* made) {
    space.expect_node();
    net::loop& owner = *shared_.node.loop;
    const net::monotonic_time deadline = net::later(owner.now(), timeout);
    const std::uint32_t shard = request.shard;
    request.keyspace = space.id();
    const bool is_read = request.is_read();
    net::nanoseconds patience = is_read ? read_retry_interval : timeout;
    net::nanoseconds pause = retry_pause_min;
    std::optional<codec::keyspace_reply> last;
    for (std::size_t attempts = 0; made != nullptr || owner.now() < deadline;
         pause = std::min(2 * pause, retry_pause_max)) {
        if (const std::optional<link_id> link =
                made != nullptr ? own_link : choose(space, shard, attempts, preferred)) {
            const net::monotonic_time until = std::min(deadline, net::later(owner.now(), patience));
            space.counters().forwarded += *link != own_link ? 1 : 0;
            request.transfer = next_number();
            codec::keyspace_reply reply;
            if (*link == own_link) {
                request_server& server = space.requests(shard);
                reply = co_await server.call(request, until, made);
                made = nullptr;
                if (count_own_call()) {
                    co_await net::next_turn();
                }
            } else if (request.argument.size() >
                       large_bodies::piece_bytes(shared_.calls->limits_for(*link))) {
                reply = co_await upload(*link, request, deadline);
            } else {
                reply = co_await attempt(*link, request, until);
            }
            if (reply.remaining > 0) {
                reply = co_await download(*link, request, std::move(reply), deadline);
            }
            // An attempt at the preferred one takes no turn.
            const bool has_untried = attempts + (preferred == 0 ? 1 : 0) < space.options().factor;
            const std::error_code cause = cause_of(reply, errc::invalid_request);
            if (reply.status == reply_status::refused && has_untried &&
                (is_specific_to_replica(cause) || cause == errc::storage_full)) {
                last = std::move(reply);
                ++attempts;
                continue;
            }
            const bool is_met = reply.status == reply_status::done && reply.is_met;
            if (is_read ? is_met || reply.status == reply_status::refused
                        : reply.status != reply_status::elsewhere) {
                co_return reply;
            }
            // The reply to another wait for the token might come too late, and leave the outcome unknown.
            if (!is_read && lacks_token(reply) && deadline - owner.now() < timeout / 4) {
                co_return reply;
            }
            // A reply that names the missing replicas or writes says more than a later timeout.
            const bool keeps_last = last && (last->status == reply_status::done ||
                                             (is_read && lacks_token(*last) && owner.now() >= deadline));
            if (!keeps_last || reply.status == reply_status::done) {
                last = std::move(reply);
            }
            patience = patience < timeout / 2 ? 2 * patience : timeout;
            ++attempts;
        }
        co_await net::sleep_until(std::min(deadline, net::later(owner.now(), pause)));
    }
    if (!last) {
        last = own_reply(reply_status::elsewhere, space.describe_unserved(shard));
    }
    co_return *std::move(last);
}

bool request_client::count_own_call() {
    if (!own_calls_) {
        own_calls_.emplace(*shared_.node.loop, own_calls_per_turn);
    }
    return own_calls_->spend(1);
}

std::optional<link_id> request_client::choose(const keyspace_machine& space, std::uint32_t shard,
                                              std::size_t attempts, node_id preferred) const {
    const shard_replica& own = space.shard(shard);
    const bool serves_here = shared_.is_running && own.serves();
    if (serves_here && attempts == 0 && preferred == 0 && !own.has_disk_trouble()) {
        return own_link;
    }
    // All nodes prefer the same replica, so that successive writes of a key usually see each other. Reads avoid a
    // replica with disk trouble, too, since they would miss the latest writes there. So they would at one that is cut off.
    std::vector<std::tuple<bool, bool, bool, std::uint64_t, link_id>> ranked;
    for (const link_id link : own.servers()) {
        if (!own.may_forward(link)) [[unlikely]] {
            continue;
        }
        const shard_peer& peer = own.peers().at(link);
        const bool is_healthy = !peer.theirs.has_disk_trouble && !peer.theirs.is_cut_off;
        if (peer.node == preferred && attempts == 0 && peer.theirs.serves && is_healthy &&
            !shared_.detector->is_suspected(shared_.node.loop->now(), peer.node)) {
            return shared_.calls->has_room(link, shared_.method()) ? std::optional(link) : std::nullopt;
        }
        if (peer.theirs.serves && shared_.calls->has_room(link, shared_.method())) {
            const bool is_responsive = !shared_.calls->is_overdue(link) &&
                                       !shared_.detector->is_suspected(shared_.node.loop->now(), peer.node);
            ranked.emplace_back(is_responsive, is_healthy, peer.theirs.is_assigned,
                                score_of(space.id(), shard, peer.node), link);
        }
    }
    if (serves_here) {
        ranked.emplace_back(true, !own.has_disk_trouble(), true, ~std::uint64_t{0}, own_link);
    }
    if (ranked.empty()) {
        return std::nullopt;
    }
    std::ranges::sort(ranked, std::greater<>());
    // Later attempts take turns among the nodes, but skip those that are suspected or have left a request unanswered.
    const auto responsive = std::ranges::count_if(ranked, [](const auto& each) { return std::get<0>(each); });
    const std::size_t choices = responsive > 0 ? static_cast<std::size_t>(responsive) : ranked.size();
    return std::get<link_id>(ranked[attempts % choices]);
}

net::task<codec::keyspace_reply> request_client::upload(link_id link, codec::keyspace_request& request,
                                                        net::monotonic_time deadline) {
    const std::size_t piece_bytes = large_bodies::piece_bytes(shared_.calls->limits_for(link));
    std::vector<std::byte> whole = std::exchange(request.argument, std::vector<std::byte>());
    codec::keyspace_request piece = request;
    request.argument = std::move(whole);
    for (;; piece.offset += piece_bytes) {
        const std::span<const std::byte> rest = std::span(request.argument).subspan(piece.offset);
        const std::span<const std::byte> next = rest.first(std::min(rest.size(), piece_bytes));
        const bool is_last = next.size() == rest.size();
        piece.action = is_last ? request.action : codec::keyspace_action::upload;
        piece.argument.assign(next.begin(), next.end());
        codec::keyspace_reply reply = co_await attempt(link, piece, deadline);
        if (!is_last && reply.status == reply_status::failed) {
            reply.status = reply_status::elsewhere;
        }
        if (is_last || reply.status != reply_status::done) {
            co_return reply;
        }
    }
}

net::task<codec::keyspace_reply> request_client::download(link_id link,
                                                          const codec::keyspace_request& request,
                                                          codec::keyspace_reply reply,
                                                          net::monotonic_time deadline) {
    codec::keyspace_request next{.keyspace = request.keyspace,
                                 .action = codec::keyspace_action::download,
                                 .transfer = request.transfer};
    while (reply.remaining > 0) {
        next.offset = reply.state.size();
        const codec::keyspace_reply piece = co_await attempt(link, next, deadline);
        if (piece.state.empty() || piece.state.size() > reply.remaining) {
            co_return own_reply(reply_status::failed, "a piece of the result is missing: " + piece.error);
        }
        reply.state.insert(reply.state.end(), piece.state.begin(), piece.state.end());
        reply.remaining -= piece.state.size();
    }
    co_return reply;
}

net::task<codec::keyspace_reply> request_client::attempt(link_id link, const codec::keyspace_request& request,
                                                         net::monotonic_time deadline) {
    if (!shared_.links.contains(link)) {
        co_return own_reply(reply_status::elsewhere, "the link to the replica has closed");
    }
    const wire_method method = shared_.method();
    result<codec::keyspace_reply> reply =
        co_await shared_.calls->call<codec::keyspace_reply>(link, method, request, deadline);
    if (reply) {
        co_return std::move(reply.value);
    }
    const bool has_no_effect = reply.outcome == outcome::rejected || request.is_read();
    if (has_no_effect && reply.error == errc::limit_exceeded) {
        co_return own_reply(reply_status::refused, reply.reason);
    }
    co_return own_reply(reply.outcome == outcome::rejected ? reply_status::elsewhere : reply_status::failed,
                        reply.reason);
}

} // namespace phoenix::replication::detail
