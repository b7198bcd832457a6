#include "shard/persistence/persistence.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/error.hpp>

#include "base/any_limits.hpp"
#include "shard/delta/large_batch.hpp"
#include "shard/persistence/snapshot.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <exception>
#include <limits>
#include <memory>
#include <new>
#include <span>
#include <system_error>
#include <tuple>
#include <utility>

namespace phoenix::replication {

namespace {

/// The value of persistence::members_seen_ while the journal may lack the latest record of the members and closings.
constexpr std::uint64_t members_dropped = std::numeric_limits<std::uint64_t>::max();

/// The frames of a large batch, as the payload of a record in the journal.
class batch_payload final : public large_payload {
public:
    batch_payload(const copy_tag& tag, std::shared_ptr<large_batch> batch) noexcept
        : tag_(tag), batch_(std::move(batch)), frames_(batch_) {}

    [[nodiscard]] std::size_t size() const noexcept override {
        return tag_.prefix().size() + batch_->bytes();
    }

    [[nodiscard]] std::span<const std::byte> next() override {
        if (!std::exchange(has_begun_, true) && !tag_.prefix().empty()) {
            return tag_.prefix();
        }
        current_ = frames_.is_done() ? codec::frame() : frames_.next();
        if (batch_->is_damaged()) {
            throw_error(errc::not_durable,
                        "the memory of a batch has changed by itself. Check the memory of this machine");
        }
        return current_.bytes();
    }

