#include "storage/journal.hpp"

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/error.hpp>

#include "base/failure.hpp"
#include "base/options_check.hpp"
#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <ranges>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::string_view journal_component = "replication.journal";

/// Number of segment generations that are skipped after a restart. The previous process may have begun segments whose
/// first record was lost. If a new segment reused such a generation, the leftover records would pass as valid.
constexpr std::uint32_t lost_generations_max = 64;

/// Far above the time of a sync on a healthy disk, and short enough for other disks to take over a write that has a
/// timeout of one second.
constexpr net::nanoseconds stall_min = std::chrono::milliseconds(500);

constexpr net::nanoseconds between_name_checks = std::chrono::seconds(1);

[[nodiscard]] std::size_t size_of(std::span<const std::span<const std::byte>> pieces) noexcept {
    std::size_t sum = 0;
    for (const std::span<const std::byte> each : pieces) {
        sum += each.size();
    }
    return sum;
}

} // namespace

[[gnu::cold]] journal::journal(net::loop& owner, std::string folder, const journal_options& options,
                               const journal_owner& who, journal_content before,
                               std::function<void()> progressed)
    : loop_(owner), folder_(std::move(folder)), options_(options), owner_(who),
      progressed_(std::move(progressed)),
      next_(before.next - (before.is_tail_contiguous ? before.tail.size() : 0)),
      durable_(std::min(before.durable, next_ - 1)), written_(durable_),
      generation_(before.generation + lost_generations_max),
      length_(before.length.value_or(journal_length())), length_file_(folder_, before.length),
      segments_(owner, folder_, options, before, next_, length_file_, [this] { report_progress(); }),
      sync_due_(owner, work_), synchronized_(owner.now()) {
    // The last records that were read may exist only in the page cache, and after a failed sync, the kernel would not
    // write them again. So they are copied to a new segment. The old one is never continued: intact records may lie
    // behind its torn end, and would pass as the successors of new ones.
    replaces_from_ = before.next;
    follows_gap_ = before.does_tail_follow_gap;
    if (next_ < before.next) {
        // The copies share one segment. A second one would supersede the later originals before these are copied.
        std::size_t bytes = 0;
        for (const kept_record& each : before.tail) {
            bytes += record_bytes(each.payload.size());
        }
        begin_segment(bytes);
    }
    for (const kept_record& each : before.tail) {
        const std::array pieces{std::span<const std::byte>(each.payload)};
        enqueue(each.kind, pieces);
    }
    repeated_bytes_ = queued_bytes_;
}

journal::~journal() = default;

// --- Appending.

std::uint64_t journal::append(record_kind kind, std::span<const std::span<const std::byte>> pieces) {
    if (is_lost_) [[unlikely]] {
        return next_++;
    }
    limit_backlog(record_bytes(size_of(pieces)));
    return enqueue(kind, pieces);
}

std::uint64_t journal::append(record_kind kind, std::unique_ptr<large_payload> payload) {
    if (is_lost_) [[unlikely]] {
        return next_++;
    }
    const std::size_t bytes = record_bytes(payload->size());
    limit_backlog(bytes);
    chunk& to = chunk_for(bytes);
    to.large = std::move(payload);
    to.large_head = {kind, next_, durable_, generation_};
    return count_record(bytes);
}

void journal::limit_backlog(std::size_t bytes) {
    // append() cannot wait, so only dropping records bounds the memory behind a slow disk. An empty queue takes a
    // record of any size, which could otherwise never be written.
    const std::size_t bytes_max = options_.backlog_bytes_max + repeated_bytes_;
    if (queued_bytes_ == 0 || queued_bytes_ + bytes <= bytes_max) {
        return;
    }
    // One large payload does not count: it shares the memory of its value, and says nothing about the disk's speed.
    std::size_t largest = bytes > bytes_max ? bytes : 0;
    for (const chunk& each : queue_) {
        largest = std::max(largest, each.large != nullptr ? record_bytes(each.large->size()) : 0);
    }
    if (queued_bytes_ + bytes - largest > bytes_max) {
        overflows_ += is_full() ? 0 : 1;
        interrupt(fmt::format("more than {} bytes wait to be written", options_.backlog_bytes_max));
    }
}

