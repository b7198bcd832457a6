#include "shard/transfer/incoming_transfer.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

constexpr net::nanoseconds between_incomplete_warnings = std::chrono::minutes(10);

/// Held frames are dropped if their transfer breaks off. After this many losses, a node joins them as they come, so
/// that the next transfer can resume. Otherwise, it might never catch up over a bad link.
constexpr int dropped_transfers_max = 3;

/// The most objects that a node sweeps in one step. That takes about as long as joining the largest atomic batch.
constexpr std::size_t objects_swept_at_once_max = 500'000;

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

// --- The procedure.

net::task<> incoming_transfer::run() {
    for (;;) {
        const link_id source = co_await choose_source();
        try {
            co_await receive_transfer(source);
        } catch (const std::exception& e) {
            if (net::loop::is_cancellation(std::current_exception())) {
                throw;
            }
            context_.out.fail(source, e.what());
            announced_.erase(source);
            finish_sync(now_, context_.acks.links().at(source), errc::interrupted);
            if (target_) {
                end(now_, context_.acks.links().at(source).has);
            }
        }
        request_tick_();
    }
}

net::task<link_id> incoming_transfer::choose_source() {
    for (;;) {
        co_await next_tick();
        if (sync_) {
            const peer_link& from = context_.acks.links().at(sync_->link);
            const std::optional<errc> obstacle = find_sync_obstacle(from);
            if (!obstacle) {
                co_return from.id;
            }
            finish_sync(now_, from, *obstacle);
        }
        const peer_link* const offering = find_offer();
        if (offering != nullptr && context_.acks.others().is_complete(offering->peer.node)) {
            co_return offering->id;
        }
        warn_of_incomplete(offering);
    }
}

net::task<> incoming_transfer::receive_transfer(link_id source) {
    // The link is up as long as `target_` is set.
    const peer_link& from = context_.acks.links().at(source);
    request_from(from);

    // Meanwhile, receive() joins the objects.
    while (target_ && !last_frame_) {
        if (net::later(target_->progress, context_.options.stall_max) <= now_) {
            co_return cancel(now_, from);
        }
        co_await next_tick();
    }
    while (target_ && !context_.marks.sweep_some()) {
        // The sender must not take a long sweep for a stall.
        if (net::later(target_->progress, context_.options.stall_max / 4) <= now_) {
            acknowledge(now_, from, last_frame_->messages);
        }
        co_await next_tick();
    }
    if (target_) {
        complete(now_, from);
    }
}

net::task<> incoming_transfer::next_tick() {
    ticked_.reset();
    co_await ticked_.wait();
}

net::monotonic_time incoming_transfer::wake(net::monotonic_time now) noexcept {
    now_ = now;
    ticked_.set();
    if (!target_) {
        return incomplete_due_;
    }
    // Nothing else causes the next tick of a sweep.
    return last_frame_ ? now : net::later(target_->progress, context_.options.stall_max);
}

const peer_link* incoming_transfer::find_offer() {
    std::erase_if(announced_,
                  [this](const auto& each) { return each.second.leq(context_.joined.vector.entries()); });
    const peer_link* complete = nullptr;
    const peer_link* incomplete = nullptr;
    for (const auto& [link, has] : announced_) {
        const peer_link& from = context_.acks.links().at(link);
        if (!context_.acks.others().is_complete(from.peer.node)) {
            incomplete = &from;
        } else if (complete == nullptr || (complete->id <= last_source_ && link > last_source_)) {
            complete = &from;
        }
    }
    return complete != nullptr ? complete : incomplete;
}

void incoming_transfer::warn_of_incomplete(const peer_link* offering) {
    if (offering == nullptr) {
        incomplete_due_ = net::no_deadline;
    } else if (incomplete_due_ == net::no_deadline) {
        incomplete_due_ = net::later(now_, context_.options.stall_max);
        request_tick_();
    } else if (incomplete_due_ <= now_) {
        incomplete_due_ = net::later(now_, between_incomplete_warnings);
        context_.out.log(
            net::log_level::warning, "transfer_incomplete",
            fmt::format("this node needs a state transfer, but node {}, which offers one, has skipped "
                        "some objects or changes: give that node the types of its peers",
                        offering->peer.node),
            {{"peer", offering->peer.node}});
    }
}

void incoming_transfer::request_from(const peer_link& from) {
    const auto earlier = completed_.find(from.peer.node);
    const bool is_same = earlier != completed_.end() && earlier->second.source == from.peer;
    reported_ = from.has;
    target_.emplace(++requests_, from.id, now_);
    context_.out.log(net::log_level::info, "transfer_requested",
                     fmt::format("requesting a state transfer from node {}", from.peer.node),
                     {{"peer", from.peer.node}});
    const codec::identity since_of = sync_ ? codec::identity() : to_wire(from.peer);
    const std::uint64_t since = sync_ ? codec::since_ever : is_same ? earlier->second.until : 0;
    context_.out.send(from.id, codec::encode(codec::transfer_request{requests_, since_of, since,
                                                                     context_.marks.can_resume(from.peer)},
                                             context_.options.frames));
    request_tick_();
}

