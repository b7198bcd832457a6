// The Raft groups of a node. Every node has this service; programs use it through node::open_group().
//
// A member of a group is a node together with its data directory. If the directory was emptied or is a copy, the node
// automatically rejoins as a new member, unless node_options::on_copy applies. A node without a directory rejoins at
// every start.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/state_machine.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/format_catalog.hpp"
#include "raft/group/member_plan.hpp"
#include "raft/group/saved_group.hpp"
#include "raft/group/service_settings.hpp"
#include "raft/log/snapshot_stream.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

class group_runner;
class service_context;

struct group_snapshot {
    /// Null if no linked node has the group, or if it has chosen members and this node is not among them.
    std::unique_ptr<snapshot_encoder> records;
    /// In the second case, a node that has the group; otherwise 0.
    node_id holder = 0;
    /// Not empty if committed entries may follow the state: this node cannot apply them, or reaches no majority.
    std::string failure;
};

/// The status of a group on this node, with the result of raft_service::test_groups().
struct tested_group {
    group_status status;
    /// See hosted_group for these three.
    std::string last_test;
    bool has_failed_requests = false;
    bool is_reported = true;
};

class raft_service final : public builtin_protocol {
public:
    /// `owner` must outlive the service.
    raft_service(net::loop& owner, node_id node, const service_settings& options);
    ~raft_service() override;

    /// Opens a group, which starts in a later turn. `machine` must outlive run(), and be in the same initial state on
    /// all nodes. Throws errc::invalid_options if the group is already open.
    [[nodiscard]] group open(const std::string& name, state_machine& machine);

    /// Makes an open group take a snapshot after about `bytes` of entries, and keep about as much in its log.
    void limit_log(const std::string& name, std::size_t bytes);

    /// Describes the snapshots of a group that is about to be opened. Throws errc::invalid_options for invalid versions.
    [[nodiscard]] format_declaration format_of(const std::string& name, state_machine& machine);

    /// Takes part in the groups until the task is cancelled. This node then hands over the groups that it leads.
    /// Throws errc::storage_in_use, and the errors of net::file.
    /// Throws errc::not_durable if the disk fails; restart the process in that case.
    [[nodiscard]] net::task<> run() override;

    /// Sets the function that runs a subscriber's callback later, in order. Call this before open().
    void set_scheduler(std::function<void(std::function<void()>)> defer);

    /// Sets the function that returns node::cluster_time(). Call this before run().
    void set_cluster_clock(std::function<std::uint64_t()> time_us);

    /// Makes the logs of all groups share a part of node_options::memory_max, or of no limit if that is 0.
    void set_memory_max(std::size_t bytes);

    /// Sets a function that gets the size of the entries that all groups have in memory, soon after it has changed.
    void on_log_bytes(std::function<void(std::size_t)> callback) noexcept {
        on_log_bytes_ = std::move(callback);
    }

    /// Declares that the directory was separated from a cluster in which it had this disk id. The node recovers each
    /// group that still has that member, and so becomes its only voter. Call this before the node's first tick.
    void separate_from(std::uint64_t former_disk) noexcept;

    /// True if the node of a member is this one or a linked one, and has another directory by now.
    [[nodiscard]] bool has_other_disk(const member_id& member) const noexcept;

    /// True once the data on disk has been loaded.
    [[nodiscard]] bool is_running() const noexcept;

    [[nodiscard]] const service_settings& options() const noexcept;

    [[nodiscard]] std::vector<std::string> group_names() const;

    /// Precondition: the group is open.
    [[nodiscard]] group handle_of(const std::string& name) const { return group(group_named(name)); }

    /// Runs hosted_group::test() in all open groups. Only a few of them write, since they all share one disk.
    [[nodiscard]] net::task<> test_groups(net::monotonic_time deadline);

    /// Describes up to `count` open groups, after skipping `first` of them in the order of their ids.
    [[nodiscard]] std::vector<tested_group> tested_groups(std::size_t first, std::size_t count) const;

