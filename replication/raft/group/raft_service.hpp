// The Raft groups of a node.
//
//   raft::service_options options;
//   options.directory = "/var/lib/tea/raft";
//   options.bootstrap_expect = 3;                      // nodes 1 to 3 found the groups
//   raft::raft_service agreed(here, 1, options);       // node 1
//   raft::group stock = agreed.open("stock", machine);
//   self.add(agreed);                              // a replication::node with the same id, before its run()
//   children.spawn(agreed.run());
//   children.spawn(self.run());
//
// Each node opens the same groups. Without `bootstrap_expect`, one node founds a group, and adds the others:
// `co_await stock.found()`, then `co_await stock.add_member(2)`.
//
// A member of a group is a node together with its data directory. If the directory was emptied or is a copy, the node
// automatically rejoins as a new member. A node without a directory does so at every start.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/cluster/membership_client.hpp>
#include <phoenix/replication/core/protocol.hpp>
#include <phoenix/replication/raft/group/group.hpp>
#include <phoenix/replication/raft/group/service_options.hpp>
#include <phoenix/replication/raft/group/state_machine.hpp>
#include <phoenix/replication/telemetry/metric_writer.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>

namespace phoenix::replication::raft {

class group_runner;
class service_context;

class raft_service final : public protocol, public membership_client, public telemetry::metric_source {
public:
    /// `node` is the id of the node that will carry the messages. `owner` must outlive the service. Throws
    /// errc::invalid_options.
    raft_service(net::loop& owner, node_id node, const service_options& options);
    ~raft_service() override;

    /// Opens a group. Call this before run(). `machine` must outlive the service, and be in the same initial state on
    /// all nodes. Throws errc::invalid_options if the group is already open.
    [[nodiscard]] group open(const std::string& name, state_machine& machine);

    /// Takes part in the groups until the task is cancelled. This node then hands over the groups that it leads, so
    /// cancel this task no later than the node's run(). Throws errc::storage_in_use, and the errors of net::file.
    /// Throws errc::not_durable if the disk fails; restart the process in that case.
    [[nodiscard]] net::task<> run();

    /// True once the data on disk has been loaded.
    [[nodiscard]] bool is_running() const noexcept;

    [[nodiscard]] const service_options& options() const noexcept;

    /// Waits until a node with a new directory, or without one, has the state of its groups and its votes again. Await
    /// this after node::caught_up(), before the program reports that it is ready. Otherwise, a rolling replacement can
    /// take the next voter away too early. Gives up on a group if no leader adds this node within 15 election
    /// timeouts, and on all groups after `timeout`.
    [[nodiscard]] net::task<> until_rejoined(net::nanoseconds timeout = std::chrono::minutes(10));

    /// Waits until no group that follows the members needs this node's vote. Returns the reason if the time is up,
    /// otherwise an empty string. The node can become a voter again afterwards, unless it is leaving the cluster by then.
    /// member_service::leave() calls this.
    [[nodiscard]] net::task<std::string> give_up_votes(net::nanoseconds timeout);

private:
    [[nodiscard]] std::string_view name() const noexcept override { return "raft"; }

    /// True because each group has its own members, and because one group decides who is a member of the cluster.
    [[nodiscard]] bool serves_non_members() const noexcept override { return true; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;
    [[nodiscard]] bool delays_stop() const noexcept override;
    void set_leaving(leaving_step step) override;
    void attach(const crdt::replica_id& self, const membership& others) override;
    void attach_dialler(const std::function<std::string()>& missing_peers) override;
    void write_metrics(telemetry::metric_writer& out) const override;

    void announce_leaving();

    /// Runs the groups under one member id. If `doubt` is not empty, it says why the old data must be dropped first.
    /// Returns such a reason if the node must rejoin as a new member, otherwise an empty string.
    [[nodiscard]] net::task<std::string> run_as_member(std::string doubt);

    const std::unique_ptr<service_context> context_;
    std::map<std::uint64_t, std::unique_ptr<hosted_group>> groups_;
    /// Null unless run() has read the directory.
    group_runner* runner_ = nullptr;
    bool has_begun_ = false;
    bool is_leaving_ = false;
    /// The number of active calls of give_up_votes().
    std::size_t giving_up_ = 0;
};

} // namespace phoenix::replication::raft