// --- The frames.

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
    if (from.phase != codec::node_phase::open) {
        return errc::not_ready;
    }
    // The vector of an incomplete peer would make this node skip batches whose changes it has not received.
    return context_.acks.others().is_complete(from.peer.node) ? std::nullopt
                                                              : std::optional(errc::incomplete);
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

transfer_target* incoming_transfer::find(const peer_link& from, std::uint64_t transfer) noexcept {
    return target_ && target_->from() == from.id && target_->id() == transfer && !last_frame_ ? &*target_
                                                                                              : nullptr;
}

void incoming_transfer::acknowledge(net::monotonic_time now, const peer_link& from, std::uint64_t messages) {
    target_->progress = now;
    context_.out.send(from.id,
                      codec::encode(codec::transfer_ack{target_->id(), messages, target_->held_bytes() > 0},
                                    context_.options.frames));
}

bool incoming_transfer::cancel_if_unreported(net::monotonic_time now, const peer_link& from,
                                             const batch_vector& has) {
    if (has.leq(from.has)) [[likely]] {
        return false;
    }
    // This node would skip the true batches with these numbers, or remove their data.
    context_.out.log(net::log_level::warning, "transfer_unreported",
                     "node " + to_string(from.peer) +
                         " sent a transfer: expected batches that it has reported, found further ones",
                     {{"peer", from.peer.node}});
    cancel(now, from);
    return true;
}

void incoming_transfer::receive_begin(net::monotonic_time now, const peer_link& from,
                                      const codec::received_frame& frame) {
    const auto message = codec::decode<codec::transfer_begin>(frame.payload(), context_.options.frames);
    transfer_target* const target = find(from, message.transfer);
    if (target == nullptr) {
        return;
    }
    const batch_vector& joined = context_.joined.vector.entries();
    ack_guard& guard = context_.acks.guard();
    guard.check_vector(from.peer, message.has, joined);
    guard.check_vector(from.peer, message.mark_batches, joined);
    guard.check_vector(from.peer, message.blocks, joined);
    const bool is_repeated = target->has_begun();
    const bool adds_blocks =
        is_repeated && !message.has_more && !message.is_atomic && !message.blocks.empty();
    if (adds_blocks) {
        if (!must_hold(0)) {
            // The batches of the earlier blocks have arrived.
            release(from);
        }
        target->add_blocks(from_wire(message.blocks));
    } else {
        target->begin(message);
    }
    target->progress = now;
    const auto& [has, dots, mark, blocks] = target->vectors();
    guard.check_room(from.peer, 0,
                     std::max({has.size(), blocks.size(), mark.batches.size(),
                               static_cast<std::size_t>(std::ranges::distance(dots)),
                               static_cast<std::size_t>(std::ranges::distance(mark.dots))}));
    if (message.has_more || adds_blocks) {
        return;
    }
    if (dots.at(context_.objects.self()) > context_.objects.dots().floor || !mark.dots.leq(dots) ||
        (!message.is_complete && !mark.batches.leq(joined))) {
        throw_error(errc::protocol_violation,
                    "receiving a transfer: expected a watermark within the dots that were announced, and all "
                    "objects with it, found another beginning");
    }
    skipped_ = message.skipped;
    if (!context_.acks.others().is_complete(from.peer.node) ||
        std::ranges::any_of(skipped_, [this](std::uint64_t type) {
            return context_.objects.types().find(type) != nullptr;
        })) {
        finish_sync(now, from, errc::incomplete);
        return cancel(now, from);
    }
    context_.acks.guard().receive_timestamp(target->latest());
    if (is_repeated) {
        return;
    }
    // The peer's present vector would not do: its acks overtake the objects that it has read earlier.
    context_.marks.begin_transfer(from.peer, mark, !context_.marks.own().batches.leq(reported_));
    target->apply(context_.marks);
}

template <class Join>
void incoming_transfer::take(net::monotonic_time now, const peer_link& from,
                             const codec::received_frame& frame, Join join) {
    if (cancel_if_unreported(now, from, target_->vectors().mark.batches)) {
        return;
    }
    if (target_->is_atomic() || must_hold(frame.bytes().size())) {
        return acknowledge(now, from, target_->hold(frame.share(), context_.options.frames.object_bytes_max));
    }
    release(from);
    std::vector<std::size_t> repaired;
    acknowledge(now, from, join(changed_by(from, repaired)));
}

bool incoming_transfer::would_tear() const noexcept {
    return !target_->vectors().blocks.leq(context_.joined.vector.entries()) && context_.acks.has_opened() &&
           !context_.blocks.is_torn();
}

