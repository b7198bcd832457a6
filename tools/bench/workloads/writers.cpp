#include <bench/workloads/writers.hpp>

#include <phoenix/net/sleep.hpp>

#include <bench/workloads/random_values.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstring>
#include <functional>
#include <queue>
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
    std::uint64_t number = 0;  ///< counts the writes to this object
    std::int64_t start_ns = 0; ///< see visible_write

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

class writer {
public:
    writer(server_run& run, replication::node& node, std::uint64_t number, net::monotonic_time start)
        : run_(run), self_(node), object_(node.open<text_register>(std::to_string(number))),
          values_(run.here.random()), times_(run.wanted, number, start) {}

    [[nodiscard]] net::monotonic_time due() const noexcept { return times_.due(); }

    /// Writes plan::pipeline values.
    void write() {
        if (!run_.wanted.is_open_loop()) {
            times_.start_at(run_.here.backend().now());
        }
        for (std::uint64_t left = run_.wanted.pipeline; left > 0; --left, times_.advance()) {
            const write_record record{times_.number(), times_.start().time_since_epoch().count()};
            const std::string value = record.to_value(values_, run_.wanted);
            object_.update([&](auto& state, auto& me) { return state.set(me, value, self_.stamp()); });
        }
    }

private:
    server_run& run_;
    replication::node& self_;
    replication::object<text_register> object_;
    random_values values_;
    schedule times_;
};

net::task<> write_when_due(server_run* run, std::vector<writer>* writers) {
    using due_writer = std::pair<net::monotonic_time, std::size_t>;
    std::priority_queue<due_writer, std::vector<due_writer>, std::greater<>> queue;
    for (std::size_t index = 0; index < writers->size(); ++index) {
        queue.emplace((*writers)[index].due(), index);
    }
    for (std::uint64_t written = 0;; ++written) {
        const net::monotonic_time due = queue.top().first;
        const std::size_t index = queue.top().second;
        queue.pop();
        constexpr std::uint64_t writes_a_turn = 64;
        if (run->here.backend().now() < due) {
            co_await net::sleep_until(due);
        } else if (written % writes_a_turn == 0) {
            // Unlike yield(), a timer lets the loop serve its sockets first. So an overloaded server keeps replying.
            co_await net::sleep_for(std::chrono::microseconds(1));
        }
        run->seen.sent_late(run->here.backend().now() - due);
        (*writers)[index].write();
        queue.emplace((*writers)[index].due(), index);
    }
}

/// Lets a writer write again each time the client reports that the writer's previous value is visible.
net::task<> write_when_visible(server_run* run, net::stream* client, std::vector<writer>* writers) {
    std::uint32_t number = 0;
    for (;;) {
        co_await client->read_exactly(std::as_writable_bytes(std::span(&number, 1)));
        const std::uint64_t index = number / run->wanted.servers;
        if (index >= writers->size()) {
            throw std::runtime_error("the client names a writer that does not exist");
        }
        (*writers)[index].write();
    }
}

} // namespace

std::optional<visible_write> visible_write::from(const replication::change& change) {
    const text_register* const state = change.state<text_register>();
    if (state == nullptr || !state->value()) {
        return std::nullopt;
    }
    const write_record record = write_record::from_value(*state->value());
    visible_write seen{.number = record.number, .start_ns = record.start_ns};
    const std::string_view key = change.object.key();
    std::from_chars(key.data(), key.data() + key.size(), seen.writer);
    return seen;
}

replication::node_options writing_node(const server_run& run) {
    replication::node_options options = server_node(run);
    if (!run.wanted.is_open_loop()) {
        // Each writer waits until its last write is visible. With a minimum interval between batches, the benchmark
        // would measure only that interval.
        options.tuning.delta.batch_interval_min = {};
    }
    return options;
}

net::task<> run_writers(server_run* run, replication::node* node, net::stream* client, std::uint64_t server) {
    std::array<std::byte, 1> go{};
    co_await client->read_exactly(go);
    const net::monotonic_time start = run->here.backend().now();
    std::vector<writer> writers;
    for (std::uint64_t number = server; number < run->wanted.parallel; number += run->wanted.servers) {
        writers.emplace_back(*run, *node, number, start);
    }
    if (run->wanted.is_open_loop() && !writers.empty()) {
        co_await write_when_due(run, &writers);
    }
    for (writer& each : writers) {
        each.write();
    }
    co_await write_when_visible(run, client, &writers);
}

} // namespace bench