std::uint64_t journal::enqueue(record_kind kind, std::span<const std::span<const std::byte>> pieces) {
    const std::size_t bytes = record_bytes(size_of(pieces));
    chunk& to = chunk_for(bytes);
    append_record(to.bytes, {kind, next_, durable_, generation_}, pieces);
    return count_record(bytes);
}

journal::chunk& journal::chunk_for(std::size_t bytes) {
    if (room_ < bytes) {
        begin_segment(bytes);
    } else if (queue_.empty() || queue_.back().large != nullptr) {
        queue_.emplace_back();
    }
    return queue_.back();
}

std::uint64_t journal::count_record(std::size_t bytes) {
    queue_.back().last = next_;
    queue_.back().appended = std::min(queue_.back().appended, loop_.now());
    room_ -= bytes;
    queued_bytes_ += bytes;
    work_.set();
    check();
    return next_++;
}

void journal::begin_segment(std::size_t record) {
    if (std::exchange(is_filling_, true)) {
        segments_.grow(queued_bytes_ + record);
    }
    chunk& begun = queue_.emplace_back();
    begun.segment_bytes = std::max<std::uint64_t>(segments_.next_bytes(), segment_begin_bytes + record);
    begun.last = next_ - 1;
    begun.first = next_;
    segment_begin begin;
    begin.first = next_;
    begin.replaces_from = replaces_from_.value_or(next_);
    // Earlier segments are synced before this one is written, except after an interruption or a restart.
    begin.durable = follows_gap_ || replaces_from_ ? durable_ : next_ - 1;
    begin.generation = begun.generation = ++generation_;
    begin.owner = owner_;
    begin.follows_gap = follows_gap_;
    append_segment_begin(begun.bytes, begin);
    follows_gap_ = false;
    replaces_from_.reset();
    room_ = begun.segment_bytes - begun.bytes.size();
    queued_bytes_ += begun.bytes.size();
}

void journal::set_owner(const journal_owner& who) {
    // Only the first record of a segment names the owner.
    owner_ = who;
    is_filling_ = false;
    room_ = 0;
}

bool journal::has_room(std::size_t bytes) const noexcept {
    // A quarter of the last segment is reserved for changes that cannot be refused, such as those of other nodes.
    const bool is_allocated =
        std::ranges::all_of(queue_, [](const chunk& each) { return each.segment_bytes == 0; });
    return !is_lost_ && !is_short() &&
           (!is_full() || (is_allocated && room_ > segments_.next_bytes() / 4 + bytes));
}

// --- Waiting.

void journal::commit() noexcept {
    if (last() > durable_) {
        wanted_ = last();
        work_.set();
    }
}

net::task<> journal::until_durable(std::uint64_t number) {
    const std::uint64_t interruptions = interruptions_;
    if (number > durable_) {
        wanted_ = std::max(wanted_, number);
        work_.set();
    }
    while (durable_ < number || is_lost_) {
        if (!is_lost_) {
            co_await has_progressed_.wait();
        }
        // `durable_` later moves past the dropped records, so it cannot tell whether this one was among them.
        if (interruptions_ != interruptions || is_lost_) {
            throw_error(errc::not_durable,
                        fmt::format("waiting for record {} of the journal in {}, which was interrupted",
                                    number, folder_));
        }
    }
}

net::nanoseconds journal::unsynced_age() const noexcept {
    const net::monotonic_time oldest =
        std::min(unsynced_since_, queue_.empty() ? net::no_deadline : queue_.front().appended);
    // Before its sync is due, a record waits for the disk only during an operation.
    const net::monotonic_time began = stalls_at_ == net::no_deadline ? stalls_at_ : stalls_at_ - stall_min;
    return loop_.now() - std::min({loop_.now(), began, net::later(oldest, options_.sync_interval)});
}

[[gnu::cold]] net::task<> journal::finish() {
    co_await check_names();
    co_await until_durable(last());
    if (length_.durable > 0) {
        co_await write_length(2);
    }
}

void journal::report_progress() {
    has_progressed_.set();
    has_progressed_.reset();
    if (progressed_) {
        progressed_();
    }
}

// --- Running.

net::task<> journal::run() {
    co_await net::with_scope(&journal::run_both, this);
}

net::task<> journal::run_both(net::scope& children, journal* self) {
    children.spawn(self->segments_.run());
    children.spawn(self->watch());
    children.spawn(self->write());
    children.spawn(self->record_lengths());
    co_await self->watch_names();
}

