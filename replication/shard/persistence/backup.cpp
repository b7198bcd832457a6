#include <phoenix/replication/shard/persistence/backup.hpp>

#include <phoenix/codec/state_compression.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/options_check.hpp>
#include <phoenix/replication/shard/persistence/inspection.hpp>
#include <phoenix/replication/shard/persistence/manifest.hpp>
#include <phoenix/replication/shard/persistence/snapshot.hpp>
#include <phoenix/replication/storage/data_directory.hpp>
#include <phoenix/replication/storage/file_io.hpp>
#include <phoenix/replication/storage/journal_reader.hpp>

#include <fmt/format.h>

#include <algorithm>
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
/// With keyspaces, these records precede those of the journal, each in an item of its own: the manifest, and for each
/// snapshot of a placed shard, its start and its frames.
constexpr auto manifest_record = record_kind{0x4D414E};
constexpr auto shard_start_record = record_kind{0x534844};
constexpr auto shard_frame_record = record_kind{0x46524D};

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
    const snapshot_gate gate = []() -> net::task<batch_vector> {
        co_return batch_vector();
    };
    snapshot_content content;
    const codec::limits limits;
    co_return co_await write_snapshot(std::move(path), head, std::move(content), nothing, limits,
                                      codec::compression::none, gate);
}

/// Copies a snapshot, and compresses it anew. Returns the head of the copy; nothing if the original is damaged.
[[nodiscard]] net::task<std::optional<snapshot_head>>
copy_snapshot(std::string from, snapshot_head head, std::string to, codec::compression algorithm) {
    const net::file original = co_await net::file::open(std::move(from));
    net::file target = co_await net::file::open(to, write_truncated);
    block_reader in(original, snapshot_head_bytes, snapshot_head_bytes + head.bytes, head.id,
                    on_damage::stop);
    block_writer out(target, snapshot_head_bytes, head.id, algorithm);
    for (;;) {
        const std::span<const std::byte> item = co_await in.next();
        if (item.empty()) {
            break;
        }
        co_await out.add(item);
    }
    if (!in.is_intact()) {
        co_return std::nullopt;
    }
    co_await out.flush();
    head.bytes = out.end() - snapshot_head_bytes;
    co_await renew_snapshot_head(to, head);
    const bool is_whole = co_await is_intact(to, head);
    co_return is_whole ? std::optional(head) : std::nullopt;
}

/// Appends the journal's records to a backup, followed by a final record that holds their count. Each item
/// consists of whole records.
class record_file {
public:
    record_file(net::file& to, const snapshot_head& head, codec::compression algorithm) noexcept
        : file_(to), blocks_(to, snapshot_head_bytes + head.bytes, head.id, algorithm) {}

    void add(const record& added) {
        append_record(buffer_, added, added.payload);
        ++records_;
    }

    /// Appends a record that does not belong to the journal.
    [[nodiscard]] net::task<> add_item(record_kind kind, std::span<const std::byte> payload) {
        append_record(buffer_, {kind, 0, 0}, payload);
        co_await flush();
    }

    [[nodiscard]] net::task<> flush() {
        co_await blocks_.add(buffer_);
        buffer_.clear();
    }

    [[nodiscard]] net::task<backup_size> finish() {
        append_record(buffer_, {end_record, 0, 0}, std::as_bytes(std::span(&records_, 1)));
        co_await flush();
        co_await blocks_.flush();
        co_await file_.resize(blocks_.end());
        co_await file_.sync_data();
        co_return backup_size{blocks_.end(), records_};
    }

private:
    net::file& file_;
    block_writer blocks_;
    std::uint64_t records_ = 0;
    std::vector<std::byte> buffer_;
};

/// Appends the snapshot of a placed shard. Returns false if it cannot be read.
[[nodiscard]] net::task<bool> add_shard(record_file& to, std::string directory, copy_tag tag) {
    // The node may have written a later snapshot since the backup began.
    const std::string path = snapshot_path(directory, tag, 0);
    const net::file original = co_await net::file::open(path);
    const std::optional<snapshot_head> head = co_await read_snapshot_head(path);
    if (!head) {
        co_return false;
    }
    crdt::byte_writer start;
    start.write_fixed64(tag.copy);
    start.write_fixed64(head->id);
    start.write_fixed64(head->next_record);
    co_await to.add_item(shard_start_record, start.bytes());
    block_reader in(original, snapshot_head_bytes, snapshot_head_bytes + head->bytes, head->id,
                    on_damage::stop);
    for (;;) {
        const std::span<const std::byte> frame = co_await in.next();
        if (frame.empty()) {
            co_return in.is_intact();
        }
        co_await to.add_item(shard_frame_record, frame);
    }
}

