#include <bench/workloads/writers.hpp>

#include <phoenix/net/sleep.hpp>

#include <bench/workloads/object_writer.hpp>

#include <fmt/format.h>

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

namespace phoenix::bench {

namespace {

/// The key of a writer's record is its number after this prefix.
constexpr char record_prefix = '#';

struct write_record {
    std::uint64_t number = 0;  ///< counts the writes to this object
    std::int64_t start_ns = 0; ///< see visible_write
};

visible_write read_record(std::uint64_t writer, std::string_view value) {
    write_record record;
    if (value.size() < sizeof record) {
        throw std::runtime_error(
            fmt::format("expected the first {} bytes of the last payload from `read`, found {}",
                        sizeof record, value.size()));
    }
    std::memcpy(&record, value.data(), sizeof record);
    // Random bytes would look like years of writes, which the client would go on to count.
    constexpr std::uint64_t number_max = std::uint64_t{1} << 44;
    if (record.number > number_max) {
        throw std::runtime_error("expected the start of the last payload from `read`, found other bytes");
    }
    return {writer, record.number, record.start_ns};
}

class writer {
public:
    writer(server_run& run, replication::node& node, std::uint64_t number, net::monotonic_time start)
        : run_(run), node_(node), object_(node, run.wanted, number, run.here.random()),
          times_(run.wanted, number, start) {
        if (!run.wanted.type->read_payload) {
            record_.emplace(node.open<record_value>(record_prefix + std::to_string(number)));
        }
    }

    [[nodiscard]] net::monotonic_time due() const noexcept { return times_.due(); }

    /// Makes plan::pipeline writes.
    void write() {
        if (!run_.wanted.is_open_loop()) {
            times_.start_at(run_.here.backend().now());
        }
        for (std::uint64_t left = run_.wanted.pipeline; left > 0; --left, times_.advance()) {
            write_once({times_.number(), times_.start().time_since_epoch().count()});
        }
    }

private:
    void write_once(const write_record& record) {
        if (record_) {
            node_.batch([&] {
                object_.write(record.number, object_.next_payload());
                const std::string bytes(reinterpret_cast<const char*>(&record), sizeof record);
                record_->update([&](auto value) { value.set(bytes); });
            });
            return;
        }
        std::string payload = object_.next_payload(sizeof record);
        std::memcpy(payload.data(), &record, sizeof record);
        object_.write(record.number, payload);
    }

    server_run& run_;
    replication::node& node_;
    object_writer object_;
    /// Empty if the payloads hold the records.
    std::optional<replication::object<record_value>> record_;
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

write_detector::write_detector(const plan& wanted) : type_(*wanted.type), writers_(wanted.parallel) {}

std::optional<visible_write> write_detector::see(const replication::change& change) {
    const std::string_view key = change.object.key();
    const bool is_record = key.starts_with(record_prefix);
    std::uint64_t number = writers_.size();
    std::from_chars(key.data() + (is_record ? 1 : 0), key.data() + key.size(), number);
    if (number >= writers_.size()) {
        return std::nullopt;
    }
    if (type_.read_payload) {
        return read_record(number, type_.read_payload(change));
    }
    partial_arrival& parts = writers_[number];
    if (!is_record) {
        parts.has_changed = true;
    } else if (const record_value* const state = change.state<record_value>();
               state != nullptr && !state->empty()) {
        parts.record = read_record(number, *state->get());
    }
    return parts.has_changed && parts.record ? std::exchange(parts, {}).record : std::nullopt;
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

} // namespace phoenix::bench
