#include "shard/persistence/shard_log.hpp"

#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "base/any_limits.hpp"
#include "base/failure.hpp"
#include "base/options_check.hpp"
#include "shard/persistence/persistence.hpp"
#include "shard/persistence/recovery.hpp"
#include "storage/bundle.hpp"
#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <memory>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// Timeouts of finish().
constexpr net::nanoseconds finish_usual = std::chrono::seconds(5);
constexpr net::nanoseconds finish_if_full = std::chrono::milliseconds(200);
/// Pause after a failed snapshot. Doubles with each further failure up to the maximum.
constexpr net::nanoseconds snapshot_pause_min = std::chrono::seconds(1);
constexpr net::nanoseconds snapshot_pause_max = std::chrono::seconds(15);
/// The space that a manifest or a snapshot takes beyond its content.
constexpr std::uint64_t file_overhead_bytes = 8192;
/// Keeps a bundle of carried records well below the 4 GiB that a record can have.
constexpr std::uint64_t carried_bytes_max = 1UL << 30;

[[nodiscard]] std::string reserve_path(const std::string& directory) {
    return directory + "/reserve";
}

/// Appends copies of a shard's records as one bundle. A crash could otherwise leave an old ledger of closings as the
/// shard's last record, and the shard would forget a promise.
[[gnu::cold]] void append_copies(journal& to, const std::map<std::uint64_t, kept_record>& originals) {
    // The copies need new numbers, since those of the originals will be released. Empty bundles reserve them.
    crdt::byte_writer parts;
    std::size_t left = originals.size();
    for (const auto& [number, each] : originals) {
        append_part(parts, to.last() + 1, each);
        to.append(bundle_kind, --left == 0 ? parts.bytes() : std::span<const std::byte>());
    }
}

} // namespace

shard_log::shard_log(net::loop& owner, const format_catalog& formats, clock_exchange& clocks,
                     std::string_view cluster, std::string directory, const durability_options& options)
    : loop_(owner), formats_(formats), clocks_(clocks), cluster_(type_id(std::string(cluster), 1)),
      directory_(std::move(directory)), options_(options) {
    options_.validate();
}

shard_log::~shard_log() {
    for (const auto& [id, shard] : shards_) {
        shard->detach();
    }
}

journal_owner shard_log::owner() const noexcept {
    return {cluster_, ordinary().self().node, ordinary().self().incarnation};
}

// --- Keyspaces.

void shard_log::add_keyspace(std::uint64_t id, logged_keyspace space) {
    if (journal_) {
        if (has_lost_manifest_ && space.has_last_copies()) {
            throw_error(
                errc::unreadable_data,
                fmt::format("opening keyspace '{}': {}/manifest was lost, so shards with factor 1 may be "
                            "missing. Restore a backup, or repair the directory (repair_directory, or "
                            "phoenix-admin) to continue without the damaged part",
                            space.name, directory_));
        }
        expect_layout(id, space);
        has_manifest_ = is_manifest_due_ = true;
        work_.set();
    }
    spaces_[id] = std::move(space);
}

void shard_log::expect_layout(std::uint64_t id, const logged_keyspace& space) const {
    for (const auto& [stored, shard] : shards_) {
        if (stored.is_placed() && stored.keyspace == id && space.shards != 0 &&
            stored.shards != space.shards && (shard->parts().objects.size() > 0 || shard->is_damaged())) {
            throw_error(
                errc::invalid_options,
                fmt::format("reading {}: it contains objects of the keyspace '{}' with {} shards, which "
                            "this program opens with {}. Open the keyspace as before, or start with an "
                            "empty directory",
                            directory_, space.name, stored.shards, space.shards));
        }
    }
}

void shard_log::save_whole_mark(const shard_id& shard, node_id node, whole_mark mark) {
    if (std::exchange(whole_marks_[{shard, node}], mark) != mark) {
        ++marks_changed_;
        work_.set();
    }
}

[[gnu::cold]] net::task<> shard_log::erase_marks_of_others() {
    const node_id self = ordinary().self().node;
    std::erase_if(whole_marks_, [self](const auto& each) { return each.first.second != self; });
    co_await checkpoint();
}

// --- Shards.

