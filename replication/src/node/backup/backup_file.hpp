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
    part,     ///< a part of that group's snapshot
    omission, ///< an element of backup_summary::omitted
    end,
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
};

/// Appends an object of `objects` as a saved_object, unless it is removed or has expired.
void save_object(const object_store& objects, const stored_object& object, crdt::byte_writer& out);

/// The file must outlive the writer, and a payload must outlive its task.
class backup_writer {
public:
    explicit backup_writer(net::file& file) noexcept;

    [[nodiscard]] net::task<> begin(const node& source, std::vector<codec::data_format> formats);
    [[nodiscard]] net::task<> add(backup_item kind, std::span<const std::byte> payload);
    [[nodiscard]] net::task<> add_text(backup_item kind, std::string text);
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
    [[noreturn]] void refuse(std::string_view found) const;

    const net::file& file_;
    block_reader blocks_;
    std::span<const std::byte> payload_;
    std::uint64_t items_ = 0;
    std::string section_;
    bool is_in_group_ = false;
    std::map<std::uint64_t, std::string> type_names_;
    std::vector<codec::data_format> formats_;
    backup_summary summary_;
};

} // namespace phoenix::replication::detail
