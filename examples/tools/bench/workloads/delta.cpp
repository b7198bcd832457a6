// The workload `delta`: the server's node writes values, and the client's node measures when they become visible.
//
// Each writer has an object of its own. In a closed loop, a writer waits until its last value is visible. The client
// reports this over a separate connection. In an open loop, values are due at a fixed rate. If the client sees only the
// last of several values, all of them count as visible from that moment.
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include <tools/bench/runner/plan.hpp>
#include <tools/bench/workloads/clock_difference.hpp>
#include <tools/bench/workloads/peer_node.hpp>
#include <tools/bench/workloads/random_values.hpp>
#include <tools/bench/workloads/workload.hpp>

#include <array>
#include <charconv>
#include <cstddef>
#include <cstring>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace bench {

namespace {

/// The beginning of each value.
struct write_record {
    std::uint64_t number = 0; ///< counts the writes to this object
    std::int64_t due_ns = 0;  ///< the server's steady clock at the time when the write was due

    [[nodiscard]] std::string to_value(random_values& values, const plan& wanted) const {
        const std::size_t bytes = std::max<std::size_t>(wanted.bytes, sizeof *this);
        std::string value = wanted.has_json_values ? values.next_json(bytes) : values.next(bytes);
        std::memcpy(value.data(), this, sizeof *this);
        return value;
    }

    [[nodiscard]] static write_record from_value(std::string_view value) {
        if (value.size() < sizeof(write_record)) {
            throw std::runtime_error("the server's node has written a value that is too short");
        }
        write_record made;
        std::memcpy(&made, value.data(), sizeof made);
        return made;
    }
};

// --- The server

class writer {
public:
    writer(server_run& run, replication::node& node, std::uint64_t number)
        : run_(run), self_(node), object_(node.open<text_register>(std::to_string(number))),
          values_(run.here.random()) {}

    /// Writes plan::pipeline values.
    void write(net::monotonic_time due) {
        for (std::uint64_t left = run_.wanted.pipeline; left > 0; --left) {
            const std::string value =
                write_record{written_++, due.time_since_epoch().count()}.to_value(values_, run_.wanted);
            object_.update([&](auto& state, auto& me) { return state.set(me, value, self_.stamp()); });
        }
    }

private:
    server_run& run_;
    replication::node& self_;
    replication::object<text_register> object_;
    random_values values_;
    std::uint64_t written_ = 0;
};

net::task<> write_when_due(server_run* run, std::vector<writer>* writers) {
    // The writers take turns, so together they follow the schedule of a single writer.
    plan together = run->wanted;
    together.parallel = 1;
    const schedule times(together, 0, run->here.backend().now());
    for (std::uint64_t written = 0;; ++written) {
        const net::monotonic_time due = times.due(written);
        constexpr std::uint64_t writes_a_turn = 64;
        if (run->here.backend().now() < due) {
            co_await net::sleep_until(due);
        } else if (written % writes_a_turn == 0) {
            co_await net::yield(); // lets the node send
        }
        (*writers)[written % writers->size()].write(due);
    }
}

/// Lets a writer write again each time the client reports that the writer's previous value is visible.
net::task<> write_when_visible(server_run* run, net::stream* client, std::vector<writer>* writers) {
    std::uint32_t number = 0;
    for (;;) {
        co_await client->read_exactly(std::as_writable_bytes(std::span(&number, 1)));
        if (number >= writers->size()) {
            throw std::runtime_error("the client names a writer that does not exist");
        }
        (*writers)[number].write(run->here.backend().now());
    }
}

net::task<> write_values(net::scope& children, server_run* run, replication::node* node) {
    children.spawn(node->run());
    std::optional<net::stream> client = co_await run->connections.receive();
    std::array<std::byte, 1> go{};
    co_await client->read_exactly(go);
    std::vector<writer> writers;
    for (std::uint64_t number = 0; number < run->wanted.parallel; ++number) {
        writers.emplace_back(*run, *node, number);
    }
    if (run->wanted.is_open_loop()) {
        co_await write_when_due(run, &writers);
    }
    for (writer& each : writers) {
        each.write(run->here.backend().now());
    }
    co_await write_when_visible(run, &*client, &writers);
}

// --- The client

/// Records when values become visible.
class watcher {
public:
    watcher(client_run& run, const clock_difference& clocks, net::stream& server)
        : run_(run), clocks_(clocks), server_(server), next_(run.wanted.parallel) {}

