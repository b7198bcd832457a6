// The snapshots of one group on this node: saves them, restores them, and installs those of other members.
//
// Without a directory, nothing is written. Saving then only shortens the log, and snapshots for other members are made
// from the current state.
#pragma once

#include <phoenix/net/scope.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>

#include "raft/group/hosted_group.hpp"
#include "raft/log/partial_snapshot.hpp"
#include "raft/log/shared_log.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace phoenix::replication::raft {

class snapshot_store {
public:
    /// `log` is null if the node has no directory. All arguments must outlive the store, which must outlive its tasks
    /// in `work`.
    snapshot_store(hosted_group& group, shared_log* log, net::scope& work) noexcept
        : group_(group), log_(log), work_(work), saved_at_bytes_(group.applied_bytes()) {}

    /// Restores the state from this node's own snapshot, if the group was started with one.
    void restore_own();

    /// Begins to save the state if the log is long enough. A leader asks all members to do so at the same entry.
    void save_if_due();

    /// Begins to save the state, unless the store is busy. `is_common` means that all members save at this entry; the
    /// state's hash is then reported to the other members afterwards.
    void save(bool is_common);

    /// Returns the records of the latest snapshot, for another member. Throws the errors of net::file.
    [[nodiscard]] net::task<std::unique_ptr<record_source>> open();

    /// Installs a complete snapshot from the leader, unless the entries that it covers have arrived meanwhile. Returns
    /// once the snapshot is durable; the state is restored afterwards. Throws the errors of net::file.
    [[nodiscard]] net::task<> install(partial_snapshot* arrived, member_id from, std::uint64_t session);

    /// Waits until no snapshot is being saved or restored. None is, for as long as the result exists.
    [[nodiscard]] auto until_idle() { return busy_.acquire(); }

    /// Bootstraps the group with this node as its only member.
    [[nodiscard]] net::task<> found();

    /// Starts a new group from its state in a backup, unless this node gets the group from a leader meanwhile. All
    /// members that do so have equal snapshots. Throws the errors of net::file.
    [[nodiscard]] net::task<> start_from(saved_group saved, configuration members);

private:
    [[nodiscard]] std::string path() const;
    [[nodiscard]] bool all_know(entry_kind kind) const;
    [[nodiscard]] net::task<> run_save(net::semaphore::permit, snapshot_encoder records,
                                       std::uint64_t encoding, bool is_common);
    /// Restores the state from `records`, or from the file at `from` if `records` is null.
    [[nodiscard]] net::task<> run_restore(net::semaphore::permit, std::unique_ptr<record_source> records,
                                          std::string from);

    hosted_group& group_;
    shared_log* const log_;
    net::scope& work_;
    /// Held while the snapshot file is replaced, and while the state is restored.
    net::semaphore busy_{1};
    /// The value of hosted_group::applied_bytes() at the last snapshot, and the size of that snapshot.
    std::uint64_t saved_at_bytes_;
    std::uint64_t snapshot_bytes_ = 0;
    /// The value of hosted_group::log_share() at the last snapshot.
    std::size_t saved_at_share_ = SIZE_MAX;
    /// The snapshot index and the term at the time when this member last asked all members to save their state.
    std::optional<std::pair<log_index, term>> asked_at_;
};

} // namespace phoenix::replication::raft
