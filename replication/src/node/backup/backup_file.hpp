// The file of a backup: a sequence of items in compressed blocks with checksums (storage/block_file.hpp).
//
// Each item begins with its kind. The first item is the head, and the last one counts the others, which reveals a file
// that was cut off. docs/internals/files.md lists their contents.
#pragma once

#include <phoenix/codec/detail/generated/common.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/backup.hpp>

#include "storage/block_file.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {

enum class backup_item : std::uint8_t {
    head = 1,
    keyspace, ///< its name; the objects before the first such item are the ordinary ones
    objects,  ///< a sequence of saved_object
    group,    ///< its name and its last log entry
    piece,    ///< a piece of a part of that group's snapshot, after the number of the part's further bytes
    omission, ///< an element of backup_summary::omitted
    end,
    object_part, ///< a saved_part; the parts of an object are adjacent
};

/// The size at which an item of objects is closed. A restore writes one item in a turn of the loop.
inline constexpr std::size_t backup_item_bytes = 32UL * 1024;

struct saved_object {
    /// The id of the type's version.
    std::uint64_t type = 0;
    std::string_view key;
    std::span<const std::byte> state;

    void write(crdt::byte_writer& out) const;
    /// The result points into the input. Throws crdt::decode_error.
    [[nodiscard]] static saved_object read(crdt::byte_reader& in);

    /// Returns an object outside any store. `known` is the type with the id `type`. Throws crdt::decode_error.
    [[nodiscard]] std::unique_ptr<unpacked_object> decode(const object_type& known) const;
};

/// A slice of a large object.
struct saved_part {
    /// True if the object begins here. If its earlier parts have had no last one, they are void.
    bool is_first = true;
    bool is_last = true;
    /// Without a state if the object was removed or has expired while it was saved.
    saved_object object = {};

    void write(crdt::byte_writer& out) const;
    /// The result points into the input. Throws crdt::decode_error.
    [[nodiscard]] static saved_part read(crdt::byte_reader in);
};

/// False if an object of `objects` is removed or has expired.
[[nodiscard]] bool is_visible(const object_store& objects, const stored_object& object);

/// Appends an object of `objects` as a saved_object, if it is visible.
void save_object(const object_store& objects, const stored_object& object, crdt::byte_writer& out);

/// The file must outlive the writer, and a payload must outlive its task.
class backup_writer {
public:
    explicit backup_writer(net::file& file) noexcept;

    [[nodiscard]] net::task<> begin(const node& source, std::vector<codec::data_format> formats);
    [[nodiscard]] net::task<> add(backup_item kind, std::span<const std::byte> payload);
    [[nodiscard]] net::task<> add_text(backup_item kind, std::string text);
    /// Adds a part of a group's snapshot. It may be large, so it is divided into pieces.
    [[nodiscard]] net::task<> add_pieces(std::span<const std::byte> part);
    /// Adds the last item, and syncs the file.
    [[nodiscard]] net::task<> finish();

private:
    net::file& file_;
    block_writer blocks_;
    std::uint64_t items_ = 0;
};

/// The file must outlive the reader.
class backup_reader {
public:
    backup_reader(const net::file& file, std::uint64_t bytes) noexcept;

    /// Reads the next item, and returns its kind. Throws like verify_backup().
    [[nodiscard]] net::task<backup_item> next();

    /// Returns the part of a group's snapshot that begins with the present item, and stops at its last piece.
    [[nodiscard]] net::task<std::vector<std::byte>> join_pieces();

    /// The number of items so far.
    [[nodiscard]] std::uint64_t items() const noexcept { return items_; }

    /// The content of the last item. Valid until the next call of next().
    [[nodiscard]] std::span<const std::byte> payload() const noexcept { return payload_; }

    /// The name of the present keyspace or group; empty for the ordinary objects.
    [[nodiscard]] const std::string& section() const noexcept { return section_; }

    /// Describes the items so far.
    [[nodiscard]] const backup_summary& summary() const noexcept { return summary_; }

    /// The versions and shapes of the saved types and fields.
    [[nodiscard]] const std::vector<codec::data_format>& formats() const noexcept { return formats_; }

    [[nodiscard]] std::string type_name(std::uint64_t id) const;

private:
    /// Throws crdt::decode_error.
    void take(backup_item kind);
    void count_object();
    [[noreturn]] void refuse(std::string_view found) const;

    const net::file& file_;
    block_reader blocks_;
    std::span<const std::byte> payload_;
    std::uint64_t items_ = 0;
    std::string section_;
    bool is_in_group_ = false;
    /// Set while a large object, or a part of a snapshot, must go on: the kind of the next item.
    std::optional<backup_item> continuation_;
    std::map<std::uint64_t, std::string> type_names_;
    std::vector<codec::data_format> formats_;
    backup_summary summary_;
};

} // namespace phoenix::replication::detail
