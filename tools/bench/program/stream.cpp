// The workload `stream`: messages in one direction, as fast as possible or at a fixed rate.
//
// Only the receiver counts messages. If the server is the sender, the client first sends each connection's number.
#include <phoenix/net/result.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include <bench/program/workloads.hpp>
#include <bench/runner/schedule.hpp>
#include <bench/workloads/random_values.hpp>
#include <bench/workloads/workload.hpp>

#include <cstdint>
#include <span>
#include <stdexcept>
#include <vector>

namespace phoenix::bench {

namespace {

net::task<> send_messages(const plan* wanted, recorder* seen, net::stream* peer, std::uint64_t number) {
    net::loop& here = co_await net::this_loop();
    std::vector<std::byte> message(wanted->bytes);
    random_values(number).fill(message);
    for (schedule times(*wanted, number, here.backend().now());; times.advance()) {
        if (wanted->is_open_loop() && here.backend().now() < times.due()) {
            co_await net::sleep_until(times.due());
        }
        co_await peer->write(message);
        seen->sent(message.size());
    }
}

net::task<> receive_messages(const plan* wanted, recorder* seen, net::stream* peer) {
    std::uint64_t partial = 0; // received bytes of an incomplete message
    for (;;) {
        const std::span<const std::byte> data = co_await peer->read_some();
        if (data.empty()) {
            co_return;
        }
        seen->received(data.size());
        partial += data.size();
        seen->completed(partial / wanted->bytes);
        partial %= wanted->bytes;
    }
}

net::task<> drive_one_stream(client_run* run, std::uint64_t number) {
    net::stream peer = co_await run->server.connect();
    ++run->ready;
    if (run->wanted.is_reverse) {
        const auto request = std::as_bytes(std::span(&number, 1));
        co_await peer.write(request);
        co_await receive_messages(&run->wanted, &run->seen, &peer);
        throw std::runtime_error("the server has closed a connection during the test");
    }
    co_await send_messages(&run->wanted, &run->seen, &peer, number);
}

net::task<> answer_one_stream(server_run* run, net::stream peer) {
    if (run->wanted.is_reverse) {
        std::uint64_t number = 0;
        const auto request = std::as_writable_bytes(std::span(&number, 1));
        co_await peer.read_exactly(request);
        co_await send_messages(&run->wanted, &run->seen, &peer, number % run->wanted.parallel);
    } else {
        const auto received = co_await net::as_result(receive_messages(&run->wanted, &run->seen, &peer));
        // A client that stops within a message resets its connection. That is its usual end.
        if (received.error() != std::errc::connection_reset) {
            received.value();
        }
    }
}

} // namespace

constinit const workload stream_workload{
    .name = "stream",
    .summary = "messages in one direction, from the client to the server (with -R: the other way)",
    .unit = "messages",
    .default_bytes = 128 * 1024,
    .has_latency = false,
    .drive = [](client_run* run) { return net::with_scope(&run_workers, run, &drive_one_stream); },
    .answer = [](server_run* run) { return net::with_scope(&serve_connections, run, &answer_one_stream); },
};

} // namespace phoenix::bench
