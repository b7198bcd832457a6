#include "shard/transfer/outgoing_transfer.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/progress/vector_ack.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace phoenix::replication {

std::vector<codec::vector_entry> outgoing_transfer::missing_at_peer(std::size_t entries_max) const {
    std::vector<codec::vector_entry> missing;
    for (const auto& [origin, number] : context_.joined.vector.entries()) {
        if (number > to_.has.at(origin) && missing.size() < entries_max) {
            missing.push_back({to_wire(origin), number});
        }
    }
    return missing;
}

net::monotonic_time outgoing_transfer::announce(net::monotonic_time now) {
    if (source_) {
        // If the peer still lacks batches after this transfer, it gets another announcement when the transfer ends.
        return net::no_deadline;
    }
    if (next_announcement_ <= now || (!announced_.empty() && announced_.leq(to_.has))) {
        // The announcement is repeated, since the peer's transfer from another node may have failed.
        next_announcement_ = net::later(now, context_.options.stall_max / 4);
        // A sample of the missing batches is enough: the peer only checks whether it still lacks any of them.
        constexpr std::size_t sample_max = 32;
        const codec::behind message{
            missing_at_peer(std::min(sample_max, entries_per_frame(context_.options.frames)))};
        announced_ = from_wire(message.has);
        is_optional_ = !sender_.needs_transfer();
        context_.out.send(to_.id, codec::encode(message, context_.options.frames));
    }
    return next_announcement_;
}

void outgoing_transfer::receive(net::monotonic_time now, const codec::transfer_request& message) {
    if (source_ && source_->id() == message.transfer) {
        return;
    }
    if (source_ && !source_->is_over()) {
        throw_error(errc::protocol_violation, "expected one transfer at a time, found a request for another");
    }
    capture_vectors();
    select_objects(message);
    sender_.set_progress(now);
    ++context_.counters.transfers_sent;
    context_.out.log(net::log_level::info, "transfer_sending",
                     fmt::format("sending a state transfer to node {}", to_.peer.node),
                     {{"peer", to_.peer.node}});
    began_ = now;
    objects_expected_ = context_.objects.size();
    const bool is_full_sync = message.since_of == codec::identity();
    const bool is_catching_up = !is_full_sync && !is_complete_;
    is_optional_ = is_optional_ && is_catching_up && !sender_.needs_transfer();
    stage_ = is_catching_up && has_blocks() ? stage::deferred : stage::stepwise;
    if (stage_ == stage::stepwise) {
        send_begin();
    }
    check();
}

void outgoing_transfer::send_begin() {
    const crdt::timestamp& latest = context_.objects.timestamps().last();
    codec::transfer_begin begin{.transfer = source_->id(),
                                .latest = {latest.wall_us, latest.logical},
                                .objects = objects_expected_,
                                .has_blocks = has_blocks(),
                                .is_atomic = stage_ == stage::atomic,
                                .is_complete = is_complete_,
                                .skipped = context_.objects.skipped_types()};
    brings_.write_to(begin);

    using message = codec::transfer_begin;
    const std::array lists{&message::has, &message::dots, &message::mark_batches, &message::mark_dots};
    const std::size_t room = entries_per_frame(context_.options.frames);
    std::size_t left =
        begin.has.size() + begin.dots.size() + begin.mark_batches.size() + begin.mark_dots.size();
    for (const auto list : lists) {
        for (std::vector<codec::vector_entry>& rest = begin.*list; left > room && !rest.empty();) {
            const std::size_t count = std::min(room, rest.size());
            message page{.transfer = begin.transfer, .has_more = true};
            (page.*list).assign(rest.end() - static_cast<std::ptrdiff_t>(count), rest.end());
            rest.resize(rest.size() - count);
            left -= count;
            context_.out.send(to_.id, codec::encode(page, context_.options.frames));
        }
    }
    context_.out.send(to_.id, codec::encode(begin, context_.options.frames));
}

bool outgoing_transfer::has_blocks() const noexcept {
    return context_.objects.is_kept_together() || !context_.kept_together.leq(to_.has);
}

std::size_t outgoing_transfer::atomic_bytes_max() const noexcept {
    return std::min<std::size_t>(context_.options.transfer_window_bytes,
                                 context_.options.frames.object_bytes_max);
}

bool outgoing_transfer::send_atomic(const codec::limits& filled) {
    // The vector of an atomic transfer must cover all of its changes. So it is captured again, and this node may have
    // adopted a watermark meanwhile.
    if (!context_.marks.own().batches.leq(to_.has)) {
        return false;
    }
    transfer_source whole(source_->id(), context_.objects, since_, source_->reached(), sender_.readable());
    whole.carry(context_.marks, to_.has);
    std::vector<codec::frame> frames;
    while (!whole.is_over()) {
        frames.push_back(whole.next(context_.objects, filled, context_.corruption));
        if (whole.bytes() > atomic_bytes_max() || whole.is_between_slices()) {
            return false;
        }
    }
    source_.emplace(std::move(whole));
    stage_ = stage::atomic;
    capture_vectors();
    send_begin();
    for (codec::frame& each : frames) {
        context_.out.send(to_.id, std::move(each));
    }
    return true;
}

