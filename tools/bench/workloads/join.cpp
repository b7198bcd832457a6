// The workload `join`: a new node receives all objects of the server's node, again and again.
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/status.hpp>

#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/workload.hpp>

#include <fmt/format.h>

#include <array>
#include <cstddef>
#include <optional>
#include <stdexcept>

namespace phoenix::bench {

namespace {

/// Creates the objects, then tells the client that they are ready, and waits until the test ends.
net::task<> offer_objects(net::scope& children, server_run* run, replication::node* node,
                          net::stream* client) {
    children.spawn(node->run());
    std::array<std::byte, 1> ready{};
    co_await client->read_exactly(ready);
    co_await create_objects(run, node);
    co_await client->write(ready);
    co_await children.join();
}

net::task<> catch_up(net::scope& children, replication::node* node) {
    children.spawn(node->run());
    co_await node->caught_up();
}

/// Starts a new node, waits until it has all objects, and stops it.
net::task<> join_once(client_run* run) {
    const net::monotonic_time began = run->now();
    replication::node node(run->here, node_types(run->wanted), client_node(*run));
    const link_monitor counted(run->seen, node);
    co_await net::with_scope(&catch_up, &node);
    if (const std::size_t found = node.status().objects; found != run->wanted.objects) {
        throw std::runtime_error(
            fmt::format("expected the new node to receive {} objects, found {}", run->wanted.objects, found));
    }
    run->seen.took(run->now() - began);
    run->seen.completed(run->wanted.objects);
}

net::task<> drive_join(client_run* run) {
    net::stream server = co_await run->server.connect();
    std::array<std::byte, 1> ready{};
    co_await server.write(ready);
    co_await server.read_exactly(ready);
    ++run->ready;
    for (;;) {
        co_await join_once(run);
    }
}

net::task<> answer_join(server_run* run) {
    replication::node_options options = server_node(*run);
    // Forces a state transfer to every new node. A large buffer would let the first node catch up without one.
    options.tuning.delta.buffer_bytes_max = options.tuning.delta.frames.frame_bytes_max;
    replication::node node(run->here, node_types(run->wanted), options);
    const link_monitor counted(run->seen, node);
    std::optional<net::stream> client = co_await run->connections.receive();
    co_await net::with_scope(&offer_objects, run, &node, &*client);
}

} // namespace

constinit const workload join_workload{
    .name = "join",
    .summary = "a new node receives all objects of another one",
    .unit = "objects",
    .remark = "The delta buffer is reduced, so that each new node needs a state transfer.",
    .default_omit_s = 0,
    .receives_objects = true,
    .parallel_max = 1,
    .drive = &drive_join,
    .answer = &answer_join,
};

} // namespace phoenix::bench
