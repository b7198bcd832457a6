#include <phoenix/replication/inspection.hpp>

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "base/any_limits.hpp"
#include "shard/delta/batch_frames.hpp"
#include "shard/delta/part_assembly.hpp"
#include "shard/persistence/recovery.hpp"
#include "shard/persistence/snapshot.hpp"
#include "storage/file_io.hpp"
#include "storage/length_file.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

#include <sys/stat.h>
#include <unistd.h>

namespace phoenix::replication {

namespace {

/// The readable part of a snapshot.
class snapshot_frames {
public:
    /// `id` identifies the new snapshot that a repair will write from the kept frames.
    explicit snapshot_frames(std::uint64_t id) noexcept : id_(id) { begin.transfer = id; }

    /// Keeps the content of the frame if `keeps` is set; otherwise only counts its objects.
    void add(const codec::received_frame& frame, bool keeps) {
        const codec::limits limits = any_limits();
        switch (frame.kind()) {
        case codec::frame_kind::members:
            if (keeps) {
                members.push_back(frame.share());
            }
            return;
        case codec::frame_kind::transfer_begin:
            begin = codec::decode<codec::transfer_begin>(frame, limits);
            begin.transfer = id_;
            return;
        case codec::frame_kind::transfer_objects: {
            const auto view = codec::transfer_objects_view::read(frame.payload(), limits);
            count += view.entries().size();
            if (keeps) {
                codec::entries_writer same(limits);
                for (const codec::entry& each : view.entries()) {
                    same.add(each.type, each.key, each.delta);
                }
                objects.push_back(same.finish(id_, messages++));
            }
            return;
        }
        case codec::frame_kind::transfer_part:
            return add_part(codec::decode<codec::transfer_part>(frame, limits), keeps);
        default:
            return;
        }
    }

    std::vector<codec::frame> objects; ///< the frames with objects
    std::vector<codec::frame> members;
    codec::transfer_begin begin;
    std::uint64_t messages = 0;
    std::uint64_t count = 0; ///< includes `leading_slices`
    /// The slices that do not complete an object.
    std::uint64_t leading_slices = 0;
    bool is_intact = false;

private:
    /// Adds an object once all of its parts have been read.
    void add_part(codec::transfer_part message, bool keeps) {
        const bool follows = std::exchange(last_part_, message.sequence) + 1 == message.sequence;
        if (message.part.offset == 0 || !follows) {
            object_ = {};
        }
        if (message.part.offset != 0 && object_.empty()) {
            return; // an earlier part is damaged
        }
        if (!object_.take(message.part)) {
            return;
        }
        const part_assembly whole = std::exchange(object_, {});
        if (message.slice != 0 &&
            next_slice_ != std::tuple(whole.type(), std::string(whole.key()), message.slice)) {
            return; // an earlier slice is damaged, so the node will drop the whole collection
        }
        next_slice_ = {whole.type(), std::string(whole.key()), message.slice + 1};
        ++count;
        leading_slices += message.has_more_slices ? 1U : 0U;
        const std::size_t most = codec::part_bytes_max(whole.key().size(), any_limits());
        const std::span<const std::byte> all = whole.bytes();
        for (std::size_t at = 0; keeps && at < all.size(); at += most) {
            codec::transfer_part made = message;
            made.transfer = id_;
            made.sequence = messages++;
            made.part = {whole.type(), std::as_bytes(std::span(whole.key())), at, all.size(),
                         all.subspan(at, std::min(most, all.size() - at))};
            objects.push_back(codec::encode(made, any_limits()));
        }
    }

