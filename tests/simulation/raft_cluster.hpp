// Simulated nodes that form a Raft group, with clients on every node.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/options.hpp>

#include "group_clients.hpp"
#include "raft_safety.hpp"
#include "scenario_nodes.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

struct raft_shape {
    std::size_t nodes = 3;
    /// The size of a filler text that is stored with each write, to make snapshots large.
    std::size_t filler_bytes = 0;
    /// The round-trip time of all links; zero for the short times of net::sim::plan::drawn_from().
    net::nanoseconds round_trip{0};
    /// The bandwidth of each link; 0 for no limit.
    std::uint64_t bytes_per_second = 0;
    replication::raft::service_options service = {};
};

class raft_cluster {
public:
    /// `clients` must outlive the cluster.
    raft_cluster(std::uint64_t seed, const net::sim::plan& options, raft_shape shape, group_clients& clients,
                 net::sim::journal_sink journal);

    [[nodiscard]] net::sim::world& world() noexcept { return cluster_.world; }

    [[nodiscard]] group_clients& clients() noexcept { return clients_; }

    /// Like world::run_until(), but checks the safety properties after each step, and stops at the first violation.
    bool run_until(const std::function<bool()>& done, net::nanoseconds at_most);

    void run_for(net::nanoseconds time);

    /// The first violation of a safety property, or an empty string.
    [[nodiscard]] const std::string& violation() const noexcept { return cluster_.failure(); }

    // --- Events.

    /// Sets whether the leader turns all other nodes into voters.
    void add_members(bool is_wanted) noexcept { adds_members_ = is_wanted; }

    /// Asks a random node to add or remove a member, change a member's kind or priority, or transfer the leadership.
    void disturb_members();

    /// Empties a random node's disk if `loses_all`, or else damages one file on it. Does nothing unless is_settled().
    void damage_disk(bool loses_all);

    /// Stops a random node in an orderly way.
    void stop_one();

    void start_all() { cluster_.start_machines(); }

    // --- Observations.

    [[nodiscard]] bool is_bootstrapped() const noexcept { return is_bootstrapped_; }

    /// True if there is a leader, and all nodes are voters in its configuration.
    [[nodiscard]] bool is_complete() const;

    /// The bytes that each node has received on its current link to each other node.
    using link_traffic = std::map<std::pair<std::uint64_t, std::uint64_t>, std::uint64_t>;

    [[nodiscard]] link_traffic received_bytes() const;

    /// True if all processes run, and each link has delivered data since `before`. The links are checked because a
    /// connection can stay silent for seconds after a fault, until TCP retransmits or the connection is replaced.
    [[nodiscard]] bool has_healed(const link_traffic& before) const;
    [[nodiscard]] bool has_relayed_links() const;

    /// The longest election timeout that is in force at any node.
    [[nodiscard]] net::nanoseconds election_timeout() const;

    /// True if a majority follows one leader.
    [[nodiscard]] bool has_leader() const;

    /// True if all nodes are voters, and have applied the same entries.
    [[nodiscard]] bool is_settled() const;

    [[nodiscard]] std::string describe() const;

private:
    struct host : test_node {
        /// Null unless the node and its Raft service run.
        [[nodiscard]] raft_safety::member core() const { return is_running() ? group->core() : nullptr; }

        /// The damage to inflict on the disk at the next start.
        bool has_empty_disk = false;
        bool has_changed_byte = false;
        /// The other members are valid while the node runs.
        std::optional<replication::raft::group> group;
        /// Set to make the process request a random change of the group.
        net::event* change_wanted = nullptr;
    };

    void add_machine(node_id id);
    [[nodiscard]] net::task<> inflict_damage(host& own);
    void open_group(host& own);
    [[nodiscard]] static net::task<> serve(net::scope& children, raft_cluster* all, host& own);
    /// Founds the group on the first node, and adds the others.
    [[nodiscard]] net::task<> administer(host& own);
    [[nodiscard]] net::task<> make_change(host& own);
    [[nodiscard]] net::task<> change_byte();
    /// Returns the members whose service is running.
    [[nodiscard]] const std::vector<raft_safety::member>& running() const;

    raft_shape shape_;
    net::sim::random_source random_;
    group_clients& clients_;
    raft_safety safety_;
    mutable std::vector<raft_safety::member> running_;
    bool is_bootstrapped_ = false;
    bool adds_members_ = true;
    scenario_cluster<host> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace phoenix::simulation
