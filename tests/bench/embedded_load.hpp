// The load and the measurements that phoenix_bench_embedded and rival_cyclone share. One process writes structs of 20
// numbers to random keys, and a second process holds the latest struct of each key.
//
//   PROGRAM --measure cpu|delay|instructions --cpu N --far-cpu N
//           [--keys N] [--burst WRITES] [--rate BURSTS_A_SECOND] [--seconds S] [--rounds N] [--busy-poll MICROSECONDS]
//
// Each key is first written about three times. Then each round prints a line of JSON.
// `cpu` divides the CPU time of both processes by the writes, and the growth of the far process by the keys.
// `delay` subscribes in the far process, and times each write from its call until the subscriber sees it.
// `instructions` is for a run under callgrind, in which each process leaves a profile for each round.
#pragma once

#include "callgrind.hpp"
#include "far_process.hpp"
#include "process_usage.hpp"
#include "program_options.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <exception>
#include <numeric>
#include <random>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include <sys/socket.h>

namespace phoenix::bench::embedded {

using steady = std::chrono::steady_clock;

enum class quantity { cpu, delay, instructions };

struct settings {
    quantity measured = quantity::cpu;
    int cpu = -1;
    int far_cpu = -1;
    std::size_t keys = 1000;
    std::size_t burst = 1;
    double rate = 1000;
    double seconds = 1;
    std::size_t rounds = 1;
    std::chrono::microseconds busy_poll{0}; // only for Phoenix
};

/// Returns the struct of the write `number`. `key` is the first member of a `Row` that contains its key.
template <class Row, class... Key>
[[nodiscard]] Row row_of(std::int64_t number, Key... key) {
    const std::int64_t time = 1'700'000'000'000'000 + number;
    const double x = static_cast<double>(number) / 7;
    return {key...,
            number,
            number * 7919,
            time,
            time + 500'000'000,
            number * 131,
            300,
            500,
            9000,
            100,
            5,
            x,
            x * 1.01,
            x * 1.02,
            x * 1.03,
            x * 1.04,
            x * 1.05,
            x * 1.06,
            x * 1.07,
            x * 1.08,
            x * 1.09};
}

/// The far process writes this, and the near one reads it.
struct board {
    /// Records that the writes up to `number` are visible. They arrive in order, but a write may replace an earlier
    /// one of the same key before the subscriber runs.
    void see(std::int64_t number) {
        const steady::time_point now = steady::now();
        for (std::int64_t next = seen + 1; next <= number; ++next) {
            seen_at.at(static_cast<std::size_t>(next)) = now;
        }
        seen = std::max(seen.load(), number);
    }

    pid_t pid = 0;
    std::uint16_t port = 0;
    std::atomic<bool> is_ready = false;
    std::atomic<std::int64_t> seen = 0;
    std::array<steady::time_point, 2'000'000> seen_at;
};

enum class command : char { begin_round, end_round, sum };

/// Executes one command in the far process. `number_at(key)` returns the number of the write that the key holds.
template <class Read>
void obey(int line, const settings& options, const Read& number_at) {
    command asked{};
    if (read(line, &asked, sizeof asked) != sizeof asked) {
        throw std::runtime_error("the near process has ended");
    }
    std::int64_t sum = 0;
    if (asked == command::begin_round) {
        begin_counting();
    } else if (asked == command::end_round) {
        end_counting();
    } else {
        for (std::size_t key = 0; key < options.keys; ++key) {
            sum += number_at(key);
        }
    }
    if (write(line, &sum, sizeof sum) != sizeof sum) {
        throw std::runtime_error("the near process has ended");
    }
}

/// The writes of the near process, which are the same for each program:
///
///   while (load.begin_phase()) {
///       while (load.has_bursts()) { sleep for load.pause(); load.write_burst(write); }
///       wait until the far process has acknowledged all writes;
///       load.end_phase();
///   }
class workload {
public:
    workload(const settings& options, far_process<board>& far, int line)
        : options_(options), far_(far), line_(line), latest_(options.keys),
          empty_bytes_(resident_bytes_of(far.board().pid)) {}

    /// Begins the filling of the keys, or else a round. Returns false after the last round.
    [[nodiscard]] bool begin_phase() {
        if (phase_ > options_.rounds) {
            compare_processes();
            return false;
        }
        const auto bursts = static_cast<std::size_t>(options_.rate * options_.seconds);
        bursts_left_ = std::max<std::size_t>(1, is_filling() ? 3 * options_.keys / burst() : bursts);
        first_ = written_ + 1;
        written_at_.clear();
        written_at_.reserve(bursts * burst());
        if (!is_filling()) {
            ask(command::begin_round);
            begin_counting();
        }
        cpu_before_ = cpu_time();
        due_ = steady::now();
        return true;
    }

    [[nodiscard]] bool has_bursts() const { return bursts_left_ > 0; }

    /// Returns the time until the next burst, which is 0 if it is overdue.
    [[nodiscard]] std::chrono::nanoseconds pause() {
        using namespace std::chrono_literals;
        // Callgrind slows the programs down so much that bursts on a schedule would run into each other.
        if (options_.measured == quantity::instructions) {
            return is_filling() ? 3ms : 3ms + 100us * static_cast<int>(burst());
        }
        if (is_filling()) {
            return 500us;
        }
        const double gap_ns = std::exponential_distribution(options_.rate)(random_) * 1e9;
        due_ += std::chrono::nanoseconds(static_cast<std::int64_t>(gap_ns));
        return std::max<std::chrono::nanoseconds>(0ns, due_ - steady::now());
    }