bool incoming_transfer::must_hold(std::size_t bytes) const noexcept {
    return would_tear() && dropped_ < dropped_transfers_max &&
           target_->held_bytes() + bytes <= context_.atomic_bytes_max();
}

void incoming_transfer::release(const peer_link& from) {
    context_.blocks.expect(target_->vectors().blocks);
    std::vector<std::size_t> repaired;
    target_->take_held(context_.objects, context_.options.frames, changed_by(from, repaired));
}

std::vector<std::size_t>& incoming_transfer::changed_by(const peer_link& from,
                                                        std::vector<std::size_t>& repaired) {
    // If this node has all batches of the peer, a full sync only repairs objects, or brings back records of removals
    // that were forgotten here. Neither needs to be published.
    const bool is_repair = sync_ && from.has.leq(context_.joined.vector.entries());
    return is_repair ? repaired : rejoin_.uncovered().changed_by(from);
}

void incoming_transfer::receive_objects(net::monotonic_time now, const peer_link& from,
                                        const codec::received_frame& frame) {
    const auto message = codec::transfer_objects_view::read(frame.payload(), context_.options.frames);
    if (transfer_target* const target = find(from, message.transfer())) {
        context_.acks.guard().check_types(from.peer, message.entries());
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
        context_.acks.guard().check_type(from.peer, message.part.type, key_text(message.part.key));
        take(now, from, frame, [&](auto& changed) {
            return target->take(message, context_.objects, changed, &context_.buffers);
        });
    }
}

void incoming_transfer::receive_end(net::monotonic_time now, const peer_link& from,
                                    const codec::received_frame& frame) {
    auto message = codec::decode<codec::transfer_end>(frame.payload(), context_.options.frames);
    transfer_target* const target = find(from, message.transfer);
    if (target == nullptr) {
        return;
    }
    if (message.is_withdrawn) {
        return cancel(now, from);
    }
    rejoin_.retired().admit(now, from, target->has());
    if (cancel_if_unreported(now, from, target->vectors().mark.batches)) {
        return;
    }
    const bool is_one_step = would_tear();
    release(from);
    if (cancel_if_unreported(now, from, target->finish(message))) {
        return;
    }
    for (const std::uint64_t type : message.left_out) {
        context_.acks.guard().check_type(from.peer, type, {});
    }
    if (sync_) {
        if (const auto obstacle = message.left_out.empty() ? find_sync_obstacle(from) : errc::incomplete) {
            finish_sync(now, from, *obstacle);
            return cancel(now, from);
        }
    }
    batch_vector all = context_.joined.vector.entries();
    all.merge(target->has());
    if (!target->vectors().mark.batches.leq(all)) {
        throw_error(errc::protocol_violation,
                    "receiving a transfer: expected its vector to cover its watermark, found a lower one");
    }
    // This node now lacks the data that the peer has skipped or left out, too.
    skipped_.insert(skipped_.end(), message.left_out.begin(), message.left_out.end());
    for (const std::uint64_t type : skipped_) {
        context_.objects.skip_type(type);
    }
    context_.marks.begin_sweep(std::move(message.omitted));
    last_frame_ = std::move(message);
    target->progress = now;
    if (is_one_step &&
        (!context_.marks.lacks_theirs() || context_.objects.size() <= objects_swept_at_once_max)) {
        while (!context_.marks.sweep_some()) {
        }
        complete(now, from);
    }
}

void incoming_transfer::complete(net::monotonic_time now, const peer_link& from) {
    const transfer_vectors brought = target_->vectors();
    // Batches of retired incarnations may have arrived during the sweep.
    rejoin_.retired().admit(now, from, brought.has);
    // The sender and the origins wait for these acks.
    context_.acks.schedule(now, from.peer);
    for (const auto& [origin, number] : brought.has) {
        context_.joined.vector.advance(origin, number);
        context_.acks.schedule(now, origin);
    }
    context_.joined.dots.merge(brought.dots);
    announced_.erase(from.id);
    last_source_ = from.id;
    completed_[from.peer.node] = {from.peer, last_frame_->since};
    finish_sync(now, from, std::nullopt);
    // The peer reports its batches before it sends objects, so its vector covers all changes that have arrived.
    end(now, target_->is_atomic() && !brought.has.empty() ? brought.has : from.has, true);
    ++context_.counters.transfers_joined;
    context_.out.log(net::log_level::info, "transfer_received",
                     fmt::format("received a state transfer from node {}", from.peer.node),
                     {{"peer", from.peer.node}});
    context_.acks.schedule(now);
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

void incoming_transfer::end(net::monotonic_time now, const batch_vector& covering, bool is_complete) {
    dropped_ = is_complete ? 0 : dropped_ + (target_->held_bytes() > 0 ? 1 : 0);
    context_.marks.end_transfer(is_complete);
    last_frame_.reset();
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
