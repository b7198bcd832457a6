// The workloads `converge` and `repair`. In each round, 1 % of the objects become outdated at the client's node. That
// node then receives their current values.
//
// In `converge`, the link is cut while the server's node changes these objects. In `repair`, the client's node loses
// their values, as if a backup had been restored, and compares its objects with those of the server's node.
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include <bench/workloads/object_writer.hpp>
#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/workload.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

namespace phoenix::bench {

namespace {

using namespace std::chrono_literals;

/// Requests of the client, one byte each. The server sends the byte back once it has carried out the request.
enum class request : char { create, change, wait };

constexpr phoenix::node_id server_id = 1;

[[nodiscard]] std::uint64_t moved_objects(const plan& wanted) {
    return std::max<std::uint64_t>(wanted.objects / 100, 1);
}

/// Calls `use(object, number)` for each object of a round. `number` counts the rounds with that object, from 1. Each
/// round starts after the last object of the previous round.
template <class Use>
void for_moved(const plan& wanted, std::uint64_t round, Use&& use) {
    const std::uint64_t count = moved_objects(wanted);
    for (std::uint64_t at = 0; at < count; ++at) {
        const std::uint64_t position = round * count + at;
        use(position % wanted.objects, position / wanted.objects + 1);
    }
}

[[nodiscard]] replication::node_options without_regular_repairs(replication::node_options options) {
    options.repair.interval = {};
    return options;
}

// --- The server

void change_objects(const server_run& run, replication::node& node, std::uint64_t round) {
    for_moved(run.wanted, round, [&](std::uint64_t object, std::uint64_t number) {
        object_writer writer(node, run.wanted, object, run.here.random());
        writer.write(number, writer.next_payload());
    });
}

net::task<> serve_requests(net::scope& children, server_run* run, replication::node* node,
                           net::stream* client) {
    children.spawn(node->run());
    for (std::uint64_t round = 0;;) {
        request wanted{};
        const auto bytes = std::as_writable_bytes(std::span(&wanted, 1));
        co_await client->read_exactly(bytes);
        if (wanted == request::create) {
            co_await create_objects(run, node);
        } else if (wanted == request::change) {
            change_objects(*run, *node, round++);
        } else {
            const replication::write_mark all = node->mark();
            const auto sent = co_await node->until_acknowledged(
                all, replication::call_options(replication::consistency_level::others(1), 1h));
            sent.throw_if_failed();
        }
        co_await client->write(bytes);
    }
}

// --- The client

net::task<> ask(net::stream* server, request wanted) {
    const auto bytes = std::as_writable_bytes(std::span(&wanted, 1));
    co_await server->write(bytes);
    co_await server->read_exactly(bytes);
}

/// Cuts the link, lets the server's node change some objects, and measures how long they take to arrive after the
/// link is restored.
net::task<> converge_once(client_run* run, net::stream* server, replication::node* node,
                          std::uint64_t /*round*/) {
    replication::testing::cut(*node, server_id);
    co_await ask(server, request::change);
    const net::monotonic_time began = run->now();
    replication::testing::heal(*node, server_id);
    co_await ask(server, request::wait);
    run->seen.took(run->now() - began);
}

/// Drops some objects on the client's node, and measures how long their repair takes.
net::task<> repair_once(client_run* run, net::stream* /*server*/, replication::node* node,
                        std::uint64_t round) {
    // The nodes compare their objects again 1 s after each repair. Wait until that comparison is over. Otherwise, it
    // would repair the objects dropped below too early, before the measurement has begun.
    co_await net::sleep_for(1500ms);
    const std::uint64_t before = node->status().convergence.repaired;
    replication::object_store& objects = replication::unstable::objects(*node);
    const replication::object_type& type = run->wanted.type->find(objects.types());
    crdt::byte_writer out;
    type.create("")->write_state(out);
    const std::vector<std::byte> nothing = out.take();
    for_moved(run->wanted, round, [&](std::uint64_t object, std::uint64_t /*number*/) {
        objects.restore(type.id(), std::to_string(object), nothing);
    });
    // Wait again: a comparison skips objects that have just changed, since their changes could still be in flight.
    co_await net::sleep_for(1500ms);
    const net::monotonic_time began = run->now();
    node->admin().repair_now();
    while (node->status().convergence.repaired < before + moved_objects(run->wanted)) {
        co_await net::sleep_for(500us);
    }
    run->seen.took(run->now() - began);
}

using round_task = net::task<> (*)(client_run*, net::stream*, replication::node*, std::uint64_t);

net::task<> repeat(net::scope& children, client_run* run, net::stream* server, replication::node* node,
                   round_task once) {
    children.spawn(node->run());
    co_await node->caught_up();
    co_await ask(server, request::create);
    co_await ask(server, request::wait);
    ++run->ready;
    for (std::uint64_t round = 0;; ++round) {
        co_await once(run, server, node, round);
        run->seen.completed(moved_objects(run->wanted));
    }
}

template <round_task Once>
net::task<> drive_rounds(client_run* run) {
    net::stream server = co_await run->server.connect();
    replication::node node(run->here, node_types(run->wanted), without_regular_repairs(client_node(*run)));
    const link_monitor counted(run->seen, node);
    co_await net::with_scope(&repeat, run, &server, &node, Once);
}

net::task<> answer_rounds(server_run* run) {
    replication::node node(run->here, node_types(run->wanted), without_regular_repairs(server_node(*run)));
    const link_monitor counted(run->seen, node);
    std::optional<net::stream> client = co_await run->connections.receive();
    co_await net::with_scope(&serve_requests, run, &node, &*client);
}

template <round_task Once>
[[nodiscard]] constexpr workload healing(std::string_view name, std::string_view summary) {
    return {.name = name,
            .summary = summary,
            .unit = "objects",
            .remark = "Periodic comparisons are off.",
            .default_omit_s = 0,
            .receives_objects = true,
            .parallel_max = 1,
            .drive = &drive_rounds<Once>,
            .answer = &answer_rounds};
}

} // namespace

constinit const workload converge_workload =
    healing<&converge_once>("converge", "after a cut, a node receives the objects that have changed");
constinit const workload repair_workload =
    healing<&repair_once>("repair", "a node repairs objects that it has lost");

} // namespace phoenix::bench
