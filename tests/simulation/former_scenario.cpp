// Two nodes are permanent. Dozens of others join, write and leave for good. They must start quickly and lose no write.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t first_visitor = 1'000;
constexpr std::size_t visiting_at_once = 4;
constexpr std::uint64_t pause_max_ms = 3'000;
constexpr net::nanoseconds visiting_max = 10min;
constexpr net::nanoseconds former_opening_max = 2s;

/// Machines that run one short-lived node after the other, each with a new id.
class visitors {
public:
    visitors(cluster& nodes, std::uint64_t visits) : nodes_(nodes), last_(first_visitor + visits) {
        for (std::size_t index = 0; index < nodes.size(); ++index) {
            hosts_.push_back(index);
        }
        for (std::size_t machine = 0; machine < visiting_at_once; ++machine) {
            machines_.push_back(
                &nodes.world().add_node([this](net::sim::node& self) { return come_and_go(self); }));
        }
    }

    [[nodiscard]] bool have_left() const { return std::ranges::none_of(machines_, &net::sim::node::is_up); }

private:
    [[nodiscard]] net::task<> come_and_go(net::sim::node& self) {
        while (next_ < last_) {
            replication::node peer(self.here(), nodes_.types(), nodes_.options_of(node_id(next_++), hosts_));
            co_await net::with_scope(&visitors::visit, this, &self, &peer);
            co_await net::sleep_for(std::chrono::milliseconds(self.here().random() % pause_max_ms));
        }
    }

    [[nodiscard]] static net::task<> visit(net::scope& children, visitors* all, net::sim::node* self,
                                           replication::node* peer) {
        children.spawn(peer->run());
        const net::monotonic_time began = self->here().now();
        co_await peer->caught_up();
        if (self->here().now() - began > former_opening_max) {
            all->nodes_.blame("node " + std::to_string(peer->self().node) + " took more than " +
                              std::to_string(former_opening_max / 1s) + " s to open");
        }
        for (std::uint64_t writes = 1 + self->here().random() % 3; writes > 0; --writes) {
            all->nodes_.write_once(*self, *peer);
            co_await net::sleep_for(net::nanoseconds(self->here().random() % 5'000'000));
        }
    }

    cluster& nodes_;
    std::uint64_t next_ = first_visitor;
    std::uint64_t last_;
    std::vector<std::size_t> hosts_;
    std::vector<const net::sim::node*> machines_;
};

} // namespace

net::sim::outcome run_former(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "visitors");
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, 1min);
    // New nodes must be ready for clients quickly, so all delays are short.
    net::sim::fault_plan short_ones;
    short_ones.clogs = plan.faults.clogs;
    short_ones.pauses = plan.faults.pauses;
    short_ones.clogs.longest = short_ones.pauses.longest = 100ms;
    short_ones.clock_jumps = plan.faults.clock_jumps;
    plan.faults = short_ones;
    cluster_shape shape = cluster_shape::orderly_from(random);
    shape.nodes = 2;
    shape.dials = {{1}, {0}};
    shape.write_every = 1s;
    // A session ends if its backlog of control frames exceeds this limit. The default is so high that this cluster
    // would never reach it.
    shape.session.control_bytes_max = 20UL * 1024;

    std::unique_ptr<visitors> all;
    cluster_course course;
    course.finish = [&](cluster& nodes) {
        all = std::make_unique<visitors>(nodes, random.between(60, 90));
        if (!nodes.world().run_until([&] { return all->have_left(); }, visiting_max)) {
            nodes.blame("not all short-lived nodes have left");
        }
    };
    return run_cluster(options, options.adjusted(plan), std::move(shape), course);
}

} // namespace phoenix::simulation
