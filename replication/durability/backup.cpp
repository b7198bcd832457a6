#include <phoenix/replication/durability/backup.hpp>

#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/durability/data_directory.hpp>
#include <phoenix/replication/durability/inspection.hpp>
#include <phoenix/replication/durability/snapshot.hpp>
#include <phoenix/replication/journal/journal_reader.hpp>

#include <algorithm>
#include <array>
#include <cstring>
#include <exception>
#include <optional>
#include <span>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

constexpr std::size_t copied_at_once = 1024UL * 1024;
/// The last record of a backup. Its payload is the count of the records before it.
constexpr auto end_record = record_kind{0x454E44};

[[nodiscard]] net::file_options writing(bool truncates) noexcept {
    net::file_options how;
    how.access = net::file_access::read_write;
    how.creation = net::file_creation::if_missing;
    how.truncate = truncates;
    return how;
}

/// Copies a part of a file. Returns the number of bytes copied, which is less than `bytes` if `from` ends early.
[[nodiscard]] net::task<std::uint64_t> copy(const net::file& from, std::uint64_t offset, net::file& to,
                                            std::uint64_t at, std::uint64_t bytes) {
    std::vector<std::byte> buffer(std::min<std::uint64_t>(bytes, copied_at_once));
    std::uint64_t copied = 0;
    while (copied < bytes) {
        const std::size_t wanted = std::min<std::uint64_t>(buffer.size(), bytes - copied);
        const std::size_t taken = co_await from.read_at(offset + copied, std::span(buffer).first(wanted));
        if (taken == 0) {
            break;
        }
        co_await to.write_at(at + copied, std::span(buffer).first(taken));
        copied += taken;
    }
    co_return copied;
}

/// Writes an empty snapshot. Used for a node that has no snapshot yet.
[[nodiscard]] net::task<snapshot_head> write_empty_snapshot(std::string path, journal_owner owner) {
    const type_registry types;
    const object_store nothing(types, {1, 1});
    snapshot_head head;
    head.id = head.next_record = 1;
    head.owner = owner;
    const snapshot_gate gate = []() -> net::task<crdt::version_vector> {
        co_return crdt::version_vector();
    };
    snapshot_content content;
    const codec::limits limits;
    const std::uint64_t bytes =
        co_await write_snapshot(std::move(path), head, std::move(content), nothing, limits, gate);
    head.bytes = bytes - snapshot_head_bytes;
    co_return head;
}

/// Appends the journal's records to a backup, followed by a final record that holds their count.
class record_file {
public:
    record_file(net::file& to, std::uint64_t at) noexcept : file_(to), end_(at) {}

    void add(const record& added) {
        const std::array pieces{added.payload};
        append_record(buffer_, added, pieces);
        ++records_;
    }

    [[nodiscard]] net::task<> flush() {
        co_await file_.write_at(end_, buffer_);
        end_ += buffer_.size();
        buffer_.clear();
    }

    [[nodiscard]] net::task<backup_size> finish() {
        const std::array pieces{std::as_bytes(std::span(&records_, 1))};
        append_record(buffer_, {end_record, 0, 0}, pieces);
        co_await flush();
        co_await file_.resize(end_);
        co_await file_.sync_data();
        co_return backup_size{end_, records_};
    }

private:
    net::file& file_;
    std::uint64_t end_;
    std::uint64_t records_ = 0;
    std::vector<std::byte> buffer_;
};

