#include "shard/delta/batch_receiver.hpp"

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/delta/batch_frames.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <system_error>
#include <utility>
#include <variant>

namespace phoenix::replication {

namespace {

/// Upper bound for the size of a `batch_part` frame without its key and its part of the delta.
constexpr std::size_t part_overhead_bytes = 256;

/// Returns the size of the batches after which all peers get a report. Until then, the peers cannot drop these batches
/// from their logs.
[[nodiscard]] std::size_t unreported_bytes_max(const delta_options& options) noexcept {
    return std::min<std::size_t>({256UL * 1024, options.buffer_bytes_kept / 4, options.buffer_bytes_max / 4});
}

} // namespace

template <class Feed>
std::optional<std::size_t> batch_receiver::join(net::monotonic_time now, const codec::batch_head& head,
                                                Feed feed) {
    const crdt::replica_id origin = from_wire(head.origin);
    batch_joiner joiner(context_.objects, context_.options.frames, context_.buffers, [&](std::uint64_t type) {
        return origin != from_.peer && context_.members.lacks_type(from_.peer.node, type);
    });
    joiner.apply(context_.marks, head);
    const auto describe = [&](const std::string& fault) {
        return fmt::format("node {} sent batch {} of node {} with an invalid entry: {}",
                           to_string(from_.peer), head.first, to_string(origin), fault);
    };
    // Future local writes must get higher timestamps than the entries of this batch. The clock advances before the
    // join, because an invalid entry throws while the entries before it stay joined.
    context_.acks.guard().receive_timestamp({head.latest.wall_us, head.latest.logical});
    try {
        feed(joiner);
    } catch (const std::system_error& e) {
        context_.joined.rare->batch_partly_joined(now, from_.peer, {origin, head.last}, joiner.changed());
        throw std::system_error(e.code(), describe(joiner.dropped().empty() ? e.what() : joiner.dropped()));
    } catch (...) {
        context_.joined.rare->batch_partly_joined(now, from_.peer, {origin, head.last}, joiner.changed());
        throw;
    }
    if (joiner.restored().at(context_.objects.self()) != 0) [[unlikely]] {
        throw_error(errc::protocol_violation,
                    describe("expected the dots of a backup, found those of this process"));
    }
    restored_ = joiner.restored();
    if (joiner.dropped().empty()) [[likely]] {
        return joiner.changes();
    }
    context_.out.log(net::log_level::warning, "entry_dropped", describe(joiner.dropped()),
                     {{"peer", from_.peer.node}});
    context_.joined.skip_log(origin, head.last);
    context_.joined.add_dots(origin, head.last_dot, restored_);
    // As after a transfer, the disk needs a snapshot.
    ++context_.counters.transfers_joined;
    context_.acks.schedule(now);
    return std::nullopt;
}

// --- Whole batches.

void batch_receiver::receive_batch(net::monotonic_time now, const codec::received_frame& frame) {
    if (parts_) {
        throw_error(errc::protocol_violation, "expected the next part of a batch, found another batch");
    }
    const auto batch = codec::batch_view::read(frame.payload(), context_.options.frames);
    context_.acks.guard().check_types(from_.peer, batch.entries());
    const bool is_wanted = begin_batch(now, batch.head());
    if (atomic_) {
        ++frames_received_;
        context_.acks.agenda().wake(from_); // for acknowledge()
        if (is_wanted) {
            hold(frame.share());
        }
        end_member(now, batch.head());
    } else if (is_wanted) {
        if (!batch.blocks().empty()) [[unlikely]] {
            const std::vector<codec::vector_entry> blocks(batch.blocks().begin(), batch.blocks().end());
            context_.acks.guard().check_vector(from_.peer, blocks, context_.joined.vector.entries());
            context_.blocks.expect(from_wire(blocks));
        }
        batch_frames frames;
        frames.emplace_back(frame.share());
        if (join(now, batch.head(), [&](batch_joiner& joiner) { joiner.join(batch); })) {
            log(now, batch.head(), batch.entries().size(), std::move(frames));
        }
    }
    check();
}

bool batch_receiver::is_new(net::monotonic_time now, const codec::batch_head& head) {
    const crdt::replica_id origin = from_wire(head.origin);
    ack_guard& guard = context_.acks.guard();
    guard.check_origin(from_.peer, origin, head.last);
    const std::uint64_t joined = context_.joined.vector.at(origin);
    guard.check_room(from_.peer, context_.joined.vector.entries().size(), joined == 0 ? 1 : 0);
    // With a gap, the vector would claim batches that this node lacks, and no peer would ever send them.
    if (head.first > joined + 1) {
        throw_error(errc::protocol_violation,
                    fmt::format("joining a batch of node {}: expected number {}, found {}", to_string(origin),
                                joined + 1, head.first));
    }
    context_.acks.receive_batch(now, from_, origin, head.last);
    // A peer is never sent its own batches.
    if (origin != from_.peer) {
        batch_vector has;
        has.advance(origin, head.last);
        sender_.apply_peer_vector(now, has);
        context_.acks.agenda().wake(from_);
    }
    if (head.last <= joined) {
        ++context_.counters.batches_redundant;
    }
    return head.last > joined;
}

void batch_receiver::log(net::monotonic_time now, const codec::batch_head& head, std::size_t changes,
                         batch_frames&& frames, std::shared_ptr<large_batch> large) {
    const crdt::replica_id origin = from_wire(head.origin);
    const bool is_stamp_refused =
        crdt::timestamp{head.latest.wall_us, head.latest.logical} > context_.objects.timestamps().last();
    unreported_bytes_ +=
        context_.joined.append(origin, {head.first, head.last, std::move(frames), 0, now, from_.peer.node,
                                        std::move(large), changes, is_stamp_refused});
    context_.joined.add_dots(origin, head.last_dot, restored_);
    ++context_.counters.batches_joined;
    context_.acks.schedule_report(now);
    if (unreported_bytes_ >= unreported_bytes_max(context_.options)) {
        unreported_bytes_ = 0;
        context_.acks.schedule(net::later(now, context_.options.acks.interval));
    }
    if (head.group_last != 0) [[unlikely]] {
        context_.blocks.add(origin, head.last);
    }
    if (head.first == 1) [[unlikely]] {
        context_.acks.announce_origin(now, origin);
    }
    if (origin != from_.peer) {
        // Report at once: writers on the origin may be waiting, but the origin cannot request this ack directly.
        context_.acks.schedule(now, origin);
    }
}

// --- Batches in parts.

batch_receiver::incoming_batch& batch_receiver::find_or_begin_parts(net::monotonic_time now,
                                                                    const codec::batch_part& message) {
    if (parts_) {
        if (parts_->head != message.head) {
            throw_error(errc::protocol_violation,
                        "expected the next part of a batch, found one of another batch");
        }
        return *parts_;
    }
    if (message.part.offset != 0) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected the first part of a batch, found the part from byte {}",
                                message.part.offset));
    }
    context_.acks.guard().check_type(from_.peer, message.part.type, key_text(message.part.key));
    const bool is_wanted = begin_batch(now, message.head);
    parts_.emplace(incoming_batch{});
    parts_->head = message.head;
    parts_->is_new = is_wanted;
    const codec::object_part& first = message.part;
    const bool is_large = first.total > context_.options.step_bytes && first.total > first.bytes.size();
    // A large delta is later re-encoded with the size of its first part. Another implementation may send parts that are
    // too large for that, or so small that repeated keys and heads would dominate. Such frames are kept as they are.
    const bool has_usual_size =
        first.bytes.size() >= first.key.size() + part_overhead_bytes &&
        first.bytes.size() <= codec::part_bytes_max(first.key.size(), context_.options.frames);
    if (is_large && has_usual_size) {
        parts_->part_bytes = first.bytes.size();
    }
    return *parts_;
}

