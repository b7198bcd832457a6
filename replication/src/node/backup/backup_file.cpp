#include "node/backup/backup_file.hpp"

#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <optional>
#include <string_view>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// The generation of all blocks, which tells a backup from other block files: "BKUP".
constexpr std::uint64_t backup_file_id = 0x5055'4B42;
/// The earlier format differs only in that its states use fewer encodings.
constexpr std::uint64_t backup_format = 9;
constexpr std::uint64_t oldest_backup_format = 8;

[[noreturn]] void refuse_backup(const net::file& file, std::string_view found) {
    throw_error(errc::unreadable_data,
                fmt::format("reading {}: expected a complete backup, found {}", file.path(), found));
}

/// Builds a backup_index from the items of a file.
class backup_indexer {
public:
    backup_indexer(const net::file& file, std::uint64_t bytes) noexcept
        : file_(file), blocks_(file, 0, bytes, backup_file_id, on_damage::stop) {
        index.bytes = bytes;
    }

    /// Reads the next item, and returns its kind.
    [[nodiscard]] net::task<backup_item> next();

    backup_index index;

private:
    /// These throw crdt::decode_error.
    void take(backup_item kind, crdt::byte_reader in);
    void take_head(crdt::byte_reader& in);
    void take_end(crdt::byte_reader& in);

    const net::file& file_;
    block_reader blocks_;
    std::uint64_t items_ = 0;
    /// The shard or the group to which the next items belong.
    std::optional<std::pair<shard_id, backup_index::shard>> shard_;
    backup_index::group* group_ = nullptr;
};

net::task<backup_item> backup_indexer::next() {
    const std::span<const std::byte> item = co_await blocks_.next();
    if (item.empty()) {
        refuse_backup(file_, items_ == 0
                                 ? "another kind of file, or damage at its start"
                                 : fmt::format("damage or the end of the file after {} items", items_));
    }
    const auto kind = static_cast<backup_item>(item.front());
    try {
        take(kind, crdt::byte_reader(item.subspan(1)));
    } catch (const crdt::decode_error& e) {
        refuse_backup(file_, fmt::format("an invalid item {} ({})", items_, e.what()));
    }
    ++items_;
    if (kind == backup_item::end && blocks_.position() != index.bytes) {
        refuse_backup(file_, "data after its end");
    }
    co_return kind;
}

void backup_indexer::take(backup_item kind, crdt::byte_reader in) {
    const bool continues_shard = kind == backup_item::piece || kind == backup_item::shard_end;
    if ((kind == backup_item::head) != (items_ == 0) || (continues_shard && !shard_) ||
        (kind == backup_item::record && group_ == nullptr)) {
        in.fail("another kind of item");
    }
    const file_section empty{blocks_.position(), blocks_.position()};
    switch (kind) {
    case backup_item::head:
        return take_head(in);
    case backup_item::shard:
        // The elements of a braced list are evaluated in order.
        shard_ = {
            {in.read_fixed64(), crdt::read_value<std::uint32_t>(in), crdt::read_value<std::uint32_t>(in)},
            {std::string(in.read_string()), {}, empty}};
        return;
    case backup_item::piece:
        shard_->second.pieces.end = blocks_.position();
        return;
    case backup_item::shard_end:
        shard_->second.summary = shard_summary::read(in);
        index.shards.insert(*std::exchange(shard_, std::nullopt));
        return;
    case backup_item::group:
        group_ = &index.groups[std::string(in.read_string())];
        *group_ = {{raft::log_index(in.read_varint()), std::chrono::microseconds(in.read_varint()),
                    in.read_varint()},
                   empty};
        return;
    case backup_item::record:
        group_->records.end = blocks_.position();
        return;
    case backup_item::omission:
        index.omitted.emplace_back(in.read_string());
        return;
    case backup_item::end:
        return take_end(in);
    }
    in.fail("a known kind of item");
}

void backup_indexer::take_head(crdt::byte_reader& in) {
    if (const std::uint64_t format = in.read_varint();
        format < oldest_backup_format || format > backup_format) {
        throw_error(errc::unsupported_format,
                    fmt::format("reading {}: expected a backup of format {}, found {}", file_.path(),
                                backup_format, format));
    }
    backup_head& head = index.head;
    head.cluster = in.read_string();
    head.time = in.read_varint();
    head.shared_settings = in.read_string();
}

void backup_indexer::take_end(crdt::byte_reader& in) {
    if (in.read_varint() != items_) {
        in.fail("the number of the earlier items");
    }
    backup_formats& formats = index.formats;
    formats.type_names = crdt::read_value<decltype(formats.type_names)>(in);
    for (std::size_t left = in.read_count(4, "formats"); left > 0; --left) {
        formats.rows.push_back({std::string(in.read_string()), crdt::read_value<std::uint32_t>(in),
                                std::string(in.read_string()), crdt::read_value<codec::format_stage>(in)});
    }
}

} // namespace

std::uint64_t backup_head::id() const {
    return crdt::bytes_hash(std::pair(cluster, time)) | 1;
}

