// Reads a node's Raft directory after a restart.
//
//   lock             locked by the process that uses the directory
//   disk             the id of the directory (disk_id.hpp)
//   segment-N        the write-ahead log that all groups share (storage/journal.hpp)
//   length           how long that log was (storage/length_file.hpp); it is created before the id
//   checkpoint       the number of the first record in that log that is still needed
//   snapshot-GROUP, entries-GROUP-INDEX, incoming-GROUP-INDEX      the files of each group (group_file)
//   promise-GROUP    the first configuration of a group, as this node has promised it to the other initial members
//   discarded-GROUP  exists while the data of a group is being removed
//   damaged-*, contradicted-*      the files of earlier members, kept for the operator (set_aside())
//   damaged-missing  empty; stands for the files of a directory that was found empty after it had been in use
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include "raft/consensus/consensus.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace phoenix::replication::raft {

/// The suffix of files that are still being written. They are removed at the next start.
inline constexpr std::string_view unfinished_ending = ".new";

/// The names of the files that a Raft group has in its node's directory.
struct group_file {
    enum class kind : std::uint8_t {
        snapshot,  ///< the latest snapshot; `index` is 0
        incoming,  ///< the part received so far of another member's snapshot at `index`
        segment,   ///< committed entries up to `index` that were moved out of the shared log
        discarded, ///< an empty file: all other data of the group is void, and is being removed; `index` is 0
        promise,   ///< the first configuration that this node has promised as an initial member; `index` is 0
    };

    kind what;
    std::uint64_t group;
    log_index index = {};

    /// Returns a path such as "FOLDER/entries-00c0ffee00c0ffee-00000000000004d2". Names sort by index.
    [[nodiscard]] std::string path_in(const std::string& folder) const;

    /// Returns nullopt for the names of other files.
    [[nodiscard]] static std::optional<group_file> parse(std::string_view name);
};

/// The kind of every record that holds a log_record, in the write-ahead log and in the entries-* files.
inline constexpr record_kind log_record_kind{1};

/// The prefixes of files that were set aside: because of damage, or because the group has lost entries that they hold.
inline constexpr std::string_view damaged_prefix = "damaged-";
inline constexpr std::string_view contradicted_prefix = "contradicted-";

struct directory_content {
    std::map<std::uint64_t, saved_state> groups;
    /// The arguments of write_promise(), by group.
    std::map<std::uint64_t, configuration> promises;
    /// Sorted by kind, group and index.
    std::vector<group_file> files;
    journal_content journal;
    /// The size of the records from the last checkpoint on.
    std::uint64_t journal_bytes = 0;
    bool has_checkpoint = false;
    /// True if the directory has files with `damaged_prefix`.
    bool has_damaged_files = false;
};

/// Reads and verifies all files. Throws errc::unreadable_data, which names the file, if one is damaged or missing. Also
/// throws the errors of read_journal().
[[nodiscard]] net::task<directory_content> read_directory(std::string folder);

/// True if an error of read_directory() means that data is damaged or missing.
[[nodiscard]] bool is_damage(const std::system_error& error) noexcept;

/// Writes the checkpoint file, which states that the write-ahead log is needed only from `first_record` on.
[[nodiscard]] net::task<> write_checkpoint_file(std::string folder, std::uint64_t first_record);

/// Replaces the configuration that this node has promised for a new group, and waits until it is durable.
[[nodiscard]] net::task<> write_promise(std::string folder, std::uint64_t group, configuration first);

/// Makes read_directory() ignore all data that a group has, and remove the group's files. shared_log then completes the
/// removal. Do not call this while a shared_log uses the directory.
[[nodiscard]] net::task<> mark_discarded(std::string folder, std::uint64_t group);

/// Renames all data files to "REASON-NUMBER-NAME", so that a new member can use the directory. `reason` is one of the
/// prefixes above.
[[nodiscard]] net::task<> set_aside(std::string folder, std::string_view reason, std::uint64_t number);

/// Returns true if the directory has files with `contradicted_prefix`. Throws the errors of net::list_directory().
[[nodiscard]] net::task<bool> has_contradicted_files(std::string folder);

} // namespace phoenix::replication::raft
