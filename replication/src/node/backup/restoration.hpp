// Founds a cluster from a backup (node_options::restore_from).
//
// A new cluster has one moment at which each shard opens empty, and one at which each Raft group is bootstrapped. A
// restore replaces the empty state at these moments by the saved one. All else is done by ordinary loading.
//
// - A copy of a shard that is about to open first joins the saved objects, and sends them to the other copies as
//   deltas. It leaves that to a linked copy with a lower node id, and follows a copy that has opened. Joins can be
//   repeated, so neither a crash nor a second loader does harm, as long as nothing has been removed.
// - So a node serves nothing until all replicas of all shards have opened, and all groups exist. The restore is then
//   *complete*, and the node never reads the backup again.
// - A restoring node links only with nodes that restore the same backup, or know that its restore is complete. So it
//   cannot revive removed data in a running cluster, and no other node can open a shard empty.
//
// The name of an empty file in the node's directory records the backup, and whether its restore is complete. Use the
// class only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/options.hpp>

#include "base/tick_agenda.hpp"
#include "node/backup/backup_catalog.hpp"
#include "node/backup/backup_file.hpp"
#include "raft/group/raft_service.hpp"
#include "shard/placed_shards.hpp"
#include "transport/handshake.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class restoration {
public:
    /// The parts of the node, which must outlive this object.
    struct context {
        net::loop& loop;
        shard& ordinary;
        placed_shards& placed;
        const backup_catalog& catalog;
        format_catalog& formats;
        /// Null if the node has no directory.
        shard_log* log;
        /// Causes a tick of the node.
        tick_agenda& work;
    };

    restoration(const context& node, const node_options& options);

    /// Lets the groups be bootstrapped from the backup. The service must outlive this object's run().
    void attach(raft::raft_service& groups);

    /// False if prepare() has nothing to do.
    [[nodiscard]] bool needs_files() const noexcept { return !path_.empty() || !directories_.empty(); }

    /// Verifies the backup, and that it fits this node and its directory. Call it before any other use of the
    /// directory. Throws as node_options::restore_from describes.
    [[nodiscard]] net::task<> prepare();

    /// Adopts the formats of the backup. Returns the highest incarnation of its writers; 0 unless is_pending(). Call it
    /// after the directory was read.
    [[nodiscard]] std::uint64_t begin();

    /// Loads the shards that may_open() has held back, and ends once the restore is complete.
    [[nodiscard]] net::task<> run();

    /// Ends the waits of until_complete().
    void stop() noexcept { has_ended_.set(); }

    /// True while the node must serve nothing.
    [[nodiscard]] bool is_pending() const noexcept { return stage_ != stage::complete; }

    /// True while no node is known to have completed the restore, so that an empty copy opens with the saved objects.
    [[nodiscard]] bool reads_backup() const noexcept { return stage_ == stage::loading; }

    /// Throws errc::stopping.
    [[nodiscard]] net::task<> until_complete();

    /// Returns the reason why the node is still restoring; empty unless is_pending().
    [[nodiscard]] std::string obstacle() const;

    /// See shard_host::may_open().
    [[nodiscard]] bool may_open(shard& copy);

    /// Adds this node's backup to the terms of a handshake.
    void describe(codec::admission_terms& terms) const noexcept;

    /// Throws handshake_refused unless the two nodes may link.
    void admit(const session_peer& peer);

private:
    enum class stage : std::uint8_t {
        loading,
        recording, ///< the restore is complete, but this node's disk does not say so yet
        complete,  ///< also if there has never been a restore
    };

    /// Returns the name of the file in which the directory records a backup; empty if there is none.
    [[nodiscard]] net::task<std::string> find_marker();
    [[nodiscard]] std::string marker_path(std::string_view prefix) const;
    void expect_fitting_backup() const;
    /// Throws errc::invalid_options if an open keyspace has another number of shards than in the backup.
    void expect_equal_shards() const;

    [[nodiscard]] net::task<> load_wanted_shards();
    [[nodiscard]] net::task<> load(shard_id id);
    /// Returns null unless this node's copy needs the backup.
    [[nodiscard]] shard* find_unloaded(const shard_id& id) const;
    [[nodiscard]] net::task<> until_all_loaded();
    [[nodiscard]] net::task<> until_told();
    /// Names a shard or a keyspace that has not opened; empty if there is none.
    [[nodiscard]] std::string find_closed() const;
    [[nodiscard]] std::optional<raft::saved_group> find_group(const std::string& name) const;

    const context node_;
    const std::string path_;
    const std::string shared_settings_;
    /// The node's directories. The first one has the marker.
    std::vector<std::string> directories_;
    raft::raft_service* groups_ = nullptr;
    stage stage_;
    /// The backup_head::id() of the backup from which the cluster stems; 0 if none is known.
    std::uint64_t backup_ = 0;
    /// Null unless the backup is verified, and may still be needed.
    std::shared_ptr<const net::file> file_;
    backup_index index_;
    /// The shards that this node is to load, and the copies that it has loaded.
    std::set<shard_id> wanted_;
    std::map<shard_id, crdt::replica_id> loaded_;
    /// For each copy that follows an open one: the batches that the latter had.
    std::map<shard_id, batch_vector> awaited_;
    /// The group that until_all_loaded() waits for.
    std::string awaited_group_;
    /// Set once a peer has said that the restore is complete.
    net::event is_told_;
    net::event has_ended_;
};

} // namespace phoenix::replication::detail
