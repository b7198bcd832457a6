#include <phoenix/replication/detail/storage/journal_reader.hpp>

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>

#include "storage/bundle.hpp"
#include "storage/file_io.hpp"
#include "storage/length_file.hpp"
#include "storage/shortage.hpp"

#include <algorithm>
#include <charconv>
#include <deque>
#include <functional>
#include <iterator>
#include <limits>
#include <optional>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] constexpr std::uint32_t first_generation(journal_series series) noexcept {
    return series == journal_series::first ? 1U << 24 : 1U << 31;
}

/// Generations below both series can belong to any journal.
[[nodiscard]] constexpr bool is_foreign(std::uint32_t generation, journal_series own) noexcept {
    const bool is_second = generation >= first_generation(journal_series::second);
    return generation >= first_generation(journal_series::first) &&
           is_second != (own == journal_series::second);
}

struct segment_file {
    journal_file file;
    segment_begin begin;
    /// False if the segment repeats records of earlier segments, and these copies might not be durable.
    bool is_durable = true;
};

/// Returns the last record that the file `length` vouches for in this segment; 0 if it names another segment.
[[nodiscard]] std::uint64_t recorded_end(const journal_content& found, const segment_begin& of) noexcept {
    return found.length && found.length->generation == of.generation ? found.length->durable : 0;
}

/// Returns the first `bytes` of a file, or all if there are fewer.
[[nodiscard]] net::task<std::vector<std::byte>> read_file(const net::file& from, std::uint64_t bytes) {
    std::vector<std::byte> content(bytes);
    const std::size_t taken = co_await read_with_retry(from, 0, content);
    content.resize(taken);
    co_return content;
}

[[nodiscard]] net::task<std::vector<std::byte>> read_file(std::string path) {
    const net::file from = co_await patient::open(std::move(path));
    const std::uint64_t bytes = co_await from.size();
    co_return co_await read_file(from, bytes);
}

/// Reads a segment, but returns no bytes if it contains only zeros, as a new one does.
[[nodiscard]] net::task<std::vector<std::byte>> read_unless_blank(const net::file& from,
                                                                  std::uint64_t bytes) {
    std::vector<std::byte> part(std::min<std::uint64_t>(bytes, 128UL * 1024));
    for (std::uint64_t at = 0; at < bytes; at += part.size()) {
        const std::size_t taken = co_await read_with_retry(from, at, part);
        if (end_of_records(std::span(part).first(taken)) != 0) {
            co_return co_await read_file(from, bytes);
        }
    }
    co_return std::vector<std::byte>();
}

/// Reconstructs the damaged first record of a segment from the later records. Returns nothing if the segment's records
/// are older than `from` or were not written completely; such a segment is not needed.
[[nodiscard]] std::optional<segment_begin> find_damaged_begin(std::span<const std::byte> content,
                                                              std::uint64_t from, journal_series series) {
    std::optional<segment_begin> guess;
    const std::size_t end = end_of_records(content);
    for (std::size_t at = 0; at < end; at += 8) {
        const std::optional<record> each = read_record(content, at);
        if (!each || each->kind == record_kind::segment_begin || each->number < from ||
            is_foreign(each->generation, series)) {
            continue;
        }
        if (!guess) {
            // Base the guess on the first readable record, since later ones can be stale.
            guess.emplace();
            guess->first = each->number;
            guess->replaces_from = segment_walk::no_limit;
            guess->durable = each->number - 1;
            guess->generation = each->generation;
        }
        // If no record calls the first one durable, the segment may just have been torn as it began. That is no damage.
        if (each->generation == guess->generation && each->durable >= guess->first) {
            return guess;
        }
    }
    return std::nullopt;
}

/// Sorts the segments. Moves a segment to `free` if later segments have replaced all of its records.
[[gnu::cold]] void put_in_order(std::vector<segment_file>& all, std::vector<journal_file>& free) {
    // Neither names nor record numbers give the order: files are reused, and a restart repeats numbers.
    std::ranges::sort(all, {}, [](const segment_file& each) { return each.begin.generation; });
    std::vector<segment_file> kept;
    for (segment_file& each : all) {
        while (!kept.empty() && kept.back().begin.first >= each.begin.replaces_from) {
            free.push_back(std::move(kept.back().file));
            kept.pop_back();
        }
        kept.push_back(std::move(each));
    }
    all = std::move(kept);
}

