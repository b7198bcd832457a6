#include "shard/transfer/incoming_transfer.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::string explain_sync_failure(errc code, node_id peer, std::uint64_t received) {
    const std::string objects = fmt::format("{} object{}", received, received == 1 ? "" : "s");
    switch (code) {
    case errc::not_linked:
        return fmt::format("expected a link to node {}, found none: choose a linked peer", peer);
    case errc::busy:
        return "expected one state transfer at a time, found another one under way: retry when it has ended";
    case errc::not_ready:
        return fmt::format(
            "expected node {} to be open, found it starting or stopping: retry, or choose another peer",
            peer);
    case errc::stale:
        return fmt::format(
            "this node or node {} lacks removals that were collected: retry when both have caught up", peer);
    case errc::incomplete:
        return fmt::format("expected all data from node {}, found that it cannot supply some: check the "
                           "limits and types of both nodes, or choose another peer",
                           peer);
    case errc::closed:
        return fmt::format("the link to node {} ended after {}: retry when it is up again", peer, objects);
    default:
        return fmt::format(
            "the transfer from node {} stalled or was invalid after {}: retry, or choose another peer", peer,
            objects);
    }
}

result<> sync_failure(errc code, node_id peer, std::uint64_t received = 0) {
    return {received == 0 ? outcome::rejected : outcome::unknown, code,
            explain_sync_failure(code, peer, received)};
}

} // namespace

void incoming_transfer::receive(net::monotonic_time now, const peer_link& from,
                                const codec::received_frame& frame) {
    switch (frame.kind()) {
    case codec::frame_kind::behind:
        receive_behind(from, frame);
        break;
    case codec::frame_kind::transfer_begin:
        receive_begin(now, from, frame);
        break;
    case codec::frame_kind::transfer_objects:
        receive_objects(now, from, frame);
        break;
    case codec::frame_kind::transfer_part:
        receive_part(now, from, frame);
        break;
    default:
        PHOENIX_ASSERT(frame.kind() == codec::frame_kind::transfer_end, "this is a frame of a transfer",
                       frame.kind());
        receive_end(now, from, frame);
    }
    check();
}

void incoming_transfer::receive_behind(const peer_link& from, const codec::received_frame& frame) {
    const auto message = codec::decode<codec::behind>(frame.payload(), context_.options.frames);
    context_.acks.guard().check_vector(from.peer, message.has, context_.joined.vector.entries());
    announced_[from.id] = from_wire(message.has);
}

net::monotonic_time incoming_transfer::serve(net::monotonic_time now) {
    if (target_) {
        const net::monotonic_time stalled = net::later(target_->progress, context_.options.stall_max);
        if (stalled > now) {
            return stalled;
        }
        cancel(now, context_.acks.links().at(target_->from()));
    }
    const net::monotonic_time due = request(now);
    check();
    return due;
}

void incoming_transfer::request_full_sync(node_id node, sync_callback callback) {
    // A fenced process may still be linked beside its successor.
    const peer_link* latest = nullptr;
    for (const auto& [id, link] : context_.acks.links()) {
        if (link.peer.node == node &&
            (latest == nullptr || link.peer.incarnation > latest->peer.incarnation)) {
            latest = &link;
        }
    }
    if (latest == nullptr) {
        callback(sync_failure(errc::not_linked, node));
    } else if (target_ || sync_) {
        callback(sync_failure(errc::busy, node));
    } else {
        sync_ = sync_request{latest->id, std::move(callback)};
    }
}

std::optional<errc> incoming_transfer::find_sync_obstacle(const peer_link& from) const {
    if (!from.has_acked) {
        return errc::not_ready;
    }
    // A peer that lacks a watermark may hold removed data, and this node no longer has the removals. If this node lacks
    // a watermark, it must first load or reload in the usual way.
    const auto is_ahead = [](const auto& each) {
        return each.second.has_further_watermark;
    };
    const auto is_missing = [&](const batch_vector& mark) {
        return !mark.leq(from.has);
    };
    if (std::ranges::any_of(rejoin_.marks().all(), is_missing) ||
        std::ranges::any_of(context_.acks.links(), is_ahead)) {
        return errc::stale;
    }
    if (from.phase != codec::node_phase::open) {
        return errc::not_ready;
    }
    // The vector of an incomplete peer would make this node skip batches whose changes it has not received.
    return context_.acks.is_complete(from) ? std::nullopt : std::optional(errc::incomplete);
}

