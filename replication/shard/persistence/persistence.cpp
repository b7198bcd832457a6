#include <phoenix/replication/shard/persistence/persistence.hpp>

#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/messages.hpp>
#include <phoenix/codec/state_compression.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/failure.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/core/options_check.hpp>
#include <phoenix/replication/core/type_id.hpp>
#include <phoenix/replication/shard/delta/large_batch.hpp>
#include <phoenix/replication/shard/persistence/recovery.hpp>
#include <phoenix/replication/storage/data_directory.hpp>
#include <phoenix/replication/storage/file_io.hpp>

#include <algorithm>
#include <bit>
#include <chrono>
#include <cstddef>
#include <memory>
#include <new>
#include <span>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// The frames of a large batch, as the payload of a record in the journal.
class batch_payload final : public large_payload {
public:
    explicit batch_payload(std::shared_ptr<large_batch> batch) noexcept
        : batch_(std::move(batch)), frames_(batch_) {}

    [[nodiscard]] std::size_t size() const noexcept override { return batch_->bytes(); }

    [[nodiscard]] std::span<const std::byte> next() override {
        current_ = frames_.is_done() ? codec::frame() : frames_.next();
        if (batch_->is_damaged()) {
            throw_error(errc::not_durable,
                        "the memory of a batch has changed by itself. Check the memory of this machine");
        }
        return current_.bytes();
    }

    void rewind() override { frames_ = large_batch::reader(batch_); }

private:
    std::shared_ptr<large_batch> batch_;
    large_batch::reader frames_;
    codec::frame current_;
};

/// Timeouts of finish().
constexpr net::nanoseconds finish_usual = std::chrono::seconds(5);
constexpr net::nanoseconds finish_if_full = std::chrono::milliseconds(200);
/// Pause after a failed snapshot. Doubles with each further failure up to the maximum.
constexpr net::nanoseconds snapshot_pause_min = std::chrono::seconds(1);
constexpr net::nanoseconds snapshot_pause_max = std::chrono::seconds(15);

} // namespace

persistence::persistence(net::loop& owner, object_store& objects, replicator& delta, member_exchange& members,
                         clock_exchange& clocks, std::string_view cluster, std::string directory,
                         const durability_options& options, std::function<void()> wake)
    : loop_(owner), objects_(objects), delta_(delta), members_(members), clocks_(clocks),
      cluster_(type_id(std::string(cluster), 1)), directory_(std::move(directory)), options_(options),
      wake_(std::move(wake)) {
    options_.validate();
    static_cast<void>(delta_.set_observer(this));
}

persistence::~persistence() {
    static_cast<void>(delta_.set_observer(nullptr));
}

// --- Recovery.

net::task<> persistence::recover(bool has_peers) {
    lock_ = co_await lock_directory(directory_);
    recovery before(loop_, objects_, delta_, members_, clocks_, directory_, cluster_, has_peers);
    recovered_data found = co_await before.run();
    snapshot_id_ = found.snapshot_id;
    snapshot_bytes_ = found.snapshot_bytes;
    snapshot_raw_bytes_ = found.snapshot_raw_bytes;
    has_gap_ = found.has_gap;
    is_damaged_ = found.is_damaged;
    journal_.emplace(loop_, directory_, options_.journal, owner(), std::move(found.journal),
                     [this] { journal_progressed(); });
    journal_base_ = journal_->bytes();
    append_members();
    if (!has_gap_) {
        // With a gap, the durable batches are unknown until the next snapshot.
        present_.journaled = delta_.joined();
        for (const auto& [origin, number] : delta_.joined()) {
            // After a restart, the journal appends its last records again. These copies must become durable first.
            present_.waiting.push_back({journal_->last(), origin, number});
        }
    }
    for (const early_batch& each : std::exchange(early_, {})) {
        batch_joined(each.origin, each.content);
    }
}

bool persistence::is_healed() const {
    // The damage is considered repaired once this node has every batch that one of its peers has.
    return delta_.covered().leq(delta_.joined()) &&
           std::ranges::any_of(delta_.links(), [&](const auto& each) {
               const batch_vector& has = each.second.peer.has;
               return each.second.peer.has_acked && !has.empty() && has.leq(delta_.joined());
           });
}

