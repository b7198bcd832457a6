#include <bench/workloads/workload.hpp>

#include <phoenix/net/sleep.hpp>

#include <bench/runner/control.hpp>

#include <optional>
#include <utility>

namespace phoenix::bench {

net::task<std::unique_ptr<far_side>> reach_bench_server(const plan* wanted, std::string address) {
    std::unique_ptr<controlled_server> made = co_await controlled_server::open(wanted, std::move(address));
    co_return std::unique_ptr<far_side>(std::move(made));
}

net::task<> run_workers(net::scope& children, client_run* run,
                        net::task<> (*worker)(client_run*, std::uint64_t)) {
    for (std::uint64_t number = 0; number < run->wanted.parallel; ++number) {
        children.spawn(worker(run, number));
    }
    co_await children.join();
}

net::task<> until_due(schedule* times, recorder* seen) {
    net::loop& here = co_await net::this_loop();
    const net::monotonic_time now = here.backend().now();
    if (times->is_idle()) {
        times->start_at(now);
    } else if (now < times->due()) {
        co_await net::sleep_until(times->due());
        seen->sent_late(here.backend().now() - times->due());
    }
    // Otherwise, the message has waited for its predecessor. That is latency, but not the sender's fault.
}

net::task<> serve_connections(net::scope& children, server_run* run,
                              net::task<> (*handler)(server_run*, net::stream)) {
    for (;;) {
        std::optional<net::stream> peer = co_await run->connections.receive();
        children.spawn(handler(run, std::move(*peer)));
    }
}

} // namespace phoenix::bench
