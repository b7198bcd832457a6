// The clients of the scenario `tiers`. On each node, they use all fields of one agent at the same time, and
// record every call in the ledgers.
#pragma once

#include <phoenix/net/scope.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>

#include "../replication/raft/linearizable.hpp"
#include "tiers_ledgers.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace phoenix::simulation {

class tiers_clients {
public:
    /// If `are_clocks_close`, the wall clocks of the world are right.
    tiers_clients(tiers_witness& witness, bool are_clocks_close);

    [[nodiscard]] static replication::agents::schema schema();

    /// Runs the clients of one process until it is cancelled.
    [[nodiscard]] net::task<> run(net::sim::node* machine, replication::node* self);

    /// The ledger of the field whose updates wait for this many disks: 1 to 3.
    [[nodiscard]] const unit_ledger& on_disks(std::size_t disks) const { return on_disks_.at(disks - 1); }

    // --- The phases of a run, in their order.

    /// Counts the successes from zero.
    void expect_progress() noexcept { successes_ = {}; }

    /// Names a kind of call that has not succeeded often enough since expect_progress(); empty if there is none.
    [[nodiscard]] std::string missing_progress() const;

    /// From now on, the clients only read.
    void stop_writing() noexcept;

    /// Returns an empty string once all nodes have read the same after the last update, and nothing is lost.
    /// `has_lost_pair` leaves out the field with two copies.
    [[nodiscard]] std::string divergence(std::size_t nodes, bool has_lost_pair) const;

    /// Resumes the updates of the fields with the durability `replicated`, and ends all use of the other fields.
    void write_only_replicated() noexcept;

    // --- Results.

    /// Returns an error if the history of the register in the tier `consensus` is not linearizable.
    [[nodiscard]] std::string judge_register() const;

    /// The number of calls that have succeeded.
    [[nodiscard]] std::uint64_t operations() const noexcept { return operations_; }

private:
    struct process;
    using number_field = replication::agents::field<std::uint64_t>;

    /// The kinds of calls that must succeed after the faults.
    enum class success : std::uint8_t {
        crdt_update,
        persistent_update,
        replicated_update,
        consensus_update,
        consensus_read,
        cache_update,
        cache_hit,
        consensus_crdt_update,
        crdt_ttl_update,
        consensus_ttl_update,
        other,
    };

    [[nodiscard]] static net::task<> serve(net::scope& children, tiers_clients* all, process* own);
    /// Awaits `step` again and again, with random pauses of the given average.
    [[nodiscard]] net::task<> repeat(process* own, net::nanoseconds pause, bool is_replicated,
                                     std::function<net::task<>()> step);

    template <class T>
    [[nodiscard]] net::task<> use_units(process* own, replication::agents::field<T>* target,
                                        unit_ledger* ledger, success kind);
    template <class T>
    [[nodiscard]] net::task<unit_ledger::units>
    read_units(process* own, replication::agents::field<T>* target, unit_ledger* ledger,
               replication::causal_token* token);
    [[nodiscard]] net::task<> use_value(process* own, number_field* target, value_ledger* ledger,
                                        success kind);
    [[nodiscard]] net::task<> use_register(process* own);
    [[nodiscard]] net::task<> use_local(process* own);

    [[nodiscard]] field_call begin_call(const process& own, const replication::agents::field_base& target,
                                        bool is_update) const;
    /// Notes the end of an update, and counts it if it is done.
    void end_update(const process& own, const std::string& what, const replication::result<>& result,
                    success kind);
    void count(success kind) noexcept;

    tiers_witness& witness_;
    unit_ledger hits_{witness_, "hits"};
    unit_ledger tags_{witness_, "tags"};
    unit_ledger agreed_count_{witness_, "agreed_count"};
    unit_ledger agreed_set_{witness_, "agreed_set"};
    std::array<unit_ledger, 3> on_disks_{
        {{witness_, "on_one_disk"}, {witness_, "on_two_disks"}, {witness_, "on_three_disks"}}};
    value_ledger name_;
    value_ledger session_;
    value_ledger lease_;
    value_ledger page_;
    std::vector<replication::raft::testing::register_operation> register_history_;

    std::array<std::uint64_t, static_cast<std::size_t>(success::other) + 1> successes_{};
    std::uint64_t operations_ = 0;
    /// The time of stop_writing(), or the end of the last update if that is later.
    net::nanoseconds last_update_{0};
    bool is_writing_ = true;
    bool uses_only_replicated_ = false;
};

} // namespace phoenix::simulation
