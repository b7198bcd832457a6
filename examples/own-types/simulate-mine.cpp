// A custom state type and a small service that uses it, on simulated machines that are disconnected, killed
// and paused. Run it with --seeds 1..1000.
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/sim/scenario.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/node.hpp>

using namespace phoenix;
using namespace std::chrono_literals;

/// The highest bid. Merging keeps the higher amount, so bids may arrive in any order.
struct bid {
    std::uint64_t amount = 0;

    bid delta_and_merge(const bid& other) { return other.amount > amount ? *this = other : bid(); }

    void join(const bid& other) { delta_and_merge(other); }

    bool leq(const bid& other) const { return amount <= other.amount; }

    friend bool operator==(const bid&, const bid&) = default;

    void write(crdt::byte_writer& out) const { crdt::write_value(out, amount); }

    static bid read(crdt::byte_reader& in) { return {crdt::read_value<std::uint64_t>(in)}; }
};

/// The service that a machine runs each time it starts. It places a bid, and sets `shown` to the highest bid that it
/// has seen. Time and random numbers must come from the loop, so that two runs with the same seed are identical.
net::task<> auction(net::sim::node& machine, std::uint64_t& shown) {
    replication::node_options options;
    options.id = machine.number();
    options.cluster = "auction";
    options.secret = "known to this test alone";
    options.listen = {net::endpoint::any_v4(7000)};
    options.peers = {"10.0.0." + std::to_string(machine.number() % 3 + 1) +
                     ":7000"}; // machine N is at 10.0.0.N
    replication::node node(machine.here(), options);
    auto lot = node.open<bid>("lot 7");
    const auto watch = lot.on_change([&shown](const bid& now) { shown = now.amount; });
    lot.update([&](auto& now, auto&) { return now.delta_and_merge({machine.here().random() % 1'000'000}); });
    co_await node.run();
}

/// Runs for ten seconds with the faults that the seed selects. All machines must then show the same bid within a
/// minute.
net::sim::outcome sell(const net::sim::run_options& options) {
    std::vector<std::uint64_t> bids(3);
    net::sim::world all = options.make_world(10s);
    for (std::uint64_t& each : bids) {
        all.add_node([&each](net::sim::node& machine) { return auction(machine, each); });
    }
    all.run_for(10s);
    all.calm();
    all.run_for(1s); // stopped machines have restarted by then
    const bool same = all.run_until([&] { return bids[0] && bids[0] == bids[1] && bids[1] == bids[2]; }, 60s);
    return net::sim::conclude(all, same ? "" : "not all machines show the same bid");
}

int main(int count, char** arguments) {
    return net::sim::run_scenarios(count, arguments, {{"auction", "three machines sell one lot", &sell}});
}
