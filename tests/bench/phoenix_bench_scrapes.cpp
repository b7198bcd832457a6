// Measures the CPU time in which a node with one peer collects its metrics and formats them as text. Prints a line of
// JSON for each result.
//
//   phoenix_bench_scrapes [--cpu N]
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "crdt/measure.hpp"
#include "program_options.hpp"

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <string>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;

net::task<> measure(net::scope& children, replication::node* scraped, replication::node* peer) {
    children.spawn(scraped->run());
    children.spawn(peer->run());
    co_await peer->caught_up();
    crdt::bench::stopwatch watch;
    std::size_t bytes = 0;
    for (int scrape = 0; scrape < 3; ++scrape) {
        // Real scrapes are rare, and find the caches filled by other work.
        for (int write = 0; write < 500; ++write) {
            scraped->open<crdt::pn_counter>(std::to_string(write % 100)).update([](auto& state, auto& self) {
                return state.increment(self);
            });
            co_await net::sleep_for(1ms);
        }
        watch.time(1, [&] {
            bytes = replication::telemetry::to_string(scraped->admin().metrics().collect()).size();
        });
    }
    const crdt::bench::report to("scraped");
    to.line("CPU per scrape", "us", watch.each_ns() / 1000);
    to.line("size of a scrape", "B", static_cast<double>(bytes));
}

} // namespace

int main(int count, char** words) try {
    if (count != 1 && (count != 3 || std::string(words[1]) != "--cpu")) {
        std::fprintf(stderr, "usage: phoenix_bench_scrapes [--cpu N]\n");
        return 2;
    }
    bench::pin_to(count == 3 ? std::atoi(words[2]) : -1);
    net::loop here({.log = {.level = net::log_level::error}});
    replication::type_registry types;
    types.add<crdt::pn_counter>("hits");
    replication::node_options options;
    options.id = crdt::node_id(1);
    options.cluster = "bench";
    options.secret = "the secret of a benchmark on loopback";
    options.listen = net::endpoint::loopback_v4(0);
    replication::node scraped(here, types, options);
    options.id = crdt::node_id(2);
    options.peers = {scraped.local_endpoint()->to_string()};
    replication::node peer(here, types, options);
    here.run(net::with_scope(&measure, &scraped, &peer));
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_scrapes: %s\n", error.what());
    return 1;
}
