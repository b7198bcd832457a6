// Measures replicated writes in a program that embeds a node. embedded_load.hpp has the options and the load.
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>

#include "embedded_load.hpp"
#include "loopback_node.hpp"
#include "quote.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace {

using namespace phoenix;
using namespace phoenix::bench::embedded;
using namespace std::chrono_literals;

struct row {
    static constexpr bool is_memberwise = true;
    std::int64_t number, b, c, d, e, f, g, h, i, j;
    double k, l, m, n, o, p, q, r, s, t;

    bool operator==(const row&) const = default;
};

using stored_row = replication::value<row>;

[[nodiscard]] replication::node_options options_of(const settings& options, std::uint64_t id,
                                                   std::uint16_t peer_port) {
    replication::node_options chosen = bench::loopback_node(id, peer_port);
    // The periodic comparison follows the real clock. Callgrind slows it down so much that it would last for most
    // rounds of one run, and miss those of the next.
    if (options.measured == quantity::instructions) {
        chosen.repair.interval = 0s;
    }
    return chosen;
}

struct side {
    side(const settings& options, std::uint64_t id, std::uint16_t peer_port)
        : loop(bench::quiet_loop(options.busy_poll)), node(loop, options_of(options, id, peer_port)) {
        for (std::size_t key = 0; key < options.keys; ++key) {
            keys.push_back(bench::key_of(key));
        }
    }

    [[nodiscard]] replication::object<stored_row> open(std::size_t key) {
        return node.open<stored_row>(keys[key]);
    }

    net::loop loop;
    replication::node node;
    std::vector<std::string> keys;
};

net::task<> obey_commands(side& far, const settings& options, int line) {
    const auto number_at = [&](std::size_t key) {
        return far.open(key)->get_or({}).number;
    };
    for (;;) {
        co_await net::readable(line);
        obey(line, options, number_at);
    }
}

void receive(const settings& options, board& shared, int line) {
    side far(options, 2, 0);
    (void)far.open(0); // A service knows its types before their objects arrive.
    replication::subscription watching;
    if (options.measured == quantity::delay) {
        watching = far.node.on_change_prefix<stored_row>(
            "key:", [&](const stored_row& value, const auto&) { shared.see(value.get_or({}).number); });
    }
    shared.port = far.node.local_endpoint().value().port();
    shared.is_ready = true;
    far.loop.run(net::when_any(far.node.run(), obey_commands(far, options, line)));
}

net::task<> write_all(side& near, workload& load) {
    const replication::call_options both(replication::consistency_level::nodes(2), 100s);
    const auto write = [&](std::size_t key, std::int64_t number) {
        near.open(key).update([number](auto value) { value.set(row_of<row>(number)); });
    };
    co_await near.node.caught_up();
    while (load.begin_phase()) {
        while (load.has_bursts()) {
            const auto pause = load.pause();
            co_await net::sleep_for(pause);
            load.write_burst(write);
        }
        const auto mark = near.node.mark();
        const auto received = co_await near.node.until_acknowledged(mark, both);
        received.throw_if_failed();
        load.end_phase();
    }
}

void send(const settings& options, std::uint16_t port, workload& load) {
    side near(options, 1, port);
    near.loop.run(net::when_any(near.node.run(), write_all(near, load)));
}

} // namespace

int main(int count, char** words) {
    return bench::embedded::run(count, words, receive, send);
}
