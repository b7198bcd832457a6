// Measures replicated writes in a program that embeds a node, or in a bare program: one that updates a hash table,
// copies the key and the value into a TCP socket, and updates a second table at the other end. Prints a line of JSON.
//
//   phoenix_bench_embedded --program node|bare --measure delay|cpu --cpu N --far-cpu N
//                          [--rate BURSTS_A_SECOND] [--burst WRITES] [--seconds S] [--busy-poll MICROSECONDS]
//
// Two processes run on loopback. The bursts begin at random times, which are the same for both programs.
// `delay` increments one counter, and times each write from its call until the far process sees it.
// `cpu` sets 1,000 keys in turn to 32 random bytes, and divides the CPU time of both processes by the writes.
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node.hpp>

#include "far_process.hpp"
#include "program_options.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <exception>
#include <random>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <vector>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

constexpr std::size_t key_count = 1000;
constexpr std::size_t key_bytes = 11;
constexpr std::size_t value_bytes = 32;
constexpr std::size_t timed_writes_max = 1'000'000;

struct settings {
    bool is_bare = false;
    bool measures_delay = false;
    int cpu = -1;
    int far_cpu = -1;
    double rate = 1000;
    std::size_t burst = 1;
    double seconds = 1;
    std::chrono::microseconds busy_poll{0};

    /// The bytes that the bare program sends for a write.
    [[nodiscard]] std::size_t record_bytes() const {
        return key_bytes + (measures_delay ? sizeof(std::uint64_t) : value_bytes);
    }
};

/// The far process writes this, and the near one reads it.
struct board {
    /// Records that the first `count` writes are visible.
    void see(std::size_t count) {
        const steady::time_point now = steady::now();
        for (std::size_t index = seen; index < count; ++index) {
            seen_at.at(index) = now;
        }
        seen = count;
    }

    pid_t pid = 0;
    std::atomic<std::uint16_t> port = 0;
    std::atomic<std::size_t> seen = 0;
    std::array<steady::time_point, timed_writes_max> seen_at;
};

/// The writes of a run, which are prepared in advance, and their measurement.
class workload {
public:
    explicit workload(const settings& options) : options_(options) {
        std::mt19937_64 random(1);
        while (static_cast<double>(gaps_.size()) < options.rate * options.seconds) {
            const double uniform = static_cast<double>(1 + random() % 1'000'000) / 1e6;
            gaps_.emplace_back(static_cast<std::int64_t>(-std::log(uniform) * 1e9 / options.rate));
        }
        for (std::size_t index = 0; index < (options.measures_delay ? 1 : key_count); ++index) {
            keys_.push_back("key:" + std::to_string(1'000'000 + index));
        }
        values_.resize(writes() * value_bytes);
        std::ranges::generate(values_, [&] { return static_cast<char>(random()); });
        written_at_.reserve(writes());
    }

    [[nodiscard]] const std::vector<std::chrono::nanoseconds>& gaps() const { return gaps_; }

    [[nodiscard]] std::size_t writes() const { return gaps_.size() * options_.burst; }

    /// Calls `write(key, value)` for each write of the next burst.
    template <class Write>
    void write_burst(const board& far, const Write& write) {
        if (written_ == warm_up()) {
            cpu_us_before_ = cpu_us(far);
        }
        for (const std::size_t end = written_ + options_.burst; written_ < end; ++written_) {
            if (options_.measures_delay) {
                written_at_.push_back(steady::now());
            }
            write(keys_[written_ % keys_.size()],
                  std::string_view(values_).substr(written_ * value_bytes, value_bytes));
        }
    }

    /// Prints the results. The far process must have received all writes.
    void print(const board& far) const {
        const double used_us = cpu_us(far) - cpu_us_before_;
        std::printf(R"({"cpu_us": %g)", used_us / static_cast<double>(writes() - warm_up()));
        if (options_.measures_delay) {
            std::vector<std::chrono::duration<double, std::micro>> delays;
            for (std::size_t index = warm_up(); index < writes(); ++index) {
                delays.emplace_back(far.seen_at.at(index) - written_at_[index]);
            }
            std::ranges::sort(delays);
            std::printf(R"(, "p50_us": %g, "p99_us": %g)", delays.at(delays.size() / 2).count(),
                        delays.at(delays.size() * 99 / 100).count());
        }
        std::puts("}");
    }

private:
    /// Returns the number of writes that are not measured. They create all keys, unless the run is very short.
    [[nodiscard]] std::size_t warm_up() const {
        const std::size_t bursts =
            std::clamp(keys_.size() / options_.burst, gaps_.size() / 10, gaps_.size() / 2);
        return bursts * options_.burst;
    }

