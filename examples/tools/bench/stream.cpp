// The workload `stream`: messages in one direction, as fast as possible or at a fixed rate.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include "random_values.hpp"
#include "schedule.hpp"
#include "workloads.hpp"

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

net::task<> send_on_all_connections(net::scope& children, client_run* run) {
    for (std::uint64_t number = 0; number < run->wanted.parallel; ++number) {
        children.spawn(send_on_one_connection(run, number));
    }
    co_await children.join();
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

net::task<> receive_on_all_connections(net::scope& children, server_run* run) {
    for (;;) {
        std::optional<net::stream> peer = co_await run->connections.receive();
        children.spawn(receive(run, std::move(*peer)));
    }
}

class one_way final : public workload {
public:
    [[nodiscard]] const workload_traits& traits() const noexcept override {
        static constexpr workload_traits made{
            .name = "stream",
            .summary = "messages in one direction, from the client to the server",
            .unit = "messages",
            .default_bytes = 128 * 1024,
            .has_latency = false,
        };
        return made;
    }

    [[nodiscard]] net::task<> drive(client_run* run) override {
        return net::with_scope(&send_on_all_connections, run);
    }

    [[nodiscard]] net::task<> answer(server_run* run) override {
        return net::with_scope(&receive_on_all_connections, run);
    }
};

} // namespace

std::unique_ptr<workload> make_stream() {
    return std::make_unique<one_way>();
}

} // namespace bench
