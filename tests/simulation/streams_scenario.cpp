// Echo servers and clients under faults. Data that comes back must be unchanged and in order, and every wait must end
// by its deadline. After the faults, all clients must receive complete answers again.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/when_all.hpp>

#include "scenarios.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds streams_faulty_time = 5s;
constexpr net::nanoseconds patience = 2s;
constexpr net::nanoseconds streams_healing_max = 30s;
constexpr std::uint16_t server_port = 7000;

/// Results of the client on one machine, accumulated across restarts.
struct client_state {
    std::uint64_t exchanges = 0;
    std::uint64_t failures = 0;
    /// Number of exchanges in which the connection ended before all data had come back.
    std::uint64_t early_ends = 0;
    std::string wrong;
};

std::byte byte_at(std::uint64_t exchange, std::size_t at) {
    return static_cast<std::byte>(net::sim::random_source::mix(exchange + at / 8) >> (8 * (at % 8)));
}

net::task<> echo(net::stream peer) {
    for (;;) {
        const auto data = co_await net::with_deadline(peer.read_some(), patience);
        if (data.empty()) {
            co_return;
        }
        co_await net::with_deadline(peer.write(data), patience);
    }
}

net::task<> run_server(net::sim::node& self) {
    net::listener door(self.here(), net::endpoint::any_v4(server_port));
    co_await net::serve(door, echo);
}

net::task<> send_all(net::stream& peer, std::uint64_t exchange, std::size_t bytes) {
    std::vector<std::byte> data(bytes);
    for (std::size_t at = 0; at < bytes; ++at) {
        data[at] = byte_at(exchange, at);
    }
    co_await peer.write(data);
    co_await peer.shutdown_send();
}

net::task<> compare_all(net::stream& peer, std::uint64_t exchange, std::size_t bytes, client_state& own) {
    std::size_t taken = 0;
    for (;;) {
        const auto data = co_await peer.read_some();
        if (data.empty()) {
            break;
        }
        for (const std::byte each : data) {
            if (taken >= bytes || each != byte_at(exchange, taken)) {
                own.wrong = "the answer to " + std::to_string(bytes) +
                            " bytes has a wrong or surplus byte at offset " + std::to_string(taken);
            }
            ++taken;
        }
    }
    if (taken < bytes) {
        // If the server gives up or is killed, the client sees only an early end of the stream.
        ++own.early_ends;
        co_return;
    }
    ++own.exchanges;
}

net::task<> talk(net::endpoint server, std::uint64_t exchange, std::size_t bytes, client_state& own) {
    net::stream peer = co_await net::connect(server);
    co_await net::when_all(send_all(peer, exchange, bytes), compare_all(peer, exchange, bytes, own));
}

net::task<> run_client(net::sim::node& self, net::sim::world& all, client_state& own) {
    for (;;) {
        const std::uint64_t whom = self.here().random() % all.nodes().size();
        const std::uint64_t exchange = self.here().random();
        const std::size_t bytes = std::size_t{1} << self.here().random() % 18;
        const net::endpoint server = all.nodes()[whom]->address().with_port(server_port);
        try {
            co_await net::with_deadline(talk(server, exchange, bytes, own), patience);
        } catch (const std::system_error&) {
            ++own.failures;
        }
        co_await net::sleep_for(net::nanoseconds(self.here().random() % 20'000'000));
    }
}

net::task<> run_both(net::sim::node& self, net::sim::world& all, client_state& own) {
    co_await net::when_all(run_server(self), run_client(self, all, own));
}

std::string judge(net::sim::world& all, const std::vector<std::unique_ptr<client_state>>& clients) {
    for (std::size_t at = 0; at < clients.size(); ++at) {
        const std::string who = "node " + std::to_string(at + 1);
        if (!clients[at]->wrong.empty()) {
            return who + ": " + clients[at]->wrong;
        }
        if (!all.nodes()[at]->failure().empty()) {
            return who + " ended: " + all.nodes()[at]->failure();
        }
    }
    return {};
}

/// Waits until each client has completed ten more exchanges.
std::string heal(net::sim::world& all, const std::vector<std::unique_ptr<client_state>>& clients) {
    std::vector<std::uint64_t> wanted;
    for (const auto& each : clients) {
        wanted.push_back(each->exchanges + 10);
    }
    const auto all_answered = [&] {
        return std::ranges::equal(clients, wanted,
                                  [](const auto& one, std::uint64_t most) { return one->exchanges >= most; });
    };
    if (!all.run_until(all_answered, streams_healing_max)) {
        return "not every client had received ten more answers " + std::to_string(streams_healing_max / 1s) +
               " s after the last fault";
    }
    return judge(all, clients);
}

} // namespace

net::sim::outcome run_streams(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "machines");
    const std::uint64_t machines = random.between(2, 4);
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, streams_faulty_time);
    plan.connection_bytes = random.between(1'000, 300'000);

    std::vector<std::unique_ptr<client_state>> clients;
    net::sim::world all = options.make_world(plan);
    for (std::uint64_t at = 0; at < machines; ++at) {
        client_state& own = *clients.emplace_back(std::make_unique<client_state>());
        all.add_node([&all, &own](net::sim::node& self) { return run_both(self, all, own); });
    }
    all.run_for(streams_faulty_time);
    all.calm();
    std::string wrong = judge(all, clients);
    if (wrong.empty()) {
        wrong = heal(all, clients);
    }
    std::uint64_t exchanges = 0;
    std::uint64_t failures = 0;
    for (const auto& each : clients) {
        exchanges += each->exchanges;
        failures += each->failures + each->early_ends;
    }
    if (wrong.empty() && options.without_faults && failures > 0) {
        wrong = std::to_string(failures) + " exchanges failed without any fault";
    }

    net::sim::outcome found = net::sim::conclude(all, std::move(wrong));
    found.operations = exchanges;
    found.about = std::to_string(machines) + " machines, " + std::to_string(exchanges) + " exchanges, " +
                  std::to_string(failures) + " failed";
    return found;
}

} // namespace phoenix::simulation