/// Appends the manifest and the snapshots of the placed shards. Returns false if one of them cannot be read.
[[nodiscard]] net::task<bool> add_shards(record_file& to, std::string directory, const manifest& stored) {
    if (stored.has_file) {
        const std::vector<std::byte> encoded = stored.encode();
        co_await to.add_item(manifest_record, encoded);
    }
    bool are_intact = !stored.is_lost;
    for (const auto& each : stored.copies) {
        are_intact = are_intact && !each.second.has_lost_snapshot();
        if (are_intact && each.second.head && each.second.tag.shard.is_placed()) {
            are_intact = co_await add_shard(to, directory, each.second.tag);
        }
    }
    co_return are_intact;
}

/// Returns nothing if a part of the data cannot be read, perhaps because the node has just replaced it.
[[nodiscard]] net::task<std::optional<backup_size>> try_backup(std::string directory, std::string to,
                                                               codec::compression algorithm) {
    manifest stored = co_await read_manifest(directory);
    std::optional<snapshot_head> head = stored.copies.at(0).head;
    const bool has_snapshot = head.has_value();
    if (!has_snapshot) {
        const auto ignore = [](const record&) {
        };
        const journal_content journal = co_await read_journal(directory, stored.first_record, ignore);
        head = co_await write_empty_snapshot(to, journal.owner);
    } else {
        head = co_await copy_snapshot(snapshot_path(directory, head->id), *head, to, algorithm);
    }
    if (!head) {
        co_return std::nullopt;
    }
    net::file made = co_await net::file::open(to, write_or_create);
    record_file records(made, *head, algorithm);
    const bool has_shards = co_await add_shards(records, directory, stored);
    if (!has_shards) {
        co_return std::nullopt;
    }
    const auto add = [&](record each) {
        records.add(each);
        // Reveals a shard that the node has dropped and created again meanwhile.
        static_cast<void>(stored.route(each));
    };
    const auto flush = [&records] {
        return records.flush();
    };
    const journal_content found = co_await read_journal(directory, stored.first_record, add, flush);
    if (!found.damaged.empty() || found.has_gap || stored.remove_superseded()) {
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

/// Creates the manifest and the snapshots of the placed shards from their records in a backup.
class shard_maker {
public:
    shard_maker(std::string directory, const snapshot_head& ordinary)
        : directory_(std::move(directory)), head_(ordinary) {
        stored_.first_record = ordinary.next_record;
    }

    /// Returns the first item that follows these records.
    [[nodiscard]] net::task<std::span<const std::byte>> copy_from(block_reader& items) {
        for (;;) {
            const std::span<const std::byte> item = co_await items.next();
            const record next = read_record(item, 0).value_or(record());
            if (next.kind == shard_frame_record && blocks_) {
                co_await blocks_->add(next.payload);
                continue;
            }
            co_await end_snapshot();
            if (next.kind == manifest_record) {
                stored_ = manifest::decode(next.payload);
                names_.emplace_back(manifest_name);
                co_await write_manifest_file(unfinished_path(names_.back()), stored_.encode());
            } else if (next.kind == shard_start_record) {
                co_await begin_snapshot(next.payload);
            } else {
                co_return item;
            }
        }
    }

    [[nodiscard]] std::uint64_t first_record() const noexcept { return stored_.first_record; }

    /// Gives the files their final names, the manifest first: it reveals any snapshot that is missing after a crash.
    [[nodiscard]] net::task<> publish() {
        for (const std::string& name : names_) {
            const std::string path = fmt::format("{}/{}", directory_, name);
            co_await net::rename_file(unfinished_path(name), path);
        }
    }

private:
    [[nodiscard]] std::string unfinished_path(const std::string& name) const {
        return fmt::format("{}/{}{}", directory_, is_unfinished, name);
    }

    [[nodiscard]] net::task<> begin_snapshot(std::span<const std::byte> start) {
        crdt::byte_reader in(start);
        const auto listed = stored_.copies.find(in.read_fixed64());
        if (listed == stored_.copies.end()) {
            throw_error(errc::unreadable_data,
                        "restoring a backup: expected only the shards that its manifest lists");
        }
        head_.id = in.read_fixed64();
        head_.next_record = in.read_fixed64();
        names_.push_back(snapshot_path("", listed->second.tag, head_.id).substr(1));
        file_ = co_await net::file::open(unfinished_path(names_.back()), write_truncated);
        blocks_.emplace(*file_, snapshot_head_bytes, head_.id, codec::compression::zlib);
    }

    [[nodiscard]] net::task<> end_snapshot() {
        if (blocks_) {
            co_await blocks_->flush();
            head_.bytes = blocks_->end() - snapshot_head_bytes;
            head_.raw_bytes = blocks_->raw_bytes();
            co_await renew_snapshot_head(unfinished_path(names_.back()), head_);
            blocks_.reset();
        }
    }

    const std::string directory_;
    manifest stored_;
    std::vector<std::string> names_;
    /// The snapshot that is being written.
    snapshot_head head_;
    std::optional<net::file> file_;
    std::optional<block_writer> blocks_;
};

/// Copies the records of a backup into the segments of a new journal.
class journal_maker {
public:
    journal_maker(std::string directory, const snapshot_head& head) noexcept
        : directory_(std::move(directory)), head_(head) {}

    /// Copies `item`, which begins with the record `first`, and all further items. Returns false if a record is missing
    /// or damaged.
    [[nodiscard]] net::task<bool> copy_from(block_reader& items, std::span<const std::byte> item,
                                            std::uint64_t first) {
        next_ = first;
        while (!item.empty()) {
            if (!add_records(item)) {
                co_return false;
            }
            if (segment_.size() >= segment_bytes || (count_ && !segment_.empty())) {
                co_await write_segment();
            }
            item = co_await items.next();
        }
        const bool is_complete = items.is_intact() && count_ == next_ - first;
        co_return is_complete;
    }

    /// Gives the segments their final names. Renames the first segment last, since the others are useless without it.
    [[nodiscard]] net::task<> publish() {
        for (std::uint64_t number = segments_; number > 0; --number) {
            co_await net::rename_file(segment_path(number, is_unfinished), segment_path(number, ""));
        }
    }

private:
    [[nodiscard]] std::string segment_path(std::uint64_t number, std::string_view prefix) const {
        return fmt::format("{}/{}segment-{}", directory_, prefix, number);
    }

    static constexpr std::size_t segment_bytes = 16UL * 1024 * 1024;

    /// Returns false unless the item consists of the next records. Sets `count_` on reaching the `end_record`.
    [[nodiscard]] bool add_records(std::span<const std::byte> item) {
        for (std::size_t offset = 0; offset < item.size();) {
            const std::optional<record> each = read_record(item, offset);
            if (!each || count_) {
                return false;
            }
            if (each->kind == end_record && each->payload.size() == sizeof(std::uint64_t)) {
                std::memcpy(&count_.emplace(), each->payload.data(), each->payload.size());
            } else if (each->number == next_) {
                add_to_segment(*each);
            } else {
                return false;
            }
            offset += record_bytes(each->payload.size());
        }
        return true;
    }

    void add_to_segment(record added) {
        if (segment_.empty()) {
            segment_begin begin;
            begin.first = begin.replaces_from = next_;
            begin.durable = next_ - 1;
            begin.generation = ++segments_;
            begin.owner = head_.owner;
            append_segment_begin(segment_, begin);
        }
        added.generation = segments_;
        append_record(segment_, added, added.payload);
        ++next_;
    }

    [[nodiscard]] net::task<> write_segment() {
        net::file file = co_await net::file::open(segment_path(segments_, is_unfinished), write_truncated);
        co_await file.write_at(0, segment_);
        co_await file.sync_data();
        segment_.clear();
    }

    const std::string directory_;
    const snapshot_head head_;
    std::uint64_t next_ = 0;
    /// The content of the segment that is not written yet.
    std::vector<std::byte> segment_;
    std::uint32_t segments_ = 0;
    std::optional<std::uint64_t> count_;
};

[[noreturn]] void refuse_backup(const std::string& file) {
    throw_error(errc::unreadable_data, "restoring a backup: " + file + " is damaged or incomplete");
}

} // namespace

net::task<backup_size> write_backup(std::string directory, std::string to, codec::compression algorithm) {
    constexpr options_check expect("writing a backup");
    expect(codec::is_available(algorithm), "the compression",
           "an algorithm that this build has, such as zlib");
    const std::string unfinished = to + ".new";
    std::optional<backup_size> done;
    std::exception_ptr failure;
    constexpr int attempts_max = 5;
    for (int attempt = 0; attempt < attempts_max && !done; ++attempt) {
        try {
            failure = nullptr;
            done = co_await try_backup(directory, unfinished, algorithm);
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
                        ": a part of the data cannot be read. Check it with phoenix-admin journal");
    }
    co_await net::sync_directory(directory_of(to));
    co_return *done;
}

net::task<> restore_backup(std::string from, std::string directory) {
    const std::vector<std::string> names = co_await net::list_directory(directory);
    const bool is_used = std::ranges::any_of(names, [](const std::string& each) {
        return is_segment_name(each) || each.starts_with("snapshot-") ||
               each.starts_with(shard_file_prefix) || each == manifest_name;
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
    const std::string unfinished = fmt::format("{}/{}snapshot", directory, is_unfinished);
    shard_maker shards(directory, *head);
    journal_maker journal(directory, *head);
    bool is_complete = false;
    std::exception_ptr failure;
    try {
        block_reader items(backup, snapshot_end, bytes, head->id, on_damage::stop);
        const std::span<const std::byte> first = co_await shards.copy_from(items);
        is_complete = co_await journal.copy_from(items, first, shards.first_record());
        if (is_complete) {
            net::file made = co_await net::file::open(unfinished, write_truncated);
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
    co_await net::shielded(shards.publish(), stopped);
    co_await net::shielded(net::rename_file(unfinished, snapshot_path(directory, head->id)), stopped);
    co_await net::sync_directory(directory);
}

} // namespace phoenix::replication
