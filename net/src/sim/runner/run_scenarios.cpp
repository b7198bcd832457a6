#include <phoenix/config.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/sim/scenario.hpp>

#include "sim/runner/journal_files.hpp"
#include "sim/runner/plan_file.hpp"
#include "sim/runner/seed_runner.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <exception>
#include <filesystem>
#include <iostream>
#include <map>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include <CLI/CLI.hpp>
#include <unistd.h>

namespace phoenix::net::sim {

namespace {

using namespace detail;
using clock_type = std::chrono::steady_clock;

/// Number of red (failed) seeds that are printed immediately. The others appear only in the summary.
constexpr std::uint64_t printed_at_once_max = 5;
/// Number of groups that get an event log and a diagram. Seeds that are red for the same reason form a group.
constexpr std::size_t journals_max = 3;
/// Number of further groups that are listed, with one line each.
constexpr std::size_t kinds_max = 10;

/// Quotes a word for a shell if necessary.
std::string shell_word(const std::string& word) {
    const bool is_plain =
        word.find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                               "-_./+:,@%") == std::string::npos;
    if (is_plain) {
        return word;
    }
    std::string all = "'";
    for (const char each : word) {
        all += each == '\'' ? "'\\''" : std::string(1, each);
    }
    return all + "'";
}

struct command {
    std::string program;
    std::string scenario;
    seed_range seeds{1, 100};
    runner_options options;
    bool stops_at_red = false;
    bool traces = false;
    /// Folder for event logs and diagrams. Without this option, files of red seeds go to a temporary folder.
    std::string journal;
    /// Path of the plan file; may be empty.
    std::string plan;

    [[nodiscard]] bool is_one() const noexcept { return seeds.first == seeds.last; }

    [[nodiscard]] std::uint64_t count() const noexcept { return seeds.last - seeds.first + 1; }

    /// Returns the command that repeats one of the seeds.
    [[nodiscard]] std::string replay(std::uint64_t seed) const {
        return shell_word(program) + words_for(seed);
    }

    /// Returns the arguments of that command.
    [[nodiscard]] std::string words_for(std::uint64_t seed) const {
        const bool has_own_timeout = options.seed_time_max != runner_options().seed_time_max;
        return fmt::format(
            " --scenario {}{}{}{}{} --seeds {}", scenario, options.run.without_faults ? " --no-faults" : "",
            options.twice ? " --twice" : "", plan.empty() ? "" : " --plan " + shell_word(plan),
            has_own_timeout ? fmt::format(" --timeout {}", options.seed_time_max.count()) : "", seed);
    }
};

/// Parses a number from 1 to `max`. CLI11's own conversion would read 010 as 8.
unsigned parse_positive(const std::string& flag, const std::string& text, unsigned max) {
    try {
        return parse_number(text, 1U, max);
    } catch (const std::invalid_argument& e) {
        throw CLI::ValidationError(flag, e.what());
    }
}

/// Parses "7" or "1..1000".
seed_range to_range(std::string_view text) {
    const auto number = [text](std::string_view digits) {
        const auto value = try_parse_number<std::uint64_t>(digits);
        if (!value) {
            throw CLI::ValidationError(
                "--seeds",
                fmt::format("\"{}\": expected a seed such as 7, or a range such as 1..1000", text));
        }
        return *value;
    };
    const std::size_t dots = text.find("..");
    const std::uint64_t first = number(text.substr(0, dots));
    const std::uint64_t last = dots == std::string_view::npos ? first : number(text.substr(dots + 2));
    if (first > last) {
        throw CLI::ValidationError("--seeds", fmt::format("\"{}\": expected the smaller seed first", text));
    }
    if (last - first == ~std::uint64_t{0}) {
        throw CLI::ValidationError("--seeds", fmt::format("\"{}\": expected fewer than 2^64 seeds", text));
    }
    return {first, last};
}

double seconds(auto duration) {
    return std::chrono::duration<double>(duration).count();
}

class summary {
public:
    void add(const seed_result& one) {
        ++(one.failure.empty() ? green_ : red_);
        operations_ += one.found.operations;
        faults_ += one.found.faults();
        simulated_ += one.found.simulated;
        for (const auto& [name, count] : one.found.tallies) {
            tallies_[name] += count;
        }
        if (one.failure.empty() && one.found.healing > longest_healing_) {
            longest_healing_ = one.found.healing;
            slowest_to_heal_ = one.seed;
        }
    }

