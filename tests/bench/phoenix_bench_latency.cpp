// Measures the time from a write at one node until a subscriber at another node sees it, and compares this time with
// the round trip of a raw socket. The nodes are two processes on loopback. Prints a line of JSON for each result.
//
//   phoenix_bench_latency --cpu N --far-cpu N [--seconds S] [--only WORDS]
//
// A write is timed from the call of change(). For the raw round trip, 64 bytes are echoed between blocking sockets on
// the same two CPUs. That baseline is measured just before each scene, in two ways: back to back, so that the CPUs have
// no time to enter a deep sleep state, and at the rate of the scene's writes.
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node.hpp>

#include "crdt/measure.hpp"
#include "far_process.hpp"
#include "program_options.hpp"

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
#include <thread>
#include <vector>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using crdt::bench::processor_time_ns;
using steady = std::chrono::steady_clock;

/// The value is the time of the write, in nanoseconds of the steady clock.
using written_time = crdt::lww_register<std::int64_t>;

struct options {
    unsigned cpu = 0;
    unsigned far_cpu = 0;
    double seconds = 1;
    std::string only;
};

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

struct percentiles {
    percentiles() = default;

    explicit percentiles(std::vector<double> times_us) {
        std::ranges::sort(times_us);
        p50_us = times_us[times_us.size() / 2];
        p99_us = times_us[times_us.size() * 99 / 100];
    }

    double p50_us = 0;
    double p99_us = 0;
};

/// Memory shared by both processes.
struct blackboard {
    std::atomic<std::uint16_t> port; ///< port of the near side; 0 until it listens
    std::atomic<bool> is_done; ///< the far side has seen the last write, and has stored the results below
    percentiles visible;
    double far_cpu_share = 0;
};

[[nodiscard]] double microseconds_since(steady::time_point begun) {
    return std::chrono::duration<double, std::micro>(steady::now() - begun).count();
}

[[nodiscard]] std::uint16_t wait_for_port(const blackboard& board) {
    while (board.port == 0) {
        std::this_thread::sleep_for(100us);
    }
    return board.port;
}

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

// --- The raw socket.

using message = std::array<char, 64>;

int checked(long result, const char* call) {
    if (result < 0) {
        throw std::system_error(errno, std::generic_category(), call);
    }
    return static_cast<int>(result);
}

class owned_fd {
public:
    explicit owned_fd(int descriptor) noexcept : descriptor_(descriptor) {}

    owned_fd(const owned_fd&) = delete;
    owned_fd& operator=(const owned_fd&) = delete;

    ~owned_fd() { ::close(descriptor_); }

    [[nodiscard]] int get() const noexcept { return descriptor_; }

private:
    int descriptor_;
};