/// True if a segment contains all records from its first one up to number `until - 1`. Sets `*durable` if the segment's
/// content proves that these records are durable.
[[gnu::cold]] [[nodiscard]] net::task<bool> has_records_until(const segment_file& which, std::uint64_t until,
                                                              bool* durable) {
    const std::vector<std::byte> content = co_await read_file(which.file.path);
    segment_walk walk(content, which.begin);
    while (const auto next = walk.next()) {
        if (durable != nullptr && next->durable + 1 >= until) {
            *durable = true;
        }
    }
    co_return walk.expected() >= until;
}

/// Removes redundant segments. After a restart, the journal copies its last records to a new segment. If the copy is
/// complete, the old segments go to `found.free` (to `found.repeated` if the copy might not be durable). If the copy is
/// incomplete, but the old segment still has all of the records, the new segment goes to `found.free`.
[[gnu::cold]] [[nodiscard]] net::task<> remove_repeated(std::vector<segment_file>& all,
                                                        journal_content& found) {
    std::uint64_t durable = 0;
    for (std::size_t latest = all.size(); latest-- > 0;) {
        const segment_begin begin = all[latest].begin;
        const bool repeats =
            begin.first < begin.replaces_from && begin.replaces_from != segment_walk::no_limit;
        bool is_durable = std::max(durable, recorded_end(found, begin)) + 1 >= begin.replaces_from;
        bool is_complete = !repeats || is_durable;
        if (!is_complete) {
            is_complete = co_await has_records_until(all[latest], begin.replaces_from, &is_durable);
        }
        const auto index = all.begin() + static_cast<std::ptrdiff_t>(latest);
        bool is_needed = true;
        if (!is_complete && latest > 0) {
            const bool is_in_others =
                co_await has_records_until(all[latest - 1], begin.replaces_from, nullptr);
            is_needed = !is_in_others;
        }
        if (!is_needed) {
            found.free.push_back(std::move(index->file));
            all.erase(index);
            continue;
        }
        if (repeats && is_complete) {
            std::vector<journal_file>& to = is_durable ? found.free : found.repeated;
            std::vector<segment_file> kept;
            for (auto each = all.begin(); each != index; ++each) {
                if (each->begin.first >= begin.first) {
                    to.push_back(std::move(each->file));
                } else {
                    kept.push_back(std::move(*each));
                }
            }
            latest = kept.size();
            std::move(index, all.end(), std::back_inserter(kept));
            all = std::move(kept);
            all[latest].begin.replaces_from = begin.first; // it has all records from this number on
            all[latest].is_durable = is_durable;
        }
        // Only the first segment after a gap tells reliably which records before the gap are durable.
        durable = begin.follows_gap ? begin.durable : std::max(durable, begin.durable);
    }
}

/// Finds the segments in a folder, and their first records.
[[gnu::cold]] [[nodiscard]] net::task<std::vector<segment_file>>
find_segments(std::string folder, std::uint64_t from, journal_series series, journal_content& found) {
    std::vector<segment_file> all;
    // An earlier process may have ended before the names of its last files were durable.
    co_await patient::sync_directory(folder);
    // A running journal only gets longer, and creates the file `length` before its first segment. So that file is read
    // before the segments, and once more if it was not there yet.
    found.length = co_await read_length(folder);
    const std::vector<std::string> names = co_await patient::list_directory(folder);
    if (!found.length) {
        found.length = co_await read_length(folder);
    }
    if (found.length && is_foreign(found.length->generation, series)) {
        found.length.reset();
    }
    for (const std::string& name : names) {
        if (!is_segment_name(name)) {
            continue;
        }
        const std::string path = folder + "/" + name;
        const net::file opened = co_await patient::open(path);
        const std::uint64_t bytes = co_await opened.size();
        const std::vector<std::byte> head = co_await read_file(opened, segment_begin_bytes);
        std::optional<segment_begin> begin = read_segment_begin(head);
        // A file without a first record is usually a free one. But if only that record is damaged, treating the file as
        // free would overwrite durable records, and hide their loss. A record of the node's other journal is such
        // damage, too: the disk has misdirected a write.
        if (!begin || is_foreign(begin->generation, series)) {
            const std::vector<std::byte> whole = co_await read_unless_blank(opened, bytes);
            begin = find_damaged_begin(whole, from, series);
        }
        if (begin) {
            all.push_back({{path, bytes, begin->first}, *begin});
        } else {
            found.free.push_back({path, bytes});
        }
    }
    for (const segment_file& each : all) {
        if (each.begin.generation >= found.generation) {
            found.generation = each.begin.generation;
            found.owner = each.begin.owner;
        }
    }
    found.generation =
        std::max({found.generation, first_generation(series), found.length ? found.length->generation : 0});
    put_in_order(all, found.free);
    co_await remove_repeated(all, found);
    co_return all;
}