    /// Calls `write(key, number)` for each write of the next burst. The numbers count from 1.
    template <class Write>
    void write_burst(const Write& write) {
        for (std::size_t left = burst(); left > 0; --left) {
            const auto index = static_cast<std::size_t>(written_);
            const std::size_t key = index < options_.keys ? index : random_() % options_.keys;
            latest_[key] = ++written_;
            if (options_.measured == quantity::delay && !is_filling()) {
                written_at_.push_back(steady::now());
            }
            write(key, written_);
        }
        --bursts_left_;
    }

    /// Prints the results of a round. The far process must have acknowledged all writes.
    void end_phase() {
        if (options_.measured == quantity::delay) {
            far_.wait_until([&](const board& shared) { return shared.seen == written_; });
        }
        if (!is_filling()) {
            const microseconds used = cpu_time() - cpu_before_;
            end_counting();
            ask(command::end_round);
            print_round(used);
        }
        ++phase_;
    }

private:
    [[nodiscard]] bool is_filling() const { return phase_ == 0; }

    [[nodiscard]] std::size_t burst() const { return is_filling() ? 100 : options_.burst; }

    [[nodiscard]] microseconds cpu_time() const {
        return cpu_time_of(getpid()) + cpu_time_of(far_.board().pid);
    }

    std::int64_t ask(command asked) const {
        std::int64_t answer = 0;
        if (write(line_, &asked, sizeof asked) != sizeof asked ||
            read(line_, &answer, sizeof answer) != sizeof answer) {
            throw std::runtime_error("the far process has ended");
        }
        return answer;
    }

    void print_round(microseconds used) const {
        const auto writes = static_cast<double>(written_ - first_ + 1);
        const double growth = resident_bytes_of(far_.board().pid) - empty_bytes_;
        std::printf(R"({"operations": %g, "cpu_us": %g, "key_bytes": %g)", writes, used.count() / writes,
                    growth / static_cast<double>(options_.keys));
        if (options_.measured == quantity::delay) {
            std::vector<microseconds> delays;
            auto number = static_cast<std::size_t>(first_);
            for (const steady::time_point written_at : written_at_) {
                delays.emplace_back(far_.board().seen_at.at(number++) - written_at);
            }
            std::ranges::sort(delays);
            std::printf(R"(, "p50_us": %g, "p99_us": %g)", delays.at(delays.size() / 2).count(),
                        delays.at(delays.size() * 99 / 100).count());
        }
        std::puts("}");
    }

    /// Throws unless the far process holds the latest write of each key. A subscriber may have consumed them instead.
    void compare_processes() const {
        if (options_.measured != quantity::delay &&
            ask(command::sum) != std::accumulate(latest_.begin(), latest_.end(), std::int64_t{0})) {
            throw std::runtime_error(
                "expected the latest write of each key in the far process, found others");
        }
    }

    settings options_;
    far_process<board>& far_;
    int line_;
    std::vector<std::int64_t> latest_; // for each key, the number of its latest write
    double empty_bytes_;
    std::minstd_rand random_{7};
    std::size_t phase_ = 0;
    std::size_t bursts_left_ = 0;
    std::int64_t first_ = 0; // the number of this phase's first write
    std::int64_t written_ = 0;
    std::vector<steady::time_point> written_at_;
    steady::time_point due_;
    microseconds cpu_before_{};
};

[[nodiscard]] inline settings parse_settings(std::span<char*> words) {
    settings options;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--measure" && value == "cpu") {
            options.measured = quantity::cpu;
        } else if (name == "--measure" && (value == "delay" || value == "instructions")) {
            options.measured = value == "delay" ? quantity::delay : quantity::instructions;
        } else if (name == "--cpu" || name == "--far-cpu") {
            (name == "--cpu" ? options.cpu : options.far_cpu) = std::stoi(value);
        } else if (name == "--rate" || name == "--seconds") {
            (name == "--rate" ? options.rate : options.seconds) = std::stod(value);
        } else if (name == "--keys" || name == "--burst") {
            (name == "--keys" ? options.keys : options.burst) = std::stoul(value);
        } else if (name == "--rounds") {
            options.rounds = std::stoul(value);
        } else if (name == "--busy-poll") {
            options.busy_poll = std::chrono::microseconds(std::stol(value));
        } else {
            return false;
        }
        return true;
    };
    if (!for_each_option(words, take)) {
        throw std::invalid_argument("expected the options that embedded_load.hpp lists");
    }
    return options;
}

/// Runs a program, and returns its exit status. In the far process, `receive` sets board::is_ready, and then calls
/// obey() whenever `line` is readable. In the near one, `send` gets the port that `receive` has put on the board.
inline int run(int count, char** words, void (*receive)(const settings&, board&, int line),
               void (*send)(const settings&, std::uint16_t port, workload&)) try {
    const settings options = parse_settings(std::span(words, static_cast<std::size_t>(count)));
    std::array<int, 2> line{};
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, line.data()) != 0) {
        throw std::system_error(errno, std::generic_category(), "socketpair");
    }
    far_process<board> far([&](board& shared) {
        pin_to(options.far_cpu);
        shared.pid = getpid();
        receive(options, shared, line[1]);
    });
    close(line[1]);
    pin_to(options.cpu);
    // By default, the kernel may delay a timer by 50 microseconds, which would gather the writes into bursts.
    prctl(PR_SET_TIMERSLACK, 1);
    far.wait_until([](const board& shared) { return shared.is_ready.load(); });
    workload load(options, far, line[0]);
    send(options, far.board().port, load);
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "%s: %s\n", words[0], error.what());
    return 1;
}

} // namespace phoenix::bench::embedded
