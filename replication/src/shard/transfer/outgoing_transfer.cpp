#include "shard/transfer/outgoing_transfer.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/progress/vector_ack.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <span>
#include <utility>

namespace phoenix::replication {

namespace {

/// Returns the size with which a frame of a transfer counts for the window.
[[nodiscard]] std::size_t windowed_bytes(const codec::frame& frame) noexcept {
    const bool has_objects = frame.kind() == codec::frame_kind::transfer_objects ||
                             frame.kind() == codec::frame_kind::transfer_part;
    return has_objects ? frame.bytes().size() : 0;
}

} // namespace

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
    queued_.clear();
    queued_bytes_ = 0;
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
        queue_begin(false);
        send_queued();
    }
    check();
}

void outgoing_transfer::queue_begin(bool is_atomic) {
    const crdt::timestamp& latest = context_.objects.timestamps().last();
    codec::transfer_begin begin{.transfer = source_->id(),
                                .latest = {latest.wall_us, latest.logical},
                                .objects = objects_expected_,
                                .is_atomic = is_atomic,
                                .is_complete = is_complete_,
                                .skipped = context_.objects.skipped_types()};
    brings_.write_to(begin);
    begin.blocks = take_new_blocks();

    using message = codec::transfer_begin;
    const std::array lists{&message::has, &message::dots, &message::mark_batches, &message::mark_dots,
                           &message::blocks};
    const std::size_t room = entries_per_frame(context_.options.frames);
    std::size_t left = begin.has.size() + begin.dots.size() + begin.mark_batches.size() +
                       begin.mark_dots.size() + begin.blocks.size();
    for (const auto list : lists) {
        for (std::vector<codec::vector_entry>& rest = begin.*list; left > room && !rest.empty();) {
            const std::size_t count = std::min(room, rest.size());
            message page{.transfer = begin.transfer, .has_more = true};
            (page.*list).assign(rest.end() - static_cast<std::ptrdiff_t>(count), rest.end());
            rest.resize(rest.size() - count);
            left -= count;
            queue(codec::encode(page, context_.options.frames));
        }
    }
    queue(codec::encode(begin, context_.options.frames));
}

std::vector<codec::vector_entry> outgoing_transfer::take_new_blocks() {
    std::vector<codec::vector_entry> added;
    for (const auto& [origin, number] : context_.blocks.last()) {
        if (number > std::max(to_.has.at(origin), brings_.blocks.at(origin))) {
            added.push_back({to_wire(origin), number});
            brings_.blocks.advance(origin, number);
        }
    }
    return added;
}

void outgoing_transfer::queue_new_blocks() {
    const std::vector<codec::vector_entry> added = take_new_blocks();
    const std::size_t room = entries_per_frame(context_.options.frames);
    for (std::size_t first = 0; first < added.size(); first += room) {
        const auto page = std::span(added).subspan(first, std::min(room, added.size() - first));
        queue(codec::encode(
            codec::transfer_begin{.transfer = source_->id(), .blocks = {page.begin(), page.end()}},
            context_.options.frames));
    }
}

void outgoing_transfer::queue(codec::frame next) {
    queued_.push_back(std::move(next));
    queued_bytes_ += windowed_bytes(queued_.back());
}

void outgoing_transfer::send_queued() {
    for (; !queued_.empty(); queued_.pop_front()) {
        const std::size_t bytes = windowed_bytes(queued_.front());
        if (bytes > 0 && in_flight() >= context_.options.transfer_window_bytes) {
            return;
        }
        queued_bytes_ -= bytes;
        context_.out.send(to_.id, std::move(queued_.front()));
    }
}

bool outgoing_transfer::has_blocks() const noexcept {
    return context_.objects.is_kept_together() || !context_.blocks.last().leq(to_.has);
}

std::size_t outgoing_transfer::at_once_bytes_max() const noexcept {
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
        if (whole.bytes() > at_once_bytes_max() || whole.is_between_slices()) {
            return false;
        }
    }
    source_.emplace(std::move(whole));
    stage_ = stage::atomic;
    capture_vectors();
    queue_begin(true);
    for (codec::frame& each : frames) {
        queue(std::move(each));
    }
    send_queued();
    return true;
}

void outgoing_transfer::read_some(const codec::limits& filled) {
    queue_new_blocks();
    net::background_slice time = context_.objects.background();
    for (time.begin(); has_room();) {
        if (wants_cut() && !source_->has_objects(context_.objects)) {
            return read_cut(filled);
        }
        codec::frame next = source_->next(context_.objects, filled, context_.corruption, &time);
        const std::size_t steps = net::background_slice::steps_for_bytes(next.bytes().size());
        queue(std::move(next));
        if (time.spend(steps) || source_->is_between_slices()) {
            break;
        }
    }
}

bool outgoing_transfer::wants_cut() const {
    // A peer that is loading shows nothing yet, so it need not cost this node a long turn.
    if (source_->is_repeating() || to_.phase != codec::node_phase::open) {
        return false;
    }
    const bool has_later_block = std::ranges::any_of(brings_.blocks, [this](const batch_vector::entry& each) {
        return each.counter > std::max(brings_.has.at(each.replica), to_.has.at(each.replica));
    });
    // This node may have adopted another watermark meanwhile, for which the peer would have to sweep.
    const watermark& mark = context_.marks.own();
    return has_later_block && (mark == brings_.mark || mark.batches.leq(to_.has));
}

void outgoing_transfer::read_cut(const codec::limits& filled) {
    source_->repeat_changed(context_.objects);
    for (const std::uint64_t before = source_->bytes();
         source_->bytes() - before <= context_.atomic_bytes_max();) {
        codec::frame next = source_->next(context_.objects, filled, context_.corruption);
        if (source_->is_over()) {
            brings_.has.merge(from_wire(missing_at_peer()));
            brings_.dots = context_.joined.dots;
            queue_begin(true);
            return queue(std::move(next));
        }
        queue(std::move(next));
    }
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
        (source_->acked(message.messages, message.is_held) || (is_complete_ && source_->is_over()))) {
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
        queued_.clear();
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
        queue_begin(false);
    }
    source_->carry(context_.marks, to_.has);
    if (has_room()) {
        read_some(filled);
    }
    send_queued();
    check();
    if (!source_->is_over() || !queued_.empty() || !brings_.has.leq(to_.has)) {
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
    PHOENIX_ASSERT(!source_ || in_flight() < context_.options.transfer_window_bytes + frame_max,
                   "a transfer exceeds its window by less than a frame", source_ ? in_flight() : 0,
                   context_.options.transfer_window_bytes, frame_max);
    PHOENIX_ASSERT(since_ <= context_.objects.changes(), "`since` is at most the number of the last change",
                   since_, context_.objects.changes());
}

} // namespace phoenix::replication
