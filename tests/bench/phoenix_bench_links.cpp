// Measures two nodes in two processes over a link of limited speed. The objects contain JSON values of 200 bytes.
// Prints a line of JSON for each result.
//
//   phoenix_bench_links [--mbit N] [--compression auto|none|zlib|lz4|snappy|zstd] [--only delta|join] [--seconds S]
//                       [--cpu N] [--far-cpu N]
//
// - delta: the near side writes values, and pauses whenever it is about 17,000 writes ahead of the far side.
// - join: time from the start of a new node on the far side until it has all values of the near side.
//
// Each process has its own network namespace, which disappears when the process exits. A pair of virtual Ethernet
// devices connects the namespaces, and tc-tbf limits the speed in each direction. This needs root or user namespaces.
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/consistency_level.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/node_status.hpp>

#include "crdt/measure.hpp"
#include "far_process.hpp"
#include "program_options.hpp"

#include <array>
#include <atomic>
#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <exception>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include <sched.h>
#include <time.h>
#include <unistd.h>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using text = crdt::lww_register<std::string>;

constexpr std::size_t entries = 100'000;
constexpr std::size_t chunk = 256; // writes per iteration of the event loop
constexpr std::size_t chunks_ahead = 68;
constexpr auto patience = 60s;
constexpr std::uint16_t port = 7900;

struct options {
    int mbit = 100;
    std::string compression = "auto";
    std::string only;
    double seconds = 1;
    int cpu = -1;
    int far_cpu = -1;
};

[[nodiscard]] double seconds_now() {
    timespec now{};
    clock_gettime(CLOCK_MONOTONIC, &now);
    return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) / 1e9;
}

void run_command(const std::string& command) {
    if (std::system(command.c_str()) != 0) {
        throw std::runtime_error("this command failed: " + command);
    }
}

void enter_network() {
    if (unshare(CLONE_NEWNET) != 0 && unshare(CLONE_NEWUSER | CLONE_NEWNET) != 0) {
        throw std::runtime_error("a network namespace is needed: run this program as root");
    }
    run_command("ip link set lo up");
}

/// Gives one end of the link its address and its speed. The token bucket holds one millisecond of traffic, but at
/// least 128 KB. Packets wait in the queue for at most 10 ms.
void set_up_device(const std::string& name, const std::string& address, int mbit) {
    run_command("ip addr add " + address + "/30 dev " + name + " && ip link set " + name + " up");
    if (mbit > 0) {
        const int burst_kb = std::max(128, mbit / 8);
        run_command("tc qdisc add dev " + name + " root tbf rate " + std::to_string(mbit) + "mbit burst " +
                    std::to_string(burst_kb) + "kb latency 10ms");
    }
}

/// Memory shared by both processes.
struct blackboard {
    std::atomic<int>
        stage; ///< 1: the far side has its namespace; 2: the link exists; 3: the near side listens
    std::atomic<bool> is_done;
    /// Time until a new node had all entries, in seconds.
    double fed_s = 0;
};

[[nodiscard]] replication::node_options node_of(std::uint64_t id, const options& settings) {
    replication::node_options made;
    made.id = id;
    made.cluster = "bench";
    made.secret = "the secret of a benchmark";
    made.session.compression = *replication::link_compression_of(settings.compression);
    return made;
}

[[nodiscard]] net::loop_options quiet() {
    net::loop_options made;
    made.log.level = net::log_level::warning;
    return made;
}

[[nodiscard]] replication::type_registry types() {
    replication::type_registry made;
    made.add<text>("text");
    return made;
}

[[nodiscard]] std::string key_name(std::size_t number) {
    std::string made = std::to_string(number);
    return "session:" + made.insert(0, 6 - std::min<std::size_t>(6, made.size()), '0');
}

constexpr std::array<std::string_view, 16> notes{"call",   "back",  "on",    "Monday", "gift", "wrap",
                                                 "ring",   "twice", "leave", "at",     "door", "fragile",
                                                 "second", "floor", "no",    "invoice"};