void incoming_transfer::finish_sync(net::monotonic_time now, const peer_link& from,
                                    std::optional<errc> failure) {
    if (sync_ && sync_->link == from.id) {
        const transfer_status received = status(now, from).value_or(transfer_status());
        sync_->callback(
            {failure ? sync_failure(*failure, from.peer.node, received.objects) : result<>(), received});
        sync_.reset();
    }
}

net::monotonic_time incoming_transfer::request(net::monotonic_time now) {
    if (sync_) {
        const peer_link& from = context_.acks.links().at(sync_->link);
        const std::optional<errc> obstacle = find_sync_obstacle(from);
        if (!obstacle) {
            incomplete_due_ = net::no_deadline;
            return request_from(now, from);
        }
        finish_sync(now, from, *obstacle);
    }
    const peer_link* complete = nullptr;
    const peer_link* incomplete = nullptr;
    for (const auto& [link, has] : announced_) {
        if (has.leq(context_.joined.vector.entries()) || !rejoin_.marks().accepts_transfer(link)) {
            continue;
        }
        const peer_link& from = context_.acks.links().at(link);
        if (!context_.acks.is_complete(from)) {
            incomplete = &from;
        } else if (complete == nullptr || (complete->id <= last_source_ && link > last_source_)) {
            complete = &from;
        }
    }
    if (complete != nullptr) {
        incomplete_due_ = net::no_deadline;
        const net::monotonic_time due = rejoin_.postpone_transfer(now);
        return due > now ? due : request_from(now, *complete);
    }
    rejoin_.end_postponement();
    if (incomplete == nullptr) {
        incomplete_due_ = net::no_deadline;
    } else if (incomplete_due_ == net::no_deadline || (incomplete_due_ <= now && is_fed())) {
        incomplete_due_ = net::later(now, context_.options.stall_max);
    } else if (incomplete_due_ <= now) {
        context_.out.log(net::log_level::warning, "transfer_incomplete",
                         fmt::format("no peer with all data offers a state transfer: taking one from node "
                                     "{}, which has skipped some objects or changes",
                                     incomplete->peer.node),
                         {{"peer", incomplete->peer.node}});
        return request_from(now, *incomplete);
    }
    return incomplete_due_;
}

bool incoming_transfer::is_fed() const {
    return std::ranges::any_of(context_.acks.links(), [&](const auto& each) {
        return context_.acks.is_complete(each.second) &&
               !each.second.has.leq(context_.joined.vector.entries());
    });
}

net::monotonic_time incoming_transfer::request_from(net::monotonic_time now, const peer_link& from) {
    const auto earlier = completed_.find(from.peer.node);
    const bool is_same = earlier != completed_.end() && earlier->second.source == from.peer;
    rejoin_.transfer_requested(from);
    target_.emplace(++requests_, from.id, now);
    context_.out.log(net::log_level::info, "transfer_requested",
                     fmt::format("requesting a state transfer from node {}", from.peer.node),
                     {{"peer", from.peer.node}});
    const bool wants_all = sync_ || (lacks_objects_ && context_.acks.is_complete(from));
    const codec::identity since_of = sync_ ? codec::identity() : to_wire(from.peer);
    const std::uint64_t since = wants_all ? codec::since_ever : is_same ? earlier->second.until : 0;
    context_.out.send(
        from.id, codec::encode(codec::transfer_request{requests_, since_of, since}, context_.options.frames));
    return net::later(now, context_.options.stall_max);
}

transfer_target* incoming_transfer::find(const peer_link& from, std::uint64_t transfer) noexcept {
    return target_ && target_->from() == from.id && target_->id() == transfer ? &*target_ : nullptr;
}

void incoming_transfer::acknowledge(net::monotonic_time now, const peer_link& from, std::uint64_t messages) {
    target_->progress = now;
    context_.out.send(from.id,
                      codec::encode(codec::transfer_ack{target_->id(), messages}, context_.options.frames));
}