void shard_log::add(persistence& shard) {
    const shard_id& id = shard.tag().shard;
    PHOENIX_ASSERT(!shards_.contains(id), "a node has one copy of a shard", id.keyspace, id.number);
    if (journal_) {
        shard.begin(*journal_, next_copy_++);
    }
    shards_[id] = &shard;
}

void shard_log::remove(const persistence& shard) noexcept {
    shards_.erase(shard.tag().shard);
    std::erase(waiting_, &shard);
}

void shard_log::drop(const persistence& shard, std::function<void()> dropped) {
    drops_.push_back({snapshot_path(directory_, shard.tag(), 0), std::move(dropped)});
    journal_->append(shard.tag().stored_kind(dropped_record), shard.tag().prefix());
    journal_->commit();
    carried_.give_up(shard.tag().copy);
    remove(shard);
    work_.set();
}

[[gnu::cold]] net::task<> shard_log::recover(bool has_peers, copy_factory create_copy) {
    lock_ = co_await patient::lock_directory(directory_);
    const auto open_shard = [&](const shard_id& id, std::string name) {
        if (id.is_placed()) {
            create_copy(id, std::move(name));
        }
        return shards_.at(id)->parts();
    };
    journal_owner expected = owner();
    expected.cluster = accepts_any_cluster_ ? 0 : cluster_;
    recovery before(loop_, clocks_, directory_, expected, spaces_, open_shard, has_peers);
    recovered_data found = co_await before.run();
    first_record_ = latest_snapshot_ = found.first_record;
    next_copy_ = found.next_copy;
    has_manifest_ = is_manifest_due_ = found.has_manifest || has_keyspaces();
    damage_ = std::move(found.damage);
    has_lost_manifest_ = found.has_lost_manifest;
    marked_spaces_ = std::move(found.marked_spaces);
    whole_marks_ = std::move(found.whole_marks);
    for (std::string& each : found.leftovers) {
        drops_.push_back({std::move(each), nullptr});
    }
    const bool has_gap = found.journal.has_gap || !found.journal.damaged.empty();
    journal_.emplace(loop_, directory_, options_.journal, owner(), std::move(found.journal),
                     [this] { journal_progressed(); });
    // Each start appends the members of all copies, so restarts must not postpone the release.
    journal_base_ = has_keyspaces() ? 0 : journal_->bytes();
    for (const auto& [id, shard] : shards_) {
        shard->resume(*journal_, found.shards.at(id));
    }
    for (const auto& [id, space] : spaces_) {
        expect_layout(id, space);
    }
    if (has_gap) {
        request_release();
    }
    work_.set();
}

// --- The journal.

void shard_log::append_formats_if_changed() {
    if (formats_seen_ == formats_.changes()) [[likely]] {
        return;
    }
    if (!std::exchange(formats_seen_, formats_.changes())) {
        append_clock();
    }
    ordinary().pin_next_record();
    journal_->append(members_record,
                     codec::encode(codec::members{.formats = formats_.rows()}, any_limits()).bytes());
}

void shard_log::append_clock() {
    clock_seen_ = clocks_.record();
    if (clock_seen_) {
        crdt::byte_writer out;
        out.write_fixed64(clock_seen_->time_us);
        out.write_fixed64(clock_seen_->wall_us);
        journal_->append(clock_record, out.bytes());
    }
}

void shard_log::tick() {
    if (!journal_) {
        return;
    }
    if (!ordinary().is_interrupted()) {
        append_formats_if_changed();
    }
    if (clocks_.record() != clock_seen_ && ordinary().accepts_changes()) {
        append_clock();
    }
    publish_condition();
    const std::uint64_t bytes = journal_->bytes();
    if (is_writing_ || (bytes == journal_checked_ && !journal_->is_full())) {
        return;
    }
    const std::uint64_t allowed = growth_max();
    if (std::exchange(journal_checked_, bytes) != bytes && has_keyspaces()) {
        // The free segments and the reserve, too, stay in proportion to the node's share of the data.
        journal_->limit_segment_growth(allowed / 8);
        work_.set();
    }
    if (bytes - std::min(journal_base_, bytes) > (journal_->is_full() ? 0 : allowed)) {
        request_release();
    }
}

