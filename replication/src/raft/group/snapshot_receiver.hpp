// Receives the snapshot of a group from its leader, and passes it to the `snapshot_store` for installation.
#pragma once

#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>

#include "raft/group/hosted_group.hpp"
#include "raft/group/snapshot_store.hpp"
#include "raft/log/partial_snapshot.hpp"

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

namespace phoenix::replication::raft {

class snapshot_receiver {
public:
    /// `incoming` is the index of an incomplete snapshot in the directory, or 0. All other arguments must outlive the
    /// receiver, which must outlive its tasks in `work`.
    snapshot_receiver(hosted_group& group, snapshot_store& store, net::scope& work,
                      log_index incoming) noexcept
        : group_(group), store_(store), work_(work), incoming_(incoming) {}

    /// Accepts parts only from the leader. Throws std::system_error if the first record of a snapshot is invalid.
    void receive(node_id node, codec::raft_snapshot part);

    /// Removes the incomplete snapshot if this member has meanwhile committed all entries that the snapshot covers.
    void drop_if_obsolete();

private:
    struct arrived_part {
        node_id node;
        codec::raft_snapshot part;
    };

    void start();
    [[nodiscard]] net::task<> run();
    /// Adds a part, and returns the offset for the answer.
    [[nodiscard]] net::task<std::uint64_t> take(arrived_part* next);
    [[nodiscard]] net::task<> discard();
    void answer(const arrived_part& which, std::uint64_t offset);
    [[nodiscard]] bool is_obsolete() const noexcept;
    /// Empty if the node has no directory.
    [[nodiscard]] std::string path() const;

    hosted_group& group_;
    snapshot_store& store_;
    net::scope& work_;
    std::deque<arrived_part> parts_;
    bool is_running_ = false;
    /// The index of the incomplete snapshot; 0 if there is none. `partial_` is set once its file is open.
    log_index incoming_;
    std::optional<partial_snapshot> partial_;
};

} // namespace phoenix::replication::raft
