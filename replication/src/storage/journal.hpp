// A journal: records that survive a process crash or a power failure.
//
//   const journal_content before = co_await read_journal(folder, from, visit);
//   journal log(loop, folder, options, {cluster, node, incarnation}, before, [] { ... });
//   children.spawn(log.run());
//   const std::uint64_t number = log.append(kind, pieces);
//   co_await log.until_durable(number);
//
// Records are written immediately. They are synced (flushed to disk) together: whenever a caller waits for one of them,
// and at least once per journal_options::sync_interval. Records are kept in segments: preallocated files, which start
// small and get larger as the journal is used. A segment is reused once forget_before() has released its records.
// Appending thus neither changes the size of a file nor allocates disk space.
//
// During a shortage of space, quota or descriptors, records wait in memory, and has_room() returns false. On btrfs or
// NFS, even a write or a sync within a segment can meet one. So the journal keeps all records until they are durable,
// and then writes them again.
//
// If too many records wait, the journal is interrupted: it drops them, and continues in a new segment. Any other
// failure of a write or a sync also interrupts the journal, and drops all records that are not durable. The failed
// segment is never reused, since the kernel may have lost data. After an interruption, users must append the dropped
// data again, or write a snapshot.
//
// The journal records its durable length in a file of its own (length_file.hpp): after the first sync of each segment,
// once it has been idle for a sync interval, and in finish(). No caller of until_durable() waits for that.
//
// A sync succeeds even if the file has lost its name. So the journal checks once a second that its paths still lead to
// its files. If its folder was deleted, replaced or unmounted, it is *lost*: it drops all records from then on.
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>
#include <phoenix/replication/options.hpp>

#include "storage/length_file.hpp"
#include "storage/segment_pool.hpp"
#include "storage/segment_writer.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// A record's payload that is too large to be copied or checksummed in one turn of the event loop.
/// The journal reads it at least twice: first for the checksum, then to write it.
class large_payload {
public:
    large_payload() = default;
    large_payload(const large_payload&) = delete;
    large_payload& operator=(const large_payload&) = delete;
    virtual ~large_payload() = default;

    /// The total size of the pieces.
    [[nodiscard]] virtual std::size_t size() const noexcept = 0;

    /// Returns the next piece, or an empty span at the end. A piece is valid until the next call. If next() throws
    /// std::system_error, the journal is interrupted.
    [[nodiscard]] virtual std::span<const std::byte> next() = 0;

    /// Makes next() return the same bytes again, from the beginning.
    virtual void rewind() = 0;
};

class journal {
public:
    /// Continues the journal that read_journal() has found. `owner` must outlive the journal. `progressed` is called
    /// after records became durable, after an interruption, and when is_full() or is_stalled() may have changed.
    journal(net::loop& owner, std::string folder, const journal_options& options, const journal_owner& who,
            journal_content before, std::function<void()> progressed);

    journal(const journal&) = delete;
    journal& operator=(const journal&) = delete;
    ~journal();

    /// Writes records until the task is cancelled, or the journal is lost.
    [[nodiscard]] net::task<> run();

    /// Appends a record, whose payload consists of `pieces`. Returns its number.
    std::uint64_t append(record_kind kind, std::span<const std::span<const std::byte>> pieces);

    std::uint64_t append(record_kind kind, std::span<const std::byte> payload) {
        return append(kind, std::span(&payload, 1));
    }

    /// Like the overload above, but does not copy the payload: run() reads and writes it in steps.
    std::uint64_t append(record_kind kind, std::unique_ptr<large_payload> payload);

    /// The number of the last record; 0 if there has never been one.
    [[nodiscard]] std::uint64_t last() const noexcept { return next_ - 1; }

    /// All records up to this number are durable, except those that interruptions have dropped.
    [[nodiscard]] std::uint64_t durable() const noexcept { return durable_; }

    [[nodiscard]] std::uint64_t interruptions() const noexcept { return interruptions_; }

    /// The number of interruptions whose only cause was a backlog that the disk did not write fast enough.
    [[nodiscard]] std::uint64_t overflows() const noexcept { return overflows_; }

    /// Makes all records durable as soon as possible.
    void commit() noexcept;

    /// Waits until a record is durable. Throws errc::not_durable if the journal was interrupted before that, or
    /// is lost.
    [[nodiscard]] net::task<> until_durable(std::uint64_t number);

