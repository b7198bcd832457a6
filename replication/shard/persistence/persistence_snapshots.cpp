// The functions of persistence that write snapshots.
#include <phoenix/net/error.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/storage/data_directory.hpp>
#include <phoenix/replication/shard/persistence/persistence.hpp>
#include <phoenix/replication/storage/snapshot_space.hpp>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// Pause after a failed snapshot. Doubles with each further failure up to the maximum.
constexpr net::nanoseconds snapshot_pause_min = std::chrono::seconds(1);
constexpr net::nanoseconds snapshot_pause_max = std::chrono::seconds(15);

} // namespace

bool persistence::needs_snapshot() const noexcept {
    if (is_writing_snapshot() || delta_.is_receiving_transfer()) {
        return false;
    }
    const std::uint64_t grown = journal_->bytes() - std::min(journal_base_, journal_->bytes());
    const bool is_due = has_gap_ || (journal_->is_full() && grown > 0) ||
                        grown > std::max(options_.snapshot_after_bytes, snapshot_raw_bytes_);
    // Even if the journal cannot continue, a snapshot must not replace batches that may be durable only on this disk.
    return is_due && has_all_durable();
}

net::task<> persistence::run() {
    co_await net::with_scope(&persistence::run_both, this);
}

net::task<> persistence::run_both(net::scope& children, persistence* self) {
    children.spawn(self->journal_->run());
    co_await self->write_snapshots();
}

net::task<> persistence::write_snapshots() {
    co_await reserve_snapshot();
    net::nanoseconds pause = snapshot_pause_min;
    for (;;) {
        co_await snapshot_due_.wait();
        const std::uint64_t overflows = journal_->overflows();
        std::string failure;
        try {
            co_await write_snapshot();
        } catch (const std::system_error& e) {
            if (net::is_canceled(e.code())) {
                throw;
            }
            failure = e.what();
        }
        next_.reset();
        journal_->use_reserve(false);
        if (failure.empty()) {
            pause = snapshot_pause_min;
            co_await reserve_snapshot();
        } else {
            loop_.log(net::log_level::error, disk_component, "snapshot_failed",
                      "no snapshot was written: " + failure,
                      {{"directory", directory_}, {"reason", failure}});
            if (overflows == journal_->overflows()) {
                fail_if_interrupted();
            }
            co_await net::sleep_for(pause);
            pause = std::min(2 * pause, snapshot_pause_max);
        }
        snapshot_due_.reset();
        wake_();
    }
}

net::task<> persistence::write_snapshot() {
    delta_.close_batch(loop_.now());
    const std::uint64_t transfers = delta_.counters().transfers_joined;
    snapshot_head head;
    // Snapshots alternate between two files. A retry reuses the same file, so the last complete snapshot stays intact.
    head.id = snapshot_id_ + 1;
    head.next_record = journal_->last() + 1;
    // The snapshot releases the earlier records of the clock.
    append_clock();
    head.owner = owner();
    snapshot_content content;
    content.has = delta_.joined();
    content.latest = objects_.timestamps().last();
    for (const auto& [node, row] : delta_.acks().members().rows()) {
        content.members.push_back(row);
    }
    content.watermarks = delta_.marks().all();
    content.unsent = delta_.unsent().parts();
    next_ = coverage{content.has, {}};
    const crdt::version_vector has = content.has;
    const bool heals = is_damaged_ && is_healed();
    const snapshot_gate gate = [this] {
        return end_snapshot();
    };
    const snapshot_head written = co_await replication::write_snapshot(
        snapshot_path(directory_, head.id), head, std::move(content), objects_, delta_.options().frames,
        options_.snapshot_compression, gate);
    snapshot_bytes_ = snapshot_head_bytes + written.bytes;
    snapshot_raw_bytes_ = snapshot_head_bytes + written.raw_bytes;
    snapshot_id_ = head.id;
    ++snapshots_;
    if (next_) {
        for (const auto& [origin, number] : has) {
            durable_.advance(origin, number);
        }
        present_ = *std::exchange(next_, std::nullopt);
        is_interrupted_ = has_failed_ = false;
        has_gap_ = delta_.counters().transfers_joined != transfers;
    }
    if (heals) {
        co_await net::remove_file(damage_mark(directory_));
        co_await net::sync_directory(directory_);
        is_damaged_ = false;
    }
    journal_->forget_before(head.next_record);
    journal_base_ = journal_->bytes();
    journal_progressed();
}

net::task<crdt::version_vector> persistence::end_snapshot() {
    // The snapshot may contain changes made after its start. Their batches must be durable before the snapshot is
    // complete: if a crash lost the batches, no other node would ever receive these changes.
    delta_.close_batch(loop_.now());
    const crdt::version_vector covered = delta_.covered();
    journal_->use_reserve(true);
    if (journal_->is_full() && !journal_->fits_reserve()) {
        // Avoids a deadlock: the snapshot waits for the journal, but the journal has no space until the snapshot ends.
        journal_->interrupt("the disk is full");
    }
    if (is_interrupted_) {
        // The journal may have dropped its last record, and until_durable() would then wait forever. Add a new record.
        append_members();
        append_clock();
    }
        co_await journal_->until_durable(journal_->last());
    co_return covered;
}

net::task<> persistence::reserve_snapshot() {
    const std::uint64_t growth = std::max(options_.snapshot_after_bytes, snapshot_raw_bytes_);
    const std::string failure = co_await replication::reserve_snapshot(
        snapshot_path(directory_, snapshot_id_ + 1), snapshot_raw_bytes_, growth);
    if (!failure.empty()) {
        loop_.log(net::log_level::warning, disk_component, "snapshot_reserve_failed",
                  "there is not enough space in reserve for the next snapshot: " + failure,
                  {{"directory", directory_}, {"reason", failure}});
    }
}

} // namespace phoenix::replication
