// The records of the scenario `tiers`. Each ledger holds the updates of one field, and checks each read against the
// promises of docs/guides/agents.md.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/result.hpp>

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

/// One read or update. Times are those of the world.
struct field_call {
    static constexpr net::nanoseconds never = net::nanoseconds::max();

    node_id node = 0;
    std::size_t process = 0;
    net::nanoseconds begin{0};
    net::nanoseconds end = never;
    /// True if the call may have used another node's copy, because its own node did not serve the field's shard, or
    /// passed updates on from a sick disk.
    bool is_forwarded = false;
    /// The replicas of that shard, if the call is forwarded.
    std::vector<node_id> replicas = {};
};

/// The facts that all ledgers share: the processes and disks that were lost, and the first violation.
class tiers_witness {
public:
    explicit tiers_witness(net::sim::world& in) noexcept : world_(in) {}

    [[nodiscard]] net::nanoseconds now() const noexcept { return world_.elapsed(); }

    /// Returns the number of the new process.
    [[nodiscard]] std::size_t start_process();

    void end_process(node_id node, std::size_t process) {
        is_running_[process] = false;
        last_ends_[node] = now();
    }

    void lose_disk(node_id node);

    /// Records a disk that may lose any update, including later ones.
    void distrust_disk(node_id node);

    /// True if an update must still exist: its process runs, or one of the `disks` that acknowledged it is left.
    [[nodiscard]] bool survives(const field_call& update, std::size_t disks) const;

    void blame(const std::string& what);

    [[nodiscard]] const std::string& violation() const noexcept { return violation_; }

private:
    net::sim::world& world_;
    std::vector<bool> is_running_;
    /// The time at which each node's last process has ended.
    std::map<node_id, net::nanoseconds> last_ends_;
    /// The time and the node of each loss.
    std::vector<std::pair<net::nanoseconds, std::uint64_t>> lost_disks_;
    std::string violation_;
};

/// The ledger of a counter or a set. Each update adds a unique "unit": a bit of the counter, or an element of the set.
/// An update that removes an element adds a unit, too, which is never removed. So each read shows exactly which updates
/// it has seen. An increment that counts twice shows as a missing unit and a wrong one.
class unit_ledger {
public:
    static constexpr std::size_t units_max = 512;
    using units = std::bitset<units_max>;

    /// The guarantees of a finished update.
    struct receipt {
        replication::outcome outcome = replication::outcome::unknown;
        /// The number of disks that hold the update if it is done.
        std::size_t disks = 0;
        /// True in the tier `consensus`.
        bool is_linearizable = false;
    };

    unit_ledger(tiers_witness& witness, std::string name) : witness_(witness), name_(std::move(name)) {}

    [[nodiscard]] const std::string& name() const noexcept { return name_; }

    [[nodiscard]] std::size_t size() const noexcept { return updates_.size(); }

    [[nodiscard]] bool is_removable(std::size_t unit) const {
        return unit < size() && !updates_[unit].removes;
    }

    /// The last update that was done. Its node is 0 if there is none.
    [[nodiscard]] const field_call& last_done() const noexcept { return last_done_; }

    /// Returns the update's unit. Precondition: size() < units_max.
    [[nodiscard]] std::size_t begin_update(const field_call& call, std::optional<std::size_t> removes);
    void end_update(std::size_t unit, const receipt& result);

    void check_read(const field_call& call, const units& present, bool is_linearizable);

    /// Returns an empty string if all nodes have read the same since `since`, including all updates that must survive.
    [[nodiscard]] std::string divergence(std::size_t nodes, net::nanoseconds since) const;

private:
    struct update {
        field_call call;
        std::optional<std::size_t> removes;
        receipt result = {};
    };

    struct reading {
        field_call call;
        /// The units that were present, and those that these had removed.
        units seen;
    };

    [[nodiscard]] bool is_applied(const update& each) const noexcept;
    [[nodiscard]] bool must_exist(const update& each) const;
    void check_linearizable(const reading& found);
    void blame(const field_call& read, const std::string& what, std::size_t unit);

    tiers_witness& witness_;
    std::string name_;
    /// By unit.
    std::vector<update> updates_;
    field_call last_done_;
    units ever_seen_;
    std::vector<reading> linearizable_reads_;
    /// By node.
    std::map<std::uint64_t, reading> last_reads_;
};

/// The ledger of a plain value that may be stale or expire. Each write has a unique value; 0 stands for an empty field.
class value_ledger {
public:
    /// The tier, which determines the checks.
    enum class rules : std::uint8_t { crdt, consensus, cache };

    value_ledger(tiers_witness& witness, std::string name, rules kind, std::optional<net::nanoseconds> ttl)
        : witness_(witness), name_(std::move(name)), rules_(kind), ttl_(ttl) {}

    [[nodiscard]] const std::string& name() const noexcept { return name_; }

    /// States that the nodes' cluster clocks differ by less than half the TTL.
    void trust_clocks() noexcept { are_clocks_close_ = true; }

    /// States that the Raft group works from now on, so that its time passes.
    void trust_group() noexcept { group_works_since_ = witness_.now(); }

    /// Returns the value to write. An invalidation is a write whose value no read may return.
    [[nodiscard]] std::uint64_t begin_write(const field_call& call);

    /// `cluster_time` is the node's cluster time at the end of the call.
    void end_write(std::uint64_t value, replication::outcome outcome, net::nanoseconds cluster_time,
                   bool is_provisional);
    void check_read(const field_call& call, std::uint64_t value, net::nanoseconds cluster_time);

    /// Returns an empty string if all nodes have read the same since `since`. With a TTL, the field must be empty.
    [[nodiscard]] std::string divergence(std::size_t nodes, net::nanoseconds since) const;

private:
    struct write {
        field_call call;
        replication::outcome outcome = replication::outcome::unknown;
        /// The earliest time at which the write was done or read.
        net::nanoseconds applied_by = field_call::never;
    };

    /// True if a later write was done before `time`.
    [[nodiscard]] bool is_replaced(const write& earlier, net::nanoseconds time) const;
    [[nodiscard]] bool has_expired(const write& found, const field_call& read,
                                   net::nanoseconds cluster_time) const;
    [[nodiscard]] bool may_be_empty(const field_call& read) const;
    void blame(const field_call& read, const std::string& what);

    tiers_witness& witness_;
    std::string name_;
    rules rules_;
    std::optional<net::nanoseconds> ttl_;
    bool are_clocks_close_ = false;
    net::nanoseconds group_works_since_ = field_call::never;
    /// The write of the value n is at n - 1.
    std::vector<write> writes_;
    /// The highest cluster time of any write.
    net::nanoseconds written_at_{0};
    /// The beginning and the value of each node's last read.
    std::map<std::uint64_t, std::pair<net::nanoseconds, std::uint64_t>> last_reads_;
};

} // namespace phoenix::simulation