    void see(const replication::change& change) {
        const text_register* const state = change.state<text_register>();
        if (state == nullptr || !state->value()) {
            return;
        }
        std::uint32_t number = 0;
        const std::string_view key = change.object.key();
        std::from_chars(key.data(), key.data() + key.size(), number);
        const write_record seen = write_record::from_value(*state->value());
        const net::monotonic_time now = run_.now();
        const net::monotonic_time due = clocks_.here_at(net::monotonic_time(net::nanoseconds(seen.due_ns)));
        // Values that were overwritten before they arrived count as visible now, too. Each has its own due time.
        const double gap_ns =
            run_.wanted.is_open_loop() ? static_cast<double>(next_.size()) / run_.wanted.rate * 1e9 : 0;
        for (std::uint64_t& next = next_.at(number); next <= seen.number; ++next) {
            const double earlier_ns = gap_ns * static_cast<double>(seen.number - next);
            run_.seen.took(now - due + net::nanoseconds(static_cast<std::int64_t>(earlier_ns)));
            run_.seen.completed(1);
        }
        if (!run_.wanted.is_open_loop() && (seen.number + 1) % run_.wanted.pipeline == 0) {
            visible_.push_back(number);
            has_news_.set();
        }
    }

    /// Tells the server which writers may write again.
    net::task<> report() {
        for (;;) {
            co_await has_news_.wait();
            has_news_.reset();
            const std::vector<std::uint32_t> numbers = std::exchange(visible_, {});
            co_await server_.write(std::as_bytes(std::span(numbers)));
        }
    }

private:
    client_run& run_;
    const clock_difference& clocks_;
    net::stream& server_;
    /// For each writer, the number of the next value expected.
    std::vector<std::uint64_t> next_;
    std::vector<std::uint32_t> visible_;
    net::event has_news_;
};

net::task<> watch_values(net::scope& children, client_run* run, replication::node* node,
                         clock_difference* clocks, net::stream* server, watcher* seen) {
    const replication::subscription watching =
        node->on_remote_change([seen](const replication::change& change) { seen->see(change); });
    children.spawn(node->run());
    children.spawn(clocks->keep_measuring());
    children.spawn(seen->report());
    co_await catch_up_with_server(node);
    constexpr std::array<std::byte, 1> go{};
    co_await server->write(go);
    run->ready = run->wanted.parallel;
    co_await children.join();
}

net::task<> drive_delta(client_run* run) {
    clock_difference clocks(*run, dynamic_cast<controlled_server&>(run->server));
    co_await clocks.begin();
    net::stream server = co_await run->server.connect();
    watcher seen(*run, clocks, server);
    replication::node node(run->here, node_types(), client_node(*run));
    const link_bytes counted(run->seen, node);
    co_await net::with_scope(&watch_values, run, &node, &clocks, &server, &seen);
}

net::task<> answer_delta(server_run* run) {
    replication::node_options options = server_node(*run);
    if (!run->wanted.is_open_loop()) {
        // Each writer waits until its last write is visible. With a minimum interval between batches, the benchmark
        // would measure only that interval.
        options.delta.batch_interval_min = {};
    }
    replication::node node(run->here, node_types(), options);
    const link_bytes counted(run->seen, node);
    co_await net::with_scope(&write_values, run, &node);
}

} // namespace

constinit const workload delta_workload{
    .name = "delta",
    .summary = "from a write at one node until it is visible at the other",
    .unit = "writes",
    .worker = "writer",
    .remark = "Each value starts with 16 bytes of sequence number and time. In a closed loop, "
              "batches are not paced.",
    .drive = &drive_delta,
    .answer = &answer_delta,
};

} // namespace bench
