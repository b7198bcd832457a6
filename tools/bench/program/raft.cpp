// The workload `raft`: each command is complete when both nodes have agreed on it. The client's node leads the group.
//
// Each side keeps its data in a new folder below the current directory, and deletes that folder when the test ends.
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <bench/program/workloads.hpp>
#include <bench/runner/control.hpp>
#include <bench/runner/plan.hpp>
#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/random_values.hpp>
#include <bench/workloads/workload.hpp>

#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <vector>

namespace phoenix::bench {

namespace {

namespace raft = replication::raft;

/// A state that ignores all commands, so that only the agreement is measured.
class empty_state final : public raft::state_machine {
    [[nodiscard]] std::vector<std::byte> apply(const raft::command& /*next*/) override { return {}; }

    void snapshot(phoenix::crdt::byte_writer& /*out*/) const override {}

    void restore(phoenix::crdt::byte_reader& /*in*/) override {}
};

/// One side's member of the group.
class member {
public:
    member(net::loop& here, const replication::node_options& settings)
        : data_(here), node_(here, {}, with_folder(settings)),
          group_(node_.open_group("bench", std::make_shared<empty_state>())) {
        group_.follow_members(0);
    }

    [[nodiscard]] replication::node& node() noexcept { return node_; }

    [[nodiscard]] raft::group& group() noexcept { return group_; }

private:
    [[nodiscard]] replication::node_options with_folder(replication::node_options options) const {
        options.raft.directory = data_.path();
        return options;
    }

    const data_folder data_;
    replication::node node_;
    raft::group group_;
};

/// Proposes commands of random bytes as client `number`, until it is cancelled.
net::task<> propose_commands(raft::group* group, const plan* wanted, recorder* seen, std::uint64_t number) {
    net::loop& here = co_await net::this_loop();
    random_values values(here.random());
    std::vector<std::byte> command(wanted->bytes);
    schedule& times = seen->track(schedule(*wanted, number, here.backend().now()));
    for (;;) {
        values.fill(command);
        co_await until_due(&times, seen);
        const replication::result<raft::receipt> found = co_await group->propose(command);
        if (!found.is_ok()) {
            throw std::runtime_error("the nodes did not agree on a command: " + found.reason + "; " +
                                     stall_advice(*wanted));
        }
        seen->finish(times, here.backend().now());
    }
}

net::task<> lead(net::scope& children, client_run* run, member* self) {
    children.spawn(self->node().run());
    co_await self->node().caught_up();
    co_await self->group().bootstrap();
    co_await self->group().add_member(1);
    for (std::uint64_t number = 0; number < run->wanted.parallel; ++number) {
        children.spawn(propose_commands(&self->group(), &run->wanted, &run->seen, number));
        ++run->ready;
    }
    co_await children.join();
}

net::task<> drive_raft(client_run* run) {
    const net::stream server = co_await run->server.connect();
    member self(run->here, client_node(*run));
    const link_monitor counted(run->seen, self.node());
    co_await net::with_scope(&lead, run, &self);
}

net::task<> answer_raft(server_run* run) {
    member self(run->here, server_node(*run));
    const link_monitor counted(run->seen, self.node());
    co_await self.node().run();
}

} // namespace

constinit const workload raft_workload{
    .name = "raft",
    .summary = "commands on which both nodes agree",
    .unit = "commands",
    .worker = "client",
    .remark = "The state machine ignores the commands.",
    .drive = &drive_raft,
    .answer = &answer_raft,
};

} // namespace phoenix::bench