void set_no_delay(const owned_fd& socket) {
    const int on = 1;
    checked(::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
}

void echo(const blackboard& board) {
    const net::endpoint near = net::endpoint::loopback_v4(wait_for_port(board));
    const owned_fd socket(checked(::socket(AF_INET, SOCK_STREAM, 0), "socket"));
    checked(::connect(socket.get(), near.data(), near.size()), "connect");
    set_no_delay(socket);
    message bytes{};
    while (checked(::recv(socket.get(), bytes.data(), bytes.size(), MSG_WAITALL), "recv") > 0) {
        checked(::send(socket.get(), bytes.data(), bytes.size(), 0), "send");
    }
}

/// Returns the round trips of `count` messages, with a pause of `interval` before each.
[[nodiscard]] percentiles raw_round_trip(const options& how, net::nanoseconds interval, std::size_t count) {
    bench::far_process<blackboard> far([&](const blackboard& board) {
        const net::cpu_pin pinned(how.far_cpu);
        echo(board);
    });
    const net::cpu_pin pinned(how.cpu);
    const owned_fd door(checked(::socket(AF_INET, SOCK_STREAM, 0), "socket"));
    const net::endpoint any_port = net::endpoint::loopback_v4(0);
    checked(::bind(door.get(), any_port.data(), any_port.size()), "bind");
    checked(::listen(door.get(), 1), "listen");
    sockaddr_in bound{};
    socklen_t size = sizeof bound;
    checked(::getsockname(door.get(), reinterpret_cast<sockaddr*>(&bound), &size), "getsockname");
    far.board().port = ntohs(bound.sin_port);
    const owned_fd socket(checked(::accept(door.get(), nullptr, nullptr), "accept"));
    set_no_delay(socket);
    message bytes{};
    std::vector<double> times_us;
    while (times_us.size() < count) {
        std::this_thread::sleep_for(interval);
        const steady::time_point begun = steady::now();
        checked(::send(socket.get(), bytes.data(), bytes.size(), 0), "send");
        if (checked(::recv(socket.get(), bytes.data(), bytes.size(), MSG_WAITALL), "recv") == 0) {
            throw std::runtime_error("the far side closed the raw socket");
        }
        times_us.push_back(microseconds_since(begun));
    }
    return percentiles(std::move(times_us));
}

// --- The nodes.

struct side {
    side(const scene& what, unsigned cpu, const replication::node_options& how)
        : loop(loop_options_of(what.loops, cpu)), node(loop, types(), how) {}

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
    replication::node_options how;
    how.id = id;
    how.cluster = "bench";
    how.secret = "the secret of a benchmark on loopback";
    return how;
}

/// The writes rotate among this many keys, so that a late write is not hidden by the next one.
constexpr std::size_t keys = 1000;

/// The key of the write that ends a scene.
constexpr std::string_view last_key = "last";

void watch(blackboard& board, const scene& what, const options& how) {
    replication::node_options dialling = node_of(2);
    dialling.peers = {"127.0.0.1:" + std::to_string(wait_for_port(board))};
    side far(what, how.far_cpu, dialling);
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
    node.objects().edit<written_time>(key, [&](auto value) { value.set(now, node.stamp()); });
}

net::task<> until_held(replication::node* node) {
    const std::size_t holders = co_await node->wait_for_holders(node->mark(), 1, 20s);
    if (holders == 0) {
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

void measure(const std::string& name, const scene& what, const options& how) {
    const percentiles back_to_back = raw_round_trip(how, 0ns, 5000);
    const percentiles paced = raw_round_trip(how, what.interval, what.writes / 4 + 1);
    bench::far_process<blackboard> far([&](blackboard& board) { watch(board, what, how); });
    replication::node_options listening = node_of(1);
    listening.listen = net::endpoint::loopback_v4(0);
    side near(what, how.cpu, listening);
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

[[nodiscard]] std::optional<options> read_options(std::span<char*> words) {
    options made;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--cpu") {
            made.cpu = static_cast<unsigned>(std::stoul(value));
        } else if (name == "--far-cpu") {
            made.far_cpu = static_cast<unsigned>(std::stoul(value));
        } else if (name == "--seconds") {
            made.seconds = std::stod(value);
        } else if (name == "--only") {
            made.only = value;
        } else {
            return false;
        }
        return true;
    };
    return bench::for_each_option(words, take) ? std::optional(made) : std::nullopt;
}

} // namespace

int main(int count, char** words) try {
    const std::optional<options> how = read_options(std::span(words, static_cast<std::size_t>(count)));
    if (!how) {
        std::fprintf(stderr,
                     "usage: phoenix_bench_latency --cpu N --far-cpu N [--seconds S] [--only WORDS]\n");
        return 2;
    }
    for (const auto& [rate, interval] : {std::pair("1,000/s", 1000us), std::pair("10,000/s", 100us)}) {
        for (const loop_setting& loops : settings) {
            const std::string name = std::string(rate) + ", " + loops.name;
            const auto writes =
                static_cast<std::size_t>(std::chrono::duration<double>(how->seconds) / interval);
            if (name.find(how->only) != std::string::npos) {
                measure(name, {loops, interval, std::max<std::size_t>(writes, 1)}, *how);
            }
        }
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_latency: %s\n", error.what());
    return 1;
}
