#include <phoenix/replication/keyspace/detail/request_server.hpp>

#include <phoenix/replication/core/identity.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <exception>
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
        codec::placement_reply reply = count(each);
        const bool is_met = reply.nodes.size() >= each.request.copies;
        const bool is_throttled = each.request.action != placement_action::read && shard_.is_throttled();
        if ((!is_met || is_throttled || each.awaits_disk) && each.deadline > now) {
            due = std::min(due, each.deadline);
            return false;
        }
        if (is_met && each.awaits_disk) {
            reply = {.status = reply_status::failed, .error = "the write has not reached the disk in time"};
        } else if (is_met && each.request.action == placement_action::read) {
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
    const object_store& objects = shard_.copy()->data().objects();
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
            open.has_own_delta = write(request);
            const auto& data = shard_.copy()->data();
            open.awaits_disk = data.has_disk() && (objects.has_strict_changes() || data.is_disk_behind());
        }
        return std::nullopt;
    } catch (const std::exception& e) {
        return codec::placement_reply{.status = objects.changes() == before ? reply_status::refused
                                                                            : reply_status::failed,
                                      .error = e.what()};
    }
}

bool request_server::write(const codec::placement_request& request) {
    object_store& objects = shard_.copy()->data().objects();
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

codec::placement_reply request_server::count(open_request& open) {
    replication::detail::shard& data = shard_.copy()->data();
    const consistency_level count = consistency_level::nodes(open.request.copies);
    const consistency_level wanted = open.request.is_durable ? count.durable() : count;
    const bool needs_peers = open.request.copies > (shard_.counts_here() ? 1U : 0U);
    acknowledgements members{{shared_.self.node}, {}};
    if (open.request.action == placement_action::read) {
        if (needs_peers) {
            members = data.reads().count(open.poll);
            data.reads().ask_linked(open.poll);
        }
    } else if (needs_peers || wanted.is_durable() || open.awaits_disk) {
        constexpr consistency_level own_disk = consistency_level::local.durable();
        if (!open.mark) {
            open.mark = data.mark();
            // A delta leaves out any effect that the object had already, so the write also relies on earlier batches.
            open.relied_on = open.has_own_delta ? data.delta().joined() : data.delta().covered();
            data.writes().request_sync(*open.mark, wanted);
            data.writes().request_sync(*open.mark, open.awaits_disk ? own_disk : consistency_level::local);
        }
        members = data.writes().acknowledged(*open.mark, wanted, open.relied_on);
        open.awaits_disk =
            open.awaits_disk &&
            !own_disk.is_met_by(data.writes().acknowledged(*open.mark, own_disk, open.relied_on));
    }
    const acknowledgements found = shard_.among_replicas(members);
    return {.nodes = to_wire(found.nodes), .missing = to_wire(found.missing)};
}

std::vector<std::byte> request_server::read(const codec::placement_request& request) const {
    crdt::byte_writer state;
    if (const stored_object* const found =
            shard_.copy()->data().objects().find_object(type_of(request), request.key)) {
        object_store::write_state(*found, request.target, state);
    }
    return {state.bytes().begin(), state.bytes().end()};
}

void request_server::send(call_id call, codec::placement_reply reply) {
    constexpr std::size_t error_bytes_max = 256;
    reply.error.resize(std::min(
        {reply.error.size(), error_bytes_max, std::size_t{shared_.node.shard.delta.frames.text_bytes_max}}));
    shared_.calls->reply(call, reply);
}

} // namespace phoenix::replication::placement::detail