struct numbered_record {
    std::uint64_t number;
    kept_record content;
};

/// The parts keep the numbers of their originals, by which users skip those that a snapshot has.
[[gnu::cold]] [[nodiscard]] kept_record make_bundle(const std::deque<numbered_record>& parts) {
    crdt::byte_writer out;
    for (const auto& [number, each] : parts) {
        append_part(out, number, each);
    }
    return {bundle_kind, out.take()};
}

/// Collects journal_content::tail: the records that a restarted journal appends again.
class tail_keeper {
public:
    /// All records up to number `durable` are durable. `last` is null if there is no segment.
    tail_keeper(std::uint64_t durable, const segment_file* last) noexcept : durable_(durable) {
        if (last != nullptr) {
            // The records of a backlog do not tell that the earlier segments were synced.
            durable_ = std::max(durable_, last->begin.durable);
            kept_from_ = last->begin.first;
            keep_bytes_ = last->file.bytes / 8 * 7;
        }
    }

    void add(const record& next) {
        durable_ = std::max(durable_, next.durable);
        if (next.number >= kept_from_) {
            const std::size_t bytes = record_bytes(next.payload.size());
            if (keep_bytes_ < bytes) {
                kept_from_ = no_record;
            } else {
                keep_bytes_ -= bytes;
            }
        }
        drop_durable(kept_from_);
        records_.push_back({next.number, {next.kind, {next.payload.begin(), next.payload.end()}}});
    }

    void move_to(journal_content& found) {
        found.durable = durable_;
        if (!is_contiguous(found.next)) {
            drop_durable(no_record);
        }
        found.is_tail_contiguous = is_contiguous(found.next);
        // Copies with new numbers are read after their originals, so a torn write must not leave only some of them.
        if (!found.is_tail_contiguous) {
            return found.tail.push_back(make_bundle(records_));
        }
        for (numbered_record& each : records_) {
            found.tail.push_back(std::move(each.content));
        }
    }

private:
    /// Drops the durable records before number `until`.
    void drop_durable(std::uint64_t until) {
        while (!records_.empty() && records_.front().number <= std::min(durable_, until - 1)) {
            records_.pop_front();
        }
    }

    [[nodiscard]] bool is_contiguous(std::uint64_t next) const noexcept {
        return records_.empty() || records_.front().number + records_.size() == next;
    }

    static constexpr std::uint64_t no_record = std::numeric_limits<std::uint64_t>::max();

    std::deque<numbered_record> records_;
    std::uint64_t durable_;
    /// From this number on, even durable records are kept, as long as they fit into the remaining `keep_bytes_`.
    std::uint64_t kept_from_ = no_record;
    std::uint64_t keep_bytes_ = 0;
};

/// Adds a segment's damaged records to `found`, except those numbered below `from`.
void add_damage(const segment_walk& walk, std::uint64_t from, journal_content& found) {
    for (const record_range& each : walk.damaged()) {
        if (each.last >= from) {
            found.damaged.push_back({std::max(each.first, from), each.last});
        }
    }
}

/// Adds the files among `segments` that should have damaged records to journal_content::damaged_files.
[[gnu::cold]] void name_damaged(const std::vector<journal_file>& segments, journal_content& found) {
    for (auto each = segments.begin(); each != segments.end(); ++each) {
        const auto is_affected = [&](const record_range& lost) {
            return each->first <= lost.last && (each + 1 == segments.end() || lost.first < each[1].first);
        };
        if (std::ranges::none_of(found.damaged, is_affected)) {
            continue;
        }
        found.damaged_files += (found.damaged_files.empty() ? "" : ", ") + each->path;
        for (journal_file& unread : found.free) {
            unread.has_failed = unread.has_failed || unread.path == each->path;
        }
    }
}

/// Compares the records that were found with the journal's recorded length, and names the damaged files.
[[gnu::cold]] void check_length(const std::string& folder, std::uint64_t from, journal_content& found) {
    if (!found.length) {
        if (from > 1 || !found.used.empty() || !found.free.empty()) {
            // Any number of further records may have been durable.
            found.damaged.push_back({found.next, found.next});
            found.damaged_files = length_path(folder);
        }
        return;
    }
    if (found.next <= found.length->durable) {
        found.damaged.push_back({found.next, found.length->durable});
        found.next = found.length->durable + 1;
    }
    name_damaged(found.length->segments, found);
    if (!found.damaged.empty() && found.damaged_files.empty()) {
        found.damaged_files = folder + "/segment-*";
    }
}

} // namespace

bool is_segment_name(std::string_view name) noexcept {
    return name.starts_with("segment-");
}