bool outgoing_transfer::withdraw_for_blocks() {
    if (!is_optional_ || !has_blocks()) {
        return false;
    }
    context_.out.send(to_.id,
                      codec::encode(codec::transfer_end{.transfer = source_->id(), .is_withdrawn = true},
                                    context_.options.frames));
    stage_ = stage::withdrawn;
    sender_.skip({});
    return true;
}

void outgoing_transfer::capture_vectors() {
    brings_ = {from_wire(missing_at_peer()), context_.joined.dots, context_.marks.own()};
    is_complete_ = !brings_.mark.batches.leq(to_.has);
    if (!is_complete_) {
        brings_.mark = {};
    }
}

void outgoing_transfer::select_objects(const codec::transfer_request& message) {
    const object_store& objects = context_.objects;
    transfer_progress::entry before = interrupted_.find(to_.peer);
    // Under a higher watermark, the objects that were sent earlier may have lost further dots without a trace.
    const bool can_resume = !is_complete_ || (message.can_resume && before.mark == brings_.mark);
    if (message.since == codec::since_ever || !can_resume) {
        before = {};
    }
    if (message.since == codec::since_ever || is_complete_) {
        since_ = 0;
    } else {
        const bool is_known =
            from_wire(message.since_of) == objects.self() && message.since <= objects.changes();
        since_ = std::max({is_known ? message.since : 0, before.since, context_.history.find(to_.has)});
    }
    if (!is_complete_) {
        before.reached.omitted.clear();
    }
    source_.emplace(message.transfer, objects, since_, before.reached, sender_.readable());
    source_->carry(context_.marks, brings_.mark.batches);
    source_->name_omitted(is_complete_ ? entries_per_frame(context_.options.frames) : 0);
}

void outgoing_transfer::receive(net::monotonic_time now, const codec::transfer_ack& message) {
    // The peer repeats its last ack during a long sweep.
    if (source_ && source_->id() == message.transfer &&
        (source_->acked(message.messages) || (is_complete_ && source_->is_over()))) {
        sender_.set_progress(now);
    }
    check();
}

void outgoing_transfer::receive(net::monotonic_time now, const codec::transfer_cancel& message) {
    if (source_ && source_->id() == message.transfer) {
        if (stage_ == stage::withdrawn) {
            withdrawn_at_ = now;
            next_announcement_ = {};
        }
        interrupt();
        source_.reset();
        sender_.recheck();
        sender_.set_progress(now);
    }
    check();
}

void outgoing_transfer::interrupt() {
    // The peer drops the frames of an unfinished atomic transfer, although it has acknowledged them.
    if (source_ && stage_ != stage::atomic) {
        // The corrupt objects that have caused a withdrawal may be repaired by the next attempt.
        interrupted_.set({to_.peer, since_, source_->is_withdrawn() ? transfer_mark() : source_->reached(),
                          is_complete_ ? std::optional(brings_.mark) : std::nullopt});
    }
}

std::optional<transfer_status> outgoing_transfer::status(net::monotonic_time now) const noexcept {
    if (!source_) {
        return std::nullopt;
    }
    return transfer_status{source_->objects(), source_->bytes(), objects_expected_, now - began_};
}

bool outgoing_transfer::has_room() const noexcept {
    return source_ && stage_ != stage::withdrawn && !source_->is_over() &&
           source_->in_flight() < context_.options.transfer_window_bytes;
}

bool outgoing_transfer::serve() {
    if (!source_) {
        return false;
    }
    const codec::limits filled = context_.options.filled();
    if (stage_ == stage::deferred && send_atomic(filled)) {
        return true;
    }
    if (has_room() && withdraw_for_blocks()) {
        return true;
    }
    if (stage_ == stage::deferred) {
        stage_ = stage::stepwise;
        send_begin();
    }
    source_->carry(context_.marks, to_.has);
    net::background_slice time = context_.objects.background();
    for (time.begin(); has_room();) {
        codec::frame next = source_->next(context_.objects, filled, context_.corruption, &time);
        const std::size_t steps = net::background_slice::steps_for_bytes(next.bytes().size());
        context_.out.send(to_.id, std::move(next));
        if (time.spend(steps) || source_->is_between_slices()) {
            break;
        }
    }
    check();
    if (!source_->is_over() || !brings_.has.leq(to_.has)) {
        return has_room();
    }
    source_.reset();
    interrupted_.erase(to_.peer.node);
    context_.out.log(net::log_level::info, "transfer_sent",
                     fmt::format("node {} has received its state transfer", to_.peer.node),
                     {{"peer", to_.peer.node}});
    // Batches that are newer than the transfer may have been evicted already, so the peer may need another transfer.
    next_announcement_ = {};
    sender_.recheck();
    return true;
}

void outgoing_transfer::check() const noexcept {
    const std::size_t frame_max = codec::frame_bytes(context_.options.filled().frame_bytes_max);
    PHOENIX_ASSERT(!source_ || source_->in_flight() < context_.options.transfer_window_bytes + frame_max,
                   "a transfer exceeds its window by less than a frame", source_ ? source_->in_flight() : 0,
                   context_.options.transfer_window_bytes, frame_max);
    PHOENIX_ASSERT(since_ <= context_.objects.changes(), "`since` is at most the number of the last change",
                   since_, context_.objects.changes());
}

} // namespace phoenix::replication