    std::uint64_t id_;
    part_assembly object_;
    std::uint64_t last_part_ = 0;
    /// The type, key and number of the slice that would continue the last one.
    std::tuple<std::uint64_t, std::string, std::uint64_t> next_slice_;
};

[[nodiscard]] net::task<snapshot_frames> read_frames(std::string path, snapshot_head head, bool keeps) {
    snapshot_frames found(head.id + 1);
    const frame_visitor visit = [&](const codec::received_frame& each) {
        found.add(each, keeps);
    };
    found.is_intact = co_await visit_frames(std::move(path), head, visit, on_damage::skip);
    co_return found;
}

[[nodiscard]] net::task<> set_aside(std::string path) {
    const std::size_t name = path.rfind('/') + 1;
    const std::string renamed = path.substr(0, name) + "damaged-" + path.substr(name);
    co_await net::rename_file(path, renamed);
}

/// Writes a snapshot with the objects that can be read. Some objects may be missing, so the snapshot must not claim to
/// contain any batch: the version vector in its `transfer_begin` frame is empty. The watermark stays, for these objects.
[[nodiscard]] net::task<> write_readable_part(std::string path, snapshot_head head, snapshot_frames found) {
    const codec::limits limits = any_limits();
    std::vector<codec::frame> content = std::move(found.members);
    codec::behind covered;
    covered.has = std::exchange(found.begin.has, {});
    found.begin.dots.clear();
    content.push_back(codec::encode(found.begin, limits));
    content.insert(content.end(), found.objects.begin(), found.objects.end());
    codec::transfer_end end;
    end.transfer = found.begin.transfer;
    end.messages = found.messages;
    end.objects = found.count;
    content.push_back(codec::encode(end, limits));
    content.push_back(codec::encode(covered, limits));
    ++head.id;
    net::file file = co_await net::file::open(path, write_truncated);
    block_writer blocks(file, snapshot_head_bytes, head.id, codec::compression::zlib);
    for (const codec::frame& each : content) {
        co_await blocks.add(each.bytes());
    }
    co_await blocks.flush();
    head.bytes = blocks.end() - snapshot_head_bytes;
    head.raw_bytes = blocks.raw_bytes();
    co_await file.sync_data();
    file.close();
    co_await renew_snapshot_head(path, head);
}

/// Writes the records that can be read to a new segment, with consecutive numbers from `first` on.
[[nodiscard]] net::task<> write_records(std::string directory, std::uint64_t first, journal_content found,
                                        std::vector<kept_record> records) {
    std::vector<std::byte> segment;
    const segment_begin begin{.first = first,
                              .replaces_from = first,
                              .durable = first - 1,
                              .generation = found.generation + 1,
                              .owner = found.owner};
    append_segment_begin(segment, begin);
    for (const kept_record& each : records) {
        append_record(segment, {each.kind, first, first - 1, begin.generation}, each.payload);
        ++first;
    }
    net::file file = co_await net::file::open(directory + "/repaired", write_truncated);
    co_await file.write_at(0, segment);
    co_await file.sync_data();
    // The new segment supersedes the old ones, even if a crash occurs before they are renamed below.
    const journal_file made{fmt::format("{}/segment-{}", directory, last_segment_number(found) + 1),
                            segment.size(), begin.first};
    co_await net::rename_file(directory + "/repaired", made.path);
    co_await net::sync_directory(directory);
    journal_length length{.durable = first - 1, .generation = begin.generation};
    length.segments.push_back(made);
    co_await replace_length(directory, std::move(length));
    for (const journal_file& each : found.used) {
        co_await set_aside(each.path);
    }
    for (const journal_file& each : found.free) {
        if (each.has_failed) {
            co_await set_aside(each.path);
        }
    }
    co_await net::sync_directory(directory);
}

/// Replaces a damaged snapshot by its readable part.
[[nodiscard]] net::task<> repair_snapshot(std::string directory, stored_copy copy) {
    const std::string damaged =
        snapshot_path(directory, copy.tag, copy.head ? copy.head->id : copy.snapshot_id);
    if (!copy.head) {
        const bool has_file = co_await exists(damaged);
        if (has_file) {
            co_await set_aside(damaged);
        }
        co_return;
    }
    snapshot_frames frames = co_await read_frames(damaged, *copy.head, true);
    const bool is_placed = copy.tag.shard.is_placed();
    const std::string repaired = is_placed ? damaged + ".new" : snapshot_path(directory, copy.head->id + 1);
    co_await write_readable_part(repaired, *copy.head, std::move(frames));
    co_await set_aside(damaged);
    if (is_placed) {
        co_await net::rename_file(repaired, damaged);
    }
}

[[nodiscard]] net::task<> inspect_snapshot(std::string directory, stored_copy copy, snapshot_report& found) {
    found.snapshot = copy.head;
    found.is_snapshot_intact = !copy.has_lost_snapshot();
    if (!copy.head) {
        co_return;
    }
    try {
        const snapshot_frames frames =
            co_await read_frames(snapshot_path(directory, copy.tag, copy.head->id), *copy.head, false);
        found.objects = frames.count - frames.leading_slices;
        found.is_snapshot_intact = found.is_snapshot_intact && frames.is_intact;
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
        found.is_snapshot_intact = false; // a running node may have dropped the copy
    }
}

/// Returns the paths of damage_mark() and of each keyspace_damage_mark(), as far as these exist.
[[nodiscard]] net::task<std::vector<std::string>> find_damage_marks(std::string directory) {
    std::vector<std::string> paths = co_await net::list_directory(directory);
    for (std::string& each : paths) {
        each.insert(0, directory + "/");
    }
    const std::string mark = damage_mark(directory);
    std::erase_if(paths,
                  [&mark](const std::string& each) { return each != mark && !each.starts_with(mark + "."); });
    co_return paths;
}

/// The node could not read the files that another user creates, not even those of root.
[[nodiscard]] net::task<net::file> lock_as_owner(std::string directory) {
    net::file lock = co_await lock_directory(directory);
    if (struct stat found{}; ::fstat(lock.native_descriptor(), &found) == 0 && found.st_uid != ::geteuid()) {
        throw_error(errc::invalid_request, fmt::format("changing {}: expected its owner, the user {}, found "
                                                       "the user {}: run this as the node's user",
                                                       directory, found.st_uid, ::geteuid()));
    }
    co_return lock;
}

[[nodiscard]] net::task<> write_rollback_mark(std::string directory) {
    const std::string path = rollback_mark(directory);
    const net::file mark = co_await net::file::open(path, write_or_create);
    co_await net::sync_directory(directory);
}

/// Returns numbers that change whenever a node replaces a snapshot, drops a copy or releases records.
[[nodiscard]] std::vector<std::uint64_t> revision_of(const manifest& stored) {
    std::vector<std::uint64_t> numbers{stored.first_record, stored.next_copy};
    for (const auto& [number, copy] : stored.copies) {
        numbers.push_back(copy.head ? copy.head->id : 0);
    }
    return numbers;
}

/// Adds the copies that only the journal names to `stored`. The report lists the placed ones in the same order.
[[nodiscard]] net::task<directory_report> inspect_once(std::string directory, manifest& stored,
                                                       std::function<void(const record&)> visit) {
    // Raft's segments have the same names. They would seem damaged, and a repair would discard them.
    const bool is_raft_directory = co_await exists(directory + "/disk");
    if (is_raft_directory) {
        throw_error(errc::invalid_request,
                    directory + " holds a Raft log: expected the node's data directory, usually its parent");
    }
    directory_report found;
    const std::vector<std::string> marks = co_await find_damage_marks(directory);
    found.is_marked = !marks.empty();
    const std::uint64_t from = stored.first_record;
    const auto route = [&](record each) {
        visit(each);
        static_cast<void>(stored.route(each));
    };
    found.journal = co_await read_journal(directory, from, route);
    if (!found.journal.damaged.empty()) {
        // Records that a running node appends during the scan can look like damage. Real damage survives a rescan.
        const std::function<void(const record&)> ignore = [](const record&) {
        };
        journal_content again = co_await read_journal(directory, from, ignore);
        if (again.damaged.empty()) {
            found.journal = std::move(again);
        }
    }
    if (const std::uint64_t end = stored.end_of_snapshots(); found.journal.next < end) {
        found.journal.damaged.push_back({found.journal.next, end - 1});
        found.journal.damaged_files = directory + "/segment-*";
    }
    found.is_manifest_intact = !stored.remove_superseded() && !stored.is_lost;
    for (const auto& each : stored.copies) {
        snapshot_report* report = &found;
        if (const shard_id& id = each.second.tag.shard; id.is_placed()) {
            report = &found.shards.emplace_back();
            found.shards.back().name =
                fmt::format("shard {} of {}", id.number, stored.describe_keyspace(id.keyspace));
        }
        co_await inspect_snapshot(directory, each.second, *report);
    }
    co_return found;
}

[[nodiscard]] std::string describe_content(const record& each) {
    if (each.kind == snapshot_record) {
        return fmt::format("snapshot {} is complete", crdt::byte_reader(each.payload).read_fixed64());
    }
    if (each.kind == dropped_record) {
        return "the copy is dropped";
    }
    if (each.kind == clock_record) {
        return "the cluster time";
    }
    codec::frame_reader reader(any_limits());
    reader.ignore_checksums(); // the record has its own
    std::string text;
    std::size_t objects = 0;
    reader.feed(each.payload, [&](const codec::received_frame& frame) {
        if (frame.kind() == codec::frame_kind::batch) {
            objects += codec::batch_view::read(frame.payload(), any_limits()).entries().size();
        } else if (frame.kind() == codec::frame_kind::batch_part) {
            objects = std::max<std::size_t>(objects, 1);
        } else {
            text = codec::to_string(frame.kind());
            return;
        }
        const codec::batch_head head = head_of(frame.share(), any_limits());
        text = fmt::format("batch {}:{}..{}", to_string(from_wire(head.origin)), head.first, head.last);
    });
    return objects == 0 ? text
                        : fmt::format("{}, {}{}", text, objects, objects == 1 ? " object" : " objects");
}

} // namespace

std::string describe(const record& each) {
    record content = each;
    const copy_tag tag = take_tag(content);
    return tag.shard.is_placed() ? fmt::format("shard {} of {:016x}, copy {}: {}", tag.shard.number,
                                               tag.shard.keyspace, tag.copy, describe_content(content))
                                 : describe_content(content);
}

net::task<bool> is_intact(std::string path, snapshot_head head) {
    const snapshot_frames found = co_await read_frames(std::move(path), head, false);
    co_return found.is_intact;
}

net::task<directory_report> inspect_directory(std::string directory,
                                              std::function<void(const record&)> visit) {
    for (;;) {
        manifest stored = co_await read_manifest(directory);
        const std::vector<std::uint64_t> before = revision_of(stored);
        directory_report found = co_await inspect_once(directory, stored, visit);
        const manifest latest = co_await read_manifest(directory);
        if (found.is_intact() || revision_of(latest) == before) {
            co_return found;
        }
        // The node has written a new snapshot meanwhile, so the inspection starts again.
    }
}

net::task<> accept_rollback(std::string directory) {
    const std::optional<journal_length> length = co_await read_length(directory);
    if (!length) {
        throw_error(errc::invalid_request, directory + " contains no data of a node");
    }
    const net::file lock = co_await lock_as_owner(directory);
    co_await write_rollback_mark(directory);
}

net::task<directory_report> repair_directory(std::string directory) {
    const net::file lock = co_await lock_as_owner(directory);
    std::vector<kept_record> records;
    manifest stored = co_await read_manifest(directory);
    const auto keep = [&](const record& each) {
        if (record content = each; stored.route(content) != nullptr) {
            records.push_back({each.kind, {each.payload.begin(), each.payload.end()}});
        }
    };
    directory_report found = co_await inspect_once(directory, stored, keep);
    if (!found.is_intact()) {
        // The dropped parts may have had a promise.
        co_await write_rollback_mark(directory);
    }
    // The journal must no longer name a lost snapshot, either.
    const bool rewrites_journal =
        !found.journal.damaged.empty() ||
        std::ranges::any_of(stored.copies, [](const auto& each) { return each.second.has_lost_snapshot(); });
    const std::optional<snapshot_head>& head = found.snapshot;
    const node_id self = found.journal.owner.node == 0 && head ? head->owner.node : found.journal.owner.node;
    auto placed = found.shards.begin();
    for (auto& each : stored.copies) {
        stored_copy& copy = each.second;
        const bool has_intact_snapshot =
            copy.tag.shard.is_placed() ? placed++->is_snapshot_intact : found.is_snapshot_intact;
        // The row which says that the copy was whole may be gone, and the shard would wait for this keeper for ever. If
        // the row has survived, the node becomes a keeper again.
        if (const auto mark = stored.whole_marks.find({copy.tag.shard, self});
            mark != stored.whole_marks.end() && (!has_intact_snapshot || !found.journal.damaged.empty())) {
            mark->second = mark->second.withdrawn();
        }
        if (!has_intact_snapshot) {
            co_await repair_snapshot(directory, copy);
            copy.snapshot_id = copy.head ? copy.head->id + 1 : 0;
        }
    }
    if (rewrites_journal) {
        // The records get new numbers, which no snapshot may seem to cover.
        stored.first_record = stored.end_of_snapshots();
        journal_content before = found.journal;
        co_await write_records(directory, stored.first_record, std::move(before), std::move(records));
    }
    if (!found.is_intact() && (stored.has_file || !found.is_manifest_intact)) {
        stored.next_copy = stored.unused_copy();
        co_await write_manifest(directory, stored.encode());
    }
    const std::vector<std::string> marks = co_await find_damage_marks(directory);
    for (const std::string& mark : marks) {
        co_await net::remove_file(mark);
    }
    co_return found;
}

} // namespace phoenix::replication
