// The options of a program, from its command line and from a TOML file whose keys are the names of the flags.
//
//   flag_set flags("shop", "1.0", "Sells tea");
//   flags.add("--workers", workers, "The number of worker threads", 1, 64);
//   add_node_flags(flags, options);                          // --id, --cluster, --secret-file, --peer, ...
//   if (!flags.parse(argc, argv)) { return 0; }              // after --help, --version or --check-config
//
// run_daemon() (daemon.hpp) does this for you. Link phoenix::daemon.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/log.hpp>
#include <phoenix/replication/options.hpp>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace detail {
struct flag_parser;
}

/// Each flag sets a variable, which must outlive the set. Its present value is the default that --help shows. A name
/// begins with two hyphens; a duplicate throws. The set itself adds --config, --check-config, --version and --help.
class flag_set {
public:
    /// Restricts a flag that was just added.
    class flag {
    public:
        /// Refuses the flag without `other`, which must have been added before.
        flag& needs(const std::string& other);
        /// Refuses the flag in the file of --config.
        flag& command_line_only();
        /// Lets that file give an integer for a text, such as a port with an optional address.
        flag& accepts_integer();

    private:
        friend class flag_set;

        flag(detail::flag_parser& parser, std::string name) noexcept
            : parser_(parser), name_(std::move(name)) {}

        detail::flag_parser& parser_;
        std::string name_;
    };

    /// A remark on valid options, for the log.
    struct notice {
        net::log_level level;
        std::string event;
        std::string message;
    };

    flag_set(const std::string& program, const std::string& version, const std::string& description);
    flag_set(const flag_set&) = delete;
    flag_set& operator=(const flag_set&) = delete;
    ~flag_set();

    /// Lists the next flags under this title in --help. The first group is "Common".
    void begin_group(std::string title);

    /// A switch, which also takes a value, as in --verbose=false.
    flag add(const std::string& name, bool& target, const std::string& help);
    flag add(const std::string& name, std::string& target, const std::string& help);
    /// A flag that may be repeated. Its values replace the default.
    flag add(const std::string& name, std::vector<std::string>& target, const std::string& help);
    /// A decimal number without a sign, such as 2, 0.5 or 1e6.
    flag add(const std::string& name, double& target, const std::string& help, double min, double max);

    /// Decimal digits, from `min` to `max` or to the largest value of the type.
    template <std::integral Number>
    flag add(const std::string& name, Number& target, const std::string& help, std::uint64_t min = 0,
             std::uint64_t max = std::numeric_limits<Number>::max()) {
        return add_number(name, std::to_string(target), help, min,
                          std::min<std::uint64_t>(max, std::numeric_limits<Number>::max()),
                          [&target](std::uint64_t number) { target = static_cast<Number>(number); });
    }

    /// Like the function above, in the unit of the duration. Name that unit in `help`.
    template <std::integral Rep, class Period>
    flag add(const std::string& name, std::chrono::duration<Rep, Period>& target, const std::string& help,
             std::uint64_t min, std::uint64_t max) {
        return add_number(name, std::to_string(target.count()), help, min,
                          std::min<std::uint64_t>(max, std::numeric_limits<Rep>::max()),
                          [&target](std::uint64_t ticks) {
                              target = std::chrono::duration<Rep, Period>(static_cast<Rep>(ticks));
                          });
    }

    /// A number of bytes with an optional unit, such as 4096, 2MB or 512MiB.
    flag add_size(const std::string& name, std::size_t& target, const std::string& help);

    /// One of the keys of `choices`.
    template <class Value>
    flag add_choice(const std::string& name, Value& target, const std::string& help,
                    const std::map<std::string, Value>& choices) {
        std::vector<std::string> names;
        std::string preset;
        for (const auto& [key, value] : choices) {
            names.push_back(key);
            preset = value == target ? key : preset;
        }
        return add_choice(name, preset, help, names,
                          [&target, choices](const std::string& key) { target = choices.at(key); });
    }

    /// Makes parse() call `check` once all variables are set, after the earlier checks. It reports a mistake with a
    /// std::exception. If the message begins with a flag of the file, the error names the line.
    void add_check(std::function<void()> check);

    /// True if the command line or the file has this flag.
    [[nodiscard]] bool is_given(const std::string& name) const;

    /// Sets the variables; call it once. The command line overrides the file. Returns false if the program is to exit
    /// with the status 0, after it has printed its help, its version or the result of --check-config. Throws
    /// std::invalid_argument with one line that says what was expected. That quotes no unexpected argument, and no
    /// malformed line of the file, since either may be a password.
    [[nodiscard]] bool parse(int argc, char** argv);

    /// Adds to notices(), from a check.
    void add_notice(notice added);

    /// Adds a warning to notices() if all users of the machine can read or change this file.
    void warn_if_exposed(const std::string& path);

    /// The remarks of the checks. Log them after parse().
    [[nodiscard]] const std::vector<notice>& notices() const noexcept;

private:
    friend struct detail::flag_parser;

    flag add_number(const std::string& name, const std::string& preset, const std::string& help,
                    std::uint64_t min, std::uint64_t max, std::function<void(std::uint64_t)> assign);
    flag add_choice(const std::string& name, const std::string& preset, const std::string& help,
                    const std::vector<std::string>& names, std::function<void(const std::string&)> assign);

    const std::unique_ptr<detail::flag_parser> parser_;
};

/// Adds the flags that set a node's options, which must outlive the set. Their present values are the defaults. The
/// checks read the files of secrets and certificates, derive a missing memory limit from the control group, and
/// validate the result. The program must create node_options::directory.
void add_node_flags(flag_set& flags, node_options& options);

/// Parses the value of a flag as ADDRESS:PORT. Throws std::runtime_error, whose message begins with `flag`.
[[nodiscard]] net::endpoint read_address(const std::string& flag, const std::string& text);

/// Reads a file or a pipe with 1 to 16 secrets, one on each line: node_options::secret, and then its fallbacks. Throws
/// std::runtime_error, whose message begins with `flag` and contains no secret.
[[nodiscard]] std::vector<std::string> read_secrets(const std::string& flag, const std::string& path);

} // namespace phoenix::replication
