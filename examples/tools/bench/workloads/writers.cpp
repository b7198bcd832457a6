#include <tools/bench/workloads/writers.hpp>

#include <phoenix/net/sleep.hpp>

#include <tools/bench/workloads/random_values.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstring>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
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

class writer {
public:
    writer(server_run& run, replication::node& node, std::uint64_t number)
        : run_(run), self_(node), object_(node.open<text_register>(std::to_string(number))),
          values_(run.here.random()), number_(number) {}

    [[nodiscard]] std::uint64_t number() const noexcept { return number_; }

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
    std::uint64_t number_;
    std::uint64_t written_ = 0;
};

net::task<> write_when_due(server_run* run, std::vector<writer>* writers) {
    const net::monotonic_time start = run->here.backend().now();
    for (std::uint64_t written = 0;; ++written) {
        writer& next = (*writers)[written % writers->size()];
        const net::monotonic_time due =
            schedule(run->wanted, next.number(), start).due(written / writers->size());
        constexpr std::uint64_t writes_a_turn = 64;
        if (run->here.backend().now() < due) {
            co_await net::sleep_until(due);
        } else if (written % writes_a_turn == 0) {
            // Unlike yield(), a timer lets the loop serve its sockets first. So an overloaded server keeps replying.
            co_await net::sleep_for(std::chrono::microseconds(1));
        }
        next.write(due);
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
        (*writers)[index].write(run->here.backend().now());
    }
}

} // namespace

std::optional<visible_write> visible_write::from(const replication::change& change) {
    const text_register* const state = change.state<text_register>();
    if (state == nullptr || !state->value()) {
        return std::nullopt;
    }
    const write_record record = write_record::from_value(*state->value());
    visible_write seen{.number = record.number, .due_ns = record.due_ns};
    const std::string_view key = change.object.key();
    std::from_chars(key.data(), key.data() + key.size(), seen.writer);
    return seen;
}

net::monotonic_time visible_write::due(std::uint64_t earlier, const plan& wanted) const noexcept {
    const double gap_ns =
        wanted.is_open_loop() ? static_cast<double>(wanted.parallel) / wanted.rate * 1e9 : 0;
    const auto before_ns = static_cast<std::int64_t>(gap_ns * static_cast<double>(number - earlier));
    return net::monotonic_time(net::nanoseconds(due_ns - before_ns));
}

replication::node_options writing_node(const server_run& run) {
    replication::node_options options = server_node(run);
    if (!run.wanted.is_open_loop()) {
        // Each writer waits until its last write is visible. With a minimum interval between batches, the benchmark
        // would measure only that interval.
        options.delta.batch_interval_min = {};
    }
    return options;
}

net::task<> run_writers(server_run* run, replication::node* node, net::stream* client, std::uint64_t server) {
    std::array<std::byte, 1> go{};
    co_await client->read_exactly(go);
    std::vector<writer> writers;
    for (std::uint64_t number = server; number < run->wanted.parallel; number += run->wanted.servers) {
        writers.emplace_back(*run, *node, number);
    }
    if (run->wanted.is_open_loop() && !writers.empty()) {
        co_await write_when_due(run, &writers);
    }
    for (writer& each : writers) {
        each.write(run->here.backend().now());
    }
    co_await write_when_visible(run, client, &writers);
}

} // namespace bench
