#include <phoenix/replication/keyspace/detail/request_server.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <limits>
#include <utility>

namespace phoenix::replication::placement::detail {

using codec::placement_action;
using codec::reply_status;

void request_server::accept(net::monotonic_time now, const rpc_call& call, codec::placement_request request) {
    // The rest of the caller's time is for the round trip.
    const net::monotonic_time deadline = net::later(now, call.timeout - call.timeout / 8);
    const auto added = requests_.insert(requests_.end(), {call.id, std::move(request), deadline});
    shared_.calls->on_cancel(call.id, [this, added] { requests_.erase(added); });
}

net::monotonic_time request_server::serve(net::monotonic_time now) {
    // All new writes are applied before a batch is closed, so that they share it.
    requests_.remove_if([this](open_request& each) {
        auto failure = std::exchange(each.has_begun, true) ? std::nullopt : begin(each);
        if (failure) {
            send(each.call, *std::move(failure));
            return true;
        }
        return false;
    });
    net::monotonic_time due = net::no_deadline;
    requests_.remove_if([&](open_request& each) {
        codec::placement_reply reply = count(now, each);
        const bool is_met = reply.nodes.size() >= each.request.copies;
        const bool is_throttled = each.request.action != placement_action::read && shard_.is_throttled();
        if ((!is_met || is_throttled) && each.deadline > now) {
            due = std::min(due, each.deadline);
            return false;
        }
        if (is_met && each.request.action == placement_action::read) {
            try {
                reply.state = read(each.request);
            } catch (const std::exception& e) {
                reply = {.status = reply_status::refused, .error = e.what()};
            }
        }
        send(each.call, std::move(reply));
        return true;
    });
    return due;
}

std::optional<codec::placement_reply> request_server::begin(open_request& open) {
    const codec::placement_request& request = open.request;
    if (!shard_.serves()) {
        return codec::placement_reply{.status = reply_status::elsewhere, .error = "the shard is moving"};
    }
    const object_store& objects = shard_.domain()->objects();
    if (request.action == placement_action::operate && objects.is_memory_full()) {
        return codec::placement_reply{
            .status = reply_status::full,
            .error = fmt::format("the objects of node {} exceed their share of node_options::memory_max: "
                                 "free memory with remove() or shrink(), or raise the limit",
                                 shared_.self.node)};
    }
    const std::uint64_t before = objects.changes();
    try {
        if (request.action == placement_action::read) {
            static_cast<void>(type_of(request));
        } else {
            shard_.restart_handover();
            open.has_own_delta = write(request);
        }
        return std::nullopt;
    } catch (const std::exception& e) {
        return codec::placement_reply{.status = objects.changes() == before ? reply_status::refused
                                                                            : reply_status::failed,
                                      .error = e.what()};
    }
}

bool request_server::write(const codec::placement_request& request) {
    object_store& objects = shard_.domain()->objects();
    if (request.action == placement_action::remove) {
        const stored_object* const found = objects.find_object(type_of(request), request.key);
        if (found == nullptr || found->is_removed()) {
            return false;
        }
        objects.remove(found->index());
        return true;
    }
    const auto found = shared_.operations.find(request.target);
    if (found == shared_.operations.end()) {
        throw_error(errc::unknown_type,
                    fmt::format("node {} does not know the operation: expected define() on every member",
                                shared_.self.node));
    }
    return found->second(objects, request.key, request.argument);
}

const object_type& request_server::type_of(const codec::placement_request& request) const {
    const object_type* const type = shared_.node.types.find(request.target);
    if (type == nullptr) {
        throw_error(
            errc::unknown_type,
            fmt::format("node {} does not know the type: expected it to be registered on every member",
                        shared_.self.node));
    }
    return *type;
}

codec::placement_reply request_server::count(net::monotonic_time now, open_request& open) {
    group_domain& domain = *shard_.domain();
    replicator& delta = domain.delta();
    const bool is_read = open.request.action == placement_action::read;
    const bool needs_peers = open.request.copies > (shard_.counts_here() ? 1U : 0U);
    if (needs_peers && !is_read && !open.batches) {
        const std::uint64_t last = delta.close_batch(now);
        // A delta leaves out any effect that the object had already, so the write also relies on earlier batches.
        open.batches = open.has_own_delta ? delta.joined() : delta.covered();
        // No node ever reports the highest number, so a change that cannot be sent is never acknowledged.
        open.batches->advance(
            delta.self(), delta.has_withheld_changes() ? std::numeric_limits<std::uint64_t>::max() : last);
        delta.request_acks();
    }
    const auto has_acknowledged = [&](link_id link, const shard_peer& peer) {
        if (!needs_peers || !peer.is_loaded_replica() || !peer.channel) {
            return false;
        }
        return is_read ? open.probe.has_caught_up(domain, link, peer)
                       : open.batches && open.batches->leq(delta.acks().link(link).has);
    };
    codec::placement_reply reply;
    for (const node_id node : shard_.replicas()) {
        const bool counts =
            node == shared_.self.node
                ? shard_.counts_here()
                : std::ranges::any_of(shard_.peers(), [&](const auto& each) {
                      return each.second.node == node && has_acknowledged(each.first, each.second);
                  });
        (counts ? reply.nodes : reply.missing).push_back(node);
    }
    return reply;
}

std::vector<std::byte> request_server::read(const codec::placement_request& request) const {
    crdt::byte_writer state;
    if (const stored_object* const found =
            shard_.domain()->objects().find_object(type_of(request), request.key)) {
        object_store::write_state(*found, request.target, state);
    }
    return {state.bytes().begin(), state.bytes().end()};
}

void request_server::send(call_id call, codec::placement_reply reply) {
    constexpr std::size_t error_bytes_max = 256;
    reply.error.resize(std::min(
        {reply.error.size(), error_bytes_max, std::size_t{shared_.node.delta.frames.text_bytes_max}}));
    shared_.calls->reply(call, reply);
}

} // namespace phoenix::replication::placement::detail
