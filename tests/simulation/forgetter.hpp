// Calls node_admin::remove_member() for a scenario, in a task that ends before the node does.
//
// The calls are forced, and accept any loss. So they also succeed in a minority, and the nodes' member lists can differ.
#pragma once

#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node.hpp>

#include <chrono>
#include <set>
#include <string>

namespace phoenix::simulation {

class forgetter {
public:
    /// Makes the present process try once to forget a node.
    void request(node_id node) { wanted_.insert(node); }

    [[nodiscard]] net::task<> run(net::sim::node* machine, replication::node* self) {
        wanted_.clear();
        for (;;) {
            co_await net::sleep_for(std::chrono::milliseconds(20));
            while (!wanted_.empty()) {
                const node_id node = wanted_.extract(wanted_.begin()).value();
                const replication::result<> forgotten = co_await self->admin().remove_member(
                    node, replication::departure::with_loss, std::chrono::milliseconds(400),
                    replication::removal_mode::forced);
                if (forgotten) {
                    machine->note("forgets node " + std::to_string(node));
                }
            }
        }
    }

private:
    std::set<node_id> wanted_;
};

} // namespace phoenix::simulation
