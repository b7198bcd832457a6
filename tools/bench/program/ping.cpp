// The workload `ping`: messages that the server sends back.
#include <phoenix/net/with_scope.hpp>

#include <bench/program/exchange.hpp>
#include <bench/program/workloads.hpp>
#include <bench/workloads/random_values.hpp>
#include <bench/workloads/workload.hpp>

#include <vector>

namespace phoenix::bench {

namespace {

class pings final : public requests {
public:
    explicit pings(std::uint64_t bytes) : message_(bytes) { random_values(0).fill(message_); }

    [[nodiscard]] std::span<const std::byte> next() override { return message_; }

    [[nodiscard]] std::uint64_t count_replies(std::span<const std::byte> received) override {
        partial_ += received.size();
        const std::uint64_t complete = partial_ / message_.size();
        partial_ %= message_.size();
        return complete;
    }

private:
    std::vector<std::byte> message_;
    /// Received bytes of an incomplete reply.
    std::uint64_t partial_ = 0;
};

net::task<> ping_on_one_connection(client_run* run, std::uint64_t number) {
    net::stream peer = co_await run->server.connect();
    pings all(run->wanted.bytes);
    co_await exchange(run, &peer, &all, number);
}

/// Echoes each message once it has arrived in full.
net::task<> send_back(server_run* run, net::stream peer) {
    const std::uint64_t bytes = run->wanted.bytes;
    std::vector<std::byte> partial;
    for (;;) {
        const std::span<const std::byte> data = co_await peer.read_some();
        if (data.empty()) {
            co_return;
        }
        run->seen.received(data.size());
        std::span<const std::byte> reply = data;
        if (!partial.empty() || data.size() % bytes != 0) {
            partial.insert(partial.end(), data.begin(), data.end());
            reply = std::span(partial).first(partial.size() - partial.size() % bytes);
        }
        if (!reply.empty()) {
            co_await peer.write(reply);
            run->seen.sent(reply.size());
        }
        if (!partial.empty()) {
            partial.erase(partial.begin(), partial.begin() + static_cast<std::ptrdiff_t>(reply.size()));
        }
    }
}

} // namespace

constinit const workload ping_workload{
    .name = "ping",
    .summary = "round trips: the server sends each message back",
    .unit = "round trips",
    .drive = [](client_run* run) { return net::with_scope(&run_workers, run, &ping_on_one_connection); },
    .answer = [](server_run* run) { return net::with_scope(&serve_connections, run, &send_back); },
};

} // namespace phoenix::bench
