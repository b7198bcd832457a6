// The workload `cluster`: the nodes of several servers write values, and the client measures when each value is visible
// at all of them. The client has no node. It has one connection with each server:
//
//   client: {"index": 0, "nodes": [...], "secret": TOKEN}    server: {}, once its node is linked with all others
//   client: the bytes that run_writers() expects             server: an `arrival` for each value that its node receives
//
// Each server reads only its own clock, and the client converts the times (clock_difference.hpp). So the way to the
// client is not part of a latency.
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/status.hpp>

#include <bench/runner/server_group.hpp>
#include <bench/workloads/clock_difference.hpp>
#include <bench/workloads/outbox.hpp>
#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/workload.hpp>
#include <bench/workloads/writers.hpp>

#include <boost/json/array.hpp>
#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::bench {

namespace {

using namespace std::chrono_literals;

struct arrival {
    visible_write write;
    std::int64_t seen_ns = 0; ///< the receiver's steady clock
};

/// Returns nothing if the connection has ended. Drops any data after the line.
net::task<std::optional<boost::json::object>> receive_object(net::stream* from) {
    net::line_reader lines(*from);
    const std::optional<std::string_view> line = co_await lines.next();
    if (!line) {
        co_return std::nullopt;
    }
    co_return parse_line(*line);
}

// --- A server

/// The addresses of all nodes, and the position of this server's node. A node's id is its position plus 1.
struct cluster_layout {
    std::vector<std::string> nodes;
    std::uint64_t index = 0;

    cluster_layout(const boost::json::object& from, const plan& wanted)
        : nodes(boost::json::value_to<std::vector<std::string>>(from.at("nodes"))),
          index(from.at("index").to_number<std::uint64_t>()) {
        if (nodes.size() != wanted.servers || index >= nodes.size()) {
            throw std::runtime_error(fmt::format("expected a position among {} nodes, found {} among {}",
                                                 wanted.servers, index, nodes.size()));
        }
    }
};

/// Waits until the node is linked with all others, since a partial mesh would give other results.
net::task<> until_fully_linked(const server_run* run, const replication::node* node) {
    for (std::size_t most = 0; most + 1 < run->wanted.servers;) {
        const std::size_t links = node->status(replication::status_scope::brief).links.size();
        if (links > most) {
            most = links;
            run->seen.prepared();
        } else {
            co_await net::sleep_for(100ms);
        }
    }
}

net::task<> write_and_report(net::scope& children, server_run* run, replication::node* node,
                             const cluster_layout* layout, net::stream* client, outbox<arrival>* arrivals) {
    // For each writer, the number of the next value expected.
    std::vector<std::uint64_t> next(run->wanted.parallel);
    write_detector detector(run->wanted);
    const replication::subscription watching = node->on_any_change(
        [&](const replication::change& change) {
            const std::optional<visible_write> write = detector.see(change);
            if (write && write->number >= next.at(write->writer)) {
                run->seen.delivered(1);
                next[write->writer] = write->number + 1;
                arrivals->push({*write, run->here.backend().now().time_since_epoch().count()});
            }
        },
        replication::change_source::remote);
    children.spawn(node->run());
    co_await until_fully_linked(run, node);
    co_await node->caught_up();
    boost::json::object ready;
    co_await send_line(client, std::move(ready));
    // In an open loop, no writer waits for these reports, so they are collected to save CPU time.
    children.spawn(arrivals->send_to(client, run->wanted.is_open_loop() ? 5ms : 0ms));
    co_await run_writers(run, node, client, layout->index);
}

net::task<> answer_cluster(server_run* run) {
    std::optional<net::stream> client = co_await run->connections.receive();
    const std::optional<boost::json::object> request = co_await receive_object(&*client);
    if (!request) {
        co_return;
    }
    const cluster_layout layout(*request, run->wanted);
    replication::node_options options = writing_node(*run);
    options.id = phoenix::node_id(layout.index + 1);
    options.secret = boost::json::value_to<std::string>(request->at("secret"));
    options.peers = layout.nodes;
    outbox<arrival> arrivals;
    replication::node node(run->here, node_types(run->wanted), options);
    const link_monitor counted(run->seen, node);
    co_await net::with_scope(&write_and_report, run, &node, &layout, &*client, &arrivals);
}

// --- The client

/// Combines the arrivals at all nodes. A write is complete when the last node has it. It counts as overwritten if any
/// node has only received a later value.
class cluster_watcher {
public:
    cluster_watcher(client_run& run, server_group& group)
        : run_(run), group_(group), writers_(run.wanted.parallel) {
        for (server_group::member& each : group.members()) {
            nodes_.emplace_back(run, each);
            addresses_.emplace_back(node_address(each.server->peer()).to_string());
        }
    }

    net::task<> estimate_clock(server_group::member* one) { return nodes_[one->index].clocks.begin(); }

    /// Starts a server's node, and waits until it is ready.
    net::task<> prepare(server_group::member* one) {
        watched_node& node = nodes_[one->index];
        node.connection = co_await one->server->connect();
        boost::json::object request{{"index", one->index},
                                    {"nodes", addresses_},
                                    {"secret", group_.members().front().server->hello().at("connection")}};
        co_await send_line(&*node.connection, std::move(request));
        const std::optional<boost::json::object> ready = co_await receive_object(&*node.connection);
        if (!ready) {
            co_await throw_failure(one);
        }
    }

    /// Awaits the first value of each writer. The exact start of its schedule arrives with that value.
    void start() {
        const net::monotonic_time now = run_.now();
        for (std::uint64_t writer = 0; writer < writers_.size(); ++writer) {
            const schedule times(run_.wanted, writer, now);
            writers_[writer].awaited = &run_.seen.track(times);
            for (server_group::member& each : group_.members()) {
                const bool is_own = writer % nodes_.size() == each.index;
                nodes_[each.index].awaited.push_back(is_own ? nullptr : &each.arrivals.track(times));
            }
        }
    }