void batch_receiver::receive_part(net::monotonic_time now, const codec::received_frame& frame) {
    const auto message = codec::decode<codec::batch_part>(frame.payload(), context_.options.frames);
    ++frames_received_;
    incoming_batch& batch = find_or_begin_parts(now, message);
    bool is_whole = message.part.offset + message.part.bytes.size() == message.part.total;
    if (batch.is_new) {
        if (batch.part_bytes > 0) {
            batch.checksum = codec::crc32c(message.part.bytes, batch.checksum);
            if (atomic_) {
                count_in_atomic(frame.bytes().size());
            }
        } else if (atomic_) {
            hold(frame.share());
        } else {
            batch.frames.emplace_back(frame.share());
        }
        is_whole = batch.object.take(message.part, &context_.buffers);
    }
    if (is_whole) {
        end_parts(now);
    }
    check();
}

void batch_receiver::end_parts(net::monotonic_time now) {
    incoming_batch whole = *std::exchange(parts_, std::nullopt);
    if (atomic_) {
        if (whole.is_new && whole.part_bytes > 0) {
            atomic_->pieces.emplace_back(to_large_delta(whole));
        }
        end_member(now, whole.head);
    } else if (whole.is_new && is_new(now, whole.head)) {
        // Another peer may have delivered the batch in the meantime, so is_new() is called again.
        std::shared_ptr<large_batch> large;
        if (whole.part_bytes > 0) {
            large = std::make_shared<large_batch>(std::vector<batch_piece>{to_large_delta(whole)});
        }
        if (join(now, whole.head, [&](batch_joiner& joiner) { joiner.join(whole.object); })) {
            log(now, whole.head, 1, std::move(whole.frames), std::move(large));
        }
    }
}

