#include "node/backup/backup_file.hpp"

#include <phoenix/replication/error.hpp>

#include "node/backup/backup_catalog.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// The generation of all blocks, which tells a backup from other block files: "BKUP".
constexpr std::uint64_t backup_file_id = 0x5055'4B42;
constexpr std::uint64_t backup_format = 4;

} // namespace

void saved_object::write(crdt::byte_writer& out) const {
    out.write_fixed64(type);
    out.write_string(key);
    out.write_varint(state.size());
    out.write_raw(state);
}

saved_object saved_object::read(crdt::byte_reader& in) {
    saved_object found;
    found.type = in.read_fixed64();
    found.key = in.read_string();
    found.state = in.read_raw(in.read_count(1, "bytes of a state"));
    return found;
}

std::unique_ptr<unpacked_object> saved_object::decode(const object_type& known) const {
    std::unique_ptr<unpacked_object> copy = known.create(key);
    if (type == known.id()) {
        copy->join(state, nullptr);
    } else {
        const std::vector<std::byte> converted = known.conversion()->from_previous(state);
        copy->join(converted, nullptr);
    }
    return copy;
}

void saved_part::write(crdt::byte_writer& out) const {
    crdt::write_value(out, is_first);
    crdt::write_value(out, is_last);
    object.write(out);
}

saved_part saved_part::read(crdt::byte_reader in) {
    // The elements of a braced list are evaluated in order.
    return {crdt::read_value<bool>(in), crdt::read_value<bool>(in), saved_object::read(in)};
}

bool is_visible(const object_store& objects, const stored_object& object) {
    return !object.is_removed() && !object.is_expired(objects.wall_time());
}

void save_object(const object_store& objects, const stored_object& object, crdt::byte_writer& out) {
    if (is_visible(objects, object)) {
        crdt::byte_writer state;
        object_store::write_state(object, object.type().id(), state);
        saved_object{object.type().id(), object.key(), state.bytes()}.write(out);
    }
}

// --- Writing.

backup_writer::backup_writer(net::file& file) noexcept
    : file_(file), blocks_(file, 0, backup_file_id, codec::compression::zlib) {}

net::task<> backup_writer::begin(const node& source, std::vector<codec::data_format> formats) {
    std::map<std::uint64_t, std::string> names;
    for (const auto& type : detail::node_access::objects(source).types().all()) {
        names.emplace(type->id(), type->name());
    }
    crdt::byte_writer head;
    head.write_varint(backup_format);
    head.write_string(source.admin().options().cluster);
    head.write_varint(source.cluster_time());
    crdt::write_value(head, names);
    head.write_varint(formats.size());
    for (const codec::data_format& each : formats) {
        head.write_string(each.name);
        head.write_varint(each.version);
        head.write_string(each.shape);
    }
    co_await add(backup_item::head, head.bytes());
}

net::task<> backup_writer::add(backup_item kind, std::span<const std::byte> payload) {
    crdt::byte_writer item;
    item.write_byte(static_cast<std::uint8_t>(kind));
    item.write_raw(payload);
    ++items_;
    co_await blocks_.add(item.bytes());
}

net::task<> backup_writer::add_text(backup_item kind, std::string text) {
    crdt::byte_writer payload;
    payload.write_string(text);
    co_await add(kind, payload.bytes());
}

net::task<> backup_writer::add_pieces(std::span<const std::byte> part) {
    while (!part.empty()) {
        const std::size_t bytes = std::min(part.size(), 2 * backup_item_bytes);
        crdt::byte_writer piece;
        piece.write_varint(part.size() - bytes);
        piece.write_raw(part.first(bytes));
        co_await add(backup_item::piece, piece.bytes());
        part = part.subspan(bytes);
    }
}

net::task<> backup_writer::finish() {
    crdt::byte_writer count;
    count.write_varint(items_);
    co_await add(backup_item::end, count.bytes());
    co_await blocks_.flush();
    co_await file_.sync_data();
}

// --- Reading.

backup_reader::backup_reader(const net::file& file, std::uint64_t bytes) noexcept
    : file_(file), blocks_(file, 0, bytes, backup_file_id, on_damage::stop) {
    summary_.bytes = bytes;
}

