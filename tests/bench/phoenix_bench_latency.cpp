// Measures the time from a write at one node until a subscriber at another node sees it, and compares this time with
// the round trip of a raw socket. The nodes are two processes on loopback. Prints a line of JSON for each result.
//
//   phoenix_bench_latency --cpu N --far-cpu N [--seconds S] [--only WORDS]
//
// A write is timed from the call of change(). For the raw round trip, 64 bytes are echoed between blocking sockets on
// the same two CPUs. That baseline is measured just before each scene, in two ways: back to back, so that the CPUs have
// no time to enter a deep sleep state, and at the rate of the scene's writes.
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/unstable.hpp>

#include "crdt/measure.hpp"
#include "far_process.hpp"
#include "round_trip.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using bench::microseconds_since;
using bench::percentiles;
using bench::steady;
using crdt::bench::processor_time_ns;
using options = bench::latency_options;

/// The value is the time of the write, in nanoseconds of the steady clock.
using written_time = crdt::lww_register<std::int64_t>;

struct loop_setting {
    const char* name;
    bool is_pinned;
    net::nanoseconds busy_poll;
};

constexpr std::array settings{loop_setting{"default", false, 0us}, loop_setting{"pinned", true, 0us},
                              loop_setting{"pinned, polls for 200 us", true, 200us},
                              loop_setting{"pinned, polls for 2 ms", true, 2ms}};

struct scene {
    loop_setting loops;
    net::nanoseconds interval;
    std::size_t writes;
};

/// Memory shared by both processes.
struct blackboard {
    std::atomic<std::uint16_t> port; ///< port of the near side; 0 until it listens
    std::atomic<bool> is_done; ///< the far side has seen the last write, and has stored the results below
    percentiles visible;
    double far_cpu_share = 0;
};

/// The share of one CPU that the calling thread has used since this object was made.
class cpu_meter {
public:
    [[nodiscard]] double share() const {
        return (processor_time_ns() - cpu_ns_) / 1000 / microseconds_since(begun_);
    }

private:
    steady::time_point begun_ = steady::now();
    double cpu_ns_ = processor_time_ns();
};

struct side {
    side(const scene& what, unsigned cpu, const replication::node_options& options)
        : loop(loop_options_of(what.loops, cpu)), node(loop, types(), options) {}

    [[nodiscard]] static net::loop_options loop_options_of(const loop_setting& loops, unsigned cpu) {
        net::loop_options made;
        made.log.level = net::log_level::error;
        made.busy_poll = loops.busy_poll;
        made.cpu = loops.is_pinned ? std::optional(cpu) : std::nullopt;
        return made;
    }

    [[nodiscard]] static replication::type_registry types() {
        replication::type_registry made;
        made.add<written_time>("time");
        return made;
    }

    net::loop loop;
    replication::node node;
};

[[nodiscard]] replication::node_options node_of(std::uint64_t id) {
    replication::node_options options;
    options.id = node_id(id);
    options.cluster = "bench";
    options.secret = "the secret of a benchmark on loopback";
    return options;
}

/// The writes rotate among this many keys, so that a late write is not hidden by the next one.
constexpr std::size_t keys = 1000;

/// The key of the write that ends a scene.
constexpr std::string_view last_key = "last";

void watch(blackboard& board, const scene& what, const options& settings) {
    replication::node_options dialling = node_of(2);
    dialling.peers = {"127.0.0.1:" + std::to_string(bench::wait_for_port(board.port))};
    side far(what, settings.far_cpu, dialling);
    std::vector<double> times_us;
    times_us.reserve(what.writes);
    std::optional<cpu_meter> meter;
    const auto watching = far.node.on_change([&](const replication::change& seen) {
        if (seen.object.key() == last_key) {
            board.far_cpu_share = meter.value().share();
            board.visible = percentiles(times_us);
            board.is_done = true;
        } else if (!seen.object.key().empty()) {
            const auto& object = static_cast<const replication::typed_object<written_time>&>(seen.object);
            const steady::time_point written(steady::duration(*object.state().value()));
            times_us.push_back(microseconds_since(written));
            meter = meter ? meter : cpu_meter();
        }
    });
    far.loop.run(far.node.run());
}

