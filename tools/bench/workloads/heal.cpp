// The workloads `converge` and `repair`. In each round, 1 % of the objects become outdated at the client's node. That
// node then receives their current values.
//
// In `converge`, the link is cut while the server's node changes these objects. In `repair`, the client's node loses
// their values, as if a backup had been restored, and compares its objects with those of the server's node.
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/random_values.hpp>
#include <bench/workloads/workload.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>

namespace bench {

namespace {

using namespace std::chrono_literals;

/// Requests of the client, one byte each. The server sends the byte back once it has carried out the request.
enum class request : char { create, change, wait };

constexpr phoenix::node_id server_id = 1;

[[nodiscard]] std::uint64_t moved_objects(const plan& wanted) {
    return std::max<std::uint64_t>(wanted.objects / 100, 1);
}

/// Calls `use(key)` for each object of a round. Each round starts after the last object of the previous round.
template <class Use>
void for_moved(const plan& wanted, std::uint64_t round, Use&& use) {
    const std::uint64_t count = moved_objects(wanted);
    for (std::uint64_t at = 0; at < count; ++at) {
        use(std::to_string((round * count + at) % wanted.objects));
    }
}

[[nodiscard]] replication::node_options without_regular_repairs(replication::node_options options) {
    options.repair.interval = {};
    return options;
}

// --- The server

void change_objects(const server_run& run, replication::node& node, std::uint64_t round) {
    random_values values(run.here.random());
    for_moved(run.wanted, round, [&](const std::string& key) {
        const std::string value = values.next(run.wanted.bytes);
        node.open<text_register>(key).update(
            [&](auto& state, auto& me) { return state.set(me, value, node.stamp()); });
    });
}

net::task<> serve_requests(net::scope& children, server_run* run, replication::node* node) {
    children.spawn(node->run());
    std::optional<net::stream> client = co_await run->connections.receive();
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
            const auto sent =
                co_await node->until_acknowledged(all, replication::consistency_level::others(1), 1h);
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
    const std::vector<std::byte> nothing = phoenix::crdt::encode(text_register());
    replication::object_store& objects = replication::unstable::objects(*node);
    for_moved(run->wanted, round, [&](const std::string& key) {
        objects.restore(objects.types().at<text_register>().id(), key, nothing);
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
    co_await catch_up_with_server(node);
    co_await ask(server, request::create);
    co_await ask(server, request::wait);
    ++run->ready;
    for (std::uint64_t round = 0;; ++round) {
        // The measurement waits for the current round, so a stalled link would otherwise block it forever.
        const auto first = co_await net::when_any(once(run, server, node, round), net::sleep_for(1min));
        if (first.index() != 0) {
            throw std::runtime_error(
                "the objects of a round did not arrive within a minute: the link has stalled, "
                "or --objects is too high");
        }
        run->seen.completed(moved_objects(run->wanted));
    }
}

template <round_task Once>
net::task<> drive_rounds(client_run* run) {
    net::stream server = co_await run->server.connect();
    replication::node node(run->here, node_types(), without_regular_repairs(client_node(*run)));
    const link_bytes counted(run->seen, node);
    co_await net::with_scope(&repeat, run, &server, &node, Once);
}

net::task<> answer_rounds(server_run* run) {
    replication::node node(run->here, node_types(), without_regular_repairs(server_node(*run)));
    const link_bytes counted(run->seen, node);
    co_await net::with_scope(&serve_requests, run, &node);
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

} // namespace bench