    [[nodiscard]] std::uint64_t red() const noexcept { return red_; }

    /// Returns "12 of 100 seeds, 1 red; per second: 17.0 seeds, 250 simulated seconds".
    [[nodiscard]] std::string progress(std::uint64_t count) const {
        return fmt::format("{} of {} seeds, {} red; {}", green_ + red_, count, red_, pace());
    }

    /// Returns a line with the sums of outcome::tallies; an empty string if there are none.
    [[nodiscard]] std::string tallies() const {
        std::string line;
        for (const auto& [name, count] : tallies_) {
            line += fmt::format("{}{} {}", line.empty() ? "counted: " : ", ", name, count);
        }
        return line.empty() ? line : line + '\n';
    }

    [[nodiscard]] std::string last_line() const {
        std::string line =
            fmt::format("{} green, {} red in {:.1f} s; {}; {} operations, {} faults", green_, red_,
                        seconds(clock_type::now() - began_), pace(), operations_, faults_);
        if (longest_healing_ > nanoseconds(0)) {
            line += fmt::format("; longest time to heal: {:.1f} s (seed {})", seconds(longest_healing_),
                                slowest_to_heal_);
        }
        return line;
    }

    /// If the green (passed) seeds prove nothing, returns the reason. Otherwise, returns an empty string.
    [[nodiscard]] std::string emptiness(const command& asked) const {
        if (red_ > 0) {
            return {};
        }
        if (green_ < asked.count()) {
            return fmt::format("only {} of {} seeds were run", green_, asked.count());
        }
        // A single seed may have no faults, and a plan file or --no-faults may disable faults.
        const bool expects_faults =
            !asked.is_one() && asked.plan.empty() && !asked.options.run.without_faults;
        return !expects_faults || faults_ > 0 ? "" : "no run had any faults, so the result proves nothing";
    }

private:
    [[nodiscard]] std::string pace() const {
        const double took = seconds(clock_type::now() - began_);
        return fmt::format("per second: {:.1f} seeds, {:.0f} simulated seconds",
                           static_cast<double>(green_ + red_) / took, seconds(simulated_) / took);
    }

