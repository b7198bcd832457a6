#include <phoenix/replication/keyspace/detail/request_client.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/cluster/failure_detector.hpp>
#include <phoenix/replication/cluster/member_list.hpp>
#include <phoenix/replication/core/scope_exit.hpp>
#include <phoenix/replication/keyspace/rendezvous.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

namespace phoenix::replication::placement::detail {

using codec::reply_status;

namespace {

constexpr net::nanoseconds retry_pause_min = std::chrono::milliseconds(1);
constexpr net::nanoseconds retry_pause_max = std::chrono::milliseconds(50);

/// Returns the time that a holder may wait for acknowledgements. The rest of `left` is for the round trip.
[[nodiscard]] std::uint64_t holder_wait_us(net::nanoseconds left) noexcept {
    const auto wait = std::chrono::duration_cast<std::chrono::microseconds>(left - left / 8);
    return std::min(static_cast<std::uint64_t>(wait.count()), codec::placement_request::wait_us_max);
}

[[nodiscard]] codec::placement_reply own_reply(reply_status status, std::string error) {
    return {.status = status, .error = std::move(error)};
}

} // namespace

net::task<codec::placement_reply>
request_client::call(space_machine& space, codec::placement_request& request, net::nanoseconds timeout) {
    space.expect_node();
    net::loop& owner = *shared_.node.loop;
    const net::monotonic_time deadline = net::later(owner.now(), timeout);
    const std::uint32_t group = group_of(request.key, space.options().groups);
    const bool is_read = request.action == codec::placement_action::read;
    net::nanoseconds patience = is_read ? shared_.options.read_retry_interval : timeout;
    net::nanoseconds pause = retry_pause_min;
    std::optional<codec::placement_reply> last;
    for (std::size_t attempts = 0; owner.now() < deadline; pause = std::min(2 * pause, retry_pause_max)) {
        if (const std::optional<link_id> link = choose(space, group, attempts)) {
            const net::monotonic_time until = std::min(deadline, net::later(owner.now(), patience));
            codec::placement_reply reply = co_await attempt(space, *link, request, until);
            const bool is_met = reply.status == reply_status::done && reply.nodes.size() >= request.copies;
            if (is_read ? is_met || reply.status == reply_status::refused
                        : reply.status != reply_status::elsewhere) {
                co_return reply;
            }
            // A reply that names the missing holders says more than a later timeout.
            if (!last || last->status != reply_status::done || reply.status == reply_status::done) {
                last = std::move(reply);
            }
            patience = patience < timeout / 2 ? 2 * patience : timeout;
            ++attempts;
        }
        co_await net::sleep_until(std::min(deadline, net::later(owner.now(), pause)));
    }
    if (!last) {
        last = own_reply(reply_status::elsewhere, space.describe_unserved(group));
    }
    co_return *std::move(last);
}

std::optional<link_id> request_client::choose(const space_machine& space, std::uint32_t group,
                                              std::size_t attempts) const {
    // All nodes prefer the same holder, so that successive writes of a key usually see each other.
    std::vector<std::tuple<bool, bool, std::uint64_t, link_id>> ranked;
    for (const auto& [link, peer] : space.group(group).peers()) {
        const service_link& state = shared_.links.at(link);
        if (peer.theirs.serves && state.asked < shared_.options.requests_max) {
            const bool is_responsive =
                state.overdue == 0 && !shared_.detector->is_suspected(shared_.node.loop->now(), peer.node);
            ranked.emplace_back(is_responsive, peer.theirs.is_holder, score_of(space.id(), group, peer.node),
                                link);
        }
    }
    if (space.group(group).serves()) {
        ranked.emplace_back(true, true, ~std::uint64_t{0}, local_link);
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

net::task<codec::placement_reply> request_client::attempt(space_machine& space, link_id link,
                                                          codec::placement_request& request,
                                                          net::monotonic_time deadline) {
    const net::monotonic_time now = shared_.node.loop->now();
    request.id = ++last_id_;
    request.space = space.id();
    request.wait_us = holder_wait_us(deadline - now);
    node_id node = shared_.self.node;
    if (link == local_link) {
        space.accept(now, link, request);
    } else {
        service_link& to = shared_.links.at(link);
        node = to.process.replica.node;
        try {
            shared_.out.send(
                link, codec::encode(request, lowered(shared_.node.delta.frames, to.process.capabilities)));
        } catch (const std::system_error& e) {
            co_return own_reply(reply_status::refused, e.what());
        }
        ++to.asked;
        ++space.counters().forwarded;
    }
    waiter own;
    sent_.emplace(std::pair(link, request.id), &own);
    const scope_exit guard([&] { abandon(space, link, request); });
    shared_.request_tick();
    try {
        co_await net::with_deadline(own.is_over.wait(), deadline);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
    }
    if (!own.reply) {
        own.reply = own_reply(reply_status::failed,
                              fmt::format("node {} did not answer {}", node,
                                          own.is_over.is_set() ? "before its link closed" : "in time"));
    }
    co_return *std::move(own.reply);
}

void request_client::abandon(space_machine& space, link_id link,
                             const codec::placement_request& request) noexcept {
    const auto found = sent_.find({link, request.id});
    if (found == sent_.end()) {
        return;
    }
    if (link == local_link && space.cancel(group_of(request.key, space.options().groups), request.id)) {
        sent_.erase(found);
        return;
    }
    found->second = nullptr;
    if (const auto peer = shared_.links.find(link); peer != shared_.links.end()) {
        ++peer->second.overdue;
    }
}

void request_client::receive(link_id link, codec::placement_reply reply) {
    const auto found = sent_.find({link, reply.id});
    if (found == sent_.end()) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a reply to an open request, found one to request {}", reply.id));
    }
    waiter* const waiting = found->second;
    sent_.erase(found);
    if (link != local_link) {
        service_link& from = shared_.links.at(link);
        --from.asked;
        from.overdue -= waiting == nullptr ? 1 : 0;
    }
    if (waiting != nullptr) {
        waiting->reply = std::move(reply);
        waiting->is_over.set();
    }
}

void request_client::link_down(link_id link) noexcept {
    auto each = sent_.lower_bound({link, 0});
    while (each != sent_.end() && each->first.first == link) {
        if (each->second != nullptr) {
            each->second->is_over.set();
        }
        each = sent_.erase(each);
    }
}

} // namespace phoenix::replication::placement::detail