[[gnu::cold]] net::task<> journal::watch_names() {
    while (!is_lost_) {
        co_await net::sleep_for(between_name_checks);
        co_await check_names();
    }
}

[[gnu::cold]] net::task<> journal::check_names() {
    std::string reason;
    const std::uint32_t generation = file_generation_;
    try {
        if (length_file_.exists()) {
            co_await length_file_.open();
        }
        if (file_) {
            co_await open_same_file(file_->file().path(), file_->file().origin());
        }
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        // Other errors say nothing about the name. A segment that the journal has left may have been deleted.
        if ((e.code() == std::errc::no_such_file_or_directory || e.code() == std::errc::not_a_directory) &&
            generation == file_generation_) {
            reason = e.what();
        }
    }
    if (reason.empty() || is_lost_) {
        co_return;
    }
    loop_.log(
        net::log_level::error, journal_component, "directory_lost",
        fmt::format("{} was deleted, replaced or unmounted, so its disk counts as failed until this process "
                    "is restarted: {}",
                    folder_, reason),
        {{"directory", folder_}, {"reason", reason}});
    is_lost_ = true;
    drop_queue();
}

// --- The length.

void journal::note_start_file() noexcept {
    if (!std::exchange(length_.has_start_file, true)) {
        is_length_outdated_ = true;
        work_.set();
    }
}

bool journal::is_idle_with_outdated_length() const noexcept {
    return is_length_outdated_ && queue_.empty() && durable_ == written_;
}

void journal::request_length(unsigned copies) noexcept {
    is_length_outdated_ = false;
    copies_due_ = std::max(copies_due_, copies);
    length_due_.set();
}

[[gnu::cold]] net::task<> journal::record_lengths() {
    for (bool has_failed = false;;) {
        co_await length_due_.wait();
        length_due_.reset();
        const unsigned copies = std::exchange(copies_due_, 0);
        const std::string failure = co_await failure_of(write_length(copies));
        if (!failure.empty() && !has_failed) {
            loop_.log(net::log_level::warning, journal_component, "journal_length_failed", failure,
                      {{"directory", folder_}, {"reason", failure}});
        }
        has_failed = !failure.empty();
        if (has_failed) {
            co_await net::sleep_for(between_name_checks);
            request_length(copies);
        }
    }
}

[[gnu::cold]] net::task<> journal::write_length(unsigned copies) {
    journal_length now = length_;
    now.segments.assign(segments_.used().begin(), segments_.used().end());
    return length_file_.write(std::move(now), copies);
}

// --- Writing and syncing.

net::task<> journal::watch() {
    for (;;) {
        co_await stall_check_.wait();
        stall_check_.reset();
        const bool was_stalled = std::exchange(is_stalled_, stalls_at_ <= loop_.now());
        next_stall_check_ = is_stalled_ ? net::no_deadline : stalls_at_;
        stall_timer_.set(next_stall_check_);
        if (is_stalled_ && !was_stalled) {
            loop_.log(
                net::log_level::info, journal_component, "journal_stalled",
                fmt::format("the journal in {} has been waiting for its disk for half a second", folder_),
                {{"directory", folder_}});
        }
        if (is_stalled_ != was_stalled) {
            report_progress();
        }
    }
}

void journal::note_operation(net::monotonic_time began) {
    stalls_at_ = net::later(began, stall_min);
    if (is_stalled_) {
        stall_check_.set();
    } else if (stalls_at_ < next_stall_check_) {
        next_stall_check_ = stalls_at_;
        stall_timer_.set(next_stall_check_);
    }
}

net::task<> journal::write() {
    for (;;) {
        co_await work_.wait();
        work_.reset();
        // The last records of an idle journal have no later ones that call them durable. One copy of the length is
        // enough for them, and keeps a slow writer at two syncs for each write.
        if (is_idle_with_outdated_length() &&
            net::later(synchronized_, options_.sync_interval) <= loop_.now()) {
            synchronized_ = loop_.now();
            request_length(1);
        }
        std::optional<std::system_error> failure;
        try {
            co_await write_queue();
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            failure = e;
        }
        note_operation(net::no_deadline);
        if (failure && is_shortage(failure->code())) [[unlikely]] {
            requeue_unsynced();
            co_await pause_for(failure->what());
            work_.set();
        } else {
            if (failure) {
                give_up_segment(failure->what());
            }
            end_shortage();
        }
        sync_due_.set(written_ > durable_ || is_idle_with_outdated_length()
                          ? net::later(synchronized_, options_.sync_interval)
                          : net::no_deadline);
        check();
    }
}

