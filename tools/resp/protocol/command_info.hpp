// An entry of the table of commands.
#pragma once

#include <resp/protocol/protocol.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace resp {

struct call;

/// Flags in the replies of COMMAND INFO.
enum class command_flag : std::uint8_t {
    write = 1,
    read_only = 2,
    fast = 4,
    admin = 8,
    no_auth = 16,
    loading = 32,   ///< allowed while this peer is still loading its keys
    immediate = 64, ///< runs immediately in a MULTI block instead of being queued; unknown to Redis
    deny_oom = 128, ///< adds data, so it is refused above the memory limit
};

[[nodiscard]] constexpr unsigned operator|(command_flag a, command_flag b) noexcept {
    return static_cast<unsigned>(a) | static_cast<unsigned>(b);
}

[[nodiscard]] constexpr unsigned operator|(unsigned a, command_flag b) noexcept {
    return a | static_cast<unsigned>(b);
}

/// A value of command::last_key: the argument before the first key is the number of keys, as in SINTERCARD.
inline constexpr int counted_keys = -2;

/// True if a request with this number of arguments, including the name, is valid for a command::arity.
[[nodiscard]] constexpr bool fits_arity(int arity, std::size_t count) noexcept {
    return arity >= 0 ? static_cast<int>(count) == arity : static_cast<int>(count) >= -arity;
}

struct command {
    /// In lower case.
    std::string_view name;
    /// The number of arguments, including the name; -2 means at least 2.
    int arity;
    unsigned flags;
    /// The positions of the first and last key, and the step between keys, as in COMMAND INFO. 0 for keyless commands.
    int first_key;
    int last_key;
    int key_step;
    void (*handler)(call&);
    /// For COMMAND DOCS.
    std::string_view group;
    std::string_view summary;

    [[nodiscard]] bool has(command_flag flag) const noexcept {
        return (flags & static_cast<unsigned>(flag)) != 0;
    }

    /// True for commands such as SCAN and FLUSHALL, which use keys without naming them.
    [[nodiscard]] bool uses_all_keys() const noexcept {
        return first_key == 0 && (has(command_flag::read_only) || has(command_flag::write));
    }

    /// True if the time of the command follows from the sizes of its request and its reply. Other commands are timed.
    [[nodiscard]] bool is_quick() const noexcept {
        if (!has(command_flag::fast)) {
            return name == "set" || name == "setex" || name == "psetex";
        }
        // Redis calls these fast, but their time grows with the stored value, or with the number of subscribers.
        return name != "append" && name != "unlink" && !name.ends_with("publish");
    }

    /// `count` includes the name.
    [[nodiscard]] bool accepts(std::size_t count) const noexcept { return fits_arity(arity, count); }

    /// Returns the position behind the last key of an accepted request; `first_key` if it counts no keys, or if its
    /// count is invalid. Precondition: `first_key` is not 0.
    [[nodiscard]] std::size_t end_of_keys(std::span<const std::string_view> request) const noexcept {
        if (last_key != counted_keys) [[likely]] {
            // MEMORY HELP ends before the position of the key.
            return last_key < 0 ? request.size()
                                : std::min(static_cast<std::size_t>(last_key) + 1, request.size());
        }
        const auto first = static_cast<std::size_t>(first_key);
        const auto count = static_cast<std::size_t>(parse_integer(request[first - 1]).value_or(0));
        return count <= request.size() - first ? first + count : first;
    }
};

/// The table, sorted by name. It is defined with the handlers, in commands/executor.cpp.
[[nodiscard]] std::span<const command> all_commands() noexcept;

} // namespace resp