void write(replication::node& node, std::string_view key) {
    const std::int64_t now = steady::now().time_since_epoch().count();
    replication::unstable::objects(node).edit<written_time>(
        key, [&](auto value) { value.set(now, node.stamp()); });
}

net::task<> until_held(replication::node* node) {
    const auto sent =
        co_await node->until_acknowledged(node->mark(), replication::consistency_level::others(1), 20s);
    if (!sent) {
        throw std::runtime_error("the far side did not acknowledge all changes in time");
    }
}

/// Makes the writes of a scene, and returns the share of a CPU that the near side has used for them.
net::task<double> write_all(side* near, const scene* what) {
    near->loop.spawn(near->node.run());
    write(near->node, "");
    co_await until_held(&near->node);
    const cpu_meter meter;
    net::monotonic_time due = near->loop.now();
    for (std::size_t number = 0; number < what->writes; ++number) {
        // After a stall, the writes continue at their rate. They do not catch up in a burst.
        due = std::max(due + what->interval, near->loop.now() + what->interval * 3 / 4);
        co_await net::sleep_until(due);
        write(near->node, std::to_string(number % keys));
    }
    const double share = meter.share();
    co_await until_held(&near->node);
    write(near->node, last_key);
    co_await until_held(&near->node);
    near->loop.stop();
    co_return share;
}

void measure(const std::string& name, const scene& what, const options& settings) {
    const percentiles back_to_back = bench::raw_round_trip(settings, 0ns, 5000);
    const percentiles paced = bench::raw_round_trip(settings, what.interval, what.writes / 4 + 1);
    bench::far_process<blackboard> far([&](blackboard& board) { watch(board, what, settings); });
    replication::node_options listening = node_of(1);
    listening.listen = net::endpoint::loopback_v4(0);
    side near(what, settings.cpu, listening);
    far.board().port = near.node.local_endpoint()->port();
    const double near_cpu_share = near.loop.run(write_all(&near, &what));
    far.wait_until([](const blackboard& board) { return board.is_done.load(); });
    const percentiles& visible = far.board().visible;
    const crdt::bench::report to(name);
    to.line("write to visible, p50", "us", visible.p50_us, "raw round trip, back to back",
            back_to_back.p50_us);
    to.line("write to visible, p50", "us", visible.p50_us, "raw round trip at this rate", paced.p50_us);
    to.line("write to visible, p99", "us", visible.p99_us, "raw round trip at this rate", paced.p99_us);
    to.line("CPU of the writing node", "%", 100 * near_cpu_share);
    to.line("CPU of the other node", "%", 100 * far.board().far_cpu_share);
}

} // namespace

int main(int count, char** words) try {
    const std::optional<options> chosen_settings =
        bench::read_latency_options(std::span(words, static_cast<std::size_t>(count)));
    if (!chosen_settings) {
        std::fprintf(stderr,
                     "usage: phoenix_bench_latency --cpu N --far-cpu N [--seconds S] [--only WORDS]\n");
        return 2;
    }
    for (const auto& [rate, interval] : {std::pair("1,000/s", 1000us), std::pair("10,000/s", 100us)}) {
        for (const loop_setting& loops : settings) {
            const std::string name = std::string(rate) + ", " + loops.name;
            const auto writes =
                static_cast<std::size_t>(std::chrono::duration<double>(chosen_settings->seconds) / interval);
            if (name.find(chosen_settings->only) != std::string::npos) {
                measure(name, {loops, interval, std::max<std::size_t>(writes, 1)}, *chosen_settings);
            }
        }
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_latency: %s\n", error.what());
    return 1;
}