net::task<> journal::write_queue() {
    if (is_short() && file_) [[unlikely]] {
        co_await file_->rewind();
    }
    // Records that are appended during this call are left for the next call, after the sync.
    const std::uint64_t until = last();
    while (!queue_.empty() && written_ < until) {
        note_operation(loop_.now());
        if (queue_.front().segment_bytes != 0) {
            // A segment's first record declares all earlier ones durable. If it reached the disk before them, a loss of
            // power would look like damage. The next sync also covers only the new file.
            if (written_ > durable_) {
                co_await synchronize();
                continue; // the queue may have changed
            }
            const std::uint64_t interruptions = interruptions_;
            co_await enter_segment();
            if (interruptions != interruptions_) {
                co_return; // the queued records were dropped; later records can use this segment
            }
            file_generation_ = queue_.front().generation;
        }
        const chunk& next = unsynced_.emplace_back(std::move(queue_.front()));
        queue_.pop_front();
        unsynced_since_ = std::min(unsynced_since_, next.appended);
        queued_bytes_ -= next.size();
        unsynced_bytes_ += next.size() + sizeof(chunk);
        if (next.large != nullptr) {
            co_await write_large(next);
            written_ = next.last;
            continue;
        }
        // One operation writes and syncs, but it covers only its own bytes. So nothing earlier may be unsynced.
        if (queue_.empty() && written_ == durable_ && wanted_ > durable_) {
            co_await file_->append_durably(next.bytes);
            written_ = next.last;
            note_durable();
            co_return;
        }
        co_await file_->append(next.bytes);
        written_ = next.last;
    }
    const bool is_due = net::later(synchronized_, options_.sync_interval) <= loop_.now() ||
                        unsynced_bytes_ > options_.backlog_bytes_max / 4;
    if (written_ > durable_ && (wanted_ > durable_ || is_due)) {
        co_await synchronize();
    }
}

[[gnu::cold]] net::task<> journal::enter_segment() {
    const std::uint64_t bytes = queue_.front().segment_bytes;
    // An interruption or a shortage can leave a segment that was entered, but has no records.
    if (file_ && file_->size() == 0 && file_->capacity() >= bytes) {
        co_return;
    }
    const std::optional<std::string> path = co_await segments_.enter(bytes, queue_.front().first);
    // Closing the previous segment first frees the descriptors that the next one needs.
    file_.reset();
    while (path && !file_) {
        std::string shortage;
        try {
            file_ = co_await segment_writer::open(*path, bytes);
        } catch (const std::system_error& e) {
            if (!is_shortage(e.code())) {
                throw;
            }
            shortage = e.what();
        }
        if (!file_) {
            co_await pause_for(std::move(shortage));
        }
    }
}

net::task<> journal::write_large(const chunk& next) {
    // The steps grow with the backlog: a long turn of the loop is better than an interrupted journal.
    const std::size_t step_bytes =
        std::clamp<std::size_t>(queued_bytes_ / 16, 512UL * 1024, 4UL * 1024 * 1024);
    // The header comes first, and holds the checksum. So the payload is read twice, instead of being kept in memory.
    large_payload& payload = *next.large;
    net::turn_budget budget(loop_, step_bytes);
    std::uint32_t checksum = 0;
    payload.rewind();
    for (auto piece = payload.next(); !piece.empty(); piece = payload.next()) {
        checksum = codec::crc32c(piece, checksum);
        if (budget.spend(piece.size())) {
            co_await net::next_turn();
        }
    }
    std::vector<std::byte> buffer = next.bytes;
    const std::uint64_t end = file_->size() + buffer.size() + record_bytes(payload.size());
    append_record_header(buffer, next.large_head, payload.size(), checksum);
    payload.rewind();
    for (auto piece = payload.next(); !piece.empty(); piece = payload.next()) {
        buffer.insert(buffer.end(), piece.begin(), piece.end());
        if (buffer.size() >= step_bytes) {
            co_await file_->append(buffer);
            note_operation(loop_.now());
            buffer.clear();
        }
        if (budget.spend(piece.size())) {
            co_await net::next_turn();
        }
    }
    const std::uint64_t unpadded = file_->size() + buffer.size();
    PHOENIX_ASSERT(unpadded <= end && end - unpadded < 8, "a payload has its announced size", unpadded, end);
    buffer.resize(end - file_->size());
    if (!buffer.empty()) {
        co_await file_->append(buffer);
    }
}

