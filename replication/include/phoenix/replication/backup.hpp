// Backups of a running cluster: one file with the state of the ordinary objects, of each shard and of each Raft group.
//
//   const backup_summary saved = co_await write_backup(node, "/backup/monday");
//   const backup_summary found = co_await verify_backup("/backup/monday");         // needs no node
//   options.restore_from = "/backup/monday";                                       // on each node of a new cluster
//
// A backup works with all types, agents and state machines, and needs no code of yours. It is restored only into a new
// cluster: see node_options::restore_from and docs/operating/disks.md.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication {

struct backup_summary {
    std::string cluster;
    /// The cluster time at which the backup began, in microseconds since 1970.
    std::uint64_t time = 0;
    std::uint64_t bytes = 0;
    /// The number of ordinary objects. These include the fields of agents that are on all nodes.
    std::uint64_t objects = 0;
    /// The number of objects in each keyspace. The placed fields of agents are in "phoenix.fields/FACTOR".
    std::map<std::string, std::uint64_t> keyspaces;
    /// The last log entry that the state of each Raft group includes.
    std::map<std::string, std::uint64_t> groups;
    /// Descriptions of the data that may be missing. Empty unless backup_options::allows_partial was set.
    std::vector<std::string> omitted;
};

struct backup_options {
    /// Saves whatever can be reached, instead of failing, and describes the rest in backup_summary::omitted. This lets
    /// the last survivor of a cluster save its data.
    bool allows_partial = false;
};

/// Replaces the file `path` with a backup. It has all keyspaces and groups that are open on `source`, except the member
/// list, with every write that a majority had confirmed before the call. Each object and each group is saved as of one
/// moment, but these moments differ, except within a node::batch(). Fields in the tiers `local` and `cache` are not
/// saved.
///
/// Call it on the loop's thread, while the node runs. A node writes one backup at a time; further calls wait.
///
/// Throws errc::unavailable if the node is loading, or if the backup would be incomplete: it needs a majority of the
/// members, of each shard and of each group, and `source` must have opened each keyspace and group that another member
/// has open. The error names the missing data and nodes. Also throws the errors of net::file. A call that fails or is
/// cancelled leaves `path` as it was.
[[nodiscard]] net::task<backup_summary> write_backup(node& source, std::string path,
                                                     backup_options options = {});

/// Reads a whole backup. Throws errc::unreadable_data if it is damaged or incomplete, errc::unsupported_format if it
/// has another format, and the errors of net::file.
[[nodiscard]] net::task<backup_summary> verify_backup(std::string path);

} // namespace phoenix::replication
