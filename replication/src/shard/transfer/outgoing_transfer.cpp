#include "shard/transfer/outgoing_transfer.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/progress/ack_writer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

std::vector<codec::vector_entry> outgoing_transfer::missing_at_peer(std::size_t entries_max) const {
    const std::size_t room = std::min(entries_max, entries_per_frame(context_.options.frames));
    std::vector<codec::vector_entry> missing;
    for (const auto& [origin, number] : context_.joined.vector.entries()) {
        if (number > to_.has.at(origin) && missing.size() < room) {
            missing.push_back({to_wire(origin), number});
        }
    }
    return missing;
}

bool outgoing_transfer::is_handing_over() const {
    return !to_.lacks_watermark && rejoin_.marks().writers_to_hand_over(to_.id).has_value();
}

net::monotonic_time outgoing_transfer::objects_due(net::monotonic_time now) {
    const bool makes_progress = !sender_.window().empty() && !rejoin_.unsent().is_covered_by(to_.has);
    if (makes_progress || objects_due_ == net::no_deadline) {
        objects_due_ = net::later(now, context_.options.stall_max / 2);
    }
    return objects_due_;
}

net::monotonic_time outgoing_transfer::announce(net::monotonic_time now) {
    if (source_) {
        // If the peer still lacks batches after this transfer, it gets another announcement when the transfer ends.
        return net::no_deadline;
    }
    if (is_handing_over() && rejoin_.unsent().find_interval(to_.has) == nullptr && objects_due(now) > now) {
        next_announcement_ = {};
        return objects_due_;
    }
    if (next_announcement_ <= now || (!announced_.empty() && announced_.leq(to_.has))) {
        // The announcement is repeated, since the peer's transfer from another node may have failed.
        next_announcement_ = net::later(now, context_.options.stall_max / 4);
        // A sample of the missing batches is enough: the peer only checks whether it still lacks any of them.
        constexpr std::size_t sample_max = 32;
        const codec::behind message{missing_at_peer(sample_max)};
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
    const delta_interval* const interval = rejoin_.unsent().find_interval(to_.has);
    if (is_handing_over() && (interval != nullptr || objects_due(now) > now)) {
        begin_deltas(message.transfer, interval);
    } else {
        begin_objects(message);
    }
    sender_.set_progress(now);
    ++context_.counters.transfers_sent;
    context_.out.log(net::log_level::info, "transfer_sending",
                     fmt::format("sending a state transfer to node {}", to_.peer.node),
                     {{"peer", to_.peer.node}});
    began_ = now;
    objects_expected_ = deltas_ ? deltas_->size() : context_.objects.size();
    const bool is_full_sync = message.since_of == codec::identity();
    const bool is_catching_up = !is_full_sync && !to_.lacks_watermark && !is_handing_over();
    is_optional_ = is_optional_ && is_catching_up && !sender_.needs_transfer();
    stage_ = is_catching_up && has_blocks() ? stage::deferred : stage::stepwise;
    if (stage_ == stage::stepwise) {
        send_begin();
    }
    check();
}

void outgoing_transfer::send_begin() {
    rejoin_.unsent().split_after(brings_);
    const crdt::timestamp& latest = context_.objects.timestamps().last();
    const codec::transfer_begin begin{.transfer = source_->id(),
                                      .has = to_wire(brings_),
                                      .latest = {latest.wall_us, latest.logical},
                                      .objects = objects_expected_,
                                      .has_blocks = has_blocks(),
                                      .is_atomic = stage_ == stage::atomic};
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
    // The vector of an atomic transfer must cover all of its changes.
    const std::vector<codec::vector_entry> missing = missing_at_peer();
    if (missing.size() >= entries_per_frame(context_.options.frames) || is_handing_over()) {
        return false;
    }
    transfer_source whole(source_->id(), context_.objects, since_, source_->reached(), sender_.readable());
    std::vector<codec::frame> frames;
    while (!whole.is_over()) {
        frames.push_back(whole.next(context_.objects, filled, context_.corruption));
        if (whole.bytes() > atomic_bytes_max() || whole.is_between_slices()) {
            return false;
        }
    }
    source_.emplace(std::move(whole));
    stage_ = stage::atomic;
    brings_ = from_wire(missing);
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

void outgoing_transfer::begin_objects(const codec::transfer_request& message) {
    object_store& objects = context_.objects;
    const bool is_known = from_wire(message.since_of) == objects.self() && message.since <= objects.changes();
    transfer_progress::entry before = interrupted_.find(to_.peer);
    if (message.since != codec::since_ever) {
        since_ =
            std::max({is_known ? message.since : 0, before.since, context_.acks.history().find(to_.has)});
    } else {
        const bool resumes = before.since == 0 && message.since_of != codec::identity();
        before = resumes ? before : transfer_progress::entry{to_.peer};
        since_ = 0;
    }
    source_.emplace(message.transfer, objects, since_, before.reached, sender_.readable());
    if (auto writers = rejoin_.marks().writers_to_hand_over(to_.id)) {
        source_->keep_only(*std::move(writers));
        ++context_.counters.stale_handovers;
        context_.out.log(net::log_level::warning, "transfer_stale",
                         fmt::format("this node no longer has all batches that node {} lacks, and hands over "
                                     "whole objects: removed data may return in these objects",
                                     to_.peer.node),
                         {{"peer", to_.peer.node}});
    }
    deltas_.reset();
    // The vector is captured before the first object is encoded, so the objects contain every batch in the vector.
    brings_ = from_wire(missing_at_peer());
}

void outgoing_transfer::begin_deltas(std::uint64_t id, const delta_interval* interval) {
    brings_ = {};
    if (interval != nullptr) {
        deltas_ = interval->deltas;
        brings_.advance(interval->origin, interval->last);
        objects_due_ = net::no_deadline;
        if (to_.has.at(interval->origin) >= interval->first) {
            ++context_.counters.stale_handovers;
            context_.out.log(net::log_level::warning, "transfer_stale",
                             fmt::format("this node hands over joined deltas, of which node {} already has a "
                                         "part: data that was removed from this part may return",
                                         to_.peer.node),
                             {{"peer", to_.peer.node}});
        }
    } else {
        deltas_ = std::make_shared<object_store>(context_.objects.types(), context_.objects.self());
    }
    source_.emplace(id, *deltas_, 0, transfer_mark{}, sender_.readable());
    source_->omit_change_number();
}

void outgoing_transfer::receive(net::monotonic_time now, const codec::transfer_ack& message) {
    if (source_ && source_->id() == message.transfer && source_->acked(message.messages)) {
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
        deltas_.reset();
        sender_.recheck();
        sender_.set_progress(now);
    }
    check();
}

void outgoing_transfer::interrupt() {
    // The peer drops the frames of an unfinished atomic transfer, although it has acknowledged them.
    if (source_ && !deltas_ && stage_ != stage::atomic) {
        interrupted_.set({to_.peer, since_, source_->reached()});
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
    for (const std::size_t before = source_->in_flight();
         has_room() && source_->in_flight() - before < context_.options.step_bytes;) {
        context_.out.send(to_.id, deltas_ ? source_->next(*deltas_, filled)
                                          : source_->next(context_.objects, filled, context_.corruption));
        if (source_->is_between_slices()) {
            break;
        }
    }
    check();
    if (!source_->is_over() || !brings_.leq(to_.has)) {
        return has_room();
    }
    source_.reset();
    deltas_.reset();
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
