// The clients of the `raft` scenario, and the check of everything that they have seen.
//
// The combined history of all clients must be linearizable for each register. The lock must never have two holders. All
// nodes must execute the same commands, and each watch must return exactly these commands.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "../replication/raft/linearizable.hpp"
#include "group_clients.hpp"
#include "register_file.hpp"

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace phoenix::simulation {

class raft_clients final : public group_clients {
public:
    /// See register_file for `filler_bytes`.
    explicit raft_clients(std::size_t filler_bytes) noexcept : filler_bytes_(filler_bytes) {}

    [[nodiscard]] replication::raft::group open(test_node& own) override;
    void spawn(net::scope& children, test_node& own, replication::raft::group group) override;

    [[nodiscard]] std::uint64_t digest(node_id node) const override { return states_.at(node)->hash; }

    [[nodiscard]] std::string judge() const override;

private:
    struct open_write {
        replication::raft::operation_id id;
        std::size_t index;
        /// The position in the register's history.
        std::size_t at;
    };

    struct held_lock {
        net::nanoseconds asked;
        net::nanoseconds learned;
    };

    /// Reads, writes and locks at random, until the task is cancelled.
    [[nodiscard]] net::task<> use(replication::raft::group group, const register_file* state);
    /// Calls group.resolve() for any client's write that has an unknown outcome. Runs until the task is cancelled.
    [[nodiscard]] net::task<> resolve(replication::raft::group group);
    [[nodiscard]] net::task<> watch(replication::raft::group group);
    void note_applied(node_id node, replication::raft::log_index index, std::uint64_t hash);
    [[nodiscard]] net::task<> read(replication::raft::group group, const register_file* state,
                                   std::size_t index);
    [[nodiscard]] net::task<> write(replication::raft::group group, register_command wanted);
    [[nodiscard]] net::task<> lock(replication::raft::group group);
    void record(const open_write& which, const replication::result<replication::raft::receipt>& found);

    const std::size_t filler_bytes_;
    std::map<node_id, std::shared_ptr<register_file>> states_;
    std::array<std::vector<replication::raft::testing::register_operation>, register_file::registers>
        histories_;
    /// The state after each executed command, as a hash.
    std::map<replication::raft::log_index, std::uint64_t> executed_;
    /// The times of each successful request for the lock, by the log index of the request.
    std::map<replication::raft::log_index, held_lock> locks_;
    std::vector<open_write> open_;
    std::uint64_t last_value_ = 0;
};

} // namespace phoenix::simulation
