#include "shard/consistency/write_tracker.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/sleep.hpp>

#include <exception>
#include <utility>

namespace phoenix::replication::detail {

write_mark write_tracker::mark() {
    const std::uint64_t number = delta_.close_batch(loop_.now());
    PHOENIX_ASSERT(!delta_.has_open_batch(), "the acks of a mark cover every earlier write", number);
    delta_.request_acks();
    written_.advance(delta_.self(), number);
    const write_mark made{delta_.self(), number};
    if (next_mark_ != nullptr) {
        *std::exchange(next_mark_, nullptr) = made;
    }
    return made;
}

net::task<result<acknowledgements>>
write_tracker::acknowledge_writes(std::uint64_t type, consistency_level wanted, net::nanoseconds timeout) {
    work_.set();
    const std::uint64_t turn = loop_.statistics().turns;
    if (std::exchange(last_turn_, turn) != turn || wanted.is_local() || !delta_.has_open_batch()) {
        const write_mark own = mark();
        return until_acknowledged({own.origin, own.number, type}, wanted, timeout);
    }
    if (next_mark_ == nullptr) {
        next_mark_ = std::make_shared<std::optional<write_mark>>();
    }
    return until_acknowledged(next_mark_, type, wanted, timeout);
}

net::task<result<acknowledgements>> write_tracker::until_acknowledged(future_mark shared, std::uint64_t type,
                                                                      consistency_level wanted,
                                                                      net::nanoseconds timeout) {
    if (!*shared) {
        co_await net::yield();
    }
    // There is still no mark if the node does not run, or if the batch could not be closed.
    write_mark own = *shared ? **shared : mark();
    own.type = type;
    co_return co_await until_acknowledged(own, wanted, timeout);
}

void write_tracker::before_tick() noexcept {
    if (next_mark_ != nullptr) {
        try {
            static_cast<void>(mark());
        } catch (const std::exception&) { // NOLINT(bugprone-empty-catch)
            // The waiting writers try again, and get the error if it persists.
        }
    }
}

void write_tracker::rename_origins(const crdt::detail::replica_renaming& renaming) {
    for (auto& [origin, incarnation] : renaming_.incarnations) {
        incarnation = renaming({origin.node, incarnation}).incarnation;
    }
    renaming_.incarnations.append_range(renaming.incarnations);
}

acknowledgements write_tracker::acknowledged(const write_mark& mark, consistency_level wanted,
                                             const batch_vector& received) const {
    // A peer can have the batches of this incarnation, and lack those that the process has made in an earlier one.
    batch_vector batches;
    for (const auto& [origin, number] : written_) {
        if (origin < mark.origin) {
            batches.advance(renaming_(origin), number);
        }
    }
    batches.advance(mark.origin == delta_.self() ? mark.origin : renaming_(mark.origin), mark.number);
    const bool is_joined_here = batches.leq(delta_.joined());
    for (const auto& [origin, number] : received) {
        batches.advance(renaming_(origin), number);
    }
    const bool has_self = wanted.is_durable() ? on_disk_.is_durable_here(batches) : is_joined_here;
    // A peer also acknowledges batches whose changes it has skipped, so its vector alone is no proof.
    return members_.count(wanted, has_self, [&](const known_peer& peer) {
        return (wanted.is_durable() ? on_disk_.is_durable_at(peer.replica, batches)
                                    : batches.leq(peer.has)) &&
               delta_.others().has_applied_all(peer.replica.node, mark.type);
    });
}

net::task<result<acknowledgements>> write_tracker::until_acknowledged(write_mark mark,
                                                                      consistency_level wanted,
                                                                      net::nanoseconds timeout,
                                                                      batch_vector received) {
    const net::monotonic_time began = loop_.now();
    const net::monotonic_time deadline = net::later(began, timeout);
    request_sync(mark, wanted);
    if (!wanted.is_local()) {
        await_reports(received);
    }
    for (bool has_time = true;;) {
        acknowledgements found = acknowledged(mark, wanted, received);
        if (wanted.is_met_by(found) || !has_time || deadline <= loop_.now()) {
            waits_.add(wanted.is_met_by(found), loop_.now() - began);
            co_return wanted.check(std::move(found));
        }
        has_time = co_await reported_.wait_until(deadline);
    }
}

[[gnu::cold]] net::task<result<acknowledgements>> write_tracker::until_spread(std::vector<node_id> with_disks,
                                                                              net::monotonic_time deadline) {
    work_.set();
    const write_mark own = mark();
    const batch_vector owed = delta_.joined();
    request_sync(own, consistency_level::majority.durable());
    await_reports(owed);
    const auto has_all = [&](const known_peer& peer) {
        const bool has_disk = std::ranges::binary_search(with_disks, peer.replica.node);
        return (has_disk ? on_disk_.is_durable_at(peer.replica, owed) : owed.leq(peer.has)) &&
               delta_.others().has_applied_all(peer.replica.node);
    };
    for (bool has_time = true;;) {
        const bool has_self =
            on_disk_.has_disk() ? on_disk_.is_durable_here(owed) : owed.leq(delta_.joined());
        acknowledgements found = members_.count(consistency_level::majority, has_self, has_all);
        if (consistency_level::majority.is_met_by(found) || !has_time) {
            co_return consistency_level::majority.check(std::move(found));
        }
        has_time = co_await reported_.wait_until(deadline);
    }
}

void write_tracker::await_reports(const batch_vector& batches) {
    if (delta_.acks().await(loop_.now(), batches)) {
        work_.set();
    }
}

void write_tracker::request_sync(const write_mark& mark, consistency_level wanted) {
    if (wanted.is_durable() && mark.origin == delta_.self()) {
        const bool needs_peers = wanted.depends_on_members() || !wanted.is_met_by(on_disk_.has_disk(), 0, 1);
        on_disk_.request_sync(mark.number, needs_peers);
    }
}

std::uint64_t write_tracker::progress() const noexcept {
    return delta_.others().peers().changes() + delta_.members().changes().count() +
           delta_.members().generation_changes() + on_disk_.changes();
}

void write_tracker::update() {
    const ack_exchange& acks = delta_.acks();
    const std::uint64_t changes = progress();
    if (changes != changes_seen_ || acks.phase() != phase_seen_) {
        changes_seen_ = changes;
        phase_seen_ = acks.phase();
        reported_.notify();
    }
}

} // namespace phoenix::replication::detail
