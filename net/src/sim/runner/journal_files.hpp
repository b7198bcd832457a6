// Files that show the events of one seed: a log, and an HTML page with a diagram.
//
// Seeds first run without a journal. To write the files, a seed runs again in a separate process. If that
// process crashes, or is killed because the seed never ends, the files contain the events up to then.
#pragma once

#include <phoenix/net/sim/scenario.hpp>

#include "sim/runner/seed_runner.hpp"

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include <sys/types.h>

namespace phoenix::net::sim::detail {

class journal_files {
public:
    explicit journal_files(std::filesystem::path folder);

    journal_files(const journal_files&) = delete;
    journal_files& operator=(const journal_files&) = delete;
    /// Waits until all files are written.
    ~journal_files();

    struct paths {
        std::filesystem::path log;
        std::filesystem::path diagram;
    };

    /// Removes this seed's files if an earlier run of the same command wrote them: they would suggest that the seed
    /// still fails. `replay` contains the arguments of that command. Files of other commands, such as one with
    /// --no-faults, are kept.
    void remove(const scenario& what, std::uint64_t seed, const std::string& replay) const;

    /// Starts to write the files of a seed. `replay` is the command that reruns the seed. Throws std::system_error.
    paths write(const scenario& what, const runner_options& options, const seed_result& known,
                const std::string& replay);

    /// Waits until all files are written. Returns warnings about incomplete files, about seeds that behaved differently
    /// in the rerun, and about seeds that did not end (with their last event).
    [[nodiscard]] std::vector<std::string> finish();

private:
    [[nodiscard]] paths paths_of(const scenario& what, std::uint64_t seed) const;

    struct process {
        pid_t number;
        std::uint64_t seed;
        std::filesystem::path log;
    };

    const std::filesystem::path folder_;
    std::vector<process> writers_;
};

} // namespace phoenix::net::sim::detail