/// Returns nothing if a part of the data cannot be read, perhaps because the node has just replaced it.
[[nodiscard]] net::task<std::optional<backup_size>> try_backup(std::string directory, std::string to) {
    std::optional<snapshot_head> head = co_await find_snapshot(directory);
    const bool has_snapshot = head.has_value();
    if (!has_snapshot) {
        const auto ignore = [](const record&) {
        };
        const journal_content journal = co_await read_journal(directory, 1, ignore);
        head = co_await write_empty_snapshot(to, journal.owner);
    }
    net::file made = co_await net::file::open(to, writing(false));
    const std::uint64_t snapshot_end = snapshot_head_bytes + head->bytes;
    if (has_snapshot) {
        const net::file snapshot = co_await net::file::open(snapshot_path(directory, head->id));
        co_await copy(snapshot, 0, made, 0, snapshot_end);
        const bool is_whole = co_await is_intact(to, *head);
        if (!is_whole) {
            co_return std::nullopt;
        }
    }
    record_file records(made, snapshot_end);
    const auto add = [&records](const record& each) {
        records.add(each);
    };
    const auto flush = [&records] {
        return records.flush();
    };
    const journal_content found = co_await read_journal(directory, head->next_record, add, flush);
    if (!found.damaged.empty() || found.has_gap) {
        co_return std::nullopt;
    }
    if (!has_snapshot && found.used.empty()) {
        throw_error(errc::unreadable_data, "writing a backup: " + directory + " contains no data of a node");
    }
    co_return co_await records.finish();
}

/// The name prefix of restored files. The files are renamed once all of them are complete.
constexpr std::string_view is_unfinished = "restoring-";

/// Removes the files of a failed restore.
[[nodiscard]] net::task<> remove_unfinished(std::string directory) {
    const std::vector<std::string> names = co_await net::list_directory(directory);
    for (const std::string& name : names) {
        if (name.starts_with(is_unfinished)) {
            co_await net::remove_file(directory + "/" + name);
        }
    }
}

/// Copies the records of a backup into the segments of a new journal.
class journal_maker {
public:
    journal_maker(std::string directory, const snapshot_head& head) noexcept
        : directory_(std::move(directory)), head_(head), next_(head.next_record) {}

    /// Returns false if a record is missing or damaged.
    [[nodiscard]] net::task<bool> copy_from(const net::file& backup, std::uint64_t at, std::uint64_t end) {
        std::size_t window = segment_bytes;
        std::vector<std::byte> buffer;
        while (at < end) {
            buffer.resize(std::min<std::uint64_t>(window, end - at));
            const std::size_t taken = co_await backup.read_at(at, buffer);
            buffer.resize(taken);
            const std::size_t used = whole_records(buffer);
            if (count_) {
                co_return *count_ == next_ - head_.next_record&& at + used == end;
            }
            if (used == 0) {
                if (taken == end - at) {
                    co_return false;
                }
                window *= 2; // the next record is larger than the window
                continue;
            }
            co_await write_segment(std::span(buffer).first(used));
            at += used;
        }
        co_return false;
    }

    /// Gives the segments their final names. Renames the first segment last, since the others are useless without it.
    [[nodiscard]] net::task<> publish() {
        for (std::uint64_t number = segments_; number > 0; --number) {
            co_await net::rename_file(segment_path(number, is_unfinished), segment_path(number, ""));
        }
    }

private:
    [[nodiscard]] std::string segment_path(std::uint64_t number, std::string_view prefix) const {
        return directory_ + "/" + std::string(prefix) + "segment-" + std::to_string(number);
    }

    static constexpr std::size_t segment_bytes = 16UL * 1024 * 1024;

    /// Returns the size of the complete records at the start of `bytes`. Sets `count_` on reaching the `end_record`.
    [[nodiscard]] std::size_t whole_records(std::span<const std::byte> bytes) {
        std::size_t used = 0;
        begin_ = next_;
        while (const std::optional<record> each = read_record(bytes, used)) {
            if (each->kind == end_record) {
                if (next_ == begin_) {
                    std::uint64_t count = 0;
                    std::memcpy(&count, each->payload.data(), std::min(sizeof(count), each->payload.size()));
                    count_ = count;
                    used += record_bytes(each->payload.size());
                }
                break;
            }
            if (each->number != next_) {
                break;
            }
            ++next_;
            used += record_bytes(each->payload.size());
        }
        return used;
    }

