// Measures how long a node's background work keeps a service's own requests waiting. Prints a line of JSON for each job.
//
//   phoenix_bench_pauses [--keys N] [--directory EMPTY_FOLDER]
//
// Two nodes on loopback hold structs. On the first node's loop, a request changes one of them, and the next request
// follows 100 microseconds later. A pause is the CPU time of that loop's thread between two requests, so other programs
// hardly disturb it. With a directory, the job is a snapshot. Without one, all other jobs run in turn.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>

#include "far_process.hpp"
#include "loopback_node.hpp"
#include "process_usage.hpp"
#include "program_options.hpp"
#include "quote.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <exception>
#include <functional>
#include <random>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using bench::microseconds;
using stored_quote = replication::value<bench::quote>;

/// Only the part of a pause beyond this counts as late. A request and its delivery take much less.
constexpr microseconds tolerated_pause = 250us;
constexpr std::size_t requests_max = 150'000;
constexpr std::size_t calm_requests = 10'000;
/// The requests change the last keys, which never expire.
constexpr std::size_t busy_keys = 1000;

struct settings {
    std::size_t keys = 200'000;
    std::string directory;
};

struct board {
    std::atomic<std::uint16_t> port = 0; // of the first node; the far node starts once this is set
    std::atomic<bool> has_caught_up = false;
};

/// The periodic comparison is off, so that it cannot coincide with another job.
[[nodiscard]] replication::node_options options_of(std::uint64_t id, std::uint16_t peer_port,
                                                   const std::string& directory) {
    replication::node_options options = bench::loopback_node(id, peer_port);
    options.directory = directory;
    options.repair.interval = 0s;
    return options;
}

net::task<> report_catching_up(replication::node& node, board& shared) {
    co_await node.caught_up();
    shared.has_caught_up = true;
}