/// Returns JSON values of 200 bytes, as a web application would store them.
[[nodiscard]] std::vector<std::string> json_values(std::size_t count) {
    crdt::bench::random_numbers random(7);
    const auto word = [&random](std::size_t size) {
        std::string made;
        while (made.size() < size) {
            made += static_cast<char>('a' + random.below(26));
        }
        return made;
    };
    std::vector<std::string> made;
    while (made.size() < count) {
        std::string value = R"({"id":)" + std::to_string(random.below(1'000'000)) + R"(,"name":")" + word(8) +
                            R"(","email":")" + word(7) + R"(@example.org","cart":[)" +
                            std::to_string(random.below(10'000)) + "," +
                            std::to_string(random.below(10'000)) + R"(],"total":)" +
                            std::to_string(random.below(100'000)) +
                            R"(,"currency":"EUR","country":"NO","active":true,"updated":"2026-12-0)" +
                            std::to_string(1 + random.below(9)) + R"(T1)" + std::to_string(random.below(10)) +
                            R"(:00:00Z","note":")";
        while (value.size() < 192) {
            value += std::string(notes[random.below(notes.size())]) + " ";
        }
        value.resize(198);
        made.push_back(value + R"("})");
    }
    return made;
}

// --- The far side, in a separate process.

void run_far_side(blackboard& board, const options& settings) {
    bench::pin_to(settings.far_cpu);
    enter_network();
    board.stage = 1;
    while (board.stage < 2) {
        usleep(1000);
    }
    set_up_device("far", "10.99.0.2", settings.mbit);
    while (board.stage < 3) {
        usleep(100);
    }
    const double begun = seconds_now();
    net::loop loop(quiet());
    replication::node_options made = node_of(2, settings);
    made.peers = {"10.99.0.1:" + std::to_string(port)};
    replication::node node(loop, types(), made);
    const auto watching = node.on_change([&](const replication::change&) {
        if (!board.is_done && node.objects().size() == entries) {
            board.fed_s = seconds_now() - begun;
            board.is_done = true;
        }
    });
    loop.run(node.run());
}

/// The far side, with a link between its network namespace and that of this process.
class linked_process : public bench::far_process<blackboard> {
public:
    explicit linked_process(const options& settings)
        : far_process([&](blackboard& board) { run_far_side(board, settings); }) {
        wait_until([](const blackboard& now) { return now.stage >= 1; });
        run_command("ip link add near type veth peer name far netns " + std::to_string(pid()));
        set_up_device("near", "10.99.0.1", settings.mbit);
        board().stage = 2;
    }
};

// --- The near side, in this process.

class near_side {
public:
    near_side(const options& settings, bool is_join)
        : options_(settings), is_join_(is_join), far_(settings), loop_(quiet()),
          node_(loop_, types(), listening(settings)), values_(json_values(20'000)) {
        for (std::size_t number = 0; number < entries; ++number) {
            objects_.push_back(node_.open<text>(key_name(number)));
            if (is_join) {
                write(number);
            }
        }
        far_.board().stage = 3;
    }

    /// Returns the writes per second, or the seconds until a new node has all entries.
    [[nodiscard]] double run() {
        loop_.spawn(work());
        loop_.run(node_.run());
        if (failure_) {
            std::rethrow_exception(failure_);
        }
        return is_join_ ? far_.board().fed_s : written_a_second_;
    }

    [[nodiscard]] const replication::link_status& link() const noexcept { return link_; }

private:
    static replication::node_options listening(const options& settings) {
        replication::node_options made = node_of(1, settings);
        made.listen = {net::endpoint::parse("10.99.0.1:" + std::to_string(port))};
        return made;
    }

    void write(std::size_t number) {
        objects_[number % entries].update([&](auto& state, auto& self) {
            return state.set(self, values_[number % values_.size()], node_.stamp());
        });
    }

    net::task<> work() {
        try {
            co_await until_held(node_.mark());
            if (is_join_) {
                while (!far_.board().is_done) {
                    co_await net::sleep_for(1ms);
                }
            } else {
                co_await write_at_will();
            }
            link_ = node_.status().links.at(0);
        } catch (...) {
            failure_ = std::current_exception();
        }
        loop_.stop();
    }

    net::task<> until_held(replication::write_mark mark) {
        const auto sent =
            co_await node_.until_acknowledged(mark, replication::consistency_level::others(1), patience);
        if (!sent) {
            throw std::runtime_error("the far side did not acknowledge all changes in time");
        }
    }

    net::task<> write_at_will() {
        std::deque<replication::write_mark> under_way;
        const double begun = seconds_now();
        std::size_t written = 0;
        while (seconds_now() - begun < options_.seconds) {
            for (std::size_t i = 0; i < chunk; ++i) {
                write(written++);
            }
            under_way.push_back(node_.mark());
            if (under_way.size() > chunks_ahead) {
                const replication::write_mark oldest = under_way.front();
                under_way.pop_front();
                co_await until_held(oldest);
            }
            co_await net::yield();
        }
        co_await until_held(node_.mark());
        written_a_second_ = static_cast<double>(written) / (seconds_now() - begun);
    }

    const options options_;
    const bool is_join_;
    linked_process far_; // forks, so it must come before the loop
    net::loop loop_;
    replication::node node_;
    std::vector<std::string> values_;
    std::vector<replication::object<text>> objects_;
    replication::link_status link_;
    double written_a_second_ = 0;
    std::exception_ptr failure_;
};

void measure(const std::string& scene, const options& settings) {
    if (!settings.only.empty() && settings.only != scene) {
        return;
    }
    const bool is_join = scene == "join";
    near_side near(settings, is_join);
    const double result = near.run();
    const crdt::bench::report out(scene + ", " + std::to_string(settings.mbit) + " Mbit/s, " +
                                  settings.compression);
    out.line(is_join ? "fed" : "values applied", is_join ? "s" : "/s", result);
    out.line("sent", "MB", static_cast<double>(near.link().sent_bytes) / 1e6);
    if (const replication::compression_figures& packing = near.link().packing; packing.raw_bytes > 0) {
        out.line("compressed", "MB", static_cast<double>(packing.raw_bytes) / 1e6);
        out.line("ratio", "",
                 static_cast<double>(packing.raw_bytes) / static_cast<double>(packing.packed_bytes));
        out.line("compression speed", "MB/s",
                 static_cast<double>(packing.raw_bytes) * 1e3 / static_cast<double>(packing.time.count()));
    }
}

[[nodiscard]] std::optional<options> read_options(std::span<char*> words) {
    options made;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--mbit") {
            made.mbit = std::atoi(value.c_str());
        } else if (name == "--compression" && replication::link_compression_of(value)) {
            made.compression = value;
        } else if (name == "--only" && (value == "delta" || value == "join")) {
            made.only = value;
        } else if (name == "--seconds") {
            made.seconds = std::atof(value.c_str());
        } else if (name == "--cpu") {
            made.cpu = std::atoi(value.c_str());
        } else if (name == "--far-cpu") {
            made.far_cpu = std::atoi(value.c_str());
        } else {
            return false;
        }
        return true;
    };
    return bench::for_each_option(words, take) ? std::optional(made) : std::nullopt;
}

} // namespace

int main(int count, char** words) try {
    const std::optional<options> settings = read_options(std::span(words, static_cast<std::size_t>(count)));
    if (!settings) {
        std::fprintf(stderr,
                     "usage: phoenix_bench_links [--mbit N] [--compression auto|none|zlib|lz4|snappy|zstd] "
                     "[--only delta|join] [--seconds S] [--cpu N] [--far-cpu N]\n");
        return 2;
    }
    bench::pin_to(settings->cpu);
    for (const char* const scene : {"delta", "join"}) {
        if (settings->only.empty() || settings->only == scene) {
            enter_network();
            measure(scene, *settings);
        }
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_links: %s\n", error.what());
    return 1;
}
