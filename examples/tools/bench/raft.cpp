// The workload `raft`: each command is complete when both nodes have agreed on it. The client's node leads the group.
//
// Each side keeps its data in a new folder below the current directory, and deletes that folder when the test ends.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include "peer_node.hpp"
#include "random_values.hpp"
#include "schedule.hpp"
#include "workloads.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <vector>

namespace bench {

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

net::task<> propose_all(client_run* run, raft::group* agreed, std::uint64_t number) {
    random_values values(run->here.random());
    std::vector<std::byte> command(run->wanted.bytes);
    const bool is_open_loop = run->wanted.rate > 0;
    const schedule times(run->wanted, number, run->now());
    for (std::uint64_t proposed = 0;; ++proposed) {
        values.fill(command);
        const net::monotonic_time due = is_open_loop ? times.due(proposed) : run->now();
        if (run->now() < due) {
            co_await net::sleep_until(due);
        }
        const raft::outcome found = co_await agreed->propose(command);
        if (!found.is_committed()) {
            throw std::runtime_error("the nodes did not agree on a command: " + found.reason);
        }
        run->seen.took(run->now() - due);
        run->seen.completed(1);
    }
}

net::task<> lead(net::scope& children, client_run* run, member* self) {
    children.spawn(self->node().run());
    co_await catch_up_with_server(&self->node());
    co_await self->group().bootstrap();
    co_await self->group().add_member(1);
    for (std::uint64_t number = 0; number < run->wanted.parallel; ++number) {
        children.spawn(propose_all(run, &self->group(), number));
        ++run->ready;
    }
    co_await children.join();
}

class agreement final : public workload {
public:
    [[nodiscard]] const workload_traits& traits() const noexcept override {
        static constexpr workload_traits made{
            .name = "raft",
            .summary = "commands on which both nodes agree",
            .unit = "commands",
            .worker = "client",
            .remark = "The state machine ignores the commands.",
        };
        return made;
    }

    [[nodiscard]] net::task<> drive(client_run* run) override {
        const net::stream server = co_await run->server.connect();
        member self(run->here, client_node(*run));
        const link_bytes counted(run->seen, self.node());
        co_await net::with_scope(&lead, run, &self);
    }

    [[nodiscard]] net::task<> answer(server_run* run) override {
        member self(run->here, server_node(*run));
        const link_bytes counted(run->seen, self.node());
        co_await self.node().run();
    }
};

} // namespace

std::unique_ptr<workload> make_raft() {
    return std::make_unique<agreement>();
}

} // namespace bench