void incoming_transfer::advance_vector(const batch_vector& has) {
    for (const auto& [origin, number] : has) {
        context_.joined.vector.advance(origin, number);
    }
}

void incoming_transfer::receive_begin(net::monotonic_time now, const peer_link& from,
                                      const codec::received_frame& frame) {
    const auto message = codec::decode<codec::transfer_begin>(frame.payload(), context_.options.frames);
    if (transfer_target* const target = find(from, message.transfer)) {
        context_.acks.guard().check_vector(from.peer, message.has, context_.joined.vector.entries());
        if (incomplete_due_ == net::no_deadline && !context_.acks.is_complete(from)) {
            // The peer was complete when this node requested the transfer, but is incomplete now.
            finish_sync(now, from, errc::incomplete);
            return cancel(now, from);
        }
        target->begin(message);
        if (message.has_blocks) {
            for (const auto& [origin, number] : target->has()) {
                context_.kept_together.advance(origin, std::min(number, from.has.at(origin)));
            }
        }
        target->progress = now;
        context_.acks.receive_timestamp(target->latest());
    }
}

template <class Join>
void incoming_transfer::take(net::monotonic_time now, const peer_link& from,
                             const codec::received_frame& frame, Join join) {
    if (target_->is_atomic()) {
        return acknowledge(now, from, target_->hold(frame.share(), context_.options.frames.object_bytes_max));
    }
    // If this node has all batches of the peer, a full sync only repairs objects, or brings back records of removals
    // that were forgotten here. Publishing would put old data into new batches, which could undo later removals if this
    // node became stale before delivering them.
    const bool is_repair = sync_ && from.has.leq(context_.joined.vector.entries());
    std::vector<std::size_t> repaired;
    acknowledge(now, from, join(is_repair ? repaired : rejoin_.uncovered().changed_by(from)));
}

void incoming_transfer::receive_objects(net::monotonic_time now, const peer_link& from,
                                        const codec::received_frame& frame) {
    const auto message = codec::transfer_objects_view::read(frame.payload(), context_.options.frames);
    if (transfer_target* const target = find(from, message.transfer())) {
        context_.acks.check_types(from, message.entries());
        target->bytes += codec::frame_bytes(frame.payload().size());
        take(now, from, frame,
             [&](auto& changed) { return target->take(message, context_.objects, changed); });
    }
}

void incoming_transfer::receive_part(net::monotonic_time now, const peer_link& from,
                                     const codec::received_frame& frame) {
    const codec::limits& frames = context_.options.frames;
    const auto message = codec::decode<codec::transfer_part>(frame.payload(), frames);
    if (transfer_target* const target = find(from, message.transfer)) {
        target->bytes += codec::frame_bytes(frame.payload().size());
        context_.acks.check_type(from, message.part.type, key_text(message.part.key));
        take(now, from, frame, [&](auto& changed) {
            return target->take(message, context_.objects, changed, &context_.buffers);
        });
    }
}

