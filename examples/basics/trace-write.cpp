// Follows one write through three nodes in a line, 1 - 2 - 3, and prints the write's span on each node.
//
// The machines are simulated, so the program needs no arguments, and prints the same times in each run. The calls of
// on_trace() and traced() are the same on real machines. docs/guides/tracing.md explains the events.
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/node.hpp>

#include <array>
#include <iomanip>
#include <iostream>
#include <map>
#include <vector>

using namespace phoenix;
using namespace std::chrono_literals;
using replication::trace_step;

/// The spans of one node. A real program would keep the spans of its tracing library here.
class span_recorder {
public:
    void add(const replication::trace_event& event) {
        span& of = spans_[event.span];
        if (of.events.empty()) {
            of.parent = event.context.traceparent();
        }
        std::string text(to_string(event.step));
        if (event.step == trace_step::batched) {
            text += ", batch " + std::to_string(event.batch);
        }
        if (event.peer != 0) {
            text += ", peer " + std::to_string(event.peer);
        }
        if (event.step == trace_step::abandoned || event.step == trace_step::ended) {
            text.append(", ").append(to_string(event.outcome));
        }
        of.events.emplace_back(event.time, text);
    }

    void print(std::size_t node, net::wall_time since) const {
        for (const auto& [id, each] : spans_) {
            std::cout << "node " << node << ", child of " << each.parent << '\n';
            for (const auto& [time, text] : each.events) {
                std::cout << std::setw(8) << (time - since) / 1us << " us  " << text << '\n';
            }
        }
    }

private:
    struct span {
        std::string parent;
        std::vector<std::pair<net::wall_time, std::string>> events;
    };

    std::map<std::uint64_t, span> spans_;
};

/// Handles a request that has arrived with a `traceparent` header.
net::task<> handle_request(net::loop* here, replication::node* node, net::wall_time* began) {
    co_await net::sleep_for(5s); // the links are up by then
    *began = here->wall_now();
    const auto count = [node] {
        node->open<replication::counter>("hits").update([](auto counter) { counter.increment(); });
    };
    const std::string_view header = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    if (const auto context = replication::trace_context::parse(header)) {
        node->traced(*context, count);
    } else {
        count();
    }
}

net::task<> serve(net::sim::node* machine, span_recorder* spans, net::wall_time* began) {
    replication::node_options options;
    options.id = machine->number();
    options.cluster = "tea";
    options.secret = "read it from a file in your own program";
    options.listen = net::endpoint::any_v4(7000);
    if (options.id > 1) {
        options.peers = {"10.0.0." + std::to_string(options.id - 1) + ":7000"}; // machine N is at 10.0.0.N
    }
    replication::node node(machine->here(), options);
    const auto tracing = node.on_trace([spans](const auto& event) { spans->add(event); });
    if (options.id == 1) {
        co_await net::when_all(node.run(), handle_request(&machine->here(), &node, began));
    } else {
        co_await node.run();
    }
}

int main() {
    std::array<span_recorder, 3> spans;
    net::wall_time began;
    net::sim::world all(1);
    for (span_recorder& each : spans) {
        all.add_node([&each, &began](net::sim::node& machine) { return serve(&machine, &each, &began); });
    }
    all.run_for(6s);
    for (std::size_t at = 0; at < spans.size(); ++at) {
        spans[at].print(at + 1, began);
    }
}