journal_owner persistence::owner() const noexcept {
    return {cluster_, objects_.self().node, objects_.self().incarnation};
}

void persistence::update_owner() {
    is_reloading_ = true;
    if (journal_) {
        journal_->set_owner(owner());
        append_members();
    }
}

// --- Appending.

void persistence::append_members() {
    const member_list& all = delta_.acks().members();
    members_seen_ = all.changes().count();
    codec::members page;
    const auto append = [&] {
        journal_->append(members_record, codec::encode(page, any_limits()).bytes());
        page.rows.clear();
    };
    for (const auto& [node, row] : all.rows()) {
        page.rows.push_back(row);
        if (page.rows.size() == delta_.options().frames.peers_max) {
            append();
        }
    }
    append();
}

void persistence::append_formats_if_changed() {
    const format_catalog& formats = members_.list().formats();
    if (formats_seen_ != formats.changes()) [[unlikely]] {
        formats_seen_ = formats.changes();
        journal_->append(members_record,
                         codec::encode(codec::members{.formats = formats.rows()}, any_limits()).bytes());
    }
}

void persistence::append_held_if_due() {
    const delta_options& limits = delta_.options();
    if (batches_since_held_ <= limits.buffer_batches_max / 8 &&
        bytes_since_held_ <= std::min(limits.buffer_bytes_max, limits.window_bytes) / 8) {
        return;
    }
    batches_since_held_ = bytes_since_held_ = 0;
    const codec::frame encoded =
        codec::encode(codec::behind{to_wire(delta_.unsent().update_held())}, any_limits());
    journal_->append(held_record, encoded.bytes());
}

void persistence::append_clock() {
    clock_seen_ = clocks_.record();
    if (clock_seen_) {
        crdt::byte_writer out;
        out.write_fixed64(clock_seen_->time_us);
        out.write_fixed64(clock_seen_->wall_us);
        journal_->append(clock_record, out.bytes());
    }
}

void persistence::coverage::add(const journaled_batch& added, std::uint64_t first) {
    if (first <= journaled.at(added.origin) + 1) {
        journaled.advance(added.origin, added.last);
        waiting.push_back(added);
    }
}

void persistence::batch_joined(const crdt::replica_id& origin, const logged_batch& batch) noexcept {
    try {
        if (!journal_) {
            // The program changed objects before recover() finished.
            early_.push_back({origin, batch});
            return;
        }
        append_formats_if_changed();
        pieces_.clear();
        for (const codec::frame& each : batch.frames) {
            pieces_.push_back(each.bytes());
        }
        const record_kind kind = batch.is_stamp_refused ? unstamped_batch_record : batch_record;
        const std::uint64_t record =
            batch.large != nullptr ? journal_->append(kind, std::make_unique<batch_payload>(batch.large))
                                   : journal_->append(kind, pieces_);
        ++batches_since_held_;
        bytes_since_held_ += batch.bytes;
        const journaled_batch added{record, origin, batch.last};
        present_.add(added, batch.first);
        if (next_) {
            next_->add(added, batch.first);
        }
    } catch (const std::bad_alloc&) {
        if (journal_) {
            journal_->interrupt("out of memory");
        }
    }
}