    const clock_type::time_point began_ = clock_type::now();
    std::uint64_t green_ = 0;
    std::uint64_t red_ = 0;
    std::uint64_t operations_ = 0;
    std::uint64_t faults_ = 0;
    std::map<std::string, std::uint64_t> tallies_;
    nanoseconds simulated_{0};
    nanoseconds longest_healing_{0};
    std::uint64_t slowest_to_heal_ = 0;
};

void print_one(const seed_result& one, bool is_twice) {
    const statistics& counted = one.found.counted;
    std::cout << one.found.about << '\n'
              << one.found.operations << " operations; " << counted.cuts << " cuts, " << counted.clogs
              << " clogs, " << counted.resets << " resets, " << counted.silences << " silent connections, "
              << counted.kills << " kills, " << counted.power_losses << " power losses, " << counted.pauses
              << " pauses, " << counted.slow_readers << " slow readers, " << counted.clock_jumps
              << " clock jumps, " << counted.resolve_errors << " lookup errors, " << one.found.disks.faults()
              << " disk faults; " << counted.connections << " connections, " << counted.messages
              << " messages, " << counted.bytes << " bytes, " << counted.steps << " steps\n"
              << (one.failure.empty() ? fmt::format("healed after {:.3f} s\n", seconds(one.found.healing))
                                      : "")
              << "trace " << one.found.trace << (is_twice ? " in both runs" : "") << '\n';
}

void write_journal(journal_files& journals, const scenario& what, const command& asked,
                   const seed_result& one) {
    try {
        const auto written = journals.write(what, asked.options, one, asked.replay(one.seed));
        std::cout << "    event log: " << written.log.string()
                  << "\n    diagram: " << written.diagram.string() << std::endl;
    } catch (const std::system_error& e) {
        std::cout << "    there is no event log: " << e.what() << std::endl;
    }
}

/// Returns the user's folder for temporary files, such as "/tmp/phoenix-sim-1000".
std::filesystem::path folder_of(const std::filesystem::path& program) {
    std::error_code none;
    const std::filesystem::path temporary = std::filesystem::temp_directory_path(none);
    return (none ? "/tmp" : temporary) / (fmt::format("{}-{}", program.filename().string(), ::getuid()));
}

void print_red(const red_seeds& red, const scenario& what, const command& asked, journal_files& journals) {
    const std::vector<red_seeds::kind> kinds = red.kinds();
    std::uint64_t unlisted = 0;
    for (std::size_t at = 0; at < kinds.size(); ++at) {
        const auto& [count, shortest] = kinds[at];
        if (at < journals_max) {
            std::cout << "RED seed " << shortest.seed << ": " << shortest.failure << '\n';
            if (count > 1) {
                std::cout << "    " << count
                          << " seeds are red for this reason; this one has the fewest events\n";
            }
            std::cout << "    replay: " << asked.replay(shortest.seed) << std::endl;
            write_journal(journals, what, asked, shortest);
        } else if (at < journals_max + kinds_max) {
            std::cout << "seed " << shortest.seed
                      << (count > 1 ? fmt::format(" ({} more like it): ", count - 1) : ": ")
                      << shortest.failure << '\n';
        } else {
            unlisted += count;
        }
    }
    if (unlisted > 0) {
        std::cout << unlisted << " more seeds are red for other reasons\n";
    }
}

int run(const scenario& what, const command& asked) {
    if (!asked.journal.empty()) {
        std::filesystem::create_directories(asked.journal);
    }
    summary all;
    auto shown = clock_type::now();
    const bool shows_progress = ::isatty(STDERR_FILENO) != 0 && !asked.is_one();
    journal_files journals(asked.journal.empty() ? folder_of(asked.program)
                                                 : std::filesystem::path(asked.journal));
    red_seeds red;
    run_seeds(what, asked.seeds, asked.options, [&](const seed_result& one) {
        all.add(one);
        journals.remove(what, one.seed, asked.words_for(one.seed));
        const bool is_red = !one.failure.empty();
        // A seed that crashed has no counters.
        if (asked.is_one() && one.found.trace != 0) {
            print_one(one, asked.options.twice && !is_red);
        } else if (asked.traces) {
            std::cout << "seed " << one.seed << " trace " << one.found.trace << '\n';
        }
        if (is_red) {
            red.add(one);
            if (!asked.is_one() && all.red() <= printed_at_once_max) {
                std::cout << "seed " << one.seed << " is red: " << one.failure << std::endl;
            } else if (all.red() == printed_at_once_max + 1) {
                std::cout << "more seeds are red; see the summary at the end" << std::endl;
            }
        } else if (asked.is_one() && !asked.journal.empty()) {
            write_journal(journals, what, asked, one);
        }
        if (shows_progress && clock_type::now() - shown > std::chrono::seconds(1)) {
            shown = clock_type::now();
            std::cerr << all.progress(asked.count()) + '\n';
        }
        return !is_red || !asked.stops_at_red;
    });
    print_red(red, what, asked, journals);
    for (const std::string& each : journals.finish()) {
        std::cout << each << '\n';
    }
    std::cout << all.tallies() << what.name << ": " << all.last_line() << '\n';
    const std::string emptiness = all.emptiness(asked);
    if (!emptiness.empty()) {
        std::cout << emptiness << '\n';
    }
    return all.red() == 0 && emptiness.empty() ? 0 : 1;
}

/// Returns a function that applies the command line's settings to a plan that was drawn from the seed.
std::function<void(plan&)> adjustment(bool without_faults, std::vector<plan_setting> settings) {
    return [without_faults, settings = std::move(settings)](plan& drawn) {
        if (without_faults) {
            drawn.faults = {};
            drawn.disk = {};
        }
        for (const plan_setting& each : settings) {
            apply(each, drawn);
        }
    };
}

/// Prints a journal entry. Skips all `sent` entries. Skips an `arrived` entry if the message took under 100 ms.
void show(const journal_entry& entry) {
    const bool is_in_time =
        entry.what == happening::arrived && entry.duration < std::chrono::milliseconds(100);
    if (entry.what != happening::sent && !is_in_time) {
        std::cerr << to_line(entry);
    }
}

} // namespace