    /// Checks the names, makes all records durable, and records the length. Call it before the process exits. Throws
    /// like until_durable(), and the errors of net::file.
    [[nodiscard]] net::task<> finish();

    /// Sets journal_length::has_start_file. Call it once that file is durable.
    void note_start_file() noexcept;

    /// True if the journal's files have lost their names. This also counts as an interruption, and it never ends.
    [[nodiscard]] bool is_lost() const noexcept { return is_lost_; }

    /// False if records of `bytes` bytes might not become durable soon because the disk is full, or the journal lost.
    [[nodiscard]] bool has_room(std::size_t bytes) const noexcept;

    /// True if so many records are waiting to be written that appending more may soon interrupt the journal.
    [[nodiscard]] bool is_behind() const noexcept { return queued_bytes_ > options_.backlog_bytes_max / 4; }

    void set_backlog_max(std::size_t bytes) noexcept { options_.backlog_bytes_max = bytes; }

    /// True while a write or a sync has been under way for more than half a second.
    [[nodiscard]] bool is_stalled() const noexcept { return is_stalled_; }

    /// The time for which the oldest record that is not durable has been waiting for the disk; 0 if there is none. A wait
    /// for journal_options::sync_interval does not count.
    [[nodiscard]] net::nanoseconds unsynced_age() const noexcept;

    /// The size of the records that are not written yet.
    [[nodiscard]] std::size_t backlog_bytes() const noexcept { return queued_bytes_; }

    /// True while a shortage keeps records from being written; also if no segment can be allocated, and no suitable one
    /// is free apart from the reserved segment.
    [[nodiscard]] bool is_full() const noexcept { return is_short() || segments_.is_full(); }

    /// Sets whether the reserved segment may be used. While the disk is full, this segment is kept for records that
    /// must be durable before any space can be freed.
    void use_reserve(bool may) noexcept { segments_.use_reserve(may); }

    /// True if the unwritten records need a segment that cannot be allocated, since the reserved one is too small.
    [[nodiscard]] bool exceeds_reserve() const noexcept {
        return segments_.is_full() && !segments_.fits_reserve(queued_bytes_);
    }

    /// Drops all records that were not written yet, and continues in a new segment. `why` is logged.
    void interrupt(const std::string& why);

    /// Releases the segments that contain only records before number `number`.
    void forget_before(std::uint64_t number) { segments_.forget_before(number); }

    /// Lets segments double only up to this size, unless the backlog needs larger ones.
    void limit_segment_growth(std::uint64_t bytes) noexcept { segments_.limit_growth(bytes); }

    /// Size of the segments in use, in bytes.
    [[nodiscard]] std::uint64_t bytes() const noexcept { return segments_.bytes(); }

    /// Sets the owner's new incarnation. The next record begins a new segment.
    void set_owner(const journal_owner& who);

private:
    /// Consecutive unwritten records that belong to one segment.
    struct chunk {
        std::vector<std::byte> bytes;
        std::uint64_t first = 0;
        std::uint64_t last = 0;
        /// The size of the segment that this chunk begins; 0 if it continues the current one.
        std::uint64_t segment_bytes = 0;
        std::uint32_t generation = 0;
        /// If not null, the chunk ends with a large record after `bytes`: `large_head` and this payload.
        std::unique_ptr<large_payload> large;
        record_head large_head;
        /// The time of the first record.
        net::monotonic_time appended = net::no_deadline;

        [[nodiscard]] std::size_t size() const noexcept {
            return bytes.size() + (large != nullptr ? record_bytes(large->size()) : 0);
        }
    };

