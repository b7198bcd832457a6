// The workload `delta`: the server's node writes values, and the client's node measures when they become visible.
#include <phoenix/net/with_scope.hpp>

#include <bench/runner/schedule.hpp>
#include <bench/workloads/clock_difference.hpp>
#include <bench/workloads/outbox.hpp>
#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/workload.hpp>
#include <bench/workloads/writers.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::bench {

namespace {

// --- The server

net::task<> write_values(net::scope& children, server_run* run, replication::node* node,
                         net::stream* client) {
    children.spawn(node->run());
    co_await run_writers(run, node, client, 0);
}

// --- The client

/// Records when values become visible.
class watcher {
public:
    watcher(client_run& run, const clock_difference& clocks, net::stream& server)
        : run_(run), clocks_(clocks), server_(server), detector_(run.wanted) {}

    /// Awaits the first value of each writer. The exact start of its schedule arrives with that value.
    void start() {
        const net::monotonic_time now = run_.now();
        for (std::uint64_t writer = 0; writer < run_.wanted.parallel; ++writer) {
            awaited_.push_back(&run_.seen.track(schedule(run_.wanted, writer, now)));
        }
    }

    void see(const replication::change& change) {
        const std::optional<visible_write> write = detector_.see(change);
        if (!write || write->number < awaited_.at(write->writer)->number()) {
            return;
        }
        const net::monotonic_time now = run_.now();
        schedule& times = *awaited_[write->writer];
        times.start_at(clocks_.here_at(write->start()));
        while (times.number() <= write->number) {
            run_.seen.finish(times, now, /*is_overwritten=*/times.number() < write->number);
        }
        if (times.is_idle()) {
            times.start_at(now);
            released_.push(static_cast<std::uint32_t>(write->writer));
        }
    }

    /// Tells the server which writers may write again.
    net::task<> report() { return released_.send_to(&server_); }

private:
    client_run& run_;
    const clock_difference& clocks_;
    net::stream& server_;
    write_detector detector_;
    /// For each writer, the values that are not visible yet.
    std::vector<schedule*> awaited_;
    outbox<std::uint32_t> released_;
};

net::task<> watch_values(net::scope& children, client_run* run, replication::node* node,
                         clock_difference* clocks, net::stream* server, watcher* seen) {
    const replication::subscription watching = node->on_any_change(
        [seen](const replication::change& change) { seen->see(change); }, replication::change_source::remote);
    children.spawn(node->run());
    children.spawn(clocks->keep_measuring());
    children.spawn(seen->report());
    co_await node->caught_up();
    seen->start();
    constexpr std::array<std::byte, 1> go{};
    co_await server->write(go);
    run->ready = run->wanted.parallel;
    co_await children.join();
}

net::task<> drive_delta(client_run* run) {
    clock_difference clocks(*run, dynamic_cast<controlled_server&>(run->server), run->clock);
    co_await clocks.begin();
    net::stream server = co_await run->server.connect();
    watcher seen(*run, clocks, server);
    replication::node node(run->here, node_types(run->wanted), client_node(*run));
    const link_monitor counted(run->seen, node);
    co_await net::with_scope(&watch_values, run, &node, &clocks, &server, &seen);
}

net::task<> answer_delta(server_run* run) {
    replication::node node(run->here, node_types(run->wanted), writing_node(*run));
    const link_monitor counted(run->seen, node);
    std::optional<net::stream> client = co_await run->connections.receive();
    co_await net::with_scope(&write_values, run, &node, &*client);
}

} // namespace

constinit const workload delta_workload{
    .name = "delta",
    .summary = "from a write at one node until it is visible at the other",
    .unit = "writes",
    .worker = "writer",
    .remark = writers_remark,
    .drive = &drive_delta,
    .answer = &answer_delta,
};

} // namespace phoenix::bench
