#include "sim/runner/journal_files.hpp"

#include <phoenix/net/sim/journal.hpp>

#include <fmt/format.h>

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <exception>
#include <fstream>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

namespace phoenix::net::sim::detail {

namespace {

using clock = std::chrono::steady_clock;

/// Maximum number of messages in the files. Browsers cannot show many more.
constexpr std::uint64_t messages_max = 500'000;
constexpr std::uint64_t entries_max = 3 * messages_max;

constexpr std::string_view replay_mark = "replay: ";
/// The last line of the heading.
constexpr std::string_view columns = "     seconds  node    what";

/// Exit status of the process that writes the files.
enum ending_status : int { as_before = 0, incomplete = 3, differs = 4 };

/// If a seed's first run did not end, the rerun is killed once it has recorded nothing for this many seconds.
constexpr unsigned silence_max = 1;

/// Writes the log and the diagram. Each entry is flushed immediately, since the next event may crash the process.
class writer {
public:
    writer(const journal_files::paths& where, const diagram_heading& heading)
        : log_(where.log, std::ios::app), diagram_(where.diagram), page_(diagram_, heading) {
        log_ << heading.title << ": " << (heading.verdict.empty() ? "green" : heading.verdict) << '\n'
             << heading.about << '\n'
             << replay_mark << heading.replay << "\n\n"
             << columns << '\n';
    }

    void take(const journal_entry& entry) {
        at_ = entry.at;
        if (entry.what == happening::sent && entry.number == messages_max + 1) {
            note(fmt::format("more than {} messages: later ones are left out", messages_max));
        }
        if (entry.is_message() && entry.number > messages_max) {
            return;
        }
        // Entries about the whole world are always written: they are few, and include the verdict.
        if (entry.node != 0 && ++entries_ > entries_max) {
            if (entries_ == entries_max + 1) {
                note(fmt::format("more than {} entries: later ones about nodes are left out", entries_max));
            }
            return;
        }
        put(entry);
    }

    void note(const std::string& text) { put({.what = happening::note, .text = text, .at = at_}); }

    /// Lets SIGALRM kill this process once it has recorded nothing for `silence_max` seconds, or soon after `until`.
    void end_with_silence(clock::time_point until) { listens_until_ = until; }

    [[nodiscard]] bool is_whole() const { return log_.good() && diagram_.good(); }

    [[nodiscard]] bool is_empty() const noexcept { return entries_ == 0; }

private:
    void put(const journal_entry& entry) {
        log_ << to_line(entry) << std::flush;
        page_.add(entry);
        diagram_ << std::flush;
        if (listens_until_ && clock::now() < *listens_until_) {
            ::alarm(silence_max);
        }
    }