    /// Returns the CPU time of both processes, with all their threads.
    [[nodiscard]] static double cpu_us(const board& far) {
        double sum = 0;
        for (const pid_t pid : {getpid(), far.pid}) {
            clockid_t clock{};
            timespec used{};
            if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0) {
                throw std::runtime_error("the CPU time of a process cannot be read");
            }
            sum += static_cast<double>(used.tv_sec) * 1e6 + static_cast<double>(used.tv_nsec) / 1e3;
        }
        return sum;
    }

    settings options_;
    std::vector<std::chrono::nanoseconds> gaps_;
    std::vector<std::string> keys_;
    std::string values_;
    std::vector<steady::time_point> written_at_;
    std::size_t written_ = 0;
    double cpu_us_before_ = 0;
};

using flat_table = boost::unordered_flat_map<std::string, std::array<char, value_bytes>>;

template <class Result>
Result checked(Result result, const char* call) {
    if (result < 0) {
        throw std::system_error(errno, std::generic_category(), call);
    }
    return result;
}

[[nodiscard]] sockaddr_in loopback(std::uint16_t port) {
    return {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
}

void receive_bare(const settings& options, board& shared) {
    const int listener = checked(socket(AF_INET, SOCK_STREAM, 0), "socket");
    sockaddr_in address = loopback(0);
    socklen_t size = sizeof address;
    checked(bind(listener, reinterpret_cast<sockaddr*>(&address), size), "bind");
    checked(listen(listener, 1), "listen");
    checked(getsockname(listener, reinterpret_cast<sockaddr*>(&address), &size), "getsockname");
    shared.port = ntohs(address.sin_port);
    const int link = checked(accept(listener, nullptr, nullptr), "accept");
    const std::size_t record = options.record_bytes();
    flat_table table;
    std::vector<char> buffer(std::size_t{1} << 18U);
    std::size_t used = 0;
    std::size_t count = 0;
    while (const ssize_t received = checked(recv(link, &buffer[used], buffer.size() - used, 0), "recv")) {
        const char* next = buffer.data();
        for (used += static_cast<std::size_t>(received); used >= record; used -= record, next += record) {
            std::memcpy(table[std::string(next, key_bytes)].data(), next + key_bytes, record - key_bytes);
            ++count;
        }
        std::memmove(buffer.data(), next, used);
        if (options.measures_delay) {
            shared.see(count);
        } else {
            shared.seen = count;
        }
    }
}

void send_bare(const settings& options, workload& load, bench::far_process<board>& far) {
    const int link = checked(socket(AF_INET, SOCK_STREAM, 0), "socket");
    const sockaddr_in address = loopback(far.board().port);
    const int yes = 1;
    checked(connect(link, reinterpret_cast<const sockaddr*>(&address), sizeof address), "connect");
    checked(setsockopt(link, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes), "setsockopt");
    flat_table table;
    std::string buffer;
    steady::time_point due = steady::now();
    for (const std::chrono::nanoseconds gap : load.gaps()) {
        std::this_thread::sleep_until(due += gap);
        load.write_burst(far.board(), [&](const std::string& key, std::string_view value) {
            value = value.substr(0, options.record_bytes() - key_bytes);
            std::ranges::copy(value, table[key].begin());
            buffer.append(key).append(value);
        });
        checked(send(link, buffer.data(), buffer.size(), 0), "send");
        buffer.clear();
    }
    far.wait_until([&](const board& shared) { return shared.seen == load.writes(); });
    load.print(far.board());
}

struct side {
    side(const settings& options, std::uint64_t id, std::uint16_t peer_port)
        : loop(loop_options_of(options)), node(loop, node_options_of(id, peer_port)) {}

    [[nodiscard]] static net::loop_options loop_options_of(const settings& options) {
        net::loop_options made;
        made.log.level = net::log_level::error;
        made.busy_poll = options.busy_poll;
        return made;
    }

    [[nodiscard]] static replication::node_options node_options_of(std::uint64_t id,
                                                                   std::uint16_t peer_port) {
        replication::node_options made;
        made.id = node_id(id);
        made.cluster = "bench";
        made.secret = "the secret of a benchmark on loopback";
        made.members = {1, 2};
        made.listen = net::endpoint::loopback_v4(0);
        if (peer_port != 0) {
            made.peers.push_back("127.0.0.1:" + std::to_string(peer_port));
        }
        return made;
    }

    net::loop loop;
    replication::node node;
};

void receive_in_node(const settings& options, board& shared) {
    side far(options, 2, 0);
    const auto watching = far.node.open<replication::counter>("hits").on_change(
        [&](const replication::counter& hits) { shared.see(static_cast<std::size_t>(hits.value())); });
    shared.port = far.node.local_endpoint().value().port();
    far.loop.run(far.node.run());
}

net::task<> send_from_node(side* near, const settings* options, workload* load, const board* far) {
    replication::node& node = near->node;
    near->loop.spawn(node.run());
    const auto linked =
        co_await node.read_barrier(replication::call_options(replication::consistency_level::all, 20s));
    linked.throw_if_failed();
    auto hits = node.open<replication::counter>("hits");
    const auto write = [&](const std::string& key, std::string_view value) {
        if (options->measures_delay) {
            hits.update([](auto count) { count.increment(); });
        } else {
            node.open<replication::value<std::string>>(key).update(
                [&](auto stored) { stored.set(std::string(value)); });
        }
    };
    auto due = near->loop.now();
    for (const std::chrono::nanoseconds gap : load->gaps()) {
        due += gap;
        co_await net::sleep_until(due);
        load->write_burst(*far, write);
    }
    const auto mark = node.mark();
    const auto received = co_await node.until_acknowledged(
        mark, replication::call_options(replication::consistency_level::all, 20s));
    received.throw_if_failed();
    while (options->measures_delay && far->seen < load->writes()) {
        co_await net::sleep_for(1ms);
    }
    load->print(*far);
    near->loop.stop();
}

void measure(const settings& options) {
    bench::far_process<board> far([&](board& shared) {
        bench::pin_to(options.far_cpu);
        shared.pid = getpid();
        (options.is_bare ? receive_bare : receive_in_node)(options, shared);
    });
    bench::pin_to(options.cpu);
    // By default, the kernel may delay a timer by 50 microseconds, which would gather the writes into bursts.
    prctl(PR_SET_TIMERSLACK, 1);
    workload load(options);
    far.wait_until([](const board& shared) { return shared.port != 0; });
    if (options.is_bare) {
        send_bare(options, load, far);
    } else {
        side near(options, 1, far.board().port);
        near.loop.run(send_from_node(&near, &options, &load, &far.board()));
    }
}

} // namespace

int main(int count, char** words) try {
    settings options;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--program" && (value == "node" || value == "bare")) {
            options.is_bare = value == "bare";
        } else if (name == "--measure" && (value == "delay" || value == "cpu")) {
            options.measures_delay = value == "delay";
        } else if (name == "--cpu" || name == "--far-cpu") {
            (name == "--cpu" ? options.cpu : options.far_cpu) = std::stoi(value);
        } else if (name == "--rate" || name == "--seconds") {
            (name == "--rate" ? options.rate : options.seconds) = std::stod(value);
        } else if (name == "--burst") {
            options.burst = std::stoul(value);
        } else if (name == "--busy-poll") {
            options.busy_poll = std::chrono::microseconds(std::stol(value));
        } else {
            return false;
        }
        return true;
    };
    if (!bench::for_each_option(std::span(words, static_cast<std::size_t>(count)), take)) {
        std::fprintf(stderr, "usage: phoenix_bench_embedded --program node|bare --measure delay|cpu --cpu N "
                             "--far-cpu N [--rate N] [--burst N] [--seconds S] [--busy-poll MICROSECONDS]\n");
        return 2;
    }
    measure(options);
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_embedded: %s\n", error.what());
    return 1;
}
