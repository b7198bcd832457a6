#include "shard/delta/batch_sender.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/delta/batch_frames.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <variant>

namespace phoenix::replication {

namespace {

/// An ack is requested once the unacknowledged batches reach this total size.
/// An ack costs little compared with joining this many bytes.
constexpr std::uint64_t unrequested_bytes_max = 16UL * 1024;

/// The window of a link that is new, idle or very slow. No transfer can overtake the batches in it.
constexpr std::uint64_t send_window_bytes_min = 2 * unrequested_bytes_max;

} // namespace

batch_sender::batch_sender(delta_context& context, peer_link& to, std::uint64_t window_bytes,
                           const std::vector<std::uint64_t>& types)
    : context_(context), to_(to),
      window_bytes_max_(std::min<std::uint64_t>(window_bytes, context.options.window_bytes)),
      readable_(context.objects, types) {}

std::uint64_t batch_sender::window_limit() const noexcept {
    return std::min(window_bytes_max_, std::max(send_window_bytes_min, rate_.recent_bytes()));
}

std::uint64_t batch_sender::last_supplied(const crdt::replica_id& origin) const noexcept {
    return std::max(sent_.at(origin), to_.has.at(origin));
}

bool batch_sender::is_skipping() const noexcept {
    return std::ranges::any_of(unsent_, [this](const crdt::replica_id& origin) {
        return last_supplied(origin) < skipped_.at(origin);
    });
}

batch_log::tail batch_sender::backlog() const {
    batch_log::tail all{.oldest = net::no_deadline};
    for (const crdt::replica_id& origin : unsent_) {
        if (const auto waiting = context_.joined.log.after(origin, last_supplied(origin))) {
            all = {all.bytes + waiting->bytes, std::min(all.oldest, waiting->oldest),
                   all.changes + waiting->changes};
        }
    }
    return all;
}

net::monotonic_time batch_sender::serve(net::monotonic_time now) {
    if (large_) [[unlikely]] {
        send_parts();
        return !large_ || has_room_for_part() ? now : net::no_deadline;
    }
    const crdt::replica_id& self = context_.objects.self();
    if (const std::uint64_t own = context_.joined.vector.at(self); wants_own_ && own != last_own_) {
        offer(self);
        last_own_ = own;
    }
    if (is_checked_) {
        return net::no_deadline;
    }
    // Reset first, so that the next call does not return early if this call throws.
    is_checked_ = false;
    net::monotonic_time due = net::no_deadline;
    needs_transfer_ = false;
    has_skipped_ = false;
    // The first pass serves the origins that sort after `served_last`, and the second pass serves the other origins.
    // This way, a busy origin does not monopolize the window.
    const crdt::replica_id served_last = served_last_;
    bool has_room = true;
    for (const bool is_later : {true, false}) {
        for (const crdt::replica_id& origin : unsent_) {
            if (has_room && (served_last < origin) == is_later) {
                has_room = send_batches_of(now, origin);
            }
        }
    }
    is_window_full_ = !has_room;
    if (large_) [[unlikely]] {
        // The next calls send the remaining frames. An ack is requested after the last one.
        send_parts();
        due = now;
    } else {
        request_ack_if_due(has_room);
    }
    std::erase_if(unsent_, [&](const crdt::replica_id& origin) {
        return context_.joined.vector.at(origin) <= last_supplied(origin);
    });
    is_checked_ = due == net::no_deadline;
    check();
    return due;
}

bool batch_sender::send_batches_of(net::monotonic_time now, const crdt::replica_id& origin) {
    const std::uint64_t last = context_.joined.vector.at(origin);
    std::uint64_t next = last_supplied(origin) + 1;
    while (next <= last) {
        const logged_batch* const batch = context_.joined.log.find(origin, next);
        if (batch == nullptr || last >= batch_vector::summary_min ||
            (context_.members.closings().withholds(to_.peer, origin, next) && !to_.is_vetted)) {
            needs_transfer_ = true;
            return true;
        }
        if (next <= skipped_.at(origin)) {
            has_skipped_ = true;
            return true;
        }
        if (!window_.empty() && window_.bytes() + batch->bytes > window_limit()) {
            return false;
        }
        if (is_damaged(now, *batch) || !is_accepted(*batch)) {
            needs_transfer_ = true;
            return true;
        }
        PHOENIX_ASSERT(batch->last <= last, "a batch is sent after it was joined", batch->last, last);
        send(now, origin, *batch);
        if (large_) [[unlikely]] {
            return false;
        }
        next = batch->last + 1;
    }
    return true;
}

void batch_sender::send(net::monotonic_time now, const crdt::replica_id& origin, const logged_batch& batch) {
    if (window_.empty()) {
        progress_ = now;
    }
    for (const codec::frame& each : batch.frames) {
        const bool is_part = batch.frames.size() > 1 || each.kind() == codec::frame_kind::batch_part;
        parts_sent_ += is_part ? 1 : 0;
        context_.out.send(to_.id, each);
    }
    if (batch.large != nullptr) [[unlikely]] {
        large_.emplace(batch.large);
    }
    window_.sent(origin, batch.last, batch.bytes);
    unrequested_bytes_ += batch.bytes;
    sent_.advance(origin, batch.last);
    served_last_ = origin;
    if (origin == context_.objects.self() && batch.frames.size() == 1) {
        // A batch in several frames can take long, so an ack announces it.
        to_.last_own_told = std::max(to_.last_own_told, batch.last);
    }
    if (!to_.delivered.empty()) {
        // Send an acknowledgement together with this batch, so that the peer need not delay its own next batch.
        to_.receipt_due = now;
    }
    ++context_.counters.batches_sent;
}

void batch_sender::send_parts() {
    for (std::size_t bytes = 0; bytes < context_.options.step_bytes && has_room_for_part();) {
        codec::frame next = large_->next();
        if (next.empty()) {
            // The batch cannot be completed. On the next link, is_damaged() causes a state transfer.
            return context_.out.fail(to_.id, "the memory of a batch has changed by itself");
        }
        bytes += next.bytes().size();
        ++parts_sent_;
        context_.out.send(to_.id, std::move(next));
        if (large_->is_done()) {
            large_.reset();
            return recheck();
        }
    }
}

bool batch_sender::has_room_for_part() const noexcept {
    const std::uint64_t in_flight = parts_sent_ - parts_acknowledged_;
    return in_flight == 0 || (in_flight + 1) * large_->part_bytes() <= window_bytes_max_;
}

void batch_sender::request_ack_if_due(bool has_room) {
    const bool is_due = is_ack_wanted_ || !has_room ||
                        unrequested_bytes_ >= std::min(unrequested_bytes_max, window_bytes_max_ / 2);
    if (is_due && unrequested_bytes_ > 0) {
        context_.out.send(to_.id, codec::encode(codec::ack_request{}, context_.options.frames));
        unrequested_bytes_ = 0;
    }
    is_ack_wanted_ = is_ack_wanted_ && (!has_room || is_peer_behind());
}

bool batch_sender::is_damaged(net::monotonic_time now, const logged_batch& batch) const {
    // The peer of an encrypted link verifies no checksums, so only a batch that has just been made or received goes
    // unchecked. The reader of a large batch checks each piece, and a later retry finds the damage here.
    const net::nanoseconds age = now - batch.arrived;
    if (batch.large != nullptr
            ? !batch.large->is_damaged() &&
                  (age <= std::chrono::seconds(1) || batch.large->are_frames_intact())
            : age <= std::chrono::milliseconds(1) || are_intact(batch.frames, batch.bytes)) {
        return false;
    }
    context_.out.log(net::log_level::error, "batch_damaged",
                     fmt::format("the memory of a batch has changed by itself, so node {} gets a state "
                                 "transfer instead. Check the memory of this machine",
                                 to_.peer.node),
                     {{"peer", to_.peer.node}});
    return true;
}

bool batch_sender::is_accepted(const logged_batch& batch) const {
    // An atomic batch spans several numbers. Its receiver buffers all frames until the last one arrives, and accepts
    // at most `object_bytes_max` bytes in total. Even an atomic batch that this node has accepted can exceed that
    // limit: large deltas are split into frames anew when they are forwarded, and may then take more bytes than on
    // arrival.
    if (batch.first != batch.last && batch.bytes > context_.options.frames.object_bytes_max) [[unlikely]] {
        return false;
    }
    if (readable_.empty()) [[likely]] {
        return true;
    }
    const auto accepts = [this](const auto& piece) {
        return is_accepted(piece);
    };
    if (batch.large != nullptr) {
        return std::ranges::all_of(batch.large->pieces(),
                                   [&](const batch_piece& each) { return std::visit(accepts, each); });
    }
    return std::ranges::all_of(batch.frames, accepts);
}

bool batch_sender::is_accepted(const codec::frame& frame) const {
    if (frame.kind() == codec::frame_kind::batch_part) {
        const auto message = codec::decode<codec::batch_part>(frame.payload(), context_.options.frames);
        return !readable_.needs_other_version(message.part.type);
    }
    const auto batch = codec::batch_view::read(frame.payload(), context_.options.frames);
    return std::ranges::none_of(
        batch.entries(), [&](const codec::entry& each) { return readable_.needs_other_version(each.type); });
}

bool batch_sender::is_accepted(const large_delta& delta) const {
    return !readable_.needs_other_version(delta.type());
}

void batch_sender::apply_peer_vector(net::monotonic_time now, const batch_vector& reported) {
    if (const std::size_t before = window_.bytes(); window_.confirm(reported)) {
        rate_.advance(now, to_.round_trip);
        rate_.add(before - window_.bytes());
        progress_ = now;
        unrequested_bytes_ = std::min(unrequested_bytes_, window_.bytes());
    }
    if (window_.empty()) {
        sent_ = {};
    }
    for (const batch_vector::entry& each : reported) {
        if (batch_vector::is_summary(each.counter)) [[unlikely]] {
            sent_.shorten(each);
        }
    }
    recheck();
    check();
}

void batch_sender::subscribe(const codec::batch_subscription& message) {
    for (const codec::identity& each : message.origins) {
        const crdt::replica_id origin = from_wire(each);
        if (origin == context_.objects.self()) {
            wants_own_ = !message.cancels;
        } else if (origin == to_.peer || context_.joined.vector.at(origin) == 0) {
            continue;
        } else if (message.cancels) {
            context_.subscribers[origin].erase(to_.id);
        } else {
            context_.subscribers[origin].insert(to_.id);
        }
        if (message.cancels) {
            std::erase(unsent_, origin);
        } else {
            offer(origin);
        }
    }
    // The peer may be loading, or a writer may wait for these batches.
    request_ack();
}

void batch_sender::acknowledge_parts(net::monotonic_time now, std::uint64_t parts) {
    if (parts > parts_sent_) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected an acknowledgement of at most {} parts of batches, found {}",
                                parts_sent_, parts));
    }
    if (parts > parts_acknowledged_) {
        parts_acknowledged_ = parts;
        progress_ = now;
    }
    check();
}

void batch_sender::check() const noexcept {
    PHOENIX_ASSERT(window_.bytes() <= window_bytes_max_ || window_.batches() == 1,
                   "the batches in flight exceed the window only if there is just one", window_.bytes(),
                   window_bytes_max_, window_.batches());
    PHOENIX_ASSERT(unrequested_bytes_ <= window_.bytes(),
                   "the bytes sent since the last report request are at most the bytes in flight",
                   unrequested_bytes_, window_.bytes());
    PHOENIX_ASSERT(parts_acknowledged_ <= parts_sent_, "only parts that were sent are acknowledged",
                   parts_acknowledged_, parts_sent_);
}

} // namespace phoenix::replication