net::task<> journal::synchronize() {
    note_operation(loop_.now());
    co_await file_->synchronize();
    note_durable();
}

void journal::note_durable() {
    PHOENIX_ASSERT(durable_ <= written_ && written_ < next_,
                   "durability is never revoked, and covers only records that exist", durable_, written_,
                   next_);
    unsynced_.clear();
    unsynced_bytes_ = 0;
    if (is_lost_) [[unlikely]] {
        return;
    }
    durable_ = written_;
    synchronized_ = loop_.now();
    unsynced_since_ = net::no_deadline;
    // After a restart, the numbers go back while the last records are repeated.
    if (durable_ >= length_.durable) {
        length_.durable = durable_;
        is_length_outdated_ = true;
        if (std::exchange(length_.generation, file_generation_) != file_generation_) {
            request_length(2);
        }
    }
    repeated_bytes_ = 0;
    segments_.note_durable(durable_);
    report_progress();
}

// --- Shortages and failures.

[[gnu::cold]] net::task<> journal::pause_for(std::string shortage) {
    const bool is_new = !is_short();
    shortage_pause_ = pause_in_shortage(shortage_pause_);
    note_operation(net::no_deadline);
    if (is_new) {
        loop_.log(net::log_level::error, journal_component, "journal_full",
                  "changes that must be durable are refused until the journal can be written: " + shortage,
                  {{"directory", folder_}, {"reason", shortage}});
        report_progress();
    }
    co_await net::sleep_for(shortage_pause_);
}

void journal::end_shortage() {
    if (is_short()) [[unlikely]] {
        shortage_pause_ = {};
        loop_.log(net::log_level::info, journal_component, "journal_has_room",
                  "the journal can be written again", {{"directory", folder_}});
        report_progress();
    }
}

[[gnu::cold]] void journal::requeue_unsynced() {
    for (chunk& each : std::views::reverse(unsynced_)) {
        queued_bytes_ += each.size();
        queue_.push_front(std::move(each));
    }
    unsynced_.clear();
    unsynced_bytes_ = 0;
    unsynced_since_ = net::no_deadline;
    written_ = durable_;
    // Only a sync shows that the shortage has ended.
    wanted_ = last();
}

void journal::interrupt(const std::string& why) {
    if (is_lost_) {
        return;
    }
    loop_.log(net::log_level::error, journal_component, "journal_interrupted",
              fmt::format("the journal in {} was interrupted, and continues after the next snapshot: {}",
                          folder_, why),
              {{"directory", folder_}, {"reason", why}});
    drop_queue();
}

void journal::drop_queue() {
    queue_.clear();
    queued_bytes_ = 0;
    room_ = 0;
    follows_gap_ = true;
    is_filling_ = false;
    ++interruptions_;
    segments_.interrupt();
    report_progress();
}

void journal::give_up_segment(const std::string& why) {
    // The sync is not repeated. After a failure, the kernel marks the pages as clean, so a second sync would succeed
    // without writing them (A. Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
    file_.reset();
    unsynced_.clear();
    unsynced_bytes_ = 0;
    unsynced_since_ = net::no_deadline;
    written_ = durable_;
    segments_.note_failure();
    interrupt(why);
}

void journal::check() const noexcept {
    PHOENIX_ASSERT(durable_ <= written_ && written_ < next_, "records are written before they are durable",
                   durable_, written_, next_);
    PHOENIX_ASSERT(!queue_.empty() || queued_bytes_ == 0, "no bytes are queued without a chunk",
                   queued_bytes_);
}

void journal_options::validate(const char* path) const {
    const options_check expect("node_options", path);
    constexpr std::uint64_t page = 4096;
    expect(segment_bytes >= page, "segment_bytes", "at least 4096");
    expect(first_segment_bytes >= page, "first_segment_bytes", "at least 4096");
    expect(sync_interval > net::nanoseconds(0), "sync_interval", "above zero");
    expect(backlog_bytes_max >= page, "backlog_bytes_max", "at least 4096");
}

} // namespace phoenix::replication
