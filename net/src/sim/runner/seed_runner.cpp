#include "sim/runner/seed_runner.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstring>
#include <iostream>
#include <iterator>
#include <optional>
#include <sstream>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

namespace phoenix::net::sim::detail {

namespace {

using clock = std::chrono::steady_clock;

/// A worker's message about a seed, sent through a pipe.
struct report {
    std::uint64_t seed;
    bool has_ended;
    std::uint64_t trace;
    std::int64_t simulated_ns;
    std::int64_t healing_ns;
    std::uint64_t operations;
    statistics counted;
    disk_statistics disks;
    std::array<char, 400> failure;
    std::array<char, 600> about;
    std::array<char, 2048> tallies;
};

static_assert(sizeof(report) < PIPE_BUF, "a pipe takes each report in one piece");

template <std::size_t Size>
void copy_text(std::array<char, Size>& to, const std::string& from) {
    const std::size_t size = std::min(from.size(), Size - 1);
    std::memcpy(to.data(), from.data(), size);
    to[size] = 0;
}

void send(int pipe, const report& said) {
    if (::write(pipe, &said, sizeof(said)) != static_cast<ssize_t>(sizeof(said))) {
        ::_exit(2);
    }
}

[[noreturn]] void work(const scenario& what, seed_range seeds, std::uint64_t step, runner_options options,
                       int pipe) {
    for (std::uint64_t seed = seeds.first; seed <= seeds.last; seed += step) {
        report said{};
        said.seed = seed;
        send(pipe, said);
        options.run.seed = seed;
        outcome found;
        try {
            found = run_seed(what, options);
        } catch (const std::exception& e) {
            found.failure = std::string("an exception: ") + e.what();
        }
        said.has_ended = true;
        said.trace = found.trace;
        said.simulated_ns = found.simulated.count();
        said.healing_ns = found.healing.count();
        said.operations = found.operations;
        said.counted = found.counted;
        said.disks = found.disks;
        copy_text(said.failure, found.failure);
        copy_text(said.about, found.about);
        std::ostringstream tallies;
        for (const auto& [name, count] : found.tallies) {
            tallies << name << ' ' << count << ' ';
        }
        copy_text(said.tallies, tallies.str());
        // Flushes the scenario's output, since _exit() does not.
        std::cout.flush();
        std::fflush(nullptr);
        send(pipe, said);
        if (seeds.last - seed < step) {
            break;
        }
    }
    ::_exit(0);
}

/// One worker process. With `n` workers, each runs every `n`th seed.
struct worker {
    /// This worker's first unfinished seed; empty if all its seeds are finished.
    std::optional<std::uint64_t> next;
    pid_t process = -1;
    int pipe = -1;
    std::optional<std::uint64_t> seed;
    clock::time_point since;
    bool was_slow = false;
    /// The last seed that was reported as slow.
    std::optional<std::uint64_t> said_slow;
};

seed_result result_of(const report& said) {
    seed_result result;
    result.seed = said.seed;
    result.failure = said.failure.data();
    result.found.failure = result.failure;
    result.found.about = said.about.data();
    result.found.trace = said.trace;
    result.found.simulated = nanoseconds(said.simulated_ns);
    result.found.healing = nanoseconds(said.healing_ns);
    result.found.operations = said.operations;
    result.found.counted = said.counted;
    result.found.disks = said.disks;
    std::istringstream tallies(said.tallies.data());
    for (std::string name; tallies >> name;) {
        tallies >> result.found.tallies[name];
    }
    return result;
}

class runner {
public:
    runner(const scenario& what, seed_range seeds, const runner_options& options,
           const std::function<bool(const seed_result&)>& callback)
        : what_(what), last_(seeds.last), options_(options), callback_(callback) {
        const std::uint64_t count = seeds.last - seeds.first + 1;
        step_ = std::min<std::uint64_t>(std::max(options.jobs, 1U), count);
        for (std::uint64_t at = 0; at < step_; ++at) {
            worker& added = workers_.emplace_back();
            added.next = seeds.first + at;
            start(added);
        }
    }

    runner(const runner&) = delete;
    runner& operator=(const runner&) = delete;

    ~runner() {
        for (worker& each : workers_) {
            end(each);
        }
    }

    void run() {
        while (is_going_ &&
               std::ranges::any_of(workers_, [](const worker& each) { return each.pipe >= 0; })) {
            std::vector<pollfd> asked;
            for (const worker& each : workers_) {
                asked.push_back({.fd = each.pipe, .events = POLLIN, .revents = 0});
            }
            ::poll(asked.data(), asked.size(), 200);
            for (std::size_t at = 0; at < workers_.size() && is_going_; ++at) {
                if (asked[at].revents != 0) {
                    take(workers_[at]);
                } else {
                    look_at_time(workers_[at]);
                }
            }
        }
    }

private:
    void start(worker& one) {
        std::array<int, 2> ends{};
        if (::pipe(ends.data()) != 0) {
            throw std::system_error(errno, std::generic_category(), "pipe");
        }
        std::fflush(nullptr);
        one.process = ::fork();
        if (one.process < 0) {
            throw std::system_error(errno, std::generic_category(), "fork");
        }
        if (one.process == 0) {
            ::close(ends[0]);
            work(what_, {*one.next, last_}, step_, options_, ends[1]);
        }
        ::close(ends[1]);
        one.pipe = ends[0];
        one.seed.reset();
        one.was_slow = false;
        one.since = clock::now();
    }

