#include "shard/delta/batch_builder.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "shard/progress/vector_ack.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum capacity that the buffer batch_builder::delta_ keeps between batches, in bytes.
constexpr std::size_t writer_kept_bytes = 1024UL * 1024;

/// Upper bound for the part of a frame's size that does not depend on its entries.
constexpr std::size_t frame_overhead = 256;

/// The budget of changes that are sent without delay grows by this many in each delta_options::batch_interval_min.
constexpr std::int64_t unpaced_changes_per_interval = 8;
/// The budget holds the growth of this many intervals, so that writes which come close together by chance do not wait.
constexpr std::int64_t budget_intervals = 4;
/// The longest pause of a pacer that several shards share. That of a single shard is one interval.
constexpr std::int64_t shared_pause_intervals_max = 8;
/// Short pauses for this many intervals show a dialogue. A load 15 % above the budget reaches a whole interval sooner.
constexpr std::int64_t dialogue_intervals = 8;
/// Pacing then rests this long. It resumes in the end, since only a pause shows whether the writers still wait.
constexpr std::int64_t suspended_intervals = 256;

} // namespace

void batch_pacer::spend(net::monotonic_time now, std::size_t changes, net::nanoseconds interval,
                        std::int64_t intervals_max) noexcept {
    interval = std::min<net::nanoseconds>(interval, std::chrono::hours(1));
    const bool may_be_dialogue =
        std::cmp_less(changes, unpaced_changes_per_interval) && now - interval <= peer_batch_at_;
    if (may_be_dialogue && now < suspended_until_) {
        return;
    }
    suspended_until_ = net::monotonic_time::min();
    const net::nanoseconds each = interval / unpaced_changes_per_interval;
    // One burst takes at most half of the budget: it has needed only one batch, and says little about the load.
    const auto counted =
        std::min(static_cast<std::int64_t>(changes), unpaced_changes_per_interval * budget_intervals / 2);
    const net::monotonic_time from = std::max(until_, now - budget_intervals * interval);
    // Each batch prolongs the pause by one interval at most. So load that is spread over many shards causes no more
    // batches than load on one, until the pause has reached its limit.
    until_ =
        std::min({from + counted * each, std::max(from, now) + interval, now + intervals_max * interval});
    const bool is_pause_short = now - interval < until_ && until_ < now + interval;
    slowed_since_ = may_be_dialogue && is_pause_short ? std::min(slowed_since_, now) : net::no_deadline;
    if (slowed_since_ <= now - dialogue_intervals * interval) {
        slowed_since_ = net::no_deadline;
        suspended_until_ = now + suspended_intervals * interval;
        until_ = std::min(until_, now);
    }
}

batch_builder::batch_builder(delta_context& context) : context_(context), writer_(context.options.filled()) {}

net::monotonic_time batch_builder::close_if_due(net::monotonic_time now, in_flight earlier) {
    if (!is_open()) {
        open_since_ = net::no_deadline;
        return net::no_deadline;
    }
    if (open_since_ == net::no_deadline) {
        open_since_ = now;
        paced_until_ = pacer_->until();
    }
    // That one shard has nothing in flight says little about the load of all.
    if (earlier == in_flight::nothing && pacer_ != &own_pacer_) {
        earlier = in_flight::little;
    }
    net::monotonic_time due = net::later(open_since_, context_.options.batch_interval_max);
    if (earlier == in_flight::little) {
        due = std::min(due, paced_until_);
    }
    if (due <= now || earlier == in_flight::nothing ||
        context_.objects.pending_changes() >= context_.options.batch_changes_max) {
        close(now);
        return net::no_deadline;
    }
    check();
    return due;
}