int run_scenarios(int count, char** arguments, const std::vector<scenario>& all) {
    PHOENIX_ASSERT(!all.empty(), "run_scenarios needs at least one scenario");
    std::string names;
    for (const scenario& each : all) {
        names += fmt::format("\n  {}: {}", each.name, each.about);
    }
    command asked;
    asked.program = arguments[0];
    asked.scenario = all.front().name;
    std::string seeds = "1..100";
    std::string jobs = std::to_string(asked.options.jobs);
    std::string timeout = std::to_string(asked.options.seed_time_max.count());
    bool shows_log = false;
    CLI::App app(
        "Runs scenarios in simulated worlds, one per seed. A seed that fails is called red. Scenarios:" +
        names);
    app.footer("A plan file has one setting per line, such as latency = \"2 ms\". "
               "faults.kills = \"500 ms\" sets the average time between two kills; \"0 s\" disables them. "
               "Settings: " +
               setting_names());
    app.add_option("--scenario", asked.scenario, "the scenario to run")
        ->capture_default_str()
        ->check([&](const std::string& name) {
            return std::ranges::contains(all, name, &scenario::name)
                       ? std::string()
                       : fmt::format("there is no scenario \"{}\"; there are:{}", name, names);
        });
    app.add_option("--seeds,--seed", seeds, "one seed, or a range such as 1..1000")->capture_default_str();
    app.add_option("--jobs", jobs, "number of parallel processes")
        ->capture_default_str()
        ->type_name("INTEGER");
    app.add_option("--timeout", timeout, "time limit for each seed, in seconds; a slower seed fails")
        ->capture_default_str()
        ->type_name("INTEGER");
    app.add_flag("--twice", asked.options.twice, "run each seed twice, and compare the traces");
    app.add_option("--plan", asked.plan,
                   "a file with settings that override those drawn from the seed, see below");
    app.add_flag("--no-faults", asked.options.run.without_faults, "disable all faults");
    app.add_flag("--stop", asked.stops_at_red, "stop at the first red seed");
    app.add_flag("--traces", asked.traces,
                 "print a hash of each seed's events; the hash is the same for all machines and compilers");
    app.add_option("--journal", asked.journal,
                   "folder for event logs and diagrams of one seed, or of up to three red seeds in a range");
    app.add_flag("--log", shows_log,
                 "print events to standard error as they happen, except messages that arrive in time");
    try {
        app.parse(count, arguments);
        asked.seeds = to_range(seeds);
        asked.options.seed_time_max = std::chrono::seconds(parse_positive("--timeout", timeout, 86'400));
        asked.options.jobs = parse_positive("--jobs", jobs, 1024);
    } catch (const CLI::ParseError& e) {
        return app.exit(e) == 0 ? 0 : 2;
    }
    try {
        asked.options.run.adjust =
            adjustment(asked.options.run.without_faults,
                       asked.plan.empty() ? std::vector<plan_setting>() : read_plan(asked.plan));
        if (shows_log) {
            asked.options.run.journal = &show;
        }
        return run(*std::ranges::find(all, asked.scenario, &scenario::name), asked);
    } catch (const std::exception& e) {
        std::cerr << asked.program << ": " << e.what() << '\n';
        return 2;
    }
}

} // namespace phoenix::net::sim