    /// Ends the worker and returns its exit status.
    static int end(worker& one) {
        if (one.pipe < 0) {
            return 0;
        }
        ::close(one.pipe);
        one.pipe = -1;
        ::kill(one.process, SIGKILL);
        int status = 0;
        ::waitpid(one.process, &status, 0);
        return status;
    }

    void take(worker& one) {
        report said;
        const ssize_t got = ::read(one.pipe, &said, sizeof(said));
        if (got == static_cast<ssize_t>(sizeof(said))) {
            one.since = clock::now();
            one.seed = said.has_ended ? std::nullopt : std::optional(said.seed);
            if (said.has_ended) {
                pass(one, said.seed);
                is_going_ = callback_(result_of(said));
            }
            return;
        }
        died(one);
    }

    void look_at_time(worker& one) {
        if (one.pipe < 0 || !one.seed) {
            return;
        }
        const clock::duration takes = clock::now() - one.since;
        if (takes > options_.seed_time_max) {
            one.was_slow = true;
            ::kill(one.process, SIGKILL);
        } else if (takes > options_.seed_time_max / 6 && one.said_slow != one.seed) {
            one.said_slow = one.seed;
            std::cerr << fmt::format("seed {} is slow: it fails if it takes longer than {} s (--timeout)\n",
                                     *one.seed, options_.seed_time_max.count());
        }
    }

    /// Handles the end of a worker's pipe: the worker has finished its seeds, has crashed, or was killed.
    void died(worker& one) {
        const std::optional<std::uint64_t> at = one.seed;
        const bool was_slow = one.was_slow;
        int status = 0;
        // The worker ends by itself. Killing it would hide its exit status.
        ::waitpid(one.process, &status, 0);
        ::close(one.pipe);
        one.pipe = -1;
        if (at) {
            pass(one, *at);
            is_going_ = callback_(failure_of(*at, was_slow, status));
        }
        // The remaining seeds need a new process, even if the old process crashed between two seeds.
        if (is_going_ && one.next) {
            start(one);
        }
    }

    void pass(worker& one, std::uint64_t seed) const {
        one.next = last_ - seed >= step_ ? std::optional(seed + step_) : std::nullopt;
    }

    [[nodiscard]] seed_result failure_of(std::uint64_t seed, bool was_slow, int status) const {
        seed_result result;
        result.seed = seed;
        if (was_slow) {
            result.is_endless = true;
            result.failure = fmt::format("did not end within {} s", options_.seed_time_max.count());
        } else if (WIFSIGNALED(status)) {
            result.failure = std::string("died: ") + ::strsignal(WTERMSIG(status));
        } else {
            result.failure = fmt::format("exited with status {}", WEXITSTATUS(status));
        }
        return result;
    }

    const scenario& what_;
    const std::uint64_t last_;
    const runner_options& options_;
    const std::function<bool(const seed_result&)>& callback_;
    std::uint64_t step_ = 1;
    std::vector<worker> workers_;
    bool is_going_ = true;
};

std::string without_numbers(std::string_view text) {
    std::string rest;
    std::ranges::remove_copy_if(text, std::back_inserter(rest),
                                [](char each) { return each >= '0' && each <= '9'; });
    return rest;
}

/// Estimates the number of lines in the journal. A seed that crashed has no counters and counts as short.
std::uint64_t length_of(const outcome& found) {
    return found.counted.messages + found.counted.connections + found.disks.reads + found.disks.writes +
           found.disks.syncs + found.faults();
}

/// Seeds with shorter journals come first, because they are easier to explain.
std::pair<std::uint64_t, std::uint64_t> order_of(const seed_result& one) {
    return {length_of(one.found), one.seed};
}

} // namespace

outcome run_seed(const scenario& what, const runner_options& options) {
    outcome first = what.run(options.run);
    if (options.twice && first.failure.empty()) {
        const outcome second = what.run(options.run);
        if (second.trace != first.trace) {
            first.failure =
                fmt::format("the same seed behaved differently: traces {} and {}", first.trace, second.trace);
        }
    }
    if (first.failure.empty() && first.operations == 0) {
        first.failure = "no operations: the run proves nothing";
    }
    return first;
}

void run_seeds(const scenario& what, seed_range seeds, const runner_options& options,
               const std::function<bool(const seed_result&)>& callback) {
    runner(what, seeds, options, callback).run();
}

void red_seeds::add(const seed_result& one) {
    kind& like_it = kinds_[without_numbers(one.failure)];
    if (++like_it.count == 1 || order_of(one) < order_of(like_it.shortest)) {
        like_it.shortest = one;
    }
}

std::vector<red_seeds::kind> red_seeds::kinds() const {
    std::vector<kind> all;
    for (const auto& [text, each] : kinds_) {
        all.push_back(each);
    }
    std::ranges::sort(all, [](const kind& a, const kind& b) {
        return a.count != b.count ? a.count > b.count : order_of(a.shortest) < order_of(b.shortest);
    });
    return all;
}

} // namespace phoenix::net::sim::detail