net::task<backup_item> backup_reader::next() {
    const std::span<const std::byte> item = co_await blocks_.next();
    if (item.empty()) {
        refuse(items_ == 0 ? "another kind of file, or damage at its start"
                           : fmt::format("damage or the end of the file after {} items", items_));
    }
    const auto kind = static_cast<backup_item>(item.front());
    payload_ = item.subspan(1);
    try {
        take(kind);
    } catch (const crdt::decode_error& e) {
        refuse(fmt::format("an invalid item {} ({})", items_, e.what()));
    }
    ++items_;
    if (kind == backup_item::end) {
        const std::span<const std::byte> rest = co_await blocks_.next();
        if (!rest.empty() || !blocks_.is_intact()) {
            refuse("data after its end");
        }
    }
    co_return kind;
}

net::task<std::vector<std::byte>> backup_reader::join_pieces() {
    std::vector<std::byte> part;
    for (;;) {
        crdt::byte_reader in(payload_);
        const std::uint64_t further = in.read_varint();
        const std::span<const std::byte> piece = in.read_raw(in.remaining());
        part.reserve(part.size() + piece.size() + further);
        part.insert(part.end(), piece.begin(), piece.end());
        if (further == 0) {
            co_return part;
        }
        [[maybe_unused]] const backup_item kind = co_await next();
    }
}

void backup_reader::count_object() {
    ++(section_.empty()             ? summary_.objects
       : section_ == fields_section ? summary_.fields
                                    : summary_.keyspaces[section_]);
}

void backup_reader::take(backup_item kind) {
    crdt::byte_reader in(payload_);
    const std::optional<backup_item> expected = std::exchange(continuation_, std::nullopt);
    if ((kind == backup_item::head) != (items_ == 0) || kind != expected.value_or(kind) ||
        (kind == backup_item::piece && !is_in_group_) ||
        ((kind == backup_item::objects || kind == backup_item::object_part) && is_in_group_)) {
        in.fail("another kind of item");
    }
    switch (kind) {
    case backup_item::head:
        if (const std::uint64_t format = in.read_varint(); format != backup_format) {
            throw_error(errc::unsupported_format,
                        fmt::format("reading {}: expected a backup of format {}, found {}", file_.path(),
                                    backup_format, format));
        }
        summary_.cluster = in.read_string();
        summary_.time = in.read_varint();
        type_names_ = crdt::read_value<decltype(type_names_)>(in);
        for (std::size_t left = in.read_count(3, "formats"); left > 0; --left) {
            // The elements of a braced list are evaluated in order.
            formats_.push_back({std::string(in.read_string()),
                                static_cast<std::uint32_t>(in.read_varint(UINT32_MAX, "a version")),
                                std::string(in.read_string()), codec::format_stage::used});
        }
        return;
    case backup_item::keyspace:
        section_ = in.read_string();
        is_in_group_ = false;
        if (section_ != fields_section) {
            summary_.keyspaces[section_] = 0;
        }
        return;
    case backup_item::objects:
        while (in.remaining() > 0) {
            static_cast<void>(saved_object::read(in));
            count_object();
        }
        return;
    case backup_item::object_part:
        if (const saved_part part = saved_part::read(in); !part.is_first && !expected) {
            in.fail("the first part of an object");
        } else if (!part.is_last) {
            continuation_ = kind;
        } else if (!part.object.state.empty()) {
            count_object();
        }
        return;
    case backup_item::group:
        section_ = in.read_string();
        is_in_group_ = true;
        summary_.groups[section_] = in.read_varint();
        continuation_ = backup_item::piece;
        return;
    case backup_item::piece:
        if (in.read_varint() > 0) {
            continuation_ = kind;
        }
        return;
    case backup_item::omission:
        summary_.omitted.emplace_back(in.read_string());
        return;
    case backup_item::end:
        if (in.read_varint() != items_) {
            in.fail("the number of the earlier items");
        }
        return;
    }
    in.fail("a known kind of item");
}

std::string backup_reader::type_name(std::uint64_t id) const {
    const auto found = type_names_.find(id);
    return found != type_names_.end() ? found->second : std::to_string(id);
}

void backup_reader::refuse(std::string_view found) const {
    throw_error(errc::unreadable_data,
                fmt::format("reading {}: expected a complete backup, found {}", file_.path(), found));
}

} // namespace phoenix::replication::detail