void persistence::tick() {
    if (!journal_) {
        return;
    }
    if (!is_interrupted_) {
        append_formats_if_changed();
    }
    append_held_if_due();
    if (clocks_.record() != clock_seen_ && accepts_changes()) {
        append_clock();
    }
    if (open_group_ || objects_.has_strict_changes()) {
        commit();
    }
    if (delta_.acks().members().changes().count() != members_seen_) {
        append_members();
    }
    if (const std::uint64_t transfers = delta_.counters().transfers_joined; transfers != transfers_seen_) {
        transfers_seen_ = transfers;
        has_gap_ = true;
    }
    if (is_damaged_ && !has_gap_ && !is_writing_snapshot() && is_healed()) {
        has_gap_ = true; // the next snapshot replaces the damaged data
    }
    if (is_interrupted_ && (journal_->is_full() || (is_open() && !has_all_durable()))) {
        fail_if_interrupted();
    }
    if (needs_snapshot()) {
        is_snapshot_due_ = true;
        snapshot_work_.set();
    } else if (reserved_growth_ < options_.snapshot_after_bytes && reserved_growth_ < expected_growth()) {
        snapshot_work_.set();
    }
    if (is_open() && std::exchange(is_reloading_, false) && !has_all_durable()) {
        loop_.log(
            net::log_level::error, disk_component, "snapshots_suspended",
            "after loading again, this node lacks changes that are on its disk, so it writes no snapshots: "
            "restart it, unless the peer that received these changes comes back",
            {{"directory", directory_}});
    }
    objects_.set_disk_full(!accepts_changes());
}

// --- Waiting.

void persistence::commit() {
    objects_.reset_strict_changes();
    delta_.close_batch(loop_.now());
    journal_->commit();
    if (open_group_) {
        open_group_->record = journal_->last();
        open_group_->is_incomplete = delta_.has_withheld_changes();
        groups_.push_back(std::exchange(open_group_, nullptr));
        journal_progressed();
    }
}

persistence::position persistence::save() {
    if (delta_.acks().members().changes().count() != members_seen_) {
        append_members();
    }
    commit();
    return {delta_.joined(), journal_->last()};
}

bool persistence::accepts_changes() const noexcept {
    constexpr std::size_t change_bytes = 64UL * 1024;
    return journal_ && !is_interrupted_ && journal_->has_room(change_bytes);
}

net::task<result<>> persistence::until_durable() {
    if (has_failed_ || is_closed_) {
        co_return result<>::unconfirmed(errc::not_durable, is_closed_ ? "the node has ended"
                                                                      : "the disk with " + directory_ +
                                                                            " is full or has failed");
    }
    if (journal_ && !is_interrupted_ && objects_.pending() == 0 && !delta_.has_withheld_changes() &&
        journal_->durable() == journal_->last()) {
        co_return result<>();
    }
    if (!open_group_) {
        open_group_ = std::make_shared<commit_group>();
        wake_();
    }
    const std::shared_ptr<commit_group> group = open_group_;
    co_await group->done.wait();
    if (group->has_failed) {
        co_return result<>::unconfirmed(errc::not_durable, "the disk with " + directory_ +
                                                               " failed while changes were written to it");
    }
    if (group->is_incomplete) {
        co_return result<>::unconfirmed(
            errc::not_durable,
            "expected changes that all members accept, found one that is too large or needs a later "
            "version of its type, so it is not in the journal: the log names its key");
    }
    co_return result<>();
}

void persistence::journal_progressed() {
    if (journal_->interruptions() != interruptions_seen_) {
        interruptions_seen_ = journal_->interruptions();
        has_gap_ = is_interrupted_ = true;
        formats_seen_ = 0;
        present_ = {durable_.entries(), {}};
        next_.reset();
        if (std::exchange(overflows_seen_, journal_->overflows()) == journal_->overflows()) {
            fail_if_interrupted();
        }
    }
    std::deque<journaled_batch>& waiting = present_.waiting;
    for (; !waiting.empty() && waiting.front().record <= journal_->durable(); waiting.pop_front()) {
        durable_.advance(waiting.front().origin, waiting.front().last);
    }
    while (!is_interrupted_ && !groups_.empty() && groups_.front()->record <= journal_->durable()) {
        groups_.front()->done.set();
        groups_.pop_front();
    }
    objects_.set_disk_full(!accepts_changes());
    wake_();
}

void persistence::fail_groups() {
    if (open_group_) {
        groups_.push_back(std::exchange(open_group_, nullptr));
    }
    for (const auto& each : std::exchange(groups_, {})) {
        each->has_failed = true;
        each->done.set();
    }
}

void persistence::fail_if_interrupted() {
    if (is_interrupted_) {
        has_failed_ = true;
        fail_groups();
    }
}

void persistence::close() noexcept {
    is_closed_ = true;
    fail_groups();
}