bool shard_log::has_room() const noexcept {
    constexpr std::size_t change_bytes = 64UL * 1024;
    return journal_->has_room(change_bytes);
}

void shard_log::publish_condition() {
    const bool is_slow = journal_->is_stalled() || journal_->is_behind();
    if (had_room_ != has_room() || was_slow_ != is_slow) [[unlikely]] {
        had_room_ = has_room();
        was_slow_ = is_slow;
        if (!has_saved_whole_marks()) {
            work_.set();
        }
        for (const auto& [id, shard] : shards_) {
            shard->publish_state();
        }
    }
}

void shard_log::journal_progressed() {
    if (journal_->interruptions() != interruptions_seen_) {
        interruptions_seen_ = journal_->interruptions();
        formats_seen_.reset();
        const bool is_slow = std::exchange(overflows_seen_, journal_->overflows()) != journal_->overflows();
        for (const auto& [id, shard] : shards_) {
            shard->journal_interrupted(is_slow);
        }
        // A snapshot covers the gap in the journal.
        request_release();
    }
    std::erase_if(waiting_, [](persistence* each) { return !each->journal_progressed(); });
    ordinary().publish_state();
    publish_condition();
}

net::task<result<>> shard_log::until_durable() {
    const std::shared_ptr<commit_group> first = ordinary().join_commit();
    std::vector<std::shared_ptr<commit_group>> others;
    for (auto each = std::next(shards_.begin()); each != shards_.end(); ++each) {
        if (spaces_.at(each->first.keyspace).shards != each->first.shards) {
            continue; // an unclaimed copy has no changes, and gets no ticks
        }
        if (auto group = each->second->join_commit()) {
            others.push_back(std::move(group));
        }
    }
    for (std::size_t index = first ? 0 : 1; index <= others.size(); ++index) {
        commit_group& group = index == 0 ? *first : *others[index - 1];
        co_await group.done.wait();
        if (!group.failure.empty()) {
            co_return result<>::unconfirmed(errc::not_durable, group.failure);
        }
    }
    co_return result<>();
}