    void rewind() override {
        has_begun_ = false;
        frames_ = large_batch::reader(batch_);
    }

private:
    copy_tag tag_;
    bool has_begun_ = false;
    std::shared_ptr<large_batch> batch_;
    large_batch::reader frames_;
    codec::frame current_;
};

void append_snapshot_record(journal& to, const copy_tag& tag, std::uint64_t id) {
    const std::array<std::span<const std::byte>, 2> pieces{tag.prefix(), std::as_bytes(std::span(&id, 1))};
    to.append(tag.stored_kind(snapshot_record), pieces);
}

} // namespace

persistence::persistence(shard_log& log, const shard_id& id, object_store& objects, replicator& delta,
                         member_exchange& members, std::function<void()> wake)
    : loop_(log.loop()), log_(log), objects_(objects), delta_(delta), members_(members),
      wake_(std::move(wake)), tag_{id} {
    log_.add(*this);
    static_cast<void>(delta_.set_observer(this));
}

persistence::~persistence() {
    if (is_attached_) {
        log_.remove(*this);
        detach();
    }
}

// --- The beginning and the end of a copy.

void persistence::begin(journal& records, std::uint64_t copy) {
    journal_ = &records;
    tag_.copy = copy;
    outdated_rewritten_ = outdated_changes();
    if (records.is_lost()) {
        continuity_ = continuity::failed;
    }
    objects_.set_disk_full(!accepts_changes());
}

void persistence::resume(journal& records, const recovered_shard& found) {
    journal_ = &records;
    tag_.copy = found.copy;
    if (found.snapshot) {
        set_snapshot(*found.snapshot);
        if (!tag_.shard.is_placed()) {
            // A crash may have lost this record. The placed shards are in the manifest that each start writes.
            append_snapshot_record(records, tag_, snapshot_.id);
        }
    }
    if (found.is_outdated) {
        outdated_rewritten_.reset();
    }
    first_pinned_ = found.first_record;
    logged_bytes_ = found.logged_bytes;
    continuity_ = found.has_gap ? continuity::has_gap : continuity::complete;
    is_damaged_ = found.is_damaged;
    if (is_damaged_) {
        // The lost part may have had a promise.
        members_.list().closings().excuse();
    }
    is_filled_ = found.is_filled && !found.is_damaged;
    was_filled_ = found.is_filled && tag_.shard.is_placed();
    if (journal_->interruptions() > 0) {
        // The rows of other shards have overflowed the journal, which has dropped the records that it repeats.
        interrupt();
    }
    append_members();
    if (continuity_ == continuity::complete) {
        // With a gap, the durable batches are unknown until the next snapshot.
        present_.journaled = delta_.joined();
        for (const auto& [origin, number] : delta_.joined()) {
            // After a restart, the journal appends its last records again. These copies must become durable first.
            present_.waiting.push_back({journal_->last(), origin, number});
        }
    }
}

void persistence::drop(std::function<void()> dropped) {
    PHOENIX_ASSERT(tag_.shard.is_placed() && journal_ != nullptr && !is_writing_snapshot_,
                   "a placed copy is dropped between its snapshots", tag_.copy);
    log_.drop(*this, std::move(dropped));
    // The replicas have the changes on their disks.
    end_groups({});
    detach();
}

void persistence::detach() noexcept {
    is_attached_ = false;
    journal_ = nullptr;
    static_cast<void>(delta_.set_observer(nullptr));
}

bool persistence::is_healed() const {
    // The damage is considered repaired once the copy has loaded, and has every batch that one of its peers has.
    return is_filled_ && delta_.covered().leq(delta_.joined()) &&
           std::ranges::any_of(delta_.links(), [&](const auto& each) {
               const peer_link& peer = each.second.peer;
               // Damage also casts doubt on a shard that was never written to.
               const bool may_be_empty = peer.phase == codec::node_phase::open;
               return peer.has_acked && (!peer.has.empty() || may_be_empty) && peer.has.leq(delta_.joined());
           });
}

void persistence::update_owner() {
    loaded_.reset();
    if (journal_ != nullptr) {
        if (!tag_.shard.is_placed()) {
            journal_->set_owner(log_.owner());
        }
        append_members();
    }
}

void persistence::forget_batches() {
    durable_.clear();
    interrupt();
}

// --- Appending.

void persistence::pin_next_record() {
    last_record_ = journal_->last() + 1;
    first_pinned_ = first_pinned_.value_or(last_record_);
    if (!awaits_progress_ && tag_.shard.is_placed()) {
        log_.await_progress(*this);
        awaits_progress_ = true;
    }
}

void persistence::append(record_kind kind, const codec::frame& content) {
    const std::array<std::span<const std::byte>, 2> pieces{tag_.prefix(), content.bytes()};
    pin_next_record();
    log_.carried().add(tag_.copy, last_record_, tag_.stored_kind(kind), pieces);
    journal_->append(tag_.stored_kind(kind), pieces);
}

codec::member persistence::saved_row(codec::member row) const {
    if (!is_filled_ && !was_filled_ && row.node == self().node) {
        row.marks.insert(row.marks.begin(), unfilled_mark);
    }
    return row;
}

void persistence::confirm_filled() {
    if (std::exchange(withholds_filled_, false) && !is_filled_ && journal_ != nullptr) {
        update_filled();
    }
}

void persistence::update_filled() {
    if (!loaded_ && is_open() && !withholds_filled_) {
        loaded_ = delta_.joined();
    }
    // A transfer reaches the disk only with the next snapshot. If the mark were removed earlier, a crash would leave a
    // half-filled copy that passes as a complete one.
    if (loaded_ && loaded_->leq(durable_.entries())) {
        loaded_.reset();
        is_filled_ = true;
        append_members();
    }
}

void persistence::append_members() {
    const member_list& all = members_.list();
    members_seen_ = all.changes().count() + all.closings().revision();
    codec::members page;
    const auto append_page = [&] {
        append(members_record, codec::encode(page, any_limits()));
        page.rows.clear();
    };
    for (const auto& [node, row] : all.rows()) {
        page.rows.push_back(saved_row(row));
        if (page.rows.size() == delta_.options().frames.peers_max) {
            append_page();
        }
    }
    page.closings = all.closings().save(self());
    append_page();
}

void persistence::append_members_if_changed() {
    const member_list& all = members_.list();
    if (all.changes().count() + all.closings().revision() != members_seen_) [[unlikely]] {
        append_members();
    }
}

void persistence::coverage::add(const journaled_batch& added, std::uint64_t first) {
    // A vector claims all batches up to its number. So one that follows a gap must not raise it, although it is in the
    // journal.
    if (first <= journaled.at(added.origin) + 1) {
        journaled.advance(added.origin, added.last);
        waiting.push_back(added);
    }
}

void persistence::batch_joined(const crdt::replica_id& origin, const logged_batch& batch) noexcept {
    PHOENIX_ASSERT(journal_ != nullptr, "no batch is made or received before the recovery has ended");
    try {
        logged_bytes_ += batch.bytes;
        if (journal_->is_lost()) [[unlikely]] {
            return;
        }
        if (log_.is_saving_room() && !is_writing_snapshot_ && origin != self()) [[unlikely]] {
            return interrupt();
        }
        log_.append_formats_if_changed();
        // A copy that has a batch after a crash must also know the copies and the closings that it knew before.
        append_members_if_changed();
        pieces_.clear();
        if (tag_.shard.is_placed()) {
            pieces_.push_back(tag_.prefix());
        }
        for (const codec::frame& each : batch.frames) {
            pieces_.push_back(each.bytes());
        }
        const record_kind kind =
            tag_.stored_kind(batch.is_stamp_refused ? unstamped_batch_record : batch_record);
        pin_next_record();
        if (batch.large != nullptr) {
            log_.carried().give_up(tag_.copy);
        }
        log_.carried().add(tag_.copy, last_record_, kind, pieces_);
        const std::uint64_t record =
            batch.large != nullptr
                ? journal_->append(kind, std::make_unique<batch_payload>(tag_, batch.large))
                : journal_->append(kind, pieces_);
        const journaled_batch added{record, origin, batch.last};
        present_.add(added, batch.first);
        if (next_) {
            next_->add(added, batch.first);
        }
        // The batch itself may have overflowed the journal, which has then dropped the records before it.
        append_members_if_changed();
    } catch (const std::bad_alloc&) {
        interrupt();
        journal_->interrupt("out of memory");
    }
}

void persistence::tick() {
    if (journal_ == nullptr) {
        return;
    }
    if (!is_filled_) {
        update_filled();
    }
    if (open_group_ || objects_.has_strict_changes()) {
        commit();
    }
    // A dropped record waits for the next batch or snapshot. If all shards repeated theirs at once, they could overflow
    // the journal again and again.
    if (members_seen_ != members_dropped) {
        append_members_if_changed();
    }
    if (const std::uint64_t transfers = delta_.counters().transfers_joined; transfers != transfers_seen_) {
        transfers_seen_ = transfers;
        // A transfer brings objects without their batches, so the journal does not have them.
        request_snapshot();
    }
    if (is_damaged_ && continuity_ == continuity::complete && !is_writing_snapshot() && is_healed()) {
        request_snapshot(); // the next snapshot replaces the damaged data
    }
    if (is_interrupted() && journal_->is_full()) {
        fail_if_interrupted();
    }
    if (needs_snapshot() || needs_reserve()) {
        log_.request_work();
    }
    objects_.set_disk_full(!accepts_changes());
}

// --- Waiting.

void persistence::commit() {
    objects_.reset_strict_changes();
    delta_.close_batch(loop_.now());
    sync();
    if (open_group_) {
        open_group_->record = awaited_record();
        groups_.push_back(std::exchange(open_group_, nullptr));
        publish_state();
    }
}

persistence::position persistence::save() {
    append_members_if_changed();
    commit();
    return {delta_.joined(), awaited_record()};
}

bool persistence::accepts_changes() const noexcept {
    return journal_ != nullptr && !is_interrupted() && log_.has_room();
}

std::shared_ptr<commit_group> persistence::join_commit() {
    if (has_failed() || is_closed_) {
        auto failed = std::make_shared<commit_group>();
        failed->failure = is_closed_ ? "the node has ended"
                                     : "the disk with " + log_.directory() + " is full or has failed";
        failed->done.set();
        return failed;
    }
    if (journal_ != nullptr && !is_interrupted() && objects_.pending() == 0 && !has_unsynced_records()) {
        return nullptr;
    }
    if (!open_group_) {
        open_group_ = std::make_shared<commit_group>();
        wake_();
    }
    return open_group_;
}

void persistence::interrupt() {
    continuity_ = std::max(continuity_, continuity::interrupted);
    // The waiting batches may be among the dropped records, and a snapshot that has already begun does not cover them.
    present_ = {durable_.entries(), {}};
    next_.reset();
}

void persistence::journal_interrupted(bool is_slow) {
    if (journal_ != nullptr && (has_unsynced_records() || !tag_.shard.is_placed() || journal_->is_lost())) {
        interrupt();
    }
    // A restart also restores the batches after the gap. Without the closings that it had inherited before them, a new
    // copy would look as if it had missed these, and its peers would refuse it for good.
    if (is_interrupted()) {
        members_seen_ = members_dropped;
    }
    if (!is_slow) {
        fail_if_interrupted();
    }
}

bool persistence::journal_progressed() {
    publish_state();
    awaits_progress_ = has_unsynced_records();
    return awaits_progress_;
}

void persistence::publish_state() {
    if (journal_ == nullptr) {
        return;
    }
    std::deque<journaled_batch>& waiting = present_.waiting;
    for (; !waiting.empty() && waiting.front().record <= journal_->durable(); waiting.pop_front()) {
        durable_.advance(waiting.front().origin, waiting.front().last);
    }
    // After an interruption, the journal's durable number passes records that it has dropped. The groups then wait for
    // the snapshot that contains their changes.
    while (!is_interrupted() && !groups_.empty() && groups_.front()->record <= journal_->durable()) {
        groups_.front()->done.set();
        groups_.pop_front();
    }
    objects_.set_disk_full(!accepts_changes());
    wake_();
}

void persistence::end_groups(const std::string& failure) {
    if (open_group_) {
        groups_.push_back(std::exchange(open_group_, nullptr));
    }
    for (const auto& each : std::exchange(groups_, {})) {
        each->failure = failure;
        each->done.set();
    }
}

void persistence::fail_if_interrupted() {
    if (is_interrupted()) {
        continuity_ = continuity::failed;
        end_groups("the disk with " + log_.directory() + " failed while changes were written to it");
    }
}

void persistence::close() noexcept {
    is_closed_ = true;
    end_groups("the node has ended");
}

// --- Snapshots.

bool persistence::needs_snapshot() const noexcept {
    if (is_writing_snapshot() || delta_.is_receiving_transfer() || journal_->is_lost()) {
        return false;
    }
    return continuity_ != continuity::complete || has_outdated_files() || delays_release();
}

bool persistence::is_more_urgent_than(const persistence& other) const noexcept {
    // A snapshot that keeps failing must not hold up the others.
    const auto rank = [](const persistence& of) {
        return std::tuple(of.failed_snapshots_, !of.delays_release(), !of.is_interrupted(),
                          of.first_pinned_.value_or(of.snapshot_.next_record));
    };
    return rank(*this) < rank(other);
}

net::task<> persistence::write_snapshot() {
    // The snapshots of the ordinary objects alternate between two files. A retry reuses the same file, so the last
    // complete snapshot stays intact.
    const std::string path =
        snapshot_path(log_.directory(), tag_, snapshot_.id + 1) + (tag_.shard.is_placed() ? ".new" : "");
    PHOENIX_ASSERT(!is_writing_snapshot_ && durable_.entries().leq(delta_.joined()),
                   "a snapshot has every batch of the files that it replaces", tag_.copy,
                   is_writing_snapshot_);
    is_writing_snapshot_ = true;
    std::exception_ptr failure;
    try {
        co_await write_snapshot_to(path);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        failure = std::current_exception();
    }
    next_.reset();
    journal_->use_reserve(false);
    if (failure && tag_.shard.is_placed()) {
        co_await discard_file(path);
    }
    is_writing_snapshot_ = false;
    failed_snapshots_ = failure ? failed_snapshots_ + 1 : 0;
    publish_state();
    if (failure) {
        std::rethrow_exception(failure);
    }
}

net::task<> persistence::write_snapshot_to(std::string path) {
    delta_.close_batch(loop_.now());
    const std::uint64_t transfers = delta_.counters().transfers_joined;
    const std::uint64_t logged = logged_bytes_;
    // The position in the journal and the vector are taken in one turn, after the open batch was closed. So each change
    // is either in the snapshot or in a record that a restart reads.
    snapshot_head head;
    head.id = snapshot_.id + 1;
    head.next_record = journal_->last() + 1;
    // The snapshot releases the earlier records of the clock.
    log_.append_clock();
    head.owner = log_.owner();
    snapshot_content content;
    content.vectors = {delta_.joined(), delta_.joined_dots(), delta_.mark()};
    content.latest = objects_.timestamps().last();
    for (const auto& [node, row] : members_.list().rows()) {
        content.members.push_back(saved_row(row));
    }
    content.formats = members_.list().formats().rows();
    content.closings = members_.list().closings().save(self());
    const std::uint64_t outdated = outdated_changes();
    const batch_vector has = content.vectors.has;
    next_ = coverage{has, {}};
    // Decided before the objects are written: data that peers supply later may miss this snapshot.
    const bool heals = is_damaged_ && is_healed();
    const snapshot_gate gate = [this] {
        return end_snapshot();
    };
    const snapshot_head written = co_await replication::write_snapshot(
        path, head, std::move(content), objects_, delta_.marks(), delta_.options().frames,
        log_.options().snapshot_compression, gate, &delta_.blocks().last());
    PHOENIX_ASSERT(head.next_record <= journal_->durable() + 1,
                   "a snapshot is complete only once the journal is durable up to its position",
                   head.next_record, journal_->durable());
    if (tag_.shard.is_placed()) {
        co_await net::rename_file(path, snapshot_path(log_.directory(), tag_, head.id));
        co_await net::sync_directory(log_.directory());
    }
    set_snapshot(written);
    append_snapshot_record(*journal_, tag_, head.id);
    first_pinned_ = last_record_ >= head.next_record ? std::optional(head.next_record) : std::nullopt;
    logged_bytes_ -= logged;
    reserved_growth_ = 0;
    outdated_rewritten_ = outdated;
    is_damaged_ = is_damaged_ && !heals;
    // An interruption during the write has reset `next_`. The snapshot is valid then, but the gap remains.
    if (next_) {
        for (const auto& [origin, number] : has) {
            durable_.advance(origin, number);
        }
        present_ = *std::exchange(next_, std::nullopt);
        continuity_ =
            delta_.counters().transfers_joined != transfers ? continuity::has_gap : continuity::complete;
    }
}

void persistence::set_snapshot(const snapshot_head& head) noexcept {
    snapshot_ = head;
    snapshot_.bytes += snapshot_head_bytes;
    snapshot_.raw_bytes += snapshot_head_bytes;
}

net::task<batch_vector> persistence::end_snapshot() {
    // The snapshot may contain changes made after its start. Their batches must be durable before the snapshot is
    // complete: if a crash lost the batches, no other node would ever receive these changes.
    delta_.close_batch(loop_.now());
    const batch_vector covered = delta_.covered();
    journal_->use_reserve(true);
    if (journal_->exceeds_reserve()) {
        // Avoids a deadlock: the snapshot waits for the journal, but the journal has no space until the snapshot ends.
        journal_->interrupt("the disk is full");
    }
    // An interruption may have dropped the latest rows.
    if (is_interrupted()) {
        append_members();
    }
    append_members_if_changed();
    // After an interruption, this appends a record. A wait for a dropped one would never end.
    log_.append_formats_if_changed();
    co_await journal_->until_durable(journal_->last());
    co_return covered;
}

std::uint64_t persistence::expected_growth() const noexcept {
    // Stays ahead of a young journal, including the free segments that it can fill once the disk is full.
    constexpr std::uint64_t journal_bytes_min = 512UL * 1024;
    const std::uint64_t logged = log_.has_keyspaces() ? logged_bytes_ : journal_->bytes();
    const std::uint64_t ahead = 4 * std::bit_floor(std::max(logged, journal_bytes_min));
    return std::max(std::min(log_.options().snapshot_after_bytes, ahead), snapshot_.raw_bytes);
}

bool persistence::needs_reserve() const noexcept {
    return !tag_.shard.is_placed() && reserved_growth_ < log_.options().snapshot_after_bytes &&
           reserved_growth_ < expected_growth();
}

} // namespace phoenix::replication
