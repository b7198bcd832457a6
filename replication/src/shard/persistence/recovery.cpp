#include "shard/persistence/recovery.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/error.hpp>

#include "base/any_limits.hpp"
#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <optional>
#include <utility>

namespace phoenix::replication {

recovery::recovery(net::loop& owner, clock_exchange& clocks, std::string directory, const journal_owner& self,
                   std::map<std::uint64_t, logged_keyspace>& spaces, shard_opener open_shard, bool has_peers)
    : loop_(owner), clocks_(clocks), directory_(std::move(directory)), self_(self), spaces_(spaces),
      open_shard_(std::move(open_shard)), has_peers_(has_peers) {}

[[gnu::cold]] net::task<recovered_data> recovery::run() {
    stored_ = co_await read_manifest(directory_);
    // The ordinary objects come first, with the node's members and formats.
    for (const auto& each : stored_.copies) {
        co_await restore_snapshot(each.second);
    }
    if (stored_.is_lost) {
        report_damage(nullptr, directory_ + "/manifest is missing or cannot be read");
    }
    const auto visit = [this](const record& each) {
        restore(each);
    };
    found_.journal = co_await read_journal(directory_, stored_.first_record, visit);
    for (const auto& [number, stored] : stored_.copies) {
        if (stored.has_lost_snapshot()) {
            report_damage(&open(stored), snapshot_path(directory_, stored.tag, stored.snapshot_id) +
                                             " is missing or cannot be read");
        }
    }
    check_journal();
    for (auto& [number, copy] : copies_) {
        expect_known_types(copy);
        expect_short_keys(copy);
        finish(copy);
    }
    // A release that is refused changes no file.
    if (const std::optional<snapshot_head> head = stored_.copies.at(0).head) {
        co_await patient::retry(
            [&] { return renew_snapshot_head(snapshot_path(directory_, head->id), *head); });
    }
    const bool was_damaged = co_await exists(damage_mark(directory_));
    if (was_damaged) {
        if (found_.damage.empty()) {
            report_damage(&copies_.at(0),
                          damage_mark(directory_) + " says that no peer has replaced the damaged part yet");
        }
        // The mark does not name the copies. One without peers would not have started with damage, unless the manifest
        // was lost, and then its keyspace has a mark of its own.
        for (auto& [number, copy] : copies_) {
            copy.found.is_damaged = copy.has_peers;
        }
    }
    // The program may open a keyspace meanwhile, which invalidates no iterator.
    for (const auto& each : spaces_) {
        const bool is_marked = co_await exists(keyspace_damage_mark(directory_, each.first));
        if (is_marked) {
            found_.marked_spaces.insert(each.first);
        }
    }
    for (auto& [id, shard] : found_.shards) {
        if (id.is_placed() && found_.marked_spaces.contains(id.keyspace)) {
            // This holds even without peers: an earlier process may not have known that the factor is 1.
            shard.is_damaged = true;
        }
    }
    if (!found_.damage.empty()) {
        // The journal is about to reuse the damaged segments. Without the mark, the next process would find no damage,
        // and take the incomplete data for a complete copy.
        co_await mark_damage();
    }
    found_.first_record = stored_.first_record;
    found_.next_copy = stored_.unused_copy();
    found_.leftovers = std::move(stored_.leftovers);
    found_.whole_marks = std::move(stored_.whole_marks);
    found_.has_lost_manifest = stored_.is_lost;
    found_.has_manifest = stored_.has_file || stored_.is_lost;
    co_return std::move(found_);
}

recovery::restored_copy& recovery::open(const stored_copy& stored) {
    if (const auto known = copies_.find(stored.tag.copy); known != copies_.end()) {
        return known->second;
    }
    const shard_id& id = stored.tag.shard;
    const std::string name = fmt::format("shard {} of {}", id.number, stored_.describe_keyspace(id.keyspace));
    if (found_.shards.contains(id) || (id.is_placed() && id.number >= id.shards)) {
        throw_error(errc::unreadable_data,
                    fmt::format("reading {}: its manifest does not fit the copies of {}. Start with an empty "
                                "directory if peers have the data, or else repair this one "
                                "(repair_directory, or phoenix-admin)",
                                directory_, name));
    }
    bool has_peers = has_peers_;
    if (id.is_placed()) {
        const logged_keyspace unopened{stored_.names[id.keyspace], 0,
                                       !stored_.unreplicated.contains(id.keyspace)};
        const logged_keyspace& space = spaces_.try_emplace(id.keyspace, unopened).first->second;
        has_peers = has_peers && space.is_replicated;
    }
    recovered_shard& found = found_.shards[id];
    found.copy = stored.tag.copy;
    found.snapshot = stored.head;
    found.first_record = std::max(stored_.first_record, stored.next_record());
    return copies_.try_emplace(found.copy, restored_copy{open_shard_(id, name), found, has_peers})
        .first->second;
}

[[gnu::cold]] void recovery::check_journal() {
    journal_content& records = found_.journal;
    if (const std::uint64_t end = stored_.end_of_snapshots(); records.next < end) {
        // A snapshot proves that these records were durable. A restart would skip new ones with the same numbers.
        records.damaged.push_back({records.next, end - 1});
        records.damaged_files += (records.damaged_files.empty() ? "" : ", ") + directory_ + "/segment-*";
        records.next = end;
        records.is_tail_contiguous = false;
    }
    if (!records.damaged.empty()) {
        report_damage(nullptr, "all or a part of " + records.damaged_files + " is missing or cannot be read");
    }
    expect_own(records.owner);
    const std::optional<snapshot_head>& head = stored_.copies.at(0).head;
    // This is no error, since a directory may be moved to any node.
    const node_id writer = records.owner.node == 0 && head ? head->owner.node : records.owner.node;
    if (writer != 0 && writer != self_.node) {
        loop_.log(net::log_level::warning, disk_component, "directory_of_other_node",
                  fmt::format("expected the data of node {} in {}, found that of node {}: unless this is a "
                              "restore or a new id, check the id and the directory",
                              self_.node, directory_, writer),
                  {{"directory", directory_}, {"peer", writer}});
    }
}

[[gnu::cold]] void recovery::finish(restored_copy& copy) {
    if (!copy.covered.leq(copy.delta.joined())) {
        // The objects may contain changes from batches that were not restored.
        std::vector<std::size_t> all(copy.objects.indices());
        std::iota(all.begin(), all.end(), std::size_t{0});
        copy.delta.rejoin().restore_leftovers(loop_.now(), all, copy.covered);
    }
    copy.delta.end_restore(copy.changes, copy.has);
    copy.found.has_gap = copy.found.is_damaged || found_.journal.has_gap;
    copy.found.is_outdated = std::ranges::any_of(copy.members.list().formats().rows(), [&](const auto& row) {
        const auto named = copy.versions.find(row.name);
        return named != copy.versions.end() && named->second < row.version;
    });
}

[[gnu::cold]] net::task<> recovery::restore_snapshot(const stored_copy& stored) {
    if (stored.head) {
        expect_own(stored.head->owner);
    }
    restored_copy& copy = open(stored);
    if (!stored.head) {
        co_return;
    }
    const snapshot_head head = *stored.head;
    const std::string path = snapshot_path(directory_, stored.tag, head.id);
    snapshot_content content = co_await read_snapshot(path, head, copy.objects, copy.members.list().formats(),
                                                      &copy.delta.buffers());
    restore_vectors(copy, content, head.owner.node);
    if (!content.is_complete) {
        report_damage(&copy, "a part of " + path + " cannot be read");
    }
    copy.objects.timestamps().restore(content.latest);
    codec::members page;
    page.rows = std::move(content.members);
    page.formats = std::move(content.formats);
    page.closings = std::move(content.closings);
    restore_members(copy, page);
    copy.changes = copy.objects.changes();
    copy.has = copy.delta.joined();
}

[[gnu::cold]] void recovery::restore_vectors(restored_copy& copy, const snapshot_content& content,
                                             node_id writer) {
    // The vector also counts the batches whose changes the writer has skipped, for want of their type.
    std::set<std::uint64_t> gained;
    if (const auto own = std::ranges::find(content.members, writer, &codec::member::node);
        own != content.members.end()) {
        for (const std::uint64_t id : own->skipped) {
            if (const object_type* const type = copy.objects.types().find(id)) {
                gained.insert(type->id());
            } else if (!std::ranges::binary_search(own->types, id)) {
                copy.objects.skip_type(id);
            }
        }
    }
    const watermark& mark = content.vectors.mark;
    copy.covered = content.covered;
    copy.covered.merge(mark.batches);
    // repair_directory() clears the vector, but not the watermark.
    if (content.is_complete && gained.empty() && mark.batches.leq(content.vectors.has)) {
        copy.delta.restore_vectors(content.vectors);
    } else if (!mark.batches.empty()) {
        // The vector would claim the missing data, so no peer would send it, and the watermark would remove it from the
        // peers. Only the objects that this node has can vouch for their removals.
        copy.delta.salvage(mark,
                           [&](const stored_object& each) { return !gained.contains(each.type().id()); });
    }
}

void recovery::restore(record found) {
    const stored_copy* const stored = stored_.route(found);
    if (stored == nullptr) {
        return;
    }
    restored_copy& copy = open(*stored);
    restore(copy, found);
    copy.found.logged_bytes += found.payload.size();
    copy.objects.pack(loop_.now());
}

void recovery::restore(restored_copy& copy, const record& found) {
    if (found.kind == clock_record) {
        crdt::byte_reader in(found.payload);
        const std::uint64_t time_us = in.read_fixed64();
        return clocks_.restore(loop_.now(), {time_us, in.read_fixed64()});
    }
    codec::frame_reader reader(any_limits());
    reader.ignore_checksums(); // the record has its own
    std::vector<codec::frame> frames;
    reader.feed(found.payload, [&](const codec::received_frame& each) { frames.push_back(each.share()); });
    if (frames.empty()) {
        return;
    }
    if (found.kind == batch_record || found.kind == unstamped_batch_record) {
        // The observer is detached, since it would append the batch to the journal a second time.
        batch_observer* const observer = copy.delta.set_observer(nullptr);
        copy.delta.restore_batch(loop_.now(), std::move(frames), found.kind == unstamped_batch_record,
                                 [&copy](std::uint64_t type) {
                                     return !copy.former_types.empty() &&
                                            !std::ranges::binary_search(copy.former_types, type);
                                 });
        copy.delta.set_observer(observer);
    } else if (found.kind == members_record) {
        const auto page = codec::decode<codec::members>(frames.front(), any_limits());
        if (!page.formats.empty()) {
            copy.members.list().formats().restore(page.formats, directory_);
        }
        restore_members(copy, page);
    }
}

void recovery::restore_members(restored_copy& copy, const codec::members& page) {
    if (!page.closings.empty()) {
        copy.members.list().closings().restore(self_.node, page.closings);
    }
    for (const codec::data_format& each : page.formats) {
        copy.versions.try_emplace(each.name, each.version);
    }
    for (codec::member each : page.rows) {
        if (each.node == self_.node) {
            copy.former_types = each.types;
            copy.found.is_filled = std::erase(each.marks, unfilled_mark) == 0;
        }
        try {
            copy.members.restore(each);
        } catch (const std::system_error& e) {
            loop_.log(net::log_level::warning, disk_component, "member_row_dropped",
                      fmt::format("the saved details of node {} are dropped: {}", each.node, e.what()),
                      {{"directory", directory_}, {"peer", each.node}});
            copy.members.merge({.node = each.node, .listing = each.listing % 2});
        }
    }
}

[[gnu::cold]] void recovery::report_damage(restored_copy* copy, const std::string& what) {
    const std::string text = fmt::format("the data in {} is damaged: {}", directory_, what);
    // The damage may have removed all traces of a copy.
    // The manifest may be lost, too, so the program's own keyspaces also count.
    const bool may_hide_last_copy =
        copy == nullptr &&
        (!stored_.unreplicated.empty() ||
         std::ranges::any_of(spaces_, [](const auto& each) { return each.second.has_last_copies(); }));
    for (auto& [number, each] : copies_) {
        if (copy != nullptr && copy != &each) {
            continue;
        }
        if (!each.has_peers || may_hide_last_copy) {
            throw_error(
                errc::unreadable_data,
                fmt::format("{}. {} that could replace the data. Restore a backup, or repair the directory "
                            "(repair_directory, or phoenix-admin) to continue without the damaged part",
                            text,
                            has_peers_ ? "A keyspace with factor 1 has no other replica"
                                       : "No peer is configured"));
        }
        each.found.is_damaged = true;
    }
    found_.damage += (found_.damage.empty() ? "" : "; ") + what;
    loop_.log(net::log_level::error, disk_component, "data_damaged", text + "; peers will repair it",
              {{"directory", directory_}, {"reason", text}});
}

[[gnu::cold]] net::task<> recovery::mark_damage() {
    const net::file mark = co_await patient::open(damage_mark(directory_), write_or_create);
    // The factors were lost with the manifest. Once a later one has them again, the mark above no longer covers the
    // keyspaces with factor 1.
    for (const auto& each : found_.shards) {
        const shard_id& id = each.first;
        if (stored_.is_lost && id.is_placed() && found_.marked_spaces.insert(id.keyspace).second) {
            const std::string path = keyspace_damage_mark(directory_, id.keyspace);
            const net::file own = co_await patient::open(path, write_or_create);
        }
    }
    co_await patient::sync_directory(directory_);
}

void recovery::expect_own(const journal_owner& before) const {
    if (self_.cluster != 0 && before.cluster != 0 && before.cluster != self_.cluster) {
        throw_error(errc::invalid_options,
                    "opening " + directory_ +
                        ": it contains the data of another cluster; check the names of the "
                        "cluster and the directory");
    }
}

[[gnu::cold]] void recovery::expect_known_types(const restored_copy& copy) const {
    for (const std::uint64_t type : copy.objects.skipped_types()) {
        if (copy.objects.types().find(type) == nullptr && std::ranges::contains(copy.former_types, type)) {
            throw_error(
                errc::unknown_type,
                fmt::format("reading {}: it contains changes of {}, which this program has "
                            "not registered. Register the type with type_registry::add or in a schema, even "
                            "if the program "
                            "no longer opens it, or start with an empty directory",
                            directory_, copy.members.list().formats().describe_type(type)));
        }
    }
}

[[gnu::cold]] void recovery::expect_short_keys(const restored_copy& copy) const {
    const std::size_t bytes_max = copy.delta.options().frames.key_bytes_max;
    for (std::size_t index = 0; index < copy.objects.indices(); ++index) {
        const stored_object* const object = copy.objects.table().find_at(index);
        if (object != nullptr && object->key().size() > bytes_max) {
            throw_error(
                errc::invalid_options,
                fmt::format("reading {}: expected keys of at most {} bytes "
                            "(tuning.delta.frames.key_bytes_max), found one of {}: raise the limit on "
                            "all members",
                            directory_, bytes_max, object->key().size()));
        }
    }
}

} // namespace phoenix::replication