std::uint64_t batch_builder::close(net::monotonic_time now) {
    context_.objects.expect_no_open_change("closing a batch");
    closing run;
    if (is_open()) {
        run.last_dot = context_.objects.close_dots();
        run.has_states = context_.objects.has_pending_states();
        pacer_->spend(now, context_.objects.pending_changes(), context_.options.batch_interval_min,
                      pacer_ != &own_pacer_ ? shared_pause_intervals_max : 1);
    }
    run.all = context_.objects.sorted_pending();
    run.must_be_atomic = context_.objects.is_kept_together();
    writer_.clear();
    try {
        if (context_.blocks.take_published()) [[unlikely]] {
            announce_blocks(now, context_.blocks.last());
        }
        for (std::size_t index = 0; index < run.all.size(); ++index) {
            prefetch_ahead(run.all, index);
            add(now, run, index);
        }
        if (!writer_.empty()) {
            end_batch(now, run, run.all.size());
        }
        if (!run.atomic.empty()) {
            end_atomic(now, run);
        }
        settle(run, run.all.size());
    } catch (...) {
        context_.objects.sweep_pending();
        throw;
    }
    context_.objects.sweep_pending();
    context_.joined.dots.advance(context_.objects.self(), run.last_dot);
    if (delta_.capacity() > writer_kept_bytes) {
        delta_ = crdt::byte_writer(crdt::large_strings::shared);
    }
    open_since_ = net::no_deadline;
    check();
    const std::uint64_t last = context_.joined.vector.at(context_.objects.self());
    if (run.must_be_atomic) {
        context_.blocks.add(context_.objects.self(), last);
    }
    return last;
}

void batch_builder::announce_restored(net::monotonic_time now, const crdt::dot_vector& dots) {
    close(now);
    const std::vector<codec::vector_entry> all = dots_to_wire(dots);
    const std::size_t room = entries_per_frame(context_.options.filled());
    for (std::size_t first = 0; first < all.size(); first += room) {
        const codec::batch_head head = next_head({}, false);
        batch_frames frames;
        frames.emplace_back(
            writer_.finish(head, std::span(all).subspan(first, std::min(room, all.size() - first))));
        log(now, head.first, head.last, 0, std::move(frames));
    }
    context_.joined.dots.merge(dots);
}

void batch_builder::announce_blocks(net::monotonic_time now, const batch_vector& batches) {
    const std::vector<codec::vector_entry> all = to_wire(batches);
    const std::size_t room = entries_per_frame(context_.options.filled());
    for (std::size_t first = 0; first < all.size(); first += room) {
        const codec::batch_head head = next_head({}, false);
        batch_frames frames;
        frames.emplace_back(
            writer_.finish(head, {}, std::span(all).subspan(first, std::min(room, all.size() - first))));
        log(now, head.first, head.last, 0, std::move(frames));
    }
}

void batch_builder::add(net::monotonic_time now, closing& run, std::size_t index) {
    const stored_object& object = *run.all[index];
    const std::string_view key = object.key();
    delta_.clear();
    const std::uint64_t type = context_.objects.write_pending(object, delta_);
    bool fits = writer_.fits(key.size(), delta_.size());
    if (!fits && !writer_.empty()) {
        end_batch(now, run, index);
        fits = writer_.fits(key.size(), delta_.size());
    }
    if (fits) {
        delta_.flatten();
        writer_.add(type, key_bytes_of(key), delta_.bytes());
    } else {
        add_large(now, run, type, index);
    }
}

void batch_builder::end_batch(net::monotonic_time now, closing& run, std::size_t end) {
    if (run.must_be_atomic) {
        const std::size_t bytes = writer_.bytes() + frame_overhead;
        atomic_member added;
        added.entries = std::exchange(writer_, codec::entries_writer(context_.options.filled()));
        added.is_last = end == run.all.size();
        return add_to_atomic(run, std::move(added), bytes);
    }
    const codec::batch_head head = next_head(run, end == run.all.size());
    const std::size_t changes = writer_.size();
    batch_frames frames;
    frames.emplace_back(writer_.finish(head));
    log(now, head.first, head.last, changes, std::move(frames));
    settle(run, end);
}

void batch_builder::add_large(net::monotonic_time now, closing& run, std::uint64_t type, std::size_t index) {
    const std::string_view key = run.all[index]->key();
    const bool is_last = index + 1 == run.all.size();
    if (run.must_be_atomic) {
        const std::size_t parts =
            delta_.size() / codec::part_bytes_max(key.size(), context_.options.filled()) + 1;
        const std::size_t bytes = delta_.size() + parts * (key.size() + frame_overhead);
        return add_to_atomic(run, {{}, type, key, delta_.split_off(), is_last}, bytes);
    }
    const codec::batch_head head = next_head(run, is_last);
    std::vector<batch_piece> pieces;
    add_parts(pieces, head, type, key, delta_.split_off());
    log_pieces(now, head.first, head.last, 1, std::move(pieces));
    settle(run, index + 1);
}

void batch_builder::log_pieces(net::monotonic_time now, std::uint64_t first, std::uint64_t last,
                               std::size_t changes, std::vector<batch_piece> pieces) {
    batch_frames frames;
    std::shared_ptr<large_batch> large = to_large_batch(std::move(pieces), frames);
    if (large != nullptr) {
        unchecked_.push_back(large);
    }
    log(now, first, last, changes, std::move(frames), std::move(large));
}