void shard_summary::write(crdt::byte_writer& out) const {
    out.write_varint(objects);
    crdt::write_value(out, types);
    crdt::write_value(out, latest);
    writers.write(out);
}

shard_summary shard_summary::read(crdt::byte_reader& in) {
    return {in.read_varint(), crdt::read_value<std::set<std::uint64_t>>(in),
            crdt::read_value<crdt::timestamp>(in), crdt::dot_vector::read(in)};
}

backup_summary backup_index::summary() const {
    backup_summary all{head.cluster, head.time, bytes, 0, {}, {}, omitted};
    for (const auto& [id, each] : shards) {
        (id.is_placed() ? all.keyspaces[each.keyspace] : all.objects) += each.summary.objects;
    }
    for (const auto& [name, each] : groups) {
        all.groups[name] = each.position.last.value;
    }
    return all;
}

// --- Writing.

crdt::byte_writer begin_item(backup_item kind) {
    crdt::byte_writer item;
    item.write_byte(static_cast<std::uint8_t>(kind));
    return item;
}

backup_writer::backup_writer(block_writer::sink out) noexcept
    : blocks_(std::move(out), 0, backup_file_id, codec::compression::zlib) {}

net::task<> backup_writer::add_head(const backup_head& head) {
    crdt::byte_writer item = begin_item(backup_item::head);
    item.write_varint(backup_format);
    item.write_string(head.cluster);
    item.write_varint(head.time);
    item.write_string(head.shared_settings);
    co_await add(item.bytes());
}

net::task<> backup_writer::begin_shard(const std::string& keyspace, const shard_id& id) {
    crdt::byte_writer item = begin_item(backup_item::shard);
    item.write_fixed64(id.keyspace);
    crdt::write_value(item, id.shards);
    crdt::write_value(item, id.number);
    item.write_string(keyspace);
    co_await add(item.bytes());
}

net::task<> backup_writer::begin_group(const std::string& name, const group_position& position) {
    crdt::byte_writer item = begin_item(backup_item::group);
    item.write_string(name);
    item.write_varint(position.last.value);
    item.write_varint(static_cast<std::uint64_t>(position.time.count()));
    item.write_varint(position.cluster_time);
    co_await add(item.bytes());
}

net::task<> backup_writer::add_record(std::span<const std::byte> record) {
    crdt::byte_writer item = begin_item(backup_item::record);
    item.write_raw(record);
    co_await add(item.bytes());
}

net::task<> backup_writer::add_omission(const std::string& text) {
    crdt::byte_writer item = begin_item(backup_item::omission);
    item.write_string(text);
    co_await add(item.bytes());
}

net::task<> backup_writer::add(std::span<const std::byte> item) {
    ++items_;
    return blocks_.add(item);
}

net::task<> backup_writer::finish(const backup_formats& formats) {
    crdt::byte_writer item = begin_item(backup_item::end);
    item.write_varint(items_);
    crdt::write_value(item, formats.type_names);
    item.write_varint(formats.rows.size());
    for (const codec::data_format& each : formats.rows) {
        item.write_string(each.name);
        crdt::write_value(item, each.version);
        item.write_string(each.shape);
        crdt::write_value(item, each.stage);
    }
    co_await add(item.bytes());
    co_await blocks_.flush();
}

// --- Reading.

net::task<backup_head> read_backup_head(const net::file& file) {
    const std::uint64_t bytes = co_await file.size();
    backup_indexer items(file, bytes);
    [[maybe_unused]] const backup_item first = co_await items.next();
    co_return std::move(items.index.head);
}

net::task<backup_index> read_backup_index(const net::file& file) {
    const std::uint64_t bytes = co_await file.size();
    backup_indexer items(file, bytes);
    for (backup_item kind = backup_item::head; kind != backup_item::end;) {
        kind = co_await items.next();
    }
    co_return std::move(items.index);
}

section_reader::section_reader(std::shared_ptr<const net::file> file, const file_section& section) noexcept
    : file_(std::move(file)), blocks_(*file_, section.begin, section.end, backup_file_id, on_damage::stop),
      end_(section.end) {}

net::task<std::span<const std::byte>> section_reader::next() {
    const std::span<const std::byte> item = co_await blocks_.next();
    if (item.empty() && (!blocks_.is_intact() || blocks_.position() != end_)) {
        refuse_backup(*file_, "a file that has changed since it was verified");
    }
    co_return item.subspan(item.empty() ? 0 : 1);
}

net::task<std::vector<std::byte>> section_reader::next_chunk() {
    std::vector<std::byte> chunk;
    for (std::uint64_t further = 0; further > 0 || chunk.empty();) {
        const std::span<const std::byte> item = co_await next();
        if (item.empty()) {
            break;
        }
        crdt::byte_reader in(item);
        further = in.read_varint();
        const std::span<const std::byte> piece = in.read_raw(in.remaining());
        chunk.reserve(chunk.size() + piece.size() + further);
        chunk.insert(chunk.end(), piece.begin(), piece.end());
    }
    co_return chunk;
}

} // namespace phoenix::replication::detail
