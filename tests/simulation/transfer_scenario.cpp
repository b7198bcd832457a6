// Nodes keep only a few recent changes for their peers, so a node that returns must get whole objects instead. These
// transfers are interrupted repeatedly. Meanwhile, all nodes continue to write.
#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t state_bytes_max = 500'000;

cluster_shape draw_transfer_shape(net::sim::random_source& random) {
    cluster_shape drawn = cluster_shape::drawn_from(random);
    drawn.write_every = std::chrono::milliseconds(random.between(2, 10));
    const auto frame = static_cast<std::uint32_t>(random.between(1'024, 4'096) / 8 * 8);
    drawn.value_bytes = random.between(1, 3) == 1 ? 2 * frame : random.between(20, 400);
    // Each key has a string and up to ten fields. Limit the number of keys, so that a transfer takes only seconds.
    drawn.keys = random.between(10, std::max<std::uint64_t>(20, state_bytes_max / (10 * drawn.value_bytes)));
    drawn.delta.frames.frame_bytes_max = frame;
    drawn.delta.step_bytes = 2 * std::size_t{frame};
    drawn.delta.frames.key_bytes_max = 64;
    drawn.delta.frames.entries_max = static_cast<std::uint32_t>(random.between(1, 16));
    drawn.delta.buffer_bytes_max = frame * random.between(1, 4);
    drawn.delta.buffer_batches_max = random.between(2, 20);
    drawn.delta.window_bytes = frame * random.between(1, 8);
    drawn.delta.transfer_window_bytes = frame * random.between(1, 4);
    return drawn;
}

/// The faults of this scenario: interrupted transfers, and restarts, after which a node needs a transfer.
class disturber {
public:
    explicit disturber(std::uint64_t seed) noexcept : random_(seed) {}

    [[nodiscard]] std::uint64_t fed() const noexcept { return fed_; }

    void disturb(cluster& nodes) {
        nodes.world().run_for(std::chrono::milliseconds(random_.between(5, 100)));
        bool is_any_fed = false;
        for (std::size_t index = 0; index < nodes.size(); ++index) {
            if (nodes.receives_transfer(index)) {
                is_any_fed = true;
                if (random_.below(6) == 0) {
                    break_off(nodes, index);
                }
            }
        }
        fed_ += is_any_fed ? 1 : 0;
        if (random_.below(10) == 0) {
            send_away(nodes, random_.below(nodes.size()));
        }
    }

private:
    void break_off(cluster& nodes, std::size_t fed) {
        for (std::size_t other = 0; other < nodes.size(); ++other) {
            if (other != fed) {
                static_cast<void>(nodes.world().reset_connection(nodes.at(fed), nodes.at(other)));
            }
        }
    }

    /// Restarts a node with an empty state. Does nothing if that node is down, or if at least two other nodes are down.
    void send_away(cluster& nodes, std::size_t who) {
        if (nodes.up() + 1 < nodes.size() || !nodes.at(who).is_up()) {
            return;
        }
        net::sim::world& all = nodes.world();
        net::sim::node& away = nodes.at(who);
        if (random_.below(2) == 0) {
            all.kill(away);
        } else {
            all.lose_power(away);
        }
        all.after(std::chrono::milliseconds(random_.between(1, 500)), [&all, &away] { all.start(away); });
    }

    net::sim::random_source random_;
    std::uint64_t fed_ = 0;
};

} // namespace

net::sim::outcome run_transfer(const net::sim::run_options& options) {
    constexpr net::nanoseconds faulty = 5s;
    net::sim::random_source random(options.seed, "transfers");
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, faulty);
    // Transfers must take long enough to be interrupted.
    plan.bytes_per_second = random.between(200'000, 2'000'000);
    cluster_shape shape = draw_transfer_shape(random);
    disturber its(random.next());
    cluster_course course{.faulty = faulty};
    if (!options.without_faults) {
        course.disturb = [&its](cluster& nodes) {
            its.disturb(nodes);
        };
    }
    course.judge = [&](const cluster& nodes) {
        const bool was_any = its.fed() + nodes.transfers_joined() > 0;
        return std::string(
            was_any || options.without_faults ? "" : "no transfer occurred, so the run proves nothing");
    };
    return run_cluster(options, options.adjusted(plan), std::move(shape), course);
}

} // namespace phoenix::simulation