    [[nodiscard]] net::task<> write_segment(std::span<const std::byte> records) {
        std::vector<std::byte> content;
        segment_begin begin;
        begin.first = begin.replaces_from = begin_;
        begin.durable = begin_ - 1;
        begin.generation = ++segments_;
        begin.owner = head_.owner;
        append_segment_begin(content, begin);
        std::size_t at = 0;
        while (std::optional<record> each = read_record(records, at)) {
            each->generation = begin.generation;
            const std::array pieces{each->payload};
            append_record(content, *each, pieces);
            at += record_bytes(each->payload.size());
        }
        net::file segment = co_await net::file::open(segment_path(segments_, is_unfinished), writing(true));
        co_await segment.write_at(0, content);
        co_await segment.sync_data();
    }

    const std::string directory_;
    const snapshot_head head_;
    std::uint64_t next_;
    std::uint64_t begin_ = 0;
    std::uint32_t segments_ = 0;
    std::optional<std::uint64_t> count_;
};

[[noreturn]] void refuse_backup(const std::string& file) {
    throw_error(errc::unreadable_data, "restoring a backup: " + file + " is damaged or incomplete");
}

} // namespace

net::task<backup_size> write_backup(std::string directory, std::string to) {
    const std::string unfinished = to + ".new";
    std::optional<backup_size> done;
    std::exception_ptr failure;
    constexpr int attempts_max = 5;
    for (int attempt = 0; attempt < attempts_max && !done; ++attempt) {
        try {
            failure = nullptr;
            done = co_await try_backup(directory, unfinished);
            if (done) {
                co_await net::rename_file(unfinished, to);
            }
        } catch (const std::system_error& e) {
            failure = std::current_exception();
            if (e.code() != std::errc::no_such_file_or_directory) {
                break;
            }
            // Retry, since the running node may have deleted an obsolete file during the backup.
        }
    }
    if (!done || failure) {
        co_await discard_file(unfinished);
        if (failure) {
            std::rethrow_exception(failure);
        }
        throw_error(errc::unreadable_data,
                    "writing a backup of " + directory +
                        ": a part of the data cannot be read. Check it with phoenix-journal");
    }
    co_await net::sync_directory(directory_of(to));
    co_return *done;
}

net::task<> restore_backup(std::string from, std::string directory) {
    const std::vector<std::string> names = co_await net::list_directory(directory);
    const bool is_used = std::ranges::any_of(names, [](const std::string& each) {
        return is_segment_name(each) || each.starts_with("snapshot-");
    });
    if (is_used) {
        throw std::system_error(std::make_error_code(std::errc::directory_not_empty),
                                "restoring a backup: " + directory + " contains the data of a node");
    }
    const net::file backup = co_await net::file::open(from);
    const std::optional<snapshot_head> head = co_await read_snapshot_head(from);
    bool has_snapshot = false;
    if (head) {
        has_snapshot = co_await is_intact(from, *head);
    }
    if (!has_snapshot) {
        refuse_backup(from);
    }
    const std::uint64_t snapshot_end = snapshot_head_bytes + head->bytes;
    const std::uint64_t bytes = co_await backup.size();
    const std::string unfinished = directory + "/" + std::string(is_unfinished) + "snapshot";
    journal_maker journal(directory, *head);
    bool is_complete = false;
    std::exception_ptr failure;
    try {
        is_complete = co_await journal.copy_from(backup, snapshot_end, bytes);
        if (is_complete) {
            net::file made = co_await net::file::open(unfinished, writing(true));
            co_await copy(backup, 0, made, 0, snapshot_end);
            co_await made.sync_data();
        }
    } catch (...) {
        failure = std::current_exception();
    }
    net::event stopped;
    if (!is_complete || failure) {
        co_await net::shielded(remove_unfinished(directory), stopped);
        if (failure) {
            std::rethrow_exception(failure);
        }
        refuse_backup(from);
    }
    // A cancellation must not leave only some of the files with their final names.
    co_await net::shielded(journal.publish(), stopped);
    co_await net::shielded(net::rename_file(unfinished, snapshot_path(directory, head->id)), stopped);
    co_await net::sync_directory(directory);
}

} // namespace phoenix::replication
