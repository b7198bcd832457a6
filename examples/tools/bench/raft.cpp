// The workload `raft`: each command is complete when both nodes have agreed on it. The client's node leads the group.
//
// Each side keeps its data in a new folder below the current directory, and deletes that folder when the test ends.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/raft/group/raft_service.hpp>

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
        : data_(here), service_(here, settings.id, options(data_)), group_(service_.open("bench", state_)),
          self_(here, {}, settings) {
        self_.add(service_);
    }

    [[nodiscard]] replication::node& node() noexcept { return self_; }

    [[nodiscard]] raft::group& group() noexcept { return group_; }

    /// Starts the tasks of this member in `children`.
    void run_in(net::scope& children) {
        children.spawn(service_.run());
        children.spawn(self_.run());
    }

private:
    [[nodiscard]] static raft::service_options options(const data_folder& data) {
        raft::service_options settings;
        settings.directory = data.path();
        return settings;
    }

    const data_folder data_;
    empty_state state_;
    raft::raft_service service_;
    raft::group group_;
    replication::node self_;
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
        const replication::result<raft::receipt> found = co_await agreed->propose(command);
        if (!found.is_ok()) {
            throw std::runtime_error("the nodes did not agree on a command: " + found.reason);
        }
        run->seen.took(run->now() - due);
        run->seen.completed(1);
    }
}

net::task<> lead(net::scope& children, client_run* run, member* self) {
    self->run_in(children);
    co_await catch_up_with_server(&self->node());
    co_await self->group().found();
    co_await self->group().add_member(1);
    for (std::uint64_t number = 0; number < run->wanted.parallel; ++number) {
        children.spawn(propose_all(run, &self->group(), number));
        ++run->ready;
    }
    co_await children.join();
}

net::task<> follow(net::scope& children, member* self) {
    self->run_in(children);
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
        co_await net::with_scope(&follow, &self);
    }
};

} // namespace

std::unique_ptr<workload> make_raft() {
    return std::make_unique<agreement>();
}

} // namespace bench