    /// See journal::unsynced_age().
    [[nodiscard]] net::nanoseconds unsynced_age() const noexcept;

    /// See journal::is_full().
    [[nodiscard]] bool is_disk_full() const noexcept;

    /// True if the directory has files that were set aside because of damage.
    [[nodiscard]] bool has_damaged_files() const noexcept;

    /// Returns the state of an open group, with all commands that were committed before the call unless
    /// group_snapshot::failure is set. Throws errc::unavailable.
    [[nodiscard]] net::task<group_snapshot> snapshot_of(std::string name, net::nanoseconds timeout);

    /// Makes this node bootstrap groups from their saved states. Call it before run(). `find` is not called before the
    /// node's first tick.
    void restore_from(saved_group_finder find);

    /// Waits until a group is open, and has gone on from the entry `last` of its saved state. If this node is no
    /// member, it is enough that a linked node has the group.
    [[nodiscard]] net::task<> until_restored(std::string name, log_index last);

    /// Creates each open group that no node has, except the one named `skipped`. Throws like group::bootstrap().
    [[nodiscard]] net::task<> bootstrap_groups(std::string_view skipped, net::nanoseconds timeout);

    /// Returns the changes that are due in an open group; none unless this node leads it. Supplies `wanted.zone_of`.
    /// Call this several times per second, since it also finds out which members are lost.
    [[nodiscard]] std::vector<member_change> plan_changes(const std::string& name, wanted_members wanted);

    /// Makes one of these changes. Throws like group::add_member().
    [[nodiscard]] net::task<> make_change(const std::string& name, member_change change,
                                          net::nanoseconds timeout);

    /// Waits until an open group runs, and has restored its snapshot. The group need not exist yet. Throws
    /// errc::unavailable.
    [[nodiscard]] net::task<> until_started(const std::string& name, net::nanoseconds timeout);

    /// See node_admin::until_rejoined().
    [[nodiscard]] net::task<> until_rejoined(net::nanoseconds timeout);

    /// Waits until no group that follows the members needs this node's vote. Returns the reason if the time is up,
    /// otherwise an empty string. The node can become a voter again afterwards, unless it is leaving the cluster by
    /// then. member_service::leave() calls this.
    [[nodiscard]] net::task<std::string> give_up_votes(net::nanoseconds timeout);

private:
    [[nodiscard]] std::string_view name() const noexcept override { return "raft"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;
    [[nodiscard]] bool delays_stop() const noexcept override;
    void set_leaving(leaving_step step) override;
    void attach(const node_context& node) override;
    void write_metrics(telemetry::metric_writer& out) const override;

    /// Precondition: the group is open.
    [[nodiscard]] hosted_group& group_named(const std::string& name) const;

    void dispatch(node_id node, const codec::received_frame& frame);
    void reset_peer(node_id node);
    void announce_leaving();
    void divide_memory() noexcept;
    void report_log_bytes(net::monotonic_time now);

    [[nodiscard]] net::task<> run_groups();

    /// Runs the groups under one member id. If `doubt` is not empty, it says why the old data must be dropped first.
    /// Returns such a reason if the node must rejoin as a new member, otherwise an empty string.
    [[nodiscard]] net::task<std::string> run_as_member(std::string doubt);

    const std::unique_ptr<service_context> context_;
    std::map<std::uint64_t, std::unique_ptr<hosted_group>> groups_;
    /// Null unless run() has read the directory.
    group_runner* runner_ = nullptr;
    /// True if a link has come up whose frames are too small for Raft, until that is logged.
    bool has_unusable_link_ = false;
    bool has_stopped_ = false;
    bool is_leaving_ = false;
    /// The number of active calls of give_up_votes().
    std::size_t giving_up_ = 0;
    std::function<void(std::size_t)> on_log_bytes_;
    net::monotonic_time report_due_{};
    std::size_t memory_max_ = 0;
    /// The id of the last group that has had its turn to write in test_groups().
    std::uint64_t last_written_ = 0;
};

} // namespace phoenix::replication::raft