[[gnu::cold]] net::task<> shard_log::finish() {
    if (!journal_) {
        co_return;
    }
    std::string failure;
    try {
        bool awaits_snapshot = false;
        for (const auto& [id, shard] : shards_) {
            shard->parts().delta.close_batch(loop_.now());
            awaits_snapshot = awaits_snapshot || (shard->is_interrupted() && !shard->has_failed());
        }
        if (ordinary().accepts_changes()) {
            clocks_.renew_record(loop_.now());
            append_clock();
        }
        const net::nanoseconds finish_max = journal_->is_full() ? finish_if_full : finish_usual;
        if (awaits_snapshot) {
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

bool shard_log::has_outdated_files() const noexcept {
    return !drops_.empty() ||
           std::ranges::any_of(shards_, [](const auto& each) { return each.second->has_outdated_files(); });
}

durability_status shard_log::status() const {
    durability_status all{.journal_bytes = journal_ ? journal_->bytes() : 0,
                          .snapshots = snapshots_,
                          .interruptions = journal_ ? journal_->interruptions() : 0,
                          .accepts_changes = true,
                          .is_damaged = !damage_.empty()};
    for (const auto& [id, shard] : shards_) {
        all.snapshot_bytes += shard->snapshot().bytes;
        // There is no journal while the directory is being read, which is no sign of a full disk.
        all.accepts_changes = all.accepts_changes && (!journal_ || shard->accepts_changes());
        all.is_behind = all.is_behind || shard->is_behind();
    }
    return all;
}

std::size_t shard_log::objects() const noexcept {
    std::size_t sum = 0;
    for (const auto& [id, shard] : shards_) {
        sum += shard->parts().objects.size();
    }
    return sum;
}

// --- Snapshots, and the release of records.

std::uint64_t shard_log::growth_max() const noexcept {
    const std::uint64_t usual = options_.snapshot_after_bytes;
    if (!has_keyspaces()) {
        return std::max(usual, ordinary().snapshot().raw_bytes);
    }
    std::uint64_t shares = 0;
    std::uint64_t snapshots = 0;
    for (const auto& [id, shard] : shards_) {
        // The share of the ordinary objects stays ahead of their records.
        shares += std::min(usual - shares, id.is_placed() ? usual / id.shards : 2 * shard->logged_bytes());
        snapshots += shard->snapshot().raw_bytes;
    }
    return std::max({usual / 8, shares, snapshots});
}

void shard_log::request_release() {
    // Under load, the previous release may never complete, so it ends with the snapshots that it has.
    is_manifest_due_ = is_manifest_due_ || (has_manifest_ && first_needed() > first_record_);
    journal_base_ = journal_->bytes();
    overdue_before_ = std::exchange(release_target_, journal_->last() + 1);
    if (std::ranges::none_of(shards_, [](const auto& each) { return each.second->delays_release(); })) {
        // The journal has only records of the clock and of dropped copies. Any snapshot releases them.
        ordinary().request_snapshot();
    }
    work_.set();
}

persistence* shard_log::find_due() const noexcept {
    persistence* found = nullptr;
    for (const auto& [id, shard] : shards_) {
        if (shard->needs_snapshot() && (found == nullptr || shard->is_more_urgent_than(*found))) {
            found = shard;
        }
    }
    return found;
}

std::uint64_t shard_log::first_needed() const noexcept {
    std::uint64_t first = latest_snapshot_;
    for (const auto& [id, shard] : shards_) {
        first = std::min(first, shard->first_pinned().value_or(first));
    }
    return first;
}

net::task<> shard_log::run() {
    co_await net::with_scope(&shard_log::run_both, this);
}

net::task<> shard_log::run_both(net::scope& children, shard_log* self) {
    children.spawn(self->journal_->run());
    co_await self->write_files();
}

net::task<> shard_log::write_files() {
    net::nanoseconds pause = snapshot_pause_min;
    for (;;) {
        co_await reserve();
        co_await work_.wait();
        work_.reset();
        if (journal_->is_lost()) {
            // The path may now lead to another directory, in which nothing must be created.
            co_await net::sleep_until(net::no_deadline);
        }
        const std::uint64_t overflows = journal_->overflows();
        is_writing_ = true;
        const std::string failure = co_await failure_of(write_next());
        is_writing_ = false;
        tick();
        if (failure.empty() || journal_->is_lost()) {
            pause = snapshot_pause_min;
            continue;
        }
        has_failed_ = true;
        loop_.log(net::log_level::error, disk_component, "snapshot_failed",
                  "no snapshot was written: " + failure, {{"directory", directory_}, {"reason", failure}});
        if (overflows == journal_->overflows()) {
            for (const auto& [id, shard] : shards_) {
                shard->fail_if_interrupted();
            }
        }
        co_await net::sleep_for(pause);
        pause = std::min(2 * pause, snapshot_pause_max);
        work_.set();
    }
}

void shard_log::set_backlog_max(std::size_t bytes) noexcept {
    options_.journal.backlog_bytes_max = bytes;
    if (journal_) {
        journal_->set_backlog_max(bytes);
    }
}

net::task<> shard_log::write_next() {
    if (overdue_before_ > first_needed()) {
        co_await carry_forward();
    }
    if (is_manifest_due_ || !drops_.empty()) {
        co_await checkpoint();
    }
    if (is_manifest_due_) {
        // A keyspace may have been opened meanwhile.
        co_await checkpoint();
    }
    if (const persistence* const likely = find_due(); likely != nullptr && likely->tag().shard.is_placed()) {
        const std::uint64_t bytes = likely->snapshot().bytes + likely->logged_bytes();
        co_await draw_on_reserve(bytes);
    }
    // A shard is not dropped while it writes a snapshot, but may be during any other suspension.
    if (persistence* const due = find_due()) {
        co_await due->write_snapshot();
        latest_snapshot_ = due->snapshot().next_record;
        ++snapshots_;
        work_.set();
    }
    // One manifest serves all snapshots of a release.
    const persistence* const next = find_due();
    if (first_needed() > first_record_ && (!has_manifest_ || next == nullptr || !next->delays_release())) {
        co_await checkpoint();
        has_failed_ = false;
    }
    // On a full disk, these manifests would use up the reserve for the snapshots that free space.
    if (!has_saved_whole_marks() && has_room()) {
        co_await checkpoint();
    }
    if (!damage_.empty() || !marked_spaces_.empty()) {
        co_await update_marks();
    }
}

[[gnu::cold]] net::task<> shard_log::update_marks() {
    // A copy cannot heal until the program opens its keyspace, which may never happen. So that keyspace gets a mark of
    // its own, which leaves the rest of the node alone.
    std::set<std::uint64_t> damaged;
    for (const auto& [id, shard] : shards_) {
        if (!shard->is_damaged()) {
            continue;
        }
        if (!id.is_placed() || spaces_.at(id.keyspace).shards == id.shards || shard->needs_snapshot()) {
            co_return;
        }
        damaged.insert(id.keyspace);
    }
    if (damage_.empty() && damaged == marked_spaces_) {
        co_return;
    }
    for (const std::uint64_t space : damaged) {
        const net::file mark =
            co_await net::file::open(keyspace_damage_mark(directory_, space), write_or_create);
        co_await net::sync_directory(directory_);
    }
    for (const std::uint64_t space : marked_spaces_) {
        if (!damaged.contains(space)) {
            co_await discard_file(keyspace_damage_mark(directory_, space));
        }
    }
    marked_spaces_ = std::move(damaged);
    co_await discard_file(damage_mark(directory_));
    co_await net::sync_directory(directory_);
    damage_.clear();
}

[[gnu::cold]] net::task<> shard_log::carry_forward() {
    // The records must fit into the backlog, and must be few enough not to cause the next release.
    const std::size_t bytes_max = std::min<std::uint64_t>(
        {options_.journal.backlog_bytes_max / 2, journal_->bytes() / 4, carried_bytes_max});
    carried_ = carried_records(bytes_max);
    const scope_exit at_end([this] { carried_ = carried_records(); });
    const std::uint64_t overdue = std::exchange(overdue_before_, 0);
    for (const auto& [id, shard] : shards_) {
        if (const std::uint64_t first = shard->first_pinned().value_or(overdue);
            id.is_placed() && first < overdue && !shard->needs_snapshot() &&
            shard->logged_bytes() < bytes_max) {
            carried_.add_shard(shard->tag(), first);
        }
    }
    if (carried_.copies().empty() || ordinary().is_interrupted() || !has_room()) {
        co_return;
    }
    const std::uint64_t interruptions = journal_->interruptions();
    const std::uint64_t end = journal_->last();
    // If the disk fills up, the journal waits for the snapshots of this task.
    co_await net::with_deadline(journal_->until_durable(end), finish_usual);
    const auto keep = [this](const record& each) {
        record content = each;
        carried_.add(take_tag(content).copy, each.number, each.kind, std::span(&each.payload, 1));
    };
    const journal_content found = co_await read_journal(directory_, first_record_, keep);
    // The copies replace the originals, so none may be missing. Giving up is safe: the shards keep their pins.
    if (found.next <= end || journal_->interruptions() != interruptions || journal_->is_behind() ||
        !has_room() ||
        std::ranges::any_of(found.damaged, [end](const record_range& each) { return each.first <= end; })) {
        co_return;
    }
    const std::uint64_t first = journal_->last() + 1;
    for (const auto& [copy, records] : carried_.copies()) {
        append_copies(*journal_, records.by_number);
    }
    co_await net::with_deadline(journal_->until_durable(journal_->last()), finish_usual);
    // The pins move only once all copies are durable. Otherwise, a crash after the next release would lose both.
    if (journal_->interruptions() == interruptions) {
        for (const auto& [copy, records] : carried_.copies()) {
            shards_.at(records.shard)->move_pin(first);
        }
        is_manifest_due_ = true;
    }
}

[[gnu::cold]] net::task<> shard_log::checkpoint() {
    const std::uint64_t first = first_needed();
    PHOENIX_ASSERT(first >= first_record_, "no shard needs a record that was released", first, first_record_);
    // A copy that is dropped during the write is still listed in this manifest, so it waits for the next one.
    const std::size_t drops = drops_.size();
    if (has_manifest_) {
        manifest next;
        next.first_record = first;
        next.next_copy = next_copy_;
        for (const auto& [id, space] : spaces_) {
            next.names[id] = space.name;
            if (!space.is_replicated) {
                next.unreplicated.insert(id);
            }
        }
        for (const auto& [id, shard] : shards_) {
            next.copies[shard->tag().copy] = {shard->tag(), shard->snapshot().id};
        }
        next.whole_marks = whole_marks_;
        const std::uint64_t marks = marks_changed_;
        std::vector<std::byte> encoded = next.encode();
        const std::uint64_t bytes = 2 * encoded.size();
        co_await draw_on_reserve(bytes);
        co_await write_manifest(directory_, std::move(encoded));
        journal_->note_start_file();
        is_manifest_due_ = next.names.size() != spaces_.size();
        if (std::exchange(marks_saved_, marks) != marks) {
            on_marks_saved_();
        }
    }
    // Records and files go only after the manifest is durable. The previous manifest still needs them, so a crash would
    // otherwise leave a directory that looks damaged.
    if (std::exchange(first_record_, first) != first) {
        journal_->forget_before(first);
        journal_base_ =
            first == latest_snapshot_ ? journal_->bytes() : std::min(journal_base_, journal_->bytes());
        journal_progressed();
    }
    const auto end = drops_.begin() + static_cast<std::ptrdiff_t>(drops);
    const std::vector<dropped_copy> durable(drops_.begin(), end);
    drops_.erase(drops_.begin(), end);
    for (const dropped_copy& each : durable) {
        // If this fails, the next start removes the file.
        co_await discard_file(each.path);
        if (each.done) {
            each.done();
        }
    }
}

// --- Space in reserve.

[[gnu::cold]] net::task<> shard_log::reserve() {
    if (journal_->is_lost()) {
        co_return;
    }
    if (ordinary().needs_reserve()) {
        const std::uint64_t growth = ordinary().plan_reserve();
        const snapshot_head last = ordinary().snapshot();
        co_await reserve_file(snapshot_path(directory_, last.id + 1), last.raw_bytes, growth);
    }
    if (!has_keyspaces() || find_due() != nullptr) {
        co_return;
    }
    // The placed shards share one reserve: for the largest snapshot, and for the growth of all.
    std::uint64_t largest = 0;
    std::uint64_t growth = file_overhead_bytes;
    for (const auto& [id, shard] : shards_) {
        if (id.is_placed()) {
            largest = std::max(largest, shard->snapshot().bytes);
            growth += shard->logged_bytes() / 2 + (shard->snapshot().id == 0 ? file_overhead_bytes : 0);
        }
    }
    if (largest + growth > reserved_bytes_) {
        reserved_bytes_ = largest + growth;
        co_await reserve_file(reserve_path(directory_), largest, growth);
    }
}

[[gnu::cold]] net::task<> shard_log::reserve_file(std::string path, std::uint64_t usual,
                                                  std::uint64_t growth) {
    const std::string failure = co_await reserve_snapshot(std::move(path), usual, growth);
    if (!failure.empty()) {
        loop_.log(net::log_level::warning, disk_component, "snapshot_reserve_failed",
                  "there is not enough space in reserve for the next snapshot: " + failure,
                  {{"directory", directory_}, {"reason", failure}});
    }
}

[[gnu::cold]] net::task<> shard_log::draw_on_reserve(std::uint64_t bytes) {
    if (!has_failed_ && !journal_->is_full()) {
        co_return;
    }
    // The journal would take the whole reserve, if it were freed at once.
    reserved_bytes_ = 0;
    net::file file = co_await net::file::open(reserve_path(directory_), write_or_create);
    const std::uint64_t present = co_await file.size();
    const std::uint64_t kept = present - std::min(present, bytes + file_overhead_bytes);
    co_await file.resize(kept);
}

void durability_options::validate() const {
    constexpr options_check expect("node_options");
    expect(snapshot_after_bytes > 0, "tuning.durability.snapshot_after_bytes", "at least 1");
    expect(codec::is_available(snapshot_compression), "snapshot_compression",
           "an algorithm that this build has, such as zlib");
    journal.validate("tuning.durability.journal.");
}

} // namespace phoenix::replication
