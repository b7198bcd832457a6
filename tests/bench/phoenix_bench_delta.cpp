// Measures two nodes in two processes on loopback: the near side writes, and the far side receives. Prints a line of
// JSON for each result.
//
//   phoenix_bench_delta [--cpu N] [--far-cpu N] [--driver auto|uring|asio] [--seconds S] [--only WORDS]
//                       [--scrapes PER_SECOND] [--protection none|authenticated|tls]
//
// - Changes per second: the near side increments counters, and pauses whenever it is about 17,000 increments ahead
//   of the far side. Each increment counts as one change, even if several increments of a counter are sent as one
//   delta.
// - Time until a write is visible at the far side: writes are scheduled at a fixed rate. Each latency is measured from
// the moment the write was due, even if the write was made later. A stall therefore adds to the latency of every
//   write that it delays. Both processes read the same clock.
// - Time from the start of a new node on the far side until it has all entries of the near side.
// - The share of a node's CPU time that goes into scrapes: both nodes collect their metrics and format them as text,
//   once a second. --scrapes sets another rate, and makes all other scenes scrape as well.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/consistency_level.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/telemetry/registry.hpp>

#include "../net/test_authority.hpp"
#include "crdt/measure.hpp"
#include "far_process.hpp"
#include "program_options.hpp"

#include <algorithm>
#include <atomic>
#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <deque>
#include <exception>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include <sched.h>
#include <unistd.h>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using counter = crdt::pn_counter;
using crdt::bench::report;

constexpr std::size_t chunk = 1024; // changes between two checks of the far side
constexpr std::size_t batches_ahead = 16;
constexpr auto patience = 20s; // timeout for steps that usually take milliseconds
constexpr double ns_a_second = 1e9;

struct options {
    int cpu = -1;
    int far_cpu = -1;
    net::driver_kind driver = net::driver_kind::automatic;
    double seconds = 1;
    std::string only;
    /// Scrapes per second at each node.
    double scrapes = 0;
    replication::link_protection protection = replication::link_protection::authenticated;
    /// With TLS, those of nodes 1 and 2.
    std::vector<net::tls_credentials> credentials;
};

[[nodiscard]] std::uint64_t clock_ns(clockid_t clock = CLOCK_MONOTONIC) {
    timespec now{};
    clock_gettime(clock, &now);
    return static_cast<std::uint64_t>(now.tv_sec) * 1'000'000'000 + static_cast<std::uint64_t>(now.tv_nsec);
}

/// Memory shared by both processes.
struct blackboard {
    std::atomic<std::uint16_t> port;     ///< port of the near node; 0 until it listens
    std::atomic<std::uint64_t> begun_ns; ///< time at which the first write was due
    std::atomic<bool> is_ready;          ///< the far side has seen all entries from before the measurement
    std::atomic<bool> is_done;           ///< the far side has received all writes
    double p50_us = 0;
    double p99_us = 0;
    /// Time until a new node had all entries, in seconds.
    double fed_s = 0;
};

/// One measurement. `rate` is the number of writes per second; 0: as many as possible.
struct scene {
    std::size_t keys = 1;
    std::uint64_t rate = 0;
    std::uint64_t writes = 0;
    bool is_newcomer = false;
};

[[nodiscard]] std::string key_name(std::size_t number) {
    std::string made = std::to_string(number);
    return made.insert(0, 6 - std::min<std::size_t>(6, made.size()), '0');
}

[[nodiscard]] replication::node_options node_of(std::uint64_t id, const options& given) {
    replication::node_options settings;
    settings.id = id;
    settings.cluster = "bench";
    settings.secret = "the secret of a benchmark on loopback";
    settings.security.frames = given.protection == replication::link_protection::none
                                   ? replication::frame_authentication::off
                                   : replication::frame_authentication::required;
    if (given.protection == replication::link_protection::tls) {
        settings.security.tls = replication::tls_mode::required;
        settings.security.credentials = given.credentials.at(id - 1);
        settings.security.expiry_warning = 0h;
    }
    return settings;
}

[[nodiscard]] net::loop_options quiet(net::driver_kind driver) {
    net::loop_options made;
    made.driver = driver;
    made.log.level = net::log_level::warning;
    return made;
}

[[nodiscard]] replication::type_registry types() {
    replication::type_registry made;
    made.add<counter>("counter");
    return made;
}

