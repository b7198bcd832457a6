#include "shard/replicator/replicator.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "base/any_limits.hpp"
#include "shard/delta/batch_frames.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <exception>
#include <string>
#include <tuple>
#include <utility>

namespace phoenix::replication {

using codec::frame_kind;

namespace {

constexpr net::nanoseconds between_notes = std::chrono::seconds(1);
constexpr net::nanoseconds between_releases = std::chrono::seconds(1);

/// The samples of evicted batches get a tenth of the memory of the kept ones. So the many shards of a node keep few.
[[nodiscard]] std::size_t evicted_samples_for(const delta_options& options) noexcept {
    return std::clamp<std::size_t>(options.buffer_bytes_kept / 512, 64, batch_log::samples_max);
}

} // namespace

replicator::replicator(object_store& objects, member_list& members, const delta_options& options)
    : objects_(objects), options_(options),
      joined_(options.buffer_bytes_max, options.buffer_batches_max, evicted_samples_for(options)),
      others_(objects, joined_.vector, members),
      acks_(objects, joined_.vector, others_, times_, options_.acks, options_.frames, out_),
      context_{objects_, options_, joined_, acks_, history_, members, out_, counters_} {
    options_.validate();
    objects_.limit_values(options_.frames.object_bytes_max);
    if (objects_.options().key_bytes_max > options_.frames.key_bytes_max) {
        throw_error(errc::invalid_options,
                    fmt::format("node_options: expected tuning.delta.frames.key_bytes_max to be at least "
                                "tuning.store.key_bytes_max, which is {}, found {}",
                                objects_.options().key_bytes_max, options_.frames.key_bytes_max));
    }
}

replicator::~replicator() = default;

std::span<const frame_kind> replicator::kinds() const noexcept {
    static constexpr std::array all{
        frame_kind::ack,
        frame_kind::batch,
        frame_kind::batch_part,
        frame_kind::batch_ack,
        frame_kind::behind,
        frame_kind::transfer_request,
        frame_kind::transfer_begin,
        frame_kind::transfer_part,
        frame_kind::transfer_objects,
        frame_kind::transfer_ack,
        frame_kind::transfer_end,
        frame_kind::transfer_cancel,
        frame_kind::ack_request,
        frame_kind::batch_subscription,
    };
    return all;
}

// --- Links.

void replicator::link_up(net::monotonic_time now, link_id link, const link_peer& peer) {
    PHOENIX_ASSERT(peer.replica.node != objects_.self().node, "a node has no link to itself",
                   peer.replica.node);
    PHOENIX_ASSERT(!links_.contains(link), "each link has an id of its own", link);
    PHOENIX_ASSERT(acks_.find_link(peer.replica) == nullptr,
                   "there is one link to each process: take the old one down first", peer.replica.node,
                   peer.replica.incarnation);
    peer_link& reported = acks_.link_up(now, link, peer.replica);
    if (peer.round_trip) {
        reported.round_trip = peer.round_trip;
    }
    links_.emplace(std::piecewise_construct, std::tuple(link),
                   std::forward_as_tuple(now, context_, reported, peer, interrupted_));
    sources_.link_up(now, reported);
    check();
}

void replicator::link_down(net::monotonic_time now, link_id link) noexcept {
    if (const auto found = links_.find(link); found != links_.end()) {
        incoming_.link_down(now, found->second.peer);
        found->second.transfer.interrupt();
        sources_.link_down(now, found->second.peer);
        std::erase_if(context_.subscribers,
                      [link](const auto& each) { return each.second.size() == each.second.count(link); });
        for (auto& [origin, subscribers] : context_.subscribers) {
            subscribers.erase(link);
        }
        std::erase(watched_, &found->second.peer);
        lagging_ -= found->second.lag.is_above_limit() ? 1 : 0;
        links_.erase(found);
        std::erase_if(out_.frames, [&](const protocol_output::outgoing& each) { return each.link == link; });
    }
    // If link_up() failed midway, `acks_` can have a link that is not in `links_`.
    acks_.link_down(now, link);
    check();
}

// --- Incoming frames.

void replicator::receive(net::monotonic_time now, link_id id, const codec::received_frame& frame) {
    const auto found = links_.find(id);
    PHOENIX_ASSERT(found != links_.end(), "frames are received on links that are up", id);
    // A batch usually needs only the timer of its ack. In the other cases, its receiver wakes the link.
    if (frame.kind() != frame_kind::batch) {
        acks_.agenda().wake(found->second.peer);
    }
    receive_on(now, found->second, frame);
    check();
}

void replicator::receive_on(net::monotonic_time now, link_state& link, const codec::received_frame& frame) {
    const codec::limits& frames = options_.frames;
    switch (frame.kind()) {
    case frame_kind::batch:
        sources_.data_received(now, link.peer);
        own_.pacer().note_peer_batch(now);
        return link.receiver.receive_batch(now, frame);
    case frame_kind::batch_part:
        sources_.data_received(now, link.peer);
        return link.receiver.receive_part(now, frame);
    case frame_kind::batch_ack:
        return link.sender.acknowledge_parts(now,
                                             codec::decode<codec::batch_ack>(frame.payload(), frames).parts);
    case frame_kind::ack:
        return receive_ack(now, link, codec::decode<codec::ack>(frame.payload(), frames));
    case frame_kind::batch_subscription:
        return link.sender.subscribe(codec::decode<codec::batch_subscription>(frame.payload(), frames));
    case frame_kind::ack_request:
        static_cast<void>(codec::decode<codec::ack_request>(frame.payload(), frames));
        link.peer.receipt_due = now;
        return;
    case frame_kind::transfer_request:
        return link.transfer.receive(now, codec::decode<codec::transfer_request>(frame.payload(), frames));
    case frame_kind::transfer_ack:
        return link.transfer.receive(now, codec::decode<codec::transfer_ack>(frame.payload(), frames));
    case frame_kind::transfer_cancel:
        return link.transfer.receive(now, codec::decode<codec::transfer_cancel>(frame.payload(), frames));
    case frame_kind::behind:
        sources_.behind_received(link.peer);
        return incoming_.receive(now, link.peer, frame);
    case frame_kind::transfer_end:
    case frame_kind::transfer_begin:
    case frame_kind::transfer_objects:
    case frame_kind::transfer_part:
        sources_.data_received(now, link.peer);
        return incoming_.receive(now, link.peer, frame);
    default:
        throw_error(errc::protocol_violation, "expected a frame of delta synchronization, found " +
                                                  std::string(codec::to_string(frame.kind())));
    }
}

void replicator::receive_ack(net::monotonic_time now, link_state& link, const codec::ack& message) {
    rejoin_.retired().admit(now, link.peer, message);
    if (acks_.receive(now, link.peer, message)) {
        link.sender.set_progress(now);
    }
    link.sender.apply_peer_vector(now, link.peer.reported);
    sources_.ack_received(now, link.peer);
    link.peer.reported = {};
}

void replicator::offer_to_subscribers(const crdt::replica_id& origin) {
    if (const auto found = context_.subscribers.find(origin); found != context_.subscribers.end()) {
        for (const link_id id : found->second) {
            link_state& link = links_.at(id);
            acks_.agenda().wake(link.peer);
            link.sender.offer(origin);
        }
    }
}

// --- Ticks.

void replicator::tick(net::monotonic_time now, protocol_output& out) {
    next_tick_ = net::no_deadline;
    // The rare cases come first, since they may add changes to the open batch.
    wake_at(context_.blocks.serve(now, acks_, 3 * options_.stall_max, out_));
    wake_at(rejoin_.serve(now));
    close_batch_if_due(now);

    // Ask the peers for what this node lacks. Then send them what they lack, and the acks.
    wake_at(incoming_.serve(now));
    wake_at(sources_.serve(now, incoming_.is_active()));
    wake_links(now);
    if (!acks_.agenda().awake().empty()) {
        serve_links(now);
    }
    note_changes(now);
    trim_log(now);
    serve_large_values(now);
    if (out_.empty()) {
        return;
    }
    out.clear();
    for (const protocol_output::outgoing& each : out_.frames) {
        counters_.bytes_sent += each.frame.bytes().size();
    }
    swap(out, out_);
    check();
}

void replicator::close_batch_if_due(net::monotonic_time now) {
    wake_at(objects_.serve_loans(now));
    if (has_uncounted_lag()) {
        own_.close(now);
    }
    wake_at(own_.close_if_due(now, own_.is_open() ? own_in_flight() : in_flight::nothing));
}

void replicator::wake_links(net::monotonic_time now) {
    for (; !watched_.empty(); watched_.pop_back()) {
        acks_.agenda().wake(*watched_.back());
    }
    acks_.wake_due(now);
    // The time in an ack promises that all earlier local changes are in batches. If one were still pending, a peer
    // could remove an object as expired although this node has extended its deadline.
    if (own_.is_open() && acks_.needs_closed_batch(now)) {
        own_.close(now);
    }
    joined_.vector.visit_changes(offered_, [this](const crdt::replica_id& origin, std::uint64_t) {
        if (origin != self()) {
            return offer_to_subscribers(origin);
        }
        for (auto& [id, link] : links_) {
            acks_.agenda().wake(link.peer);
        }
    });
    offered_ = joined_.vector.revision();
}

void replicator::serve_links(net::monotonic_time now) {
    bool must_stop = false;
    for (peer_link* const each : acks_.agenda().take()) {
        if (must_stop) {
            acks_.agenda().wake(*each);
            continue;
        }
        try {
            serve(now, links_.at(each->id));
        } catch (const std::exception& e) {
            // Part of the output may be missing, so the link must be closed.
            out_.fail(each->id, e.what());
            // serve_transfer() may have added pending changes before it threw, which the time in an ack must not pass.
            // In that case, the next tick serves the remaining links.
            must_stop = own_.is_open();
        }
    }
}

void replicator::note_changes(net::monotonic_time now) {
    // A transfer leaves out the changes up to an entry of the history if the peer has the entry's batches. So these
    // batches must contain every change in the store.
    const bool is_in_batches = !own_.is_open() && !incoming_.is_active() && rejoin_.uncovered().is_empty();
    if (!is_in_batches || objects_.changes() == history_.last()) {
        return;
    }
    if (now < next_note_) {
        return wake_at(next_note_);
    }
    history_.add(objects_.changes(), joined());
    next_note_ = net::later(now, between_notes);
}

void replicator::trim_log(net::monotonic_time now) {
    if (now < next_trim_) {
        // The log of a placed shard takes room from the objects, so it must not wait for the next write.
        if (joined_.log.bytes() > options_.buffer_bytes_kept && !members().is_cluster()) {
            wake_at(next_trim_);
        }
        return;
    }
    next_trim_ = net::later(now, acks_.pace().round());
    // Skipped changes, such as those of unknown types, are not in the store, so the log may hold their only copy.
    if (!objects_.skipped_types().empty()) {
        return;
    }
    // Otherwise, a quiet node would fill the log with the batches of its own collections.
    constexpr net::nanoseconds age_kept = std::chrono::hours(12);
    batch_vector held;
    joined_.log.trim(0, [&](const crdt::replica_id& origin, std::uint64_t number) {
        if (joined_.log.bytes() <= options_.buffer_bytes_kept &&
            now - joined_.log.by_origin().at(origin).front().arrived < age_kept) {
            return false;
        }
        if (held.at(origin) == 0) {
            held.advance(origin, last_unneeded(origin));
        }
        return held.at(origin) >= number;
    });
}

std::uint64_t replicator::last_unneeded(const crdt::replica_id& origin) const noexcept {
    if (members().is_cluster()) {
        const std::uint64_t joined = acks_.held_by_all(origin);
        return last_durable_ ? std::min(joined, last_durable_(origin)) : joined;
    }
    // A placed shard keeps nothing for absent members, since the logs of all shards together could fill the memory.
    std::uint64_t held = joined_.vector.at(origin);
    for (const auto& [id, link] : links_) {
        held = std::min(held, link.peer.has.at(origin));
    }
    return held;
}

void replicator::set_log_limits(const delta_options& shares) {
    options_.buffer_bytes_max = shares.buffer_bytes_max;
    options_.buffer_batches_max = shares.buffer_batches_max;
    options_.buffer_bytes_kept = shares.buffer_bytes_kept;
    joined_.log.set_limits(options_.buffer_bytes_max, options_.buffer_batches_max);
}

void replicator::serve_large_values(net::monotonic_time now) {
    if (objects_.reclaimer().free_some()) {
        wake_at(now);
    }
    if (own_.checksum_some()) {
        wake_at(now);
    }
    crdt::buffer_allocator& buffers = context_.buffers;
    if (buffers.bytes() + buffers.spare_bytes() > 0) [[unlikely]] {
        if (spares_kept_until_ <= now) {
            buffers.give_up_spares();
            spares_kept_until_ = net::later(now, between_releases);
        }
        // Poll, because dropping a buffer causes no tick. Its last owner may even be on another thread.
        wake_at(buffers.release_some() ? now : spares_kept_until_);
    }
}

void replicator::serve(net::monotonic_time now, link_state& link) {
    net::monotonic_time due = net::no_deadline;
    // Before its first ack, nobody knows which batches the peer lacks.
    if (link.peer.has_acked) {
        due = link.sender.serve(now);
        due = std::min(due, link.backlog.serve(now));
        if (link.sender.is_peer_behind()) {
            due = std::min(due, link.transfer.announce(now));
        }
        due = serve_transfer(now, link) ? now : due;
        if (link.sender.is_peer_behind() || link.transfer.is_active()) {
            watched_.push_back(&link.peer);
        }
        lagging_ -= link.lag.is_above_limit() ? 1 : 0;
        due = std::min(due, link.lag.serve(now));
        lagging_ += link.lag.is_above_limit() ? 1 : 0;
    }
    link.receiver.acknowledge();
    if (!link.sender.window().empty() || link.transfer.is_active()) {
        const net::monotonic_time stalled = net::later(link.sender.last_progress(), options_.stall_max);
        if (stalled <= now) {
            out_.fail(link.peer.id, fmt::format("node {} acknowledged nothing in time", link.peer.peer.node));
        } else {
            due = std::min(due, stalled);
        }
    }
    acks_.serve(now, link.peer, due);
}

bool replicator::serve_transfer(net::monotonic_time now, link_state& link) {
    if (link.transfer.has_room()) {
        // The peer must know which batches cover the transferred objects. So this node first puts every change into a
        // batch, including changes that arrived without one. It then reports these batches to the peer.
        const bool is_held = rejoin_.uncovered().is_held_by(link.peer, incoming_.is_active_beside(link.peer));
        // Published objects could show a part of a block.
        if (!is_held && link.transfer.withdraw_for_blocks()) {
            return true;
        }
        const bool is_ready = is_held || rejoin_.uncovered().publish_some(incoming_.is_active());
        if (own_.is_open()) {
            own_.close(now);
            // The next tick sends the new batch.
            wake_at(now);
        }
        if (!is_ready) {
            link.sender.set_progress(now);
            return true;
        }
        if (!acks_.has_acked_all(link.peer)) {
            acks_.send(now, link.peer);
        }
    }
    return link.transfer.serve();
}

bool replicator::is_under_way(const batch_vector& batches) const {
    return std::ranges::any_of(links_, [&](const auto& each) {
        return !each.second.sender.is_peer_behind() && !batches.leq(each.second.peer.has);
    });
}

in_flight replicator::own_in_flight() const {
    // Without links, no peer waits for the changes, so they can be collected for longer.
    in_flight most = links_.empty() ? in_flight::backlog : in_flight::nothing;
    for (const auto& [id, link] : links_) {
        if (link.sender.window().has_any_of(objects_.self())) {
            if (link.sender.awaits_ack()) {
                return in_flight::backlog;
            }
            most = in_flight::little;
        }
    }
    return most;
}

// --- Local changes.

void replicator::request_acks() noexcept {
    for (auto& [id, link] : links_) {
        if (!link.peer.is_guest()) {
            link.sender.request_ack();
        }
        acks_.agenda().wake(link.peer);
    }
}

bool replicator::has_uncounted_lag() const {
    constexpr std::size_t uncounted_bytes_max = 4UL * 1024;
    if (options_.lag_max.count() == 0 || !own_.is_open()) {
        return false;
    }
    // The open batch is not encoded yet, so its size is estimated from the previous one.
    const logged_batch* const last = joined_.log.find(self(), last_own_batch());
    return last == nullptr || objects_.pending_changes() * last->bytes >= last->changes * uncounted_bytes_max;
}

void replicator::close_origins(const crdt::dot_vector& ended) {
    // A process that was replaced may still run, and its own dots go on rising.
    for (const auto& [origin, counter] : ended) {
        if (counter == crdt::dot_vector::closed && (origin.node != self().node || origin < self())) {
            joined_.dots.advance(origin, counter);
        }
    }
}

void replicator::begin_incarnation(net::monotonic_time now, std::uint64_t incarnation) {
    own_.close(now);
    own_.begin_incarnation();
    objects_.set_self({objects_.self().node, incarnation});
    acks_.guard().reset_fenced();
    check();
}

[[gnu::cold]] void replicator::rename_origins(const crdt::detail::replica_renaming& renaming) {
    PHOENIX_ASSERT(links_.empty() && !own_.is_open(), "no peer and no batch relies on the old names",
                   links_.size());
    watermark all = renamed({joined(), joined_.dots}, renaming);
    joined_.vector.clear();
    for (const auto& [origin, number] : all.batches) {
        joined_.skip_log(origin, number);
    }
    joined_.dots = std::move(all.dots);
    joined_.log.trim(0, [](const crdt::replica_id&, std::uint64_t) { return true; });
    context_.blocks.rename(renamed({context_.blocks.last()}, renaming).batches);
    history_ = {};
    context_.marks.rename_origins(renaming);
}

// --- Status.

delta_counters replicator::counters() const noexcept {
    delta_counters all = counters_;
    all.stamps_refused = acks_.guard().refused_timestamps();
    return all;
}

bool replicator::is_sending_transfer() const noexcept {
    return std::ranges::any_of(links_, [](const auto& each) { return each.second.transfer.is_active(); });
}

bool replicator::has_skipped_changes() const {
    return std::ranges::any_of(objects_.skipped_types(),
                               [this](std::uint64_t id) { return objects_.types().find(id) != nullptr; });
}

void replicator::check() const noexcept {
    PHOENIX_ASSERT(links_.size() == acks_.links().size(), "the machine and the reports have the same links",
                   links_.size(), acks_.links().size());
}

void replicator::restore_vectors(const transfer_vectors& saved) {
    if (members().is_cluster()) {
        context_.blocks.expect(saved.blocks);
    }
    for (const auto& [origin, number] : saved.has) {
        joined_.vector.advance(origin, number);
    }
    joined_.dots.merge(saved.dots);
    context_.marks.raise(saved.mark);
}

void replicator::restore_batch(net::monotonic_time now, std::vector<codec::frame> frames,
                               bool is_stamp_refused, std::function<bool(std::uint64_t)> was_unchecked) {
    constexpr codec::limits limits = any_limits();
    const codec::batch_head head = head_of(frames.front(), limits);
    const crdt::replica_id origin = from_wire(head.origin);
    const std::uint64_t joined = joined_.vector.at(origin);
    if (head.last <= joined) {
        return;
    }
    // After a gap, a delta may repeat a change of a missing block, as that of a counter does.
    if (head.group_last != 0 || (head.first > joined + 1 && !context_.blocks.last().empty())) {
        batch_vector whole;
        whole.advance(origin, head.last);
        context_.blocks.expect(whole);
    }
    // The verdict from the batch's arrival stands, since this machine's clock may be wrong now.
    if (!is_stamp_refused) {
        objects_.timestamps().restore({head.latest.wall_us, head.latest.logical});
    }
    batch_joiner joiner(objects_, limits, context_.buffers, std::move(was_unchecked));
    joiner.apply(context_.marks, head);
    for (const codec::frame& each : frames) {
        joiner.join(each);
    }
    const std::vector<std::size_t> changed = joiner.changed();
    if (changed.empty() && frames.front().kind() == frame_kind::batch) {
        const auto blocks = codec::batch_view::read(frames.front().payload(), limits).blocks();
        context_.blocks.expect(from_wire(std::vector(blocks.begin(), blocks.end())));
    }
    if (!joiner.dropped().empty()) {
        out_.log(net::log_level::warning, "entry_dropped",
                 fmt::format("the journal has a batch of node {} with an invalid entry: {}",
                             to_string(origin), joiner.dropped()),
                 {{"peer", origin.node}});
    }
    if (head.first > joined + 1) {
        batch_vector whole;
        whole.advance(origin, head.last);
        return rejoin_.restore_leftovers(now, changed, whole);
    }
    // Peers would close the link on a batch that was made under higher limits. They get the objects instead.
    if (!joiner.dropped().empty() || !are_within(frames, options_.frames)) {
        joined_.skip_log(origin, head.last);
    } else {
        batch_frames logged;
        for (codec::frame& each : frames) {
            logged.emplace_back(std::move(each));
        }
        joined_.append(origin, {head.first, head.last, std::move(logged), 0, now, objects_.self().node,
                                nullptr, changed.size()});
    }
    joined_.add_dots(origin, head.last_dot, joiner.restored());
    // As in trim_log(). Otherwise, the recovery would fill the logs of all placed shards at once.
    if (!members().is_cluster() && objects_.skipped_types().empty()) {
        joined_.log.trim(options_.buffer_bytes_kept,
                         [](const crdt::replica_id&, std::uint64_t) { return true; });
    }
}

void replicator::end_restore(std::uint64_t changes, const batch_vector& has) {
    // A history entry is a promise: the batches in its version vector contain all changes up to its change number. The
    // promise would be false while some changes have arrived without their batches.
    if (rejoin_.uncovered().is_empty() && changes > 0) {
        history_.add(changes, has);
        if (objects_.changes() > changes) {
            history_.add(objects_.changes(), joined());
        }
    }
}

} // namespace phoenix::replication
