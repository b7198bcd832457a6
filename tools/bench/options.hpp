// The command line of a benchmark program.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>

#include <bench/runner/plan.hpp>
#include <bench/runner/program.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::bench {

enum class action : std::uint8_t {
    serve,   ///< -s
    measure, ///< -c HOST
    compare, ///< compare A... vs B...
    report,  ///< report RUN.json FILE.html
};

struct command {
    action what = action::serve;
    plan wanted = {};
    /// "HOST:PORT" to listen on or to connect to. Several servers are separated by commas.
    std::string address;
    double interval_s = 1;
    /// Set for a sweep, which begins with the rate of `wanted`.
    std::optional<net::nanoseconds> p99_limit;
    bool as_json = false;
    /// Name of the HTML file to write; may be empty.
    std::string report;
    /// The files of `compare` and `report`.
    std::vector<std::string> files;
    net::loop_options loop = {};
};

struct parsed_command {
    command wanted;
    /// Set if the program must end at once, for example after --help.
    std::optional<int> exit_code;
};

/// Parses the command line, and prints the help or a syntax error if needed. Throws std::runtime_error for values that
/// are out of range or conflict with each other.
[[nodiscard]] parsed_command parse_command(const program& self, int argc, char** argv);

} // namespace phoenix::bench
