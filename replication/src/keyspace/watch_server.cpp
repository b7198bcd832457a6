#include "keyspace/watch_server.hpp"

#include "keyspace/request_actions.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// The polls limit the frames in flight.
constexpr std::size_t no_window = std::numeric_limits<std::size_t>::max();

} // namespace

void watch_server::accept(net::monotonic_time now, const rpc_call& call,
                          const codec::keyspace_request& request) {
    const auto changes = crdt::decode<topic_changes>(request.argument);
    if (const auto previous = watchers_.find(call.id.link); previous != watchers_.end()) {
        answer(now, previous->second, {});
    }
    if (!request.token.empty()) {
        open(now, call.id.link, request);
    }
    const auto found = watchers_.find(call.id.link);
    if (found == watchers_.end() || found->second.number != request.target) {
        return send_reply(shared_, call.id, {.status = codec::reply_status::elsewhere});
    }
    watcher& caller = found->second;
    for (const auto& [type, key, is_prefix, is_added] : changes) {
        if (is_added) {
            caller.stream.select({type, key, is_prefix});
        } else {
            caller.stream.deselect({type, key, is_prefix});
        }
    }
    if (caller.stream.topics() > shared_.options.watches_max) {
        watchers_.erase(found);
        return send_reply(
            shared_, call.id,
            {.status = codec::reply_status::refused,
             .error = "expected no more keys and prefixes than the replica's tuning.keyspaces.watches_max"});
    }
    if (!request.key.empty()) {
        caller.barrier = causal_token::parse(request.key);
        caller.barrier_changes.reset();
    }
    caller.poll = call.id;
    caller.due = net::later(now, std::min(call.timeout, shared_.options.watch_lease) / 2);
    shared_.calls->on_cancel(call.id, [flag = caller.is_cancelled] { *flag = true; });
}

void watch_server::open(net::monotonic_time now, link_id link, const codec::keyspace_request& request) {
    std::shared_ptr<copy_source> source = source_.lock();
    if (source == nullptr) {
        source_ = source = std::make_shared<copy_source>(data_.objects(), shared_.options.log_bytes_max);
    }
    codec::limits bounds = shared_.node.shard.delta.frames;
    bounds.frame_bytes_max /= 2;
    // A node loads a prefix from all shards at once. A change waits until the node has applied a frame of each.
    constexpr std::size_t loaded_by_all_shards = 2048;
    const std::size_t loaded_max = std::max<std::size_t>(loaded_by_all_shards / shards_, 4);
    watchers_.erase(link);
    watchers_.emplace(link, watcher{request.target, copy_stream(std::move(source), bounds, loaded_max),
                                    data_.self(), causal_token::parse(request.token),
                                    net::later(now, shared_.options.load_timeout)});
}

net::monotonic_time watch_server::serve(net::monotonic_time now, bool serves) {
    net::monotonic_time due = net::no_deadline;
    for (auto next = watchers_.begin(); next != watchers_.end();) {
        watcher& each = next->second;
        std::optional<codec::keyspace_reply> end;
        if (!serves || each.source != data_.self() || *each.is_cancelled || (!each.poll && each.due <= now)) {
            end = codec::keyspace_reply{.status = codec::reply_status::elsewhere};
        } else {
            try {
                due = std::min(due, advance(now, each));
            } catch (const std::exception& e) {
                end = refusal_of(e);
            }
        }
        if (end) {
            answer(now, each, *end);
        }
        next = end ? watchers_.erase(next) : std::next(next);
    }
    return due;
}

net::monotonic_time watch_server::advance(net::monotonic_time now, watcher& each) {
    if (!each.poll) {
        return each.due;
    }
    // The awaited writes may have been lost with the previous replica, so the wait has an end.
    if (each.awaited && (each.begins_by <= now || data_.tokens().has_reached(*each.awaited))) {
        each.awaited.reset();
    }
    each.stream.request(data_.objects().changes());
    if (each.barrier && data_.tokens().has_reached(*each.barrier)) {
        each.barrier.reset();
        each.barrier_changes = data_.objects().changes();
    }
    const auto frame = each.awaited ? std::nullopt : each.stream.next(no_window);
    codec::keyspace_reply reply;
    if (each.barrier_changes && each.stream.covers(*each.barrier_changes)) {
        each.barrier_changes.reset();
        reply.nodes.push_back(shared_.self.node);
    }
    if (frame) {
        each.stream.acknowledge(++each.frames);
        const std::span<const std::byte> payload = frame->payload();
        reply.state.assign(payload.begin(), payload.end());
        reply.token = token_for(each.poll->link);
    }
    if (frame || !reply.nodes.empty() || each.due <= now) {
        answer(now, each, std::move(reply));
    } else if (each.awaited) {
        return std::min(each.due, each.begins_by);
    } else if (each.stream.can_send(no_window)) {
        return net::later(now, net::nanoseconds(1));
    }
    return each.due;
}

void watch_server::answer(net::monotonic_time now, watcher& each, codec::keyspace_reply reply) {
    if (const std::optional<call_id> poll = std::exchange(each.poll, std::nullopt)) {
        each.due = net::later(now, shared_.options.watch_lease);
        send_reply(shared_, *poll, std::move(reply));
    }
}

std::string watch_server::token_for(link_id link) {
    std::string token = data_.token().to_string();
    return token.size() <= shared_.calls->limits_for(link).frame_bytes_max / 4 ? token : std::string();
}

} // namespace phoenix::replication::detail