/// Scrapes a node at a fixed rate, and measures the CPU time that this takes.
class scraper {
public:
    /// Does nothing if `per_second` is 0. The first scrape follows after half an interval.
    net::task<> run(replication::node* scraped, double per_second) {
        if (per_second <= 0) {
            co_return;
        }
        const net::nanoseconds interval(static_cast<std::int64_t>(ns_a_second / per_second));
        co_await net::sleep_for(interval / 2);
        for (;;) {
            const std::uint64_t begun = clock_ns(CLOCK_THREAD_CPUTIME_ID);
            bytes = replication::telemetry::to_string(scraped->metrics().collect()).size();
            cpu_ns += clock_ns(CLOCK_THREAD_CPUTIME_ID) - begun;
            ++scrapes;
            co_await net::sleep_for(interval);
        }
    }

    std::uint64_t scrapes = 0;
    std::uint64_t cpu_ns = 0;
    /// The size of the last scrape.
    std::size_t bytes = 0;
};

// --- The far side, in a separate process.

class far_side {
public:
    far_side(blackboard& board, const scene& what, const options& settings)
        : board_(board), what_(what), loop_(quiet(settings.driver)),
          node_(loop_, types(), dialling(board, settings)), begun_ns_(clock_ns()), visible_(what.keys, 1) {
        waits_us_.reserve(what.writes);
    }

    void run(double scrapes) {
        loop_.spawn(scraper_.run(&node_, scrapes));
        const auto watching = node_.on_change([this](const replication::change& seen) {
            const auto& object = static_cast<const replication::typed_object<counter>&>(seen.object);
            if (what_.is_newcomer) {
                count_entries();
            } else {
                note(object.key(), static_cast<std::uint64_t>(object.state().value()));
            }
        });
        loop_.run(node_.run());
    }

private:
    static replication::node_options dialling(const blackboard& board, const options& given) {
        replication::node_options settings = node_of(2, given);
        settings.peers = {"127.0.0.1:" + std::to_string(board.port.load())};
        return settings;
    }

    void count_entries() {
        if (!board_.is_done && node_.objects().size() == what_.keys) {
            board_.fed_s = static_cast<double>(clock_ns() - begun_ns_) / ns_a_second;
            board_.is_done = true;
        }
    }

    /// The n-th write increments counter `n % keys`, so the value of a counter shows which writes are visible.
    void note(std::string_view key, std::uint64_t value) {
        if (what_.rate == 0) {
            return;
        }
        if (board_.begun_ns == 0) {
            board_.is_ready = ++callback_ == what_.keys;
            return;
        }
        std::size_t number = 0;
        std::from_chars(key.data(), key.data() + key.size(), number);
        const std::uint64_t now = clock_ns();
        for (std::uint64_t& seen = visible_[number]; seen < value; ++seen) {
            const std::uint64_t write = (seen - 1) * what_.keys + number;
            const double due = static_cast<double>(write) * ns_a_second / static_cast<double>(what_.rate);
            waits_us_.push_back((static_cast<double>(now - board_.begun_ns) - due) / 1000);
        }
        if (waits_us_.size() == what_.writes) {
            std::ranges::sort(waits_us_);
            board_.p50_us = waits_us_[waits_us_.size() / 2];
            board_.p99_us = waits_us_[waits_us_.size() * 99 / 100];
            board_.is_done = true;
        }
    }

    blackboard& board_;
    const scene what_;
    scraper scraper_;
    net::loop loop_;
    replication::node node_;
    const std::uint64_t begun_ns_;
    std::vector<std::uint64_t> visible_; // the value of each counter; 1 before the measurement
    std::vector<double> waits_us_;
    std::size_t callback_ = 0; // notifications before the measurement
};

void run_far_side(blackboard& board, const scene& what, const options& settings) {
    bench::pin_to(settings.far_cpu);
    while (board.port == 0) {
        usleep(100);
    }
    far_side(board, what, settings).run(settings.scrapes);
}

// --- The near side, in this process.

class near_side {
public:
    near_side(const scene& what, const options& settings)
        : what_(what), options_(settings),
          far_([&](blackboard& board) { run_far_side(board, what, settings); }),
          loop_(quiet(settings.driver)), node_(loop_, types(), listening(settings)) {
        for (std::size_t number = 0; number < what.keys; ++number) {
            objects_.push_back(node_.open<counter>(key_name(number)));
            increment(number);
        }
        far_.board().port = node_.local_endpoint()->port();
    }

    /// Returns the changes per second, or 0 if the scene does not measure them.
    [[nodiscard]] double run() {
        loop_.spawn(work());
        loop_.run(node_.run());
        if (failure_) {
            std::rethrow_exception(failure_);
        }
        return changes_a_second_;
    }