    /// Starts a server's writers, and records the arrivals at its node.
    net::task<> watch(server_group::member* one) {
        try {
            co_await net::with_scope(&receive_arrivals, this, one);
        } catch (const std::system_error&) {
            if (net::loop::is_cancellation(std::current_exception())) {
                throw;
            }
        }
        co_await throw_failure(one);
    }

private:
    struct watched_node {
        watched_node(const client_run& run, server_group::member& one)
            : clocks(run, *one.server, one.clock) {}

        clock_difference clocks;
        std::optional<net::stream> connection;
        /// The writers of this node that may write again.
        outbox<std::uint32_t> released;
        /// For each writer, the values that are not visible at this node yet; null if the writer is this node's own.
        std::vector<schedule*> awaited;
    };

    /// A write that has reached some nodes, but not all.
    struct partial_write {
        std::size_t receivers = 0;
        net::monotonic_time last_visible = net::monotonic_time::min();
        bool is_overwritten = false;
    };

    struct writer_progress {
        /// The writes that are not complete yet. No node's own schedule is behind this one.
        schedule* awaited = nullptr;
        /// The writes from the current one of `awaited` on.
        std::deque<partial_write> partial;
    };

    /// Limit on the partial writes of all writers.
    static constexpr std::uint64_t partial_max = 16'000'000;

    /// Asks a server why its connection has ended.
    static net::task<> throw_failure(server_group::member* one) {
        [[maybe_unused]] const std::optional<sample> reply = co_await one->server->take_sample(false);
        throw std::runtime_error("the connection with the server was lost");
    }

    static net::task<> receive_arrivals(net::scope& children, cluster_watcher* all,
                                        server_group::member* one) {
        watched_node& node = all->nodes_[one->index];
        constexpr std::array<std::byte, 1> go{};
        co_await node.connection->write(go);
        children.spawn(node.clocks.keep_measuring());
        children.spawn(node.released.send_to(&*node.connection));
        for (arrival seen;;) {
            co_await node.connection->read_exactly(std::as_writable_bytes(std::span(&seen, 1)));
            all->record(*one, seen);
        }
    }

    void record(server_group::member& receiver, const arrival& seen) {
        const visible_write& write = seen.write;
        if (write.writer >= writers_.size() || write.writer % nodes_.size() == receiver.index) {
            throw std::runtime_error(
                fmt::format("expected a writer of another node, found writer {}", write.writer));
        }
        const watched_node& origin = nodes_[write.writer % nodes_.size()];
        watched_node& node = nodes_[receiver.index];
        writer_progress& progress = writers_[write.writer];
        if (write.number >= progress.awaited->number() + partial_max / writers_.size()) {
            throw std::runtime_error(
                "another node is too far behind this one to keep track of its writes: lower --rate");
        }
        const net::monotonic_time visible =
            node.clocks.here_at(net::monotonic_time(net::nanoseconds(seen.seen_ns)));
        const net::monotonic_time start = origin.clocks.here_at(write.start());
        schedule& times = *node.awaited[write.writer];
        times.start_at(start);
        progress.awaited->start_at(start);
        while (times.number() <= write.number) {
            const std::uint64_t index = times.number() - progress.awaited->number();
            partial_write& partial =
                index < progress.partial.size() ? progress.partial[index] : progress.partial.emplace_back();
            partial.last_visible = std::max(partial.last_visible, visible);
            partial.is_overwritten |= times.number() < write.number;
            receiver.arrivals.finish(times, visible);
            if (++partial.receivers == nodes_.size() - 1) {
                complete_oldest(write.writer);
            }
        }
    }

    /// Each node receives the writes of a writer in order, so they also become complete in order.
    void complete_oldest(std::uint64_t writer) {
        writer_progress& progress = writers_[writer];
        const partial_write& oldest = progress.partial.front();
        run_.seen.finish(*progress.awaited, oldest.last_visible, oldest.is_overwritten);
        progress.partial.pop_front();
        if (progress.awaited->is_idle()) {
            const net::monotonic_time now = run_.now();
            progress.awaited->start_at(now);
            for (const watched_node& node : nodes_) {
                if (schedule* const times = node.awaited[writer]) {
                    times->start_at(now);
                }
            }
            nodes_[writer % nodes_.size()].released.push(static_cast<std::uint32_t>(writer));
        }
    }

    client_run& run_;
    server_group& group_;
    boost::json::array addresses_;
    std::deque<watched_node> nodes_;
    std::vector<writer_progress> writers_;
};

net::task<> drive_cluster(client_run* run) {
    auto& group = dynamic_cast<server_group&>(run->server);
    cluster_watcher all(*run, group);
    // The estimates come first. They take longer for distant servers, whose nodes would otherwise start too late.
    net::task<> estimating = group.for_each(std::bind_front(&cluster_watcher::estimate_clock, &all));
    co_await std::move(estimating);
    net::task<> preparing = group.for_each(std::bind_front(&cluster_watcher::prepare, &all));
    co_await std::move(preparing);
    all.start();
    run->ready = run->wanted.parallel;
    net::task<> watching = group.for_each(std::bind_front(&cluster_watcher::watch, &all));
    co_await std::move(watching);
}

} // namespace

constinit const workload cluster_workload{
    .name = "cluster",
    .summary = "from a write at one of several servers until it is visible at all of them",
    .unit = "writes",
    .worker = "writer",
    .remark = writers_remark,
    .drive = &drive_cluster,
    .answer = &answer_cluster,
    .reach = &server_group::open,
};

} // namespace phoenix::bench
