// The workload `stream`: messages in one direction, as fast as possible or at a fixed rate.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include <tools/bench/runner/plan.hpp>
#include <tools/bench/workloads/random_values.hpp>
#include <tools/bench/workloads/workload.hpp>

#include <vector>

namespace bench {

namespace {

net::task<> send_on_one_connection(client_run* run, std::uint64_t number) {
    net::stream peer = co_await run->server.connect();
    std::vector<std::byte> message(run->wanted.bytes);
    random_values(number).fill(message);
    ++run->ready;
    const schedule times(run->wanted, number, run->now());
    for (std::uint64_t sent = 0;; ++sent) {
        if (run->wanted.is_open_loop() && run->now() < times.due(sent)) {
            co_await net::sleep_until(times.due(sent));
        }
        co_await peer.write(message);
        run->seen.sent(message.size());
    }
}

net::task<> receive(server_run* run, net::stream peer) {
    std::uint64_t partial = 0; // received bytes of an incomplete message
    for (;;) {
        const std::span<const std::byte> data = co_await peer.read_some();
        if (data.empty()) {
            co_return;
        }
        run->seen.received(data.size());
        partial += data.size();
        run->seen.completed(partial / run->wanted.bytes);
        partial %= run->wanted.bytes;
    }
}

} // namespace

constinit const workload stream_workload{
    .name = "stream",
    .summary = "messages in one direction, from the client to the server",
    .unit = "messages",
    .default_bytes = 128 * 1024,
    .has_latency = false,
    .drive = [](client_run* run) { return net::with_scope(&run_workers, run, &send_on_one_connection); },
    .answer = [](server_run* run) { return net::with_scope(&serve_connections, run, &receive); },
};

} // namespace bench