    std::ofstream log_;
    std::ofstream diagram_;
    diagram page_;
    nanoseconds at_{0};
    std::uint64_t entries_ = 0;
    std::optional<clock::time_point> listens_until_;
};

ending_status run_once_more(const scenario& what, run_options options, const seed_result& known,
                            writer& both) {
    options.seed = known.seed;
    options.journal = [&both](const journal_entry& entry) {
        both.take(entry);
    };
    const std::uint64_t trace = what.run(options).trace;
    // If the first run crashed, the hash of its events is unknown.
    const bool is_same = known.found.trace == 0 || trace == known.found.trace;
    if (both.is_empty()) {
        both.note("the journal is empty: create the world with run_options::make_world");
    }
    if (!is_same) {
        both.note(fmt::format(
            "this run behaved differently from the first: the hashes of their events are {} and {}", trace,
            known.found.trace));
    }
    return !both.is_whole() ? incomplete : is_same ? as_before : differs;
}

[[noreturn]] void write_files(const scenario& what, const runner_options& options, const seed_result& known,
                              const journal_files::paths& where, const diagram_heading& heading) noexcept {
    // A run with a journal takes longer.
    ::alarm(static_cast<unsigned>((known.is_endless ? 1 : 3) * options.seed_time_max.count()));
    // The log also receives the scenario's output, such as the message of a failed assertion.
    const int log = ::open(where.log.c_str(), O_WRONLY | O_APPEND | O_CLOEXEC);
    ::dup2(log, STDOUT_FILENO);
    ::dup2(log, STDERR_FILENO);
    writer both(where, heading);
    if (known.is_endless) {
        both.end_with_silence(clock::now() + options.seed_time_max);
    }
    ending_status status = incomplete;
    try {
        status = run_once_more(what, options.run, known, both);
    } catch (const std::exception& e) {
        both.note(std::string("an exception: ") + e.what());
        status = both.is_whole() ? as_before : incomplete;
    }
    ::_exit(status);
}

/// Returns the last entry of a log, such as "0.001204 2 started process 1"; empty if there is none.
std::string last_entry(const std::filesystem::path& log) {
    std::ifstream file(log);
    std::string last;
    for (std::string line; std::getline(file, line);) {
        // An entry begins with a time. Other lines are the heading, continuation lines, or output of the process.
        constexpr std::size_t point = 5;
        if (line.size() > point && line[point] == '.' && line[point - 1] >= '0' && line[point - 1] <= '9') {
            last = std::move(line);
        }
    }
    last.erase(0, last.find_first_not_of(' '));
    return last;
}

} // namespace

journal_files::journal_files(std::filesystem::path folder) : folder_(std::move(folder)) {}

journal_files::paths journal_files::paths_of(const scenario& what, std::uint64_t seed) const {
    const std::string name = fmt::format("{}-{}", what.name, seed);
    return {folder_ / (name + ".log"), folder_ / (name + ".html")};
}

void journal_files::remove(const scenario& what, std::uint64_t seed, const std::string& replay) const {
    const paths where = paths_of(what, seed);
    std::ifstream log(where.log);
    for (std::string line; std::getline(log, line) && line != columns;) {
        if (line.starts_with(replay_mark) && line.ends_with(replay)) {
            std::error_code none;
            std::filesystem::remove(where.log, none);
            std::filesystem::remove(where.diagram, none);
            return;
        }
    }
}

journal_files::paths journal_files::write(const scenario& what, const runner_options& options,
                                          const seed_result& known, const std::string& replay) {
    std::filesystem::create_directories(folder_);
    const paths where = paths_of(what, known.seed);
    for (const std::filesystem::path& each : {where.log, where.diagram}) {
        if (!std::ofstream(each)) {
            throw std::system_error(errno, std::generic_category(), "cannot write " + each.string());
        }
    }
    std::fflush(nullptr);
    const pid_t child = ::fork();
    if (child < 0) {
        throw std::system_error(errno, std::generic_category(), "fork");
    }
    if (child == 0) {
        write_files(what, options, known, where,
                    {.title = fmt::format("{}, seed {}", what.name, known.seed),
                     .verdict = known.failure,
                     .about = known.found.about,
                     .replay = replay});
    }
    writers_.push_back({child, known.seed, where.log});
    return where;
}

std::vector<std::string> journal_files::finish() {
    std::vector<std::string> said;
    for (const process& each : std::exchange(writers_, {})) {
        int status = 0;
        ::waitpid(each.number, &status, 0);
        if (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM) {
            said.push_back(
                fmt::format("seed {} did not end; last event: {}", each.seed, last_entry(each.log)));
            std::ofstream(each.log, std::ios::app) << "the run did not end in time\n";
        } else if (WIFSIGNALED(status)) {
            std::ofstream(each.log, std::ios::app) << "died: " << ::strsignal(WTERMSIG(status)) << '\n';
        } else if (WEXITSTATUS(status) == incomplete) {
            said.push_back(fmt::format("the files of seed {} are incomplete: is the disk of {} full?",
                                       each.seed, each.log.parent_path().string()));
        } else if (WEXITSTATUS(status) == differs) {
            said.push_back(
                fmt::format("seed {} behaved differently when it ran again: does it read a clock or a random "
                            "device, start a thread, or depend on the order of a hash map or of addresses?",
                            each.seed));
        }
    }
    return said;
}

journal_files::~journal_files() {
    static_cast<void>(finish());
}

} // namespace phoenix::net::sim::detail
