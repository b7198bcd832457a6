// The names on a simulated disk: its directories, and the changes that a power loss could undo.
//
// Adding, removing or moving a name is a change. A change becomes durable when an affected directory is synchronized.
// Until then, a power loss may undo it. As in a journaling file system, these rules hold:
//
// - The changes of a directory survive in order: a change survives only if all earlier ones do.
// - A move between two directories survives in both directories or in neither.
// - Two kinds of changes share one order across the whole disk: moving a name to another directory, and adding or
//   moving a directory. Such a change survives only if all earlier changes of these two kinds do.
//   Without this rule, an entry's move to a new directory could survive while the directory itself is lost.
//
// Otherwise, changes in different directories are independent. They are also independent of the content of files, so a
// surviving name may belong to an empty file. If the name of a directory is lost, everything in it is lost. To bound
// memory, old changes beyond a limit become durable early.
#pragma once

#include "sim/disk_file.hpp"

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net::sim {

struct disk_directory;

/// The object that a name refers to: a file or a directory.
struct disk_entry {
    std::shared_ptr<disk_file> file;
    /// Lives as long as the disk.
    disk_directory* directory = nullptr;
};

struct disk_directory {
    std::map<std::string, disk_entry> now;
    std::map<std::string, disk_entry> durable;
};

/// Functions that return an int return 0 or a negative errno, like the system calls.
class disk_names {
public:
    disk_names();
    disk_names(const disk_names&) = delete;
    disk_names& operator=(const disk_names&) = delete;

    /// The place that a path refers to. The parent directory exists, but the entry itself may not.
    struct position {
        /// The directories from the root to the one that contains `name`.
        std::vector<disk_directory*> way;
        /// Empty if the path refers to the last directory of `way` itself, as "/" and "a/.." do.
        std::string name;
        /// The path ended in a slash.
        bool wants_directory = false;

        [[nodiscard]] disk_directory& parent() const noexcept { return *way.back(); }
    };

    [[nodiscard]] int locate(std::string_view path, position& found);
    /// Returns -ENOENT if the place has no entry.
    [[nodiscard]] int look(const position& where, disk_entry& found) const;
    [[nodiscard]] int find(std::string_view path, disk_entry& found);

    void add_file(change_number change, const position& where, const std::shared_ptr<disk_file>& file);
    [[nodiscard]] int make_directory(change_number change, std::string_view path);
    [[nodiscard]] int remove(change_number change, std::string_view path);
    /// Removes a name, even that of a directory with content. `there` is the result of look().
    void remove_entry(change_number change, const position& where, const disk_entry& there);
    [[nodiscard]] int rename(change_number change, std::string_view from, std::string_view to);

    /// Synchronizes a directory: its changes up to `until` become durable, and so do the changes that they depend on.
    void sync(const disk_directory& which, change_number until);
    void sync_all();

    /// Undoes a random part of the unsynchronized changes: first changes to names, then changes to the remaining files.
    void lose_power(random_source& random, disk_statistics& counted);

    /// Calls `what(file)` for each file that has a name, ordered by directory and name.
    void for_each_file(const std::function<void(const std::shared_ptr<disk_file>&)>& what) const;

private:
    /// `from` is null for a new name, and `to` is null for a removed one.
    struct name_change {
        change_number number;
        disk_directory* from = nullptr;
        std::string old_name = {};
        disk_directory* to = nullptr;
        std::string new_name = {};
        disk_entry what;

        /// True if the change affects the directory tree, or moves an entry to another directory.
        [[nodiscard]] bool is_of_tree() const noexcept {
            return what.directory != nullptr || (from != nullptr && to != nullptr && from != to);
        }
    };

    class concerned;

    [[nodiscard]] int step(std::string_view name, std::vector<disk_directory*>& way) const;
    void change(name_change what);
    static void settle(const name_change& what);
    void return_to_durable();

    /// The first is the root. Elements are never removed, since entries may still point to them.
    std::deque<disk_directory> directories_;
    std::vector<name_change> unsynced_;
};

} // namespace phoenix::net::sim