net::task<> allocate_segment(net::file& to, std::uint64_t bytes) {
    // If the space were only allocated, the first write to each block would also change the file's metadata, which
    // slows down the sync. So the file is filled with zeros. Each write is 4 KiB. After larger writes, the kernel would
    // count every later small write as a large one (write_bytes in /proc/PID/io).
    constexpr std::uint64_t at_once = 4096;
    const std::vector<std::byte> zeros(std::min(bytes, at_once));
    try {
        // Fails before anything is written if there is not enough space.
        co_await to.preallocate(0, bytes);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::operation_not_supported) {
            throw;
        }
    }
    for (std::uint64_t at = 0; at < bytes;) {
        // Waking a worker thread costs more than such a write, so several writes share that.
        constexpr std::size_t writes_together = 32;
        std::vector<net::task<>> writes;
        for (; at < bytes && writes.size() < writes_together; at += zeros.size()) {
            const std::size_t part = std::min<std::uint64_t>(zeros.size(), bytes - at);
            writes.push_back(to.write_at(at, std::span(zeros).first(part)));
        }
        co_await net::when_all(std::move(writes));
    }
    co_await to.sync_data();
}

std::uint64_t last_segment_number(const journal_content& found) noexcept {
    std::uint64_t last = 0;
    for (const std::vector<journal_file>* const files : {&found.used, &found.repeated, &found.free}) {
        for (const journal_file& each : *files) {
            const std::string_view path = each.path;
            const std::string_view digits = path.substr(path.rfind('-') + 1);
            std::uint64_t number = 0;
            std::from_chars(digits.data(), digits.data() + digits.size(), number);
            last = std::max(last, number);
        }
    }
    return last;
}

net::task<journal_content> read_journal(std::string folder, std::uint64_t from,
                                        std::function<void(const record&)> visit, journal_series series) {
    net::loop& here = co_await net::this_loop();
    net::background_slice slice(here.background());
    journal_content found;
    const std::vector<segment_file> all = co_await find_segments(folder, from, series, found);
    // The length vouches only for its own segment. If a restart has copied that one, the copy may not be durable.
    const std::uint64_t recorded = all.empty() ? 0 : recorded_end(found, all.back().begin);
    tail_keeper tail(std::max(from - 1, recorded), all.empty() ? nullptr : &all.back());
    found.next = from;
    for (std::size_t index = 0; index < all.size(); ++index) {
        const segment_begin& begin = all[index].begin;
        const segment_begin* const next_begin = index + 1 < all.size() ? &all[index + 1].begin : nullptr;
        const std::uint64_t limit =
            next_begin != nullptr ? next_begin->replaces_from : segment_walk::no_limit;
        const std::uint64_t durable =
            std::max(next_begin != nullptr ? next_begin->durable : 0, recorded_end(found, begin));
        if (limit <= from) {
            // All records of this segment are also in a snapshot or in the next segment.
            // The file is not free while the copies may exist only in the page cache: a loss of power after its reuse
            // would take both.
            (all[index + 1].is_durable ? found.free : found.repeated).push_back(all[index].file);
            continue;
        }
        found.used.push_back(all[index].file);
        found.has_gap = found.has_gap || (begin.follows_gap && begin.first > from);
        if (found.next < begin.first) {
            // Records are missing between two segments. That is damage only if they were durable, and not dropped by an
            // interruption.
            if (found.next <= begin.durable) {
                found.damaged.push_back({found.next, std::min(begin.durable, begin.first - 1)});
            }
            found.next = begin.first;
        }
        const std::vector<std::byte> content = co_await read_file(all[index].file.path);
        segment_walk walk(content, begin, limit, durable);
        slice.begin();
        while (const auto next = walk.next()) {
            if (next->number < found.next) {
                continue; // an earlier segment has this record, too
            }
            visit_parts(*next, from, visit);
            tail.add(*next);
            found.next = next->number + 1;
            if (slice.spend(net::background_slice::steps_for_bytes(next->payload.size()))) {
                co_await net::next_turn();
                slice.begin();
            }
        }
        add_damage(walk, from, found);
        found.next = std::max(found.next, walk.expected());
    }
    check_length(folder, from, found);
    tail.move_to(found);
    if (!found.tail.empty() && found.is_tail_contiguous &&
        found.next - found.tail.size() == all.back().begin.first) {
        // A new segment will replace the last one, and must not claim more durable records than the replaced segment.
        found.durable = std::min(found.durable, all.back().begin.durable);
        found.does_tail_follow_gap = all.back().begin.follows_gap;
    }
    co_return found;
}

} // namespace phoenix::replication
