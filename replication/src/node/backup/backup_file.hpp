// The file of a backup: a sequence of items in compressed blocks with checksums (storage/block_file.hpp).
//
// Each item begins with its kind. The first item is the head, and the last one counts the others, which reveals a file
// that was cut off.
#pragma once

#include <phoenix/codec/detail/generated/common.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/backup.hpp>

#include "raft/log/record_file.hpp"
#include "shard/persistence/manifest.hpp"
#include "storage/block_file.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

enum class backup_item : std::uint8_t {
    head = 1,
    shard, ///< its keyspace and number. Pieces follow; they are void without a `shard_end`
    piece, ///< the number of further bytes in a chunk of objects (shard_export.hpp), and some of its bytes
    shard_end, ///< a shard_summary
    group,     ///< its name and a group_position. The records of its snapshot follow, except the first
    record,
    omission, ///< an element of backup_summary::omitted
    end,      ///< the number of the earlier items, and the backup_formats
};

struct backup_head {
    /// Returns a number that tells this backup from others. It is never 0.
    [[nodiscard]] std::uint64_t id() const;

    std::string cluster;
    std::uint64_t time = 0;
    /// See node_options::shared_settings.
    std::string shared_settings;
};

/// The last item has these, since a type may be upgraded while the backup is written.
struct backup_formats {
    /// By the id of each version.
    std::map<std::uint64_t, std::string> type_names;
    std::vector<codec::data_format> rows;
};

struct shard_summary {
    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static shard_summary read(crdt::byte_reader& in);

    std::uint64_t objects = 0;
    /// The ids of their types.
    std::set<std::uint64_t> types = {};
    /// An upper bound for the timestamps in the objects.
    crdt::timestamp latest = {};
    /// One closed entry for each node that may have written to them.
    crdt::dot_vector writers = {};
};

struct group_position {
    /// The last entry that the state includes, and the group's time at that entry.
    raft::log_index last;
    std::chrono::microseconds time{0};
    /// The cluster time at which the state was taken.
    std::uint64_t cluster_time = 0;
};

/// The offsets between which a file has the pieces of a shard, or the records of a group.
struct file_section {
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
};

/// The table of contents of a verified backup.
struct backup_index {
    struct shard {
        /// Empty for the ordinary objects.
        std::string keyspace;
        shard_summary summary = {};
        file_section pieces = {};
    };

    struct group {
        group_position position;
        file_section records = {};
    };

    [[nodiscard]] backup_summary summary() const;

    backup_head head;
    backup_formats formats;
    std::map<shard_id, shard> shards;
    std::map<std::string, group> groups;
    std::vector<std::string> omitted;
    std::uint64_t bytes = 0;
};

/// The arguments must outlive their task.
class backup_writer {
public:
    explicit backup_writer(block_writer::sink out) noexcept;

    [[nodiscard]] net::task<> add_head(const backup_head& head);
    [[nodiscard]] net::task<> begin_shard(const std::string& keyspace, const shard_id& id);
    [[nodiscard]] net::task<> begin_group(const std::string& name, const group_position& position);
    [[nodiscard]] net::task<> add_record(std::span<const std::byte> record);
    [[nodiscard]] net::task<> add_omission(const std::string& text);
    /// Adds an item that begins with its kind.
    [[nodiscard]] net::task<> add(std::span<const std::byte> item);
    /// Adds the last item, and passes all blocks to the sink.
    [[nodiscard]] net::task<> finish(const backup_formats& formats);

private:
    block_writer blocks_;
    std::uint64_t items_ = 0;
};

/// Like write_backup(), but passes the bytes of the file to `out`. Sets only `time` and `omitted` in the result.
[[nodiscard]] net::task<backup_summary> stream_backup(node& source, block_writer::sink out,
                                                      backup_options options);

/// Returns a writer for an item of this kind.
[[nodiscard]] crdt::byte_writer begin_item(backup_item kind);

/// These read the first item, or the whole file. They throw like verify_backup().
[[nodiscard]] net::task<backup_head> read_backup_head(const net::file& file);
[[nodiscard]] net::task<backup_index> read_backup_index(const net::file& file);

/// Reads a section of a verified backup. Throws errc::unreadable_data if the file has changed since.
class section_reader final : public raft::record_source {
public:
    section_reader(std::shared_ptr<const net::file> file, const file_section& section) noexcept;

    /// Returns the next item without its kind; an empty span at the end.
    [[nodiscard]] net::task<std::span<const std::byte>> next() override;

    /// Joins the next pieces of a shard into their chunk, which is empty only at the end.
    [[nodiscard]] net::task<std::vector<std::byte>> next_chunk();

private:
    const std::shared_ptr<const net::file> file_;
    block_reader blocks_;
    const std::uint64_t end_;
};

} // namespace phoenix::replication::detail