void incoming_transfer::receive_end(net::monotonic_time now, const peer_link& from,
                                    const codec::received_frame& frame) {
    const auto message = codec::decode<codec::transfer_end>(frame.payload(), context_.options.frames);
    if (transfer_target* const target = find(from, message.transfer)) {
        if (message.is_withdrawn) {
            return cancel(now, from);
        }
        if (target->is_atomic()) {
            target->take_held(context_.objects, context_.options.frames,
                              rejoin_.uncovered().changed_by(from));
        }
        const batch_vector& has = target->finish(message);
        if (!has.leq(from.has)) {
            // This node would skip the true batches with these numbers.
            context_.out.log(
                net::log_level::warning, "transfer_unreported",
                "node " + to_string(from.peer) +
                    " sent a transfer: expected batches that it has reported, found further ones",
                {{"peer", from.peer.node}});
            return cancel(now, from);
        }
        for (const std::uint64_t type : message.left_out) {
            context_.acks.check_type(from, type, {});
        }
        if (sync_) {
            const auto obstacle = message.left_out.empty() ? find_sync_obstacle(from) : errc::incomplete;
            if (obstacle) {
                finish_sync(now, from, *obstacle);
                return cancel(now, from);
            }
        }
        if (!rejoin_.marks().accepts_transfer(from.id)) {
            // Old batches from another peer have made this node stale. Data in these batches may have been removed
            // since, and the transfer may lack those removals.
            finish_sync(now, from, errc::stale);
            return cancel(now, from);
        }
        warn_if_stale(from);
        const auto& members = context_.members.rows();
        if (const auto source = members.find(from.peer.node); source != members.end()) {
            // The peer had skipped changes of these types, so this node now lacks them, too. Mark a type as skipped
            // only if it is unknown here. Marking a known type would make this node incomplete. If the changes no
            // longer existed anywhere, all nodes would then stay incomplete forever.
            for (const std::uint64_t type : source->second.skipped) {
                if (context_.objects.types().find(type) == nullptr) {
                    context_.objects.skip_type(type);
                }
            }
        }
        for (const std::uint64_t type : message.left_out) {
            context_.objects.skip_type(type);
        }
        lacks_objects_ = !context_.acks.is_complete(from);
        advance_vector(has);
        // The sender and the origins wait for this ack.
        context_.acks.schedule(now, from.peer);
        for (const auto& [origin, number] : has) {
            context_.acks.schedule(now, origin);
        }
        // A peer that lacks this node's watermark may be stale, and should then send batches rather than objects. So
        // its `behind` frame is dropped. The peer repeats that frame if this node still needs a transfer.
        const batch_vector marks = rejoin_.marks().with_marks_of(from.id, {});
        std::erase_if(announced_, [&](const auto& each) {
            const peer_link& other = context_.acks.links().at(each.first);
            return other.id == from.id || other.lacks_watermark || !marks.leq(other.has);
        });
        last_source_ = from.id;
        completed_[from.peer.node] = {from.peer, message.since};
        finish_sync(now, from, std::nullopt);
        // The peer reports its batches before it sends objects, so its vector covers all changes that have arrived.
        end(now, target->is_atomic() && !has.empty() ? has : from.has);
        ++context_.counters.transfers_joined;
        context_.out.log(net::log_level::info, "transfer_received",
                         fmt::format("received a state transfer from node {}", from.peer.node),
                         {{"peer", from.peer.node}});
        context_.acks.schedule(now);
    }
}

void incoming_transfer::warn_if_stale(const peer_link& from) {
    if (!rejoin_.marks().writers_to_hand_over(from.id)) {
        return;
    }
    ++context_.counters.stale_handovers;
    context_.out.log(net::log_level::warning, "transfer_stale",
                     fmt::format("this node and node {} have each missed removals that the other has "
                                 "forgotten: removed data may return",
                                 from.peer.node),
                     {{"peer", from.peer.node}});
}

void incoming_transfer::link_down(net::monotonic_time now, const peer_link& gone) {
    finish_sync(now, gone, errc::closed);
    if (target_ && target_->from() == gone.id) {
        end(now, gone.has);
    }
    announced_.erase(gone.id);
    check();
}

void incoming_transfer::cancel(net::monotonic_time now, const peer_link& from) {
    finish_sync(now, from, errc::interrupted);
    context_.out.send(from.id, codec::encode(codec::transfer_cancel{target_->id()}, context_.options.frames));
    // The peer is asked again only after it has repeated its announcement. Until then, only other peers are asked.
    announced_.erase(from.id);
    end(now, from.has);
    context_.out.log(net::log_level::info, "transfer_cancelled",
                     fmt::format("cancelled the state transfer from node {}", from.peer.node),
                     {{"peer", from.peer.node}});
}

void incoming_transfer::end(net::monotonic_time now, const batch_vector& covering) {
    rejoin_.uncovered().cover_by(covering, now);
    const crdt::reclaimer::scope deferring(context_.objects.reclaimer());
    target_.reset();
    incomplete_due_ = net::no_deadline;
}

void incoming_transfer::check() const noexcept {
    PHOENIX_ASSERT(!target_ || context_.acks.links().contains(target_->from()),
                   "a transfer comes from a linked peer", target_ ? target_->from() : link_id());
    PHOENIX_ASSERT(announced_.size() <= context_.acks.links().size(), "only linked peers announce transfers",
                   announced_.size(), context_.acks.links().size());
}

} // namespace phoenix::replication
