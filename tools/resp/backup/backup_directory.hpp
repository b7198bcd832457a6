// The files that a peer keeps for backups: those in transit, and the time of the last backup that it has delivered.
//
//   backup_directory backups(here, node, options.backups, options.data);
//   staged_backup staged(backups);                      // its file is removed at the end of this scope
//   const backup_summary saved = co_await write_backup(node, staged.path);
//   co_await backups.record_delivery(saved.time);       // once a client has stored the file
//
// The names contain the cluster and the node, so peers may share a directory. Use these types only on the loop's thread.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <cstdint>
#include <optional>
#include <string>

namespace resp {

class backup_directory {
public:
    /// Removes the files that an earlier process has staged, and adds a metric to `node`, which must outlive this
    /// object. Files are staged in `staging`, and the time is kept in `data`. If one is empty, the other one is used.
    backup_directory(phoenix::net::loop& here, phoenix::replication::node& node, const std::string& staging,
                     const std::string& data);

    backup_directory(const backup_directory&) = delete;
    backup_directory& operator=(const backup_directory&) = delete;

    ~backup_directory();

    /// Sets the metric to a backup_summary::time, and stores it. A failure of the disk is only logged, since the client
    /// has its backup.
    [[nodiscard]] phoenix::net::task<> record_delivery(std::uint64_t time);

private:
    friend struct staged_backup;

    [[nodiscard]] std::string next_path();
    /// Blocks the thread, so it is called only while the peer starts or stops.
    void remove_leftovers() const;

    phoenix::net::loop& loop_;
    /// Both are empty if the peer has no directory.
    const std::string staging_;
    const std::string records_;
    /// The beginning of all file names.
    const std::string stem_;
    std::uint64_t staged_files_ = 0;
    /// In microseconds since 1970; 0 if this peer has delivered no backup.
    std::uint64_t last_delivered_ = 0;
    const phoenix::replication::telemetry::registration metric_;
};

/// A backup on its way to one client. The library writes only files, so it passes through one.
struct staged_backup {
    /// Chooses an unused path. Throws command_error if the peer has no directory. `directory` must outlive this object.
    explicit staged_backup(backup_directory& directory) : owner(directory), path(directory.next_path()) {}

    staged_backup(const staged_backup&) = delete;
    staged_backup& operator=(const staged_backup&) = delete;

    /// Removes the file in the background.
    ~staged_backup();

    backup_directory& owner;
    const std::string path;
    std::optional<phoenix::net::file> file;
    /// The number of bytes that were sent.
    std::uint64_t position = 0;
    phoenix::replication::backup_summary saved;
};

} // namespace resp
