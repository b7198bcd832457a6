// The workload `durable`: the client's node writes values. A write is complete when it is on the disks of both nodes.
//
// Each side keeps its data in a new folder below the current directory, and deletes that folder when the test ends.
#include <phoenix/net/with_scope.hpp>

#include <bench/runner/plan.hpp>
#include <bench/workloads/object_writer.hpp>
#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/workload.hpp>

#include <cstdint>
#include <stdexcept>
#include <string>

namespace phoenix::bench {

namespace {

constexpr replication::consistency_level both_disks = replication::consistency_level::nodes(2).durable();

[[nodiscard]] replication::node_options keep_in(const data_folder& data, replication::node_options options) {
    options.directory = data.path();
    return options;
}

net::task<> write_durably(client_run* run, replication::node* node, std::uint64_t number) {
    object_writer writer(*node, run->wanted, number, run->here.random());
    schedule& times = run->seen.track(schedule(run->wanted, number, run->now()));
    for (;;) {
        const std::string value = writer.next_payload();
        co_await until_due(&times, &run->seen);
        writer.write(times.number(), value);
        const replication::result<replication::acknowledgements> on_disk =
            co_await writer.until_acknowledged(both_disks);
        if (!on_disk) {
            throw std::runtime_error("a write did not reach both disks: " + to_string(on_disk));
        }
        run->seen.finish(times, run->now());
    }
}

net::task<> write_all(net::scope& children, client_run* run, replication::node* node) {
    children.spawn(node->run());
    co_await node->caught_up();
    for (std::uint64_t number = 0; number < run->wanted.parallel; ++number) {
        children.spawn(write_durably(run, node, number));
        ++run->ready;
    }
    co_await children.join();
}

net::task<> drive_durable(client_run* run) {
    const data_folder data(run->here);
    const net::stream server = co_await run->server.connect();
    replication::node node(run->here, node_types(run->wanted, replication::durability::disk),
                           keep_in(data, client_node(*run)));
    const link_monitor counted(run->seen, node);
    co_await net::with_scope(&write_all, run, &node);
}

net::task<> answer_durable(server_run* run) {
    const data_folder data(run->here);
    replication::node node(run->here, node_types(run->wanted, replication::durability::disk),
                           keep_in(data, server_node(*run)));
    const link_monitor counted(run->seen, node);
    co_await node.run();
}

} // namespace

constinit const workload durable_workload{
    .name = "durable",
    .summary = "writes that are on the disks of both nodes",
    .unit = "writes",
    .worker = "writer",
    .drive = &drive_durable,
    .answer = &answer_durable,
};

} // namespace phoenix::bench