large_delta batch_receiver::to_large_delta(const incoming_batch& whole) {
    const part_assembly& parts = whole.object;
    large_delta made(whole.head, parts.type(), parts.key(), parts.whole(), whole.part_bytes);
    made.set_checksum(whole.checksum);
    return made;
}

void batch_receiver::acknowledge() {
    if (frames_acknowledged_ != frames_received_) {
        frames_acknowledged_ = frames_received_;
        context_.out.send(from_.id,
                          codec::encode(codec::batch_ack{frames_received_}, context_.options.frames));
    }
}

// --- Atomic batches.

bool batch_receiver::begin_batch(net::monotonic_time now, const codec::batch_head& head) {
    if (head.last != head.first) {
        // This node would skip the true batches with the further numbers.
        throw_error(errc::protocol_violation,
                    fmt::format("node {} sent a batch of node {}: expected one number, found {} to {}",
                                to_string(from_.peer), to_string(from_wire(head.origin)), head.first,
                                head.last));
    }
    if (!atomic_ && head.group_last <= head.last) {
        return is_new(now, head);
    }
    if (!atomic_) {
        codec::batch_head all = head;
        all.last = head.group_last;
        const bool is_wanted = is_new(now, all);
        atomic_.emplace(incoming_atomic{});
        atomic_->head = all;
        atomic_->is_new = is_wanted;
        atomic_->next = head.first;
    }
    const incoming_atomic& atomic = *atomic_;
    if (head.origin != atomic.head.origin || head.group_last != atomic.head.last ||
        head.first != atomic.next || head.last > atomic.head.last ||
        head.has_states != atomic.head.has_states) {
        throw_error(
            errc::protocol_violation,
            fmt::format(
                "expected batch {} of an atomic batch that ends with {}, found batches {} to {} of an "
                "atomic batch that ends with {}",
                atomic.next, atomic.head.last, head.first, head.last, head.group_last));
    }
    return atomic.is_new;
}

void batch_receiver::hold(const codec::frame& frame) {
    count_in_atomic(frame.bytes().size());
    atomic_->pieces.emplace_back(frame);
}

void batch_receiver::count_in_atomic(std::size_t bytes) {
    atomic_->bytes += bytes;
    if (atomic_->bytes > context_.options.frames.object_bytes_max) {
        throw_error(errc::limit_exceeded, fmt::format("receiving an atomic batch: expected at most {} "
                                                      "bytes (frames.object_bytes_max), found more",
                                                      context_.options.frames.object_bytes_max));
    }
}

void batch_receiver::end_member(net::monotonic_time now, const codec::batch_head& head) {
    atomic_->next = head.last + 1;
    if (head.last < atomic_->head.last) {
        return;
    }
    incoming_atomic whole = *std::exchange(atomic_, std::nullopt);
    // Another peer may have delivered the atomic batch in the meantime.
    if (whole.is_new && is_new(now, whole.head)) {
        join_atomic(now, std::move(whole));
    }
}

void batch_receiver::join_atomic(net::monotonic_time now, incoming_atomic whole) {
    const std::optional<std::size_t> changes = join(now, whole.head, [&](batch_joiner& joiner) {
        for (const batch_piece& each : whole.pieces) {
            std::visit([&](const auto& piece) { joiner.join(piece); }, each);
        }
    });
    if (!changes) {
        return;
    }
    batch_frames frames;
    std::shared_ptr<large_batch> large = to_large_batch(std::move(whole.pieces), frames);
    log(now, whole.head, *changes, std::move(frames), std::move(large));
}

void batch_receiver::check() const noexcept {
    PHOENIX_ASSERT(!atomic_ || atomic_->bytes <= context_.options.frames.object_bytes_max,
                   "the size of a held atomic batch is limited", atomic_ ? atomic_->bytes : 0);
    PHOENIX_ASSERT(!atomic_ || (atomic_->head.first <= atomic_->next && atomic_->next <= atomic_->head.last),
                   "an atomic batch is held until its last batch has arrived", atomic_ ? atomic_->next : 0,
                   atomic_ ? atomic_->head.last : 0);
}

} // namespace phoenix::replication