    [[nodiscard]] const blackboard& board() noexcept { return far_.board(); }

    [[nodiscard]] const scraper& scraped() const noexcept { return scraper_; }

    /// The CPU time of this process for writes at a fixed rate, including scrapes.
    [[nodiscard]] std::uint64_t writing_cpu_ns() const noexcept { return writing_cpu_ns_; }

private:
    static replication::node_options listening(const options& settings) {
        replication::node_options made = node_of(1, settings);
        made.listen = {net::endpoint::loopback_v4(0)};
        return made;
    }

    void increment(std::size_t number) {
        objects_[number].update([](auto& state, auto& self) { return state.increment(self); });
    }

    net::task<> work() {
        try {
            co_await until_held();
            loop_.spawn(scraper_.run(&node_, options_.scrapes));
            if (what_.is_newcomer) {
                co_await until_done();
            } else if (what_.rate == 0) {
                co_await write_at_will();
            } else {
                co_await write_as_due();
            }
        } catch (...) {
            failure_ = std::current_exception();
        }
        loop_.stop();
    }

    net::task<> until_held() { co_await until_held(node_.mark()); }

    net::task<> until_held(replication::write_mark mark) {
        const auto sent =
            co_await node_.until_acknowledged(mark, replication::consistency_level::others(1), patience);
        if (!sent) {
            throw std::runtime_error("the far side did not acknowledge all changes in time");
        }
    }

    net::task<> until_done() {
        const std::uint64_t begun = clock_ns();
        while (!far_.board().is_done) {
            if (clock_ns() - begun > static_cast<std::uint64_t>(std::chrono::nanoseconds(patience).count())) {
                throw std::runtime_error("the far side did not receive all changes in time");
            }
            co_await net::sleep_for(1ms);
        }
    }

    net::task<> write_at_will() {
        std::deque<replication::write_mark> under_way;
        const std::uint64_t begun = clock_ns();
        std::uint64_t written = 0;
        while (static_cast<double>(clock_ns() - begun) < options_.seconds * ns_a_second) {
            for (std::size_t i = 0; i < chunk; ++i) {
                increment(written++ % what_.keys);
            }
            under_way.push_back(node_.mark());
            if (under_way.size() > batches_ahead) {
                const replication::write_mark oldest = under_way.front();
                under_way.pop_front();
                co_await until_held(oldest);
            }
            co_await net::yield();
        }
        co_await until_held();
        changes_a_second_ =
            static_cast<double>(written) * ns_a_second / static_cast<double>(clock_ns() - begun);
    }

    net::task<> write_as_due() {
        while (!far_.board().is_ready) {
            co_await net::sleep_for(1ms);
        }
        const std::uint64_t begun = clock_ns();
        far_.board().begun_ns = begun;
        const std::uint64_t cpu_before = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
        const double each_ns = ns_a_second / static_cast<double>(what_.rate);
        for (std::uint64_t written = 0; written < what_.writes;) {
            const double passed = static_cast<double>(clock_ns() - begun);
            while (written < what_.writes && static_cast<double>(written) * each_ns <= passed) {
                increment(written++ % what_.keys);
            }
            const double next = static_cast<double>(written) * each_ns;
            co_await net::sleep_for(
                std::max(50us, std::chrono::duration_cast<std::chrono::microseconds>(
                                   net::nanoseconds(static_cast<std::int64_t>(next - passed)))));
        }
        writing_cpu_ns_ = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_before;
        co_await until_done();
    }

    const scene what_;
    const options options_;
    scraper scraper_;
    bench::far_process<blackboard> far_; // forks, so it must come before the loop
    net::loop loop_;
    replication::node node_;
    std::vector<replication::object<counter>> objects_;
    double changes_a_second_ = 0;
    std::uint64_t writing_cpu_ns_ = 0;
    std::exception_ptr failure_;
};

// --- Measurements.

[[nodiscard]] std::string grouped(std::uint64_t number) {
    std::string digits = std::to_string(number);
    for (std::size_t at = digits.size(); at > 3;) {
        digits.insert(at -= 3, ",");
    }
    return digits;
}

[[nodiscard]] std::string keys_name(std::size_t keys) {
    return grouped(keys) + (keys == 1 ? " key" : " keys");
}

[[nodiscard]] bool is_wanted(const std::string& name, const options& settings) {
    return settings.only.empty() || name.find(settings.only) != std::string::npos;
}