    [[nodiscard]] static net::task<> run_both(net::scope& children, journal* self);
    [[nodiscard]] net::task<> write();
    [[nodiscard]] net::task<> write_queue();
    /// Begins a segment for the first chunk, unless the present one is still blank.
    [[nodiscard]] net::task<> enter_segment();
    /// Writes a chunk that ends with a large record.
    [[nodiscard]] net::task<> write_large(const chunk& next);
    [[nodiscard]] net::task<> synchronize();
    /// Keeps is_stalled() up to date.
    [[nodiscard]] net::task<> watch();
    /// Records that the previous operation on the disk has ended, and when the next one began; net::no_deadline for none.
    void note_operation(net::monotonic_time began);
    /// Marks all records written so far as durable.
    void note_durable();
    /// True if nothing waits to be written or synced, but the recorded length is outdated.
    [[nodiscard]] bool is_idle_with_outdated_length() const noexcept;
    void request_length(unsigned copies) noexcept;
    [[nodiscard]] net::task<> record_lengths();
    [[nodiscard]] net::task<> write_length(unsigned copies);
    /// Returns once the journal is lost.
    [[nodiscard]] net::task<> watch_names();
    /// Makes the journal lost if its files no longer have their names.
    [[nodiscard]] net::task<> check_names();
    void drop_queue();
    /// Interrupts the journal if the backlog has no room for a record of `bytes` bytes.
    void limit_backlog(std::size_t bytes);
    /// Returns the chunk for the next record, which has `bytes` bytes.
    [[nodiscard]] chunk& chunk_for(std::size_t bytes);
    /// Counts the record that was added to the last chunk. Returns its number.
    std::uint64_t count_record(std::size_t bytes);
    /// Appends a record even if the backlog is full.
    std::uint64_t enqueue(record_kind kind, std::span<const std::span<const std::byte>> pieces);
    void begin_segment(std::size_t record);

    [[nodiscard]] bool is_short() const noexcept { return shortage_pause_ > net::nanoseconds(0); }

    /// Reports a shortage, and waits until the next attempt is due.
    [[nodiscard]] net::task<> pause_for(std::string shortage);
    void end_shortage();
    /// Returns the records that are not durable to the queue. A failed sync may have dropped any of their bytes.
    void requeue_unsynced();
    /// Abandons the current segment after an error, and drops all records that are not durable.
    void give_up_segment(const std::string& why);
    void report_progress();
    void check() const noexcept;

    net::loop& loop_;
    const std::string folder_;
    journal_options options_;
    journal_owner owner_;
    std::function<void()> progressed_;

    std::uint64_t next_;
    std::uint64_t durable_;
    std::uint64_t written_;
    std::uint64_t interruptions_ = 0;
    std::uint64_t overflows_ = 0;
    /// The number of the last record that must become durable without delay.
    std::uint64_t wanted_ = 0;
    std::uint32_t generation_;
    /// True if the next segment follows an interruption.
    bool follows_gap_ = false;
    /// True if the next segment begins because the current one is full, and not for another reason.
    bool is_filling_ = false;
    /// The value for segment_begin::replaces_from in this process's first segment; empty once that segment exists.
    std::optional<std::uint64_t> replaces_from_;

    std::deque<chunk> queue_;
    std::size_t queued_bytes_ = 0;
    /// The chunks that have left the queue, and are not durable yet; and the memory that they take. They all belong to
    /// the current segment.
    std::vector<chunk> unsynced_;
    std::size_t unsynced_bytes_ = 0;
    /// The last pause between two attempts to write; zero unless there is a shortage.
    net::nanoseconds shortage_pause_{0};
    /// Size of the records that were appended again after the restart. Until the first sync, append() adds this size to
    /// its backlog limit.
    std::size_t repeated_bytes_ = 0;
    /// Free space in the segment of the last chunk, in bytes.
    std::uint64_t room_ = 0;

    /// The current segment, and its generation.
    std::optional<segment_writer> file_;
    std::uint32_t file_generation_ = 0;
    bool is_lost_ = false;

    /// The length that is durable now, which never decreases. Its list of segments is not kept up to date.
    journal_length length_;
    /// True if `length_` has changed since the last request_length().
    bool is_length_outdated_ = false;
    /// The number of copies that record_lengths() has to write.
    unsigned copies_due_ = 0;
    net::event length_due_;
    length_file length_file_;
    segment_pool segments_;
    /// Set when there is something to write or sync.
    net::event work_;
    net::event_timer sync_due_;
    net::monotonic_time synchronized_;
    /// chunk::appended of the oldest chunk that has left the queue, and is not durable yet.
    net::monotonic_time unsynced_since_ = net::no_deadline;
    /// The time at which the present operation counts as stalled. The timer is not moved for each operation, so it rings
    /// at the earlier time `next_stall_check_`.
    net::monotonic_time stalls_at_ = net::no_deadline;
    net::monotonic_time next_stall_check_ = net::no_deadline;
    net::event stall_check_;
    net::event_timer stall_timer_{loop_, stall_check_};
    bool is_stalled_ = false;
    /// Set and immediately reset by report_progress(), to wake until_durable().
    net::event has_progressed_;
};

} // namespace phoenix::replication
