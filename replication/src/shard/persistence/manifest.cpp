#include "shard/persistence/manifest.hpp"

#include <phoenix/net/file.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/persistence/snapshot.hpp"
#include "storage/file_io.hpp"
#include "storage/length_file.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <type_traits>
#include <utility>

namespace phoenix::replication {

namespace {

static_assert(sizeof(copy_tag) == 24 && std::has_unique_object_representations_v<copy_tag>);

constexpr std::uint32_t placed_kinds = 0x100;
constexpr auto manifest_kind = record_kind{0x4D414E49};
constexpr std::uint64_t manifest_format = 2;
/// The file has its record twice, in different blocks of this size.
constexpr std::size_t manifest_block_bytes = 4096;

[[nodiscard]] copy_tag tag_at(std::span<const std::byte> bytes) noexcept {
    std::array<std::byte, sizeof(copy_tag)> raw{};
    std::ranges::copy(bytes.first(raw.size()), raw.begin());
    return std::bit_cast<copy_tag>(raw);
}

/// Returns nothing unless the name is that of a complete snapshot. Precondition: it has `shard_file_prefix`.
[[nodiscard]] std::optional<copy_tag> tag_of_file(const std::string& name) {
    std::string_view rest = std::string_view(name).substr(shard_file_prefix.size());
    const auto parse = [&rest](auto& field, int base) {
        std::from_chars(rest.data(), rest.data() + rest.size(), field, base);
        rest.remove_prefix(rest.find('-') + 1);
    };
    copy_tag tag;
    parse(tag.shard.keyspace, 16);
    parse(tag.shard.shards, 10);
    parse(tag.shard.number, 10);
    parse(tag.copy, 10);
    return tag.copy != 0 && snapshot_path("", tag, 0) == "/" + name ? std::optional(tag) : std::nullopt;
}

[[gnu::cold]] [[nodiscard]] net::task<manifest> read_manifest_file(std::string path) {
    manifest found;
    const bool has_file = co_await exists(path);
    if (!has_file) {
        co_return found;
    }
    const net::file file = co_await patient::open(path);
    const std::uint64_t size = co_await file.size();
    std::vector<std::byte> content(size);
    co_await read_with_retry(file, 0, content);
    found.is_lost = true;
    for (std::size_t at = 0; at < content.size() && found.is_lost; at += manifest_block_bytes) {
        if (const auto stored = read_record(content, at); stored && stored->kind == manifest_kind) {
            found = manifest::decode(stored->payload);
        }
    }
    found.has_file = true;
    co_return found;
}

/// Adds the copies that the journal names to those with a snapshot, and removes the dropped ones.
[[gnu::cold]] [[nodiscard]] net::task<> rebuild_manifest(std::string directory, manifest& found) {
    std::set<std::uint64_t> dropped;
    const auto visit = [&](record each) {
        if (const stored_copy* const copy = found.route(each);
            copy != nullptr && copy->tag.shard.is_placed() && each.kind == dropped_record) {
            dropped.insert(copy->tag.copy);
        }
    };
    co_await read_journal(directory, found.first_record, visit);
    found.next_copy = found.unused_copy();
    const std::map<std::uint64_t, stored_copy> all = found.copies;
    found.remove_superseded();
    for (const auto& [number, copy] : all) {
        if (dropped.contains(number) || !found.copies.contains(number)) {
            found.copies.erase(number);
            found.leftovers.push_back(snapshot_path(directory, copy.tag, 0));
        }
    }
}

} // namespace

record_kind copy_tag::stored_kind(record_kind kind) const noexcept {
    return shard.is_placed() ? record_kind{static_cast<std::uint32_t>(kind) + placed_kinds} : kind;
}

copy_tag take_tag(record& tagged) noexcept {
    const auto kind = static_cast<std::uint32_t>(tagged.kind);
    if (kind / placed_kinds != 1 || tagged.payload.size() < sizeof(copy_tag)) {
        return {};
    }
    tagged.kind = record_kind{kind - placed_kinds};
    return tag_at(std::exchange(tagged.payload, tagged.payload.subspan(sizeof(copy_tag))));
}

std::string snapshot_path(const std::string& directory, const copy_tag& tag, std::uint64_t id) {
    if (!tag.shard.is_placed()) {
        return snapshot_path(directory, id);
    }
    return fmt::format("{}/{}{:016x}-{}-{}-{}", directory, shard_file_prefix, tag.shard.keyspace,
                       tag.shard.shards, tag.shard.number, tag.copy);
}

stored_copy* manifest::find(const copy_tag& tag) {
    // An older copy that is not listed was dropped. Its records may still be in the journal, and must not bring back
    // objects whose tombstones the other replicas have collected since.
    const auto found =
        tag.copy < next_copy ? copies.find(tag.copy) : copies.try_emplace(tag.copy, stored_copy{tag}).first;
    return found != copies.end() && found->second.tag.shard == tag.shard ? &found->second : nullptr;
}

stored_copy* manifest::route(record& tagged) {
    stored_copy* const copy = find(take_tag(tagged));
    if (copy == nullptr || tagged.number < copy->next_record()) {
        return nullptr;
    }
    if (tagged.kind == snapshot_record) {
        copy->snapshot_id = std::max(copy->snapshot_id, crdt::byte_reader(tagged.payload).read_fixed64());
        return nullptr;
    }
    return copy;
}

bool manifest::remove_superseded() {
    std::map<shard_id, std::uint64_t> latest;
    for (const auto& [number, copy] : copies) {
        latest[copy.tag.shard] = number;
    }
    return std::erase_if(copies,
                         [&](const auto& each) { return latest[each.second.tag.shard] != each.first; }) > 0;
}

std::uint64_t manifest::unused_copy() const noexcept {
    return copies.empty() ? next_copy : std::max(next_copy, copies.rbegin()->first + 1);
}

std::uint64_t manifest::end_of_snapshots() const noexcept {
    std::uint64_t end = first_record;
    for (const auto& [number, copy] : copies) {
        end = std::max(end, copy.next_record());
    }
    return end;
}

std::string manifest::describe_keyspace(std::uint64_t space) const {
    const auto found = names.find(space);
    return found != names.end() && !found->second.empty() ? fmt::format("'{}'", found->second)
                                                          : fmt::format("{:016x}", space);
}

std::vector<std::byte> manifest::encode() const {
    crdt::byte_writer out;
    out.write_varint(manifest_format);
    out.write_varint(first_record);
    out.write_varint(next_copy);
    out.write_varint(names.size());
    for (const auto& [space, name] : names) {
        out.write_fixed64(space);
        out.write_string(name);
    }
    out.write_varint(copies.size());
    for (const auto& [number, copy] : copies) {
        out.write_raw(std::as_bytes(std::span(&copy.tag, 1)));
        out.write_varint(copy.snapshot_id);
    }
    out.write_varint(whole_marks.size());
    for (const auto& [key, mark] : whole_marks) {
        out.write_fixed64(key.first.keyspace);
        out.write_varint(key.first.shards);
        out.write_varint(key.first.number);
        out.write_varint(key.second);
        out.write_varint(mark.first_incarnation);
        out.write_varint(mark.step);
    }
    for (const std::uint64_t space : unreplicated) {
        out.write_fixed64(space);
    }
    return out.take();
}

[[gnu::cold]] manifest manifest::decode(std::span<const std::byte> encoded) {
    crdt::byte_reader in(encoded);
    if (const std::uint64_t format = in.read_varint(); format != manifest_format) {
        throw_error(errc::unsupported_format,
                    fmt::format("reading a manifest: expected format {}, found {}. Use the release of "
                                "Phoenix that wrote it, or start with an empty directory",
                                manifest_format, format));
    }
    manifest found;
    found.first_record = in.read_varint();
    found.next_copy = in.read_varint();
    for (std::uint64_t left = in.read_varint(); left > 0; --left) {
        const std::uint64_t space = in.read_fixed64();
        found.names[space] = in.read_string();
    }
    for (std::uint64_t left = in.read_varint(); left > 0; --left) {
        const copy_tag tag = tag_at(in.read_raw(sizeof(copy_tag)));
        found.copies[tag.copy] = {tag, in.read_varint()};
    }
    for (std::uint64_t left = in.read_varint(); left > 0; --left) {
        shard_id shard{in.read_fixed64()};
        shard.shards = static_cast<std::uint32_t>(in.read_varint());
        shard.number = static_cast<std::uint32_t>(in.read_varint());
        whole_mark& mark = found.whole_marks[{shard, node_id(in.read_varint())}];
        mark.first_incarnation = in.read_varint();
        mark.step = static_cast<std::uint32_t>(in.read_varint());
    }
    while (in.remaining() > 0) {
        found.unreplicated.insert(in.read_fixed64());
    }
    return found;
}

[[gnu::cold]] net::task<manifest> read_manifest(std::string directory) {
    // A running node writes its first manifest before any further snapshot, so the manifest is looked up last.
    const std::optional<snapshot_head> ordinary = co_await find_snapshot(directory);
    const std::vector<std::string> files = co_await patient::list_directory(directory);
    const std::optional<journal_length> length = co_await read_length(directory);
    const std::string own_path = fmt::format("{}/{}", directory, manifest_name);
    manifest found = co_await read_manifest_file(own_path);
    found.is_lost = found.is_lost || (!found.has_file && length && length->has_start_file);
    found.copies[0].head = ordinary;
    for (const std::string& name : files) {
        if (!name.starts_with(shard_file_prefix)) {
            continue;
        }
        const std::string path = fmt::format("{}/{}", directory, name);
        const std::optional<copy_tag> tag = tag_of_file(name);
        if (stored_copy* const copy = tag ? found.find(*tag) : nullptr) {
            const std::optional<snapshot_head> head = co_await read_snapshot_head(path);
            copy->head = head;
            copy->snapshot_id = std::max<std::uint64_t>(copy->snapshot_id, 1);
            // The first manifest precedes the first snapshot of a placed shard, so there must have been one.
            found.is_lost = found.is_lost || !found.has_file;
        } else if (tag || name.ends_with(".new")) {
            found.leftovers.push_back(path);
        }
    }
    if (found.is_lost) {
        co_await rebuild_manifest(directory, found);
    } else if (!found.has_file) {
        found.first_record = found.copies[0].next_record();
    }
    co_return found;
}

[[gnu::cold]] net::task<> write_manifest_file(std::string path, std::vector<std::byte> encoded) {
    const record_head head{manifest_kind, 0, 0};
    std::vector<std::byte> content;
    append_record(content, head, encoded);
    content.resize((content.size() / manifest_block_bytes + 1) * manifest_block_bytes);
    const std::size_t second = content.size();
    append_record(content, head, encoded);
    net::file file = co_await net::file::open(std::move(path), write_truncated);
    // A single write that is lost or misdirected must not take both records with it.
    const std::span<const std::byte> bytes = content;
    co_await file.write_at(0, bytes.first(second));
    co_await file.write_at(second, bytes.subspan(second));
    co_await file.sync_data();
}

[[gnu::cold]] net::task<> write_manifest(std::string directory, std::vector<std::byte> encoded) {
    const std::string path = fmt::format("{}/{}", directory, manifest_name);
    const std::string unfinished = path + ".new";
    // A crash leaves the old manifest or the new one. The directory is synced, too: the caller goes on to delete files
    // and release records that the old one needs.
    co_await write_manifest_file(unfinished, std::move(encoded));
    co_await net::rename_file(unfinished, path);
    co_await net::sync_directory(directory);
}

} // namespace phoenix::replication