bool batch_builder::checksum_first() {
    const std::shared_ptr<large_batch> first = unchecked_.front().lock();
    if (first == nullptr || first->extend_checksums(context_.options.step_bytes)) {
        unchecked_.erase(unchecked_.begin());
    }
    return !unchecked_.empty();
}

void batch_builder::add_to_atomic(closing& run, atomic_member added, std::size_t bytes) {
    run.atomic.push_back(std::move(added));
    run.atomic_bytes += bytes;
}

void batch_builder::end_atomic(net::monotonic_time now, closing& run) {
    // Receivers keep a whole atomic batch in memory until its last frame has arrived, so its size is limited. A single
    // batch is joined in one step anyway.
    const bool is_atomic = run.atomic_bytes <= context_.atomic_bytes_max() || run.atomic.size() == 1;
    if (!is_atomic) {
        batch_vector whole;
        whole.advance(context_.objects.self(), next_head(run, false, run.atomic.size()).last);
        announce_blocks(now, whole);
    }
    const std::uint64_t first = next_head(run, false).first;
    const std::uint64_t last = first + run.atomic.size() - 1;
    std::vector<batch_piece> pieces;
    std::size_t changes = 0;
    for (std::size_t index = 0; index < run.atomic.size(); ++index) {
        codec::batch_head head =
            next_head(run, is_atomic || run.atomic[index].is_last, is_atomic ? index : 0);
        head.group_last = is_atomic ? last : 0;
        if (atomic_member& member = run.atomic[index]; member.entries) {
            changes += member.entries->size();
            pieces.emplace_back(member.entries->finish(head));
        } else {
            ++changes;
            add_parts(pieces, head, member.type, member.key, std::move(member.delta));
        }
        if (!is_atomic) {
            log_pieces(now, head.first, head.last, std::exchange(changes, 0), std::exchange(pieces, {}));
        }
    }
    if (is_atomic) {
        log_pieces(now, first, last, changes, std::move(pieces));
    }
    run.atomic.clear();
}

void batch_builder::settle(closing& run, std::size_t end) {
    for (; run.settled < end; ++run.settled) {
        context_.objects.settle(*run.all[run.settled]);
    }
}

codec::batch_head batch_builder::next_head(const closing& run, bool is_last, std::uint64_t batches) const {
    const crdt::replica_id& self = context_.objects.self();
    const std::uint64_t number = context_.joined.vector.at(self) + 1 + batches;
    const crdt::timestamp& latest = context_.objects.timestamps().last();
    // An earlier batch must not announce the dots: its receiver would take those in the later ones for removed.
    return {to_wire(self), number, number, {latest.wall_us, latest.logical}, 0, is_last ? run.last_dot : 0,
            run.has_states};
}

void batch_builder::add_parts(std::vector<batch_piece>& to, const codec::batch_head& head, std::uint64_t type,
                              std::string_view key, crdt::byte_rope delta) const {
    const std::size_t part_max = codec::part_bytes_max(key.size(), context_.options.filled());
    if (delta.size() > context_.options.step_bytes) {
        to.emplace_back(large_delta(head, type, key, std::move(delta), part_max));
        return;
    }
    std::vector<std::byte> scratch;
    for (std::size_t offset = 0; offset < delta.size(); offset += part_max) {
        const auto bytes = delta.read(offset, std::min(part_max, delta.size() - offset), scratch);
        codec::batch_part part;
        part.head = head;
        part.part = {type, key_bytes_of(key), offset, delta.size(), bytes};
        to.emplace_back(codec::encode(part, context_.options.frames));
    }
}

void batch_builder::log(net::monotonic_time now, std::uint64_t first, std::uint64_t last, std::size_t changes,
                        batch_frames&& frames, std::shared_ptr<large_batch> large) {
    const crdt::replica_id& self = context_.objects.self();
    context_.joined.append(self,
                           {first, last, std::move(frames), 0, now, self.node, std::move(large), changes});
    last_number_ = last;
    ++context_.counters.batches_made;
}

void batch_builder::check() const noexcept {
    PHOENIX_ASSERT(is_open() == (open_since_ != net::no_deadline),
                   "changes are pending exactly while a batch is open", context_.objects.pending(),
                   open_since_);
}

} // namespace phoenix::replication