void measure_rate(std::size_t keys, const options& settings) {
    const std::string name = "at will, " + keys_name(keys);
    if (is_wanted(name, settings)) {
        report(name).line("changes applied", "/s", near_side(scene{.keys = keys}, settings).run());
    }
}

void measure_visible(std::size_t keys, std::uint64_t rate, const options& settings) {
    const std::string name = grouped(rate) + "/s, " + keys_name(keys);
    if (!is_wanted(name, settings)) {
        return;
    }
    const auto writes = static_cast<std::uint64_t>(settings.seconds * static_cast<double>(rate));
    near_side near(scene{.keys = keys, .rate = rate, .writes = writes}, settings);
    static_cast<void>(near.run());
    report(name).line("write to visible, p50", "us", near.board().p50_us);
    report(name).line("write to visible, p99", "us", near.board().p99_us);
}

/// Times the scrapes themselves: the difference between runs with and without them is far below the noise.
void measure_scrapes(std::uint64_t rate, options settings) {
    const std::string name = "scraped, " + grouped(rate) + " writes/s";
    if (!is_wanted(name, settings)) {
        return;
    }
    settings.scrapes = settings.scrapes > 0 ? settings.scrapes : 1;
    const double seconds = std::max(settings.seconds, 1 / settings.scrapes);
    near_side near(scene{.keys = 100,
                         .rate = rate,
                         .writes = static_cast<std::uint64_t>(seconds * static_cast<double>(rate))},
                   settings);
    static_cast<void>(near.run());
    const double each_ns =
        static_cast<double>(near.scraped().cpu_ns) / static_cast<double>(near.scraped().scrapes);
    const auto others_ns = static_cast<double>(near.writing_cpu_ns() - near.scraped().cpu_ns);
    report(name).line("CPU per scrape", "us", each_ns / 1000);
    report(name).line("CPU added by scrapes", "%", 100 * each_ns * settings.scrapes * seconds / others_ns);
    report(name).line("size of a scrape", "B", static_cast<double>(near.scraped().bytes));
}

void measure_newcomer(std::size_t entries, const options& settings) {
    const std::string name = "newcomer, " + grouped(entries) + " entries";
    if (is_wanted(name, settings)) {
        near_side near(scene{.keys = entries, .is_newcomer = true}, settings);
        static_cast<void>(near.run());
        report(name).line("fed", "s", near.board().fed_s);
    }
}

[[nodiscard]] std::optional<options> read_options(std::span<char*> words) {
    options made;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--cpu") {
            made.cpu = std::atoi(value.c_str());
        } else if (name == "--far-cpu") {
            made.far_cpu = std::atoi(value.c_str());
        } else if (name == "--seconds") {
            made.seconds = std::atof(value.c_str());
        } else if (name == "--scrapes") {
            made.scrapes = std::atof(value.c_str());
        } else if (name == "--protection" && value == "tls") {
            made.protection = replication::link_protection::tls;
            const net::testing::test_authority root("root", std::chrono::system_clock::now());
            made.credentials = {root.credentials_for({"URI:phoenix://bench/node/1"}),
                                root.credentials_for({"URI:phoenix://bench/node/2"})};
        } else if (name == "--protection" && (value == "none" || value == "authenticated")) {
            made.protection = value == "none" ? replication::link_protection::none
                                              : replication::link_protection::authenticated;
        } else if (name == "--only") {
            made.only = value;
        } else if (name == "--driver" && (value == "auto" || value == "uring" || value == "asio")) {
            made.driver = value == "auto"    ? net::driver_kind::automatic
                          : value == "uring" ? net::driver_kind::uring
                                             : net::driver_kind::asio;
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
        std::fprintf(
            stderr,
            "usage: phoenix_bench_delta [--cpu N] [--far-cpu N] [--driver auto|uring|asio] [--seconds S] "
            "[--only WORDS] [--scrapes PER_SECOND] [--protection none|authenticated|tls]\n");
        return 2;
    }
    bench::pin_to(settings->cpu);
    for (const std::size_t keys : {1, 100, 100'000}) {
        measure_rate(keys, *settings);
    }
    for (const std::size_t keys : {1, 100, 100'000}) {
        for (const std::uint64_t rate : {1'000, 10'000, 100'000}) {
            measure_visible(keys, rate, *settings);
        }
    }
    measure_newcomer(100'000, *settings);
    for (const std::uint64_t rate : {1'000, 100'000}) {
        measure_scrapes(rate, *settings);
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_delta: %s\n", error.what());
    return 1;
}