void follow(std::uint64_t id, board& shared) {
    while (shared.port == 0) {
        usleep(10'000);
    }
    net::loop loop(bench::quiet_loop());
    replication::node node(loop, options_of(id, shared.port, ""));
    loop.spawn(report_catching_up(node, shared));
    loop.run(node.run());
}

/// The service on the first node.
class service {
public:
    service(const settings& options, replication::node& node) : options_(options), node_(node) {}

    net::task<> measure_all(board& follower, board& newcomer) {
        follower.port = node_.local_endpoint().value().port();
        while (!follower.has_caught_up) {
            co_await net::sleep_for(10ms);
        }
        const std::function<void(std::size_t)> create = [this](std::size_t key) {
            write(key);
        };
        co_await change_keys(options_.keys, create);
        co_await net::sleep_for(1s);
        if (!options_.directory.empty()) {
            co_await measure_snapshot();
            co_return;
        }
        co_await measure_no_job();
        co_await measure_repair();
        co_await measure_subscription();
        co_await measure_join(newcomer);
        co_await measure_expiry();
    }

private:
    [[nodiscard]] replication::object<stored_quote> open(std::size_t key) {
        return node_.open<stored_quote>(bench::key_of(key));
    }

    void write(std::size_t key) {
        open(key).update([this](auto value) { value.set(bench::quote::of(++writes_)); });
    }

    /// Waits for the second node now and then, so that no backlog is left for the next job.
    net::task<> change_keys(std::size_t count, const std::function<void(std::size_t)>& change) {
        const replication::call_options both(replication::consistency_level::nodes(2), 60s);
        for (std::size_t key = 0; key < count; ++key) {
            change(key);
            if (key % 2000 == 1999) {
                const auto mark = node_.mark();
                const auto received = co_await node_.until_acknowledged(mark, both);
                received.throw_if_failed();
            }
        }
    }

    /// Serves requests until `is_over()`, which is asked before every 50th, and prints the results.
    net::task<> serve(const char* job, const std::function<bool()>& is_over) {
        const microseconds begun = bench::time_on(CLOCK_MONOTONIC);
        const microseconds cpu_before = bench::cpu_time_of(getpid());
        microseconds late{};
        microseconds longest{};
        for (requests_ = 0; requests_ == 0 || requests_ % 50 != 0 || !is_over(); ++requests_) {
            if (requests_ == requests_max) {
                throw std::runtime_error(std::string(job) + ": expected an end, but the job goes on");
            }
            write(options_.keys - 1 - random_() % busy_keys);
            if (!options_.directory.empty()) {
                // A snapshot is due when the journal is large. Without this, that would take minutes.
                node_.open<replication::value<std::string>>("note").update(
                    [](auto note) { note.set(std::string(8000, 'x')); });
            }
            const microseconds before = bench::time_on(CLOCK_THREAD_CPUTIME_ID);
            co_await net::sleep_for(100us);
            const microseconds pause = bench::time_on(CLOCK_THREAD_CPUTIME_ID) - before;
            late += std::max(pause - tolerated_pause, microseconds{});
            longest = std::max(longest, pause);
        }
        std::printf(R"({"job": "%s", "late_us": %g, "longest_us": %g, "cpu_us": %g, "duration_us": %g})"
                    "\n",
                    job, late.count(), longest.count(), (bench::cpu_time_of(getpid()) - cpu_before).count(),
                    (bench::time_on(CLOCK_MONOTONIC) - begun).count());
    }

    net::task<> measure_no_job() {
        const std::function<bool()> is_over = [this] {
            return requests_ >= calm_requests;
        };
        co_await serve("no job", is_over);
    }

    net::task<> measure_snapshot() {
        const auto before = node_.status().durability->snapshots;
        const std::function<bool()> is_over = [&] {
            return node_.status().durability->snapshots > before;
        };
        co_await serve("snapshot", is_over);
    }

    net::task<> measure_repair() {
        node_.admin().repair_now();
        const std::function<bool()> is_over = [this] {
            return node_.status().convergence.converged_members == 1;
        };
        co_await serve("repair", is_over);
    }

    net::task<> measure_subscription() {
        bool is_loaded = false;
        const auto watching = node_.on_change_prefix<stored_quote>(
            "key:", [](const auto&, const auto&) {}, [&] { is_loaded = true; });
        const std::function<bool()> is_over = [&] {
            return is_loaded;
        };
        co_await serve("loading a subscription", is_over);
    }

    net::task<> measure_join(board& newcomer) {
        newcomer.port = node_.local_endpoint().value().port();
        const std::function<bool()> is_over = [&] {
            return newcomer.has_caught_up.load();
        };
        co_await serve("a node joins", is_over);
    }

    net::task<> measure_expiry() {
        const std::size_t expiring = options_.keys / 2;
        // This leaves time to set all deadlines, so that the keys expire together.
        const std::uint64_t deadline = node_.cluster_time() + 1'000'000 + 50 * expiring;
        const std::function<void(std::size_t)> expire = [&](std::size_t key) {
            open(key).expire_at(deadline);
        };
        co_await change_keys(expiring, expire);
        const std::chrono::microseconds left(static_cast<std::int64_t>(deadline - node_.cluster_time()));
        if (left < 0us) {
            throw std::runtime_error(
                "expected to set all deadlines before they pass, but the machine is too slow");
        }
        co_await net::sleep_for(left);
        const std::function<bool()> is_over = [&] {
            return node_.status().objects <= options_.keys - expiring;
        };
        co_await serve("expiry", is_over);
    }

    const settings& options_;
    replication::node& node_;
    std::minstd_rand random_{7};
    std::int64_t writes_ = 0;
    std::size_t requests_ = 0; // during the current job
};

void measure(const settings& options) {
    bench::far_process<board> follower([](board& shared) { follow(2, shared); });
    bench::far_process<board> newcomer([](board& shared) { follow(3, shared); });
    // By default, the kernel may delay a timer by 50 microseconds.
    prctl(PR_SET_TIMERSLACK, 1);
    net::loop loop(bench::quiet_loop());
    replication::node node(loop, options_of(1, 0, options.directory));
    service first(options, node);
    loop.run(net::when_any(node.run(), first.measure_all(follower.board(), newcomer.board())));
}

} // namespace

int main(int count, char** words) try {
    settings options;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--keys") {
            options.keys = std::max<std::size_t>(2 * busy_keys, std::stoul(value));
        } else if (name == "--directory") {
            options.directory = value;
        } else {
            return false;
        }
        return true;
    };
    if (!bench::for_each_option(std::span(words, static_cast<std::size_t>(count)), take)) {
        std::fputs("usage: phoenix_bench_pauses [--keys N] [--directory EMPTY_FOLDER]\n", stderr);
        return 2;
    }
    measure(options);
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_pauses: %s\n", error.what());
    return 1;
}
