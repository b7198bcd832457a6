// The option --config: a TOML file whose keys are the names of a program's flags. The command line overrides the file.
//
//   config_file config(app);
//   try {
//       config.parse(argc, argv);
//   } catch (const std::exception& e) {
//       std::cerr << config.location_of(e.what()) << e.what() << '\n';
//   }
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include <CLI/CLI.hpp>

namespace phoenix::replication::detail {

/// The type name of a text option that a file may also set to an integer, such as a port with an optional address.
inline constexpr const char* integer_or_text = "INTEGER|TEXT";

class config_file {
public:
    /// Adds --config to `app`, which must outlive this object.
    explicit config_file(CLI::App& app);

    /// Like parse_command_line(), but takes the flags that the command line lacks from the file. Throws
    /// std::runtime_error if the file is unreadable or has a wrong syntax, key or type. These errors quote no value.
    void parse(int argc, char** argv);

    /// Returns "FILE:LINE: " if `error` is about a flag that the file has set, or else an empty text. An error is about
    /// the flags that it names before its first colon.
    [[nodiscard]] std::string location_of(std::string_view error) const;

private:
    /// A single value, or one element of an array.
    struct setting {
        std::string flag;
        std::string value;
        std::size_t line = 0;
    };

    [[nodiscard]] std::vector<setting> read_settings() const;

    CLI::App& app_;
    std::string path_;
    /// The settings that the command line does not override.
    std::vector<setting> settings_;
};

} // namespace phoenix::replication::detail
