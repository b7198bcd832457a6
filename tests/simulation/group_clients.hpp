// The state machine and the clients of a raft_cluster.
#pragma once

#include <phoenix/net/scope.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "../replication/raft/linearizable.hpp"
#include "raft/consensus/consensus.hpp"
#include "scenario_nodes.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::simulation {

class group_clients {
public:
    virtual ~group_clients() = default;

    /// Called before any process starts.
    void begin(const net::sim::world& in) noexcept { world_ = &in; }

    /// Opens the group in a new process.
    [[nodiscard]] virtual replication::raft::group open(test_node& own) = 0;

    /// Starts the clients of that process.
    virtual void spawn(net::scope& children, test_node& own, replication::raft::group group) = 0;

    /// A hash of the state of a node that runs.
    [[nodiscard]] virtual std::uint64_t digest(node_id node) const = 0;

    /// Stops the clients from starting new operations.
    void stop() noexcept { is_running_ = false; }

    /// After stop(): names the work that the clients have yet to finish, or is empty.
    [[nodiscard]] virtual std::string_view obstacle() const { return {}; }

    /// The number of operations that have succeeded.
    [[nodiscard]] std::uint64_t operations() const noexcept { return operations_; }

    /// Returns the first violation, or an empty string.
    [[nodiscard]] virtual std::string judge() const = 0;

protected:
    /// Lengthens a timeout for long links. Otherwise most outcomes would stay unknown, and the history hard to check.
    [[nodiscard]] static net::nanoseconds patience_with(const replication::raft::group& group,
                                                        net::nanoseconds least) {
        return group.core() != nullptr ? std::max(least, group.core()->election_timeout() * 3 / 2) : least;
    }

    /// Returns an empty string if the history is linearizable.
    [[nodiscard]] static std::string
    judge_register(std::size_t number,
                   const std::vector<replication::raft::testing::register_operation>& history) {
        if (is_linearizable(history)) {
            return {};
        }
        const auto found = first_contradiction(history);
        constexpr std::array names{"read", "write", "swap"};
        return "register " + std::to_string(number) + " was not linearizable: the " +
               names.at(static_cast<std::size_t>(found.kind)) + " of " + std::to_string(found.value) +
               " from " + std::to_string(found.begin) + " to " + std::to_string(found.end) +
               " ns contradicts what clients had seen before";
    }

    /// The time for a register_operation; never 0.
    [[nodiscard]] std::uint64_t now() const noexcept {
        return static_cast<std::uint64_t>(world_->elapsed().count()) + 1;
    }

    void blame(const std::string& what) {
        if (wrong_.empty()) {
            wrong_ = what;
        }
    }

    const net::sim::world* world_ = nullptr;
    std::string wrong_;
    std::uint64_t operations_ = 0;
    bool is_running_ = true;
};

} // namespace phoenix::simulation