net::task<> persistence::finish() {
    if (!journal_) {
        co_return;
    }
    std::string failure;
    try {
        delta_.close_batch(loop_.now());
        if (accepts_changes()) {
            clocks_.renew_record(loop_.now());
            append_clock();
        }
        const net::nanoseconds finish_max = journal_->is_full() ? finish_if_full : finish_usual;
        if (is_interrupted_ && !has_failed_) {
            co_await net::with_deadline(or_throw(until_durable()), finish_max);
        }
        co_await net::with_deadline(journal_->finish(), finish_max);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        failure = e.what();
    }
    if (!failure.empty()) {
        loop_.log(net::log_level::error, disk_component, "final_sync_failed",
                  "stopping, although the latest changes may not be on disk: " + failure,
                  {{"directory", directory_}, {"reason", failure}});
    }
}

durability_status persistence::status() const {
    return {.journal_bytes = journal_ ? journal_->bytes() : 0,
            .snapshot_bytes = snapshot_bytes_,
            .snapshots = snapshots_,
            .interruptions = journal_ ? journal_->interruptions() : 0,
            .accepts_changes = accepts_changes(),
            .is_damaged = is_damaged_,
            .is_behind = is_behind(),
            .needs_restart = is_open() && !has_all_durable()};
}

bool persistence::needs_snapshot() const noexcept {
    if (is_writing_snapshot() || delta_.is_receiving_transfer()) {
        return false;
    }
    const std::uint64_t grown = journal_->bytes() - std::min(journal_base_, journal_->bytes());
    const bool is_due = has_gap_ || has_outdated_files() || (journal_->is_full() && grown > 0) ||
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
        co_await snapshot_work_.wait();
        snapshot_work_.reset();
        if (!is_snapshot_due_) {
            if (reserved_growth_ < expected_growth()) {
                co_await reserve_snapshot();
            }
            continue;
        }
        const std::uint64_t overflows = journal_->overflows();
        const std::string failure = co_await failure_of(write_snapshot());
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
        is_snapshot_due_ = false;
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
    content.formats = members_.list().formats().rows();
    const std::uint64_t outdated = outdated_changes();
    content.watermarks = delta_.marks().all();
    content.unsent = delta_.unsent().parts();
    next_ = coverage{content.has, {}};
    const batch_vector has = content.has;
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
    outdated_rewritten_ = outdated;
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

net::task<batch_vector> persistence::end_snapshot() {
    // The snapshot may contain changes made after its start. Their batches must be durable before the snapshot is
    // complete: if a crash lost the batches, no other node would ever receive these changes.
    delta_.close_batch(loop_.now());
    const batch_vector covered = delta_.covered();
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
    append_formats_if_changed();
    co_await journal_->until_durable(journal_->last());
    co_return covered;
}

std::uint64_t persistence::expected_growth() const noexcept {
    // Stays ahead of a young journal, including the free segments that it can fill once the disk is full.
    constexpr std::uint64_t journal_bytes_min = 512UL * 1024;
    const std::uint64_t ahead = 4 * std::bit_floor(std::max(journal_->bytes(), journal_bytes_min));
    return std::max(std::min(options_.snapshot_after_bytes, ahead), snapshot_raw_bytes_);
}

net::task<> persistence::reserve_snapshot() {
    reserved_growth_ = expected_growth();
    const std::string failure = co_await replication::reserve_snapshot(
        snapshot_path(directory_, snapshot_id_ + 1), snapshot_raw_bytes_, reserved_growth_);
    if (!failure.empty()) {
        loop_.log(net::log_level::warning, disk_component, "snapshot_reserve_failed",
                  "there is not enough space in reserve for the next snapshot: " + failure,
                  {{"directory", directory_}, {"reason", failure}});
    }
}

void durability_options::validate() const {
    constexpr options_check expect("durability_options");
    expect(snapshot_after_bytes > 0, "snapshot_after_bytes", "at least 1");
    expect(codec::is_available(snapshot_compression), "snapshot_compression",
           "an algorithm that this build has, such as zlib");
    journal.validate();
}

} // namespace phoenix::replication
