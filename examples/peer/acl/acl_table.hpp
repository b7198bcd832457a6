// The permissions that each command and subcommand requires.
//
//   const acl_command& needed = acl_command_of(*find_command(request[0]), request);
//   if ((needed.categories & acl_category_of("dangerous").value()) != 0) { ... }
//
// The categories are those of Redis 7.0. A command without an entry here can be run by nobody but a user with all
// permissions; tests/resp/acl_test.cpp checks that there is no such command.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace resp {

struct command;

/// A set of categories. Bit `i` stands for `acl_category_names[i]`.
using acl_categories = std::uint32_t;

/// Includes the categories without a command here, so that rules from a Redis server remain valid.
inline constexpr std::array<std::string_view, 21> acl_category_names{
    "keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
    "string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
    "fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting"};

/// Ignores case. Returns nothing for an unknown name.
[[nodiscard]] std::optional<acl_categories> acl_category_of(std::string_view name) noexcept;

/// The permission that a command needs for each of its keys, or for its channel.
enum class acl_need : std::uint8_t {
    nothing, ///< the command names no key and no channel
    any,     ///< either permission: the command reveals only the existence, type or size of a value
    read,
    write,
    read_write,
    channel,  ///< the room of PHOENIX.PRESENCE counts as a channel
    channels, ///< each argument is a channel
    patterns, ///< each argument must be one of the user's channel patterns
};

struct acl_command {
    /// In lower case, such as "get" or "client|id".
    std::string_view name;
    acl_categories categories;
    /// Applies to the key positions of the `command`. If that has none, applies to the argument after the name.
    acl_need need = acl_need::nothing;
    /// For a subcommand, like command::arity.
    int arity = -2;
    /// Replaces `need` for all keys but the first.
    acl_need later_need = need;

    [[nodiscard]] constexpr acl_command and_later_keys(acl_need later) const noexcept {
        acl_command changed = *this;
        changed.later_need = later;
        return changed;
    }

    /// The part of the name before "|".
    [[nodiscard]] constexpr std::string_view parent() const noexcept {
        return name.substr(0, name.find('|'));
    }

    [[nodiscard]] bool accepts(std::size_t count) const noexcept {
        return arity >= 0 ? static_cast<int>(count) == arity : static_cast<int>(count) >= -arity;
    }
};

/// An upper limit on the sizes of all_acl_commands() and all_commands().
inline constexpr std::size_t acl_commands_max = 256;

/// Each command is followed by its subcommands.
[[nodiscard]] std::span<const acl_command> all_acl_commands() noexcept;

/// Returns the entries of a command and of its subcommands; none for an unknown name. `name` is in lower case.
[[nodiscard]] std::span<const acl_command> acl_family_of(std::string_view name) noexcept;

/// Returns the entry that governs a request. Throws command_error if the subcommand is unknown, or has the wrong number
/// of arguments. Precondition: `what` accepts the number of arguments.
[[nodiscard]] const acl_command& acl_command_of(const command& what,
                                                std::span<const std::string_view> request);

/// Like acl_command_of(), but returns null if the subcommand is unknown.
[[nodiscard]] const acl_command* find_acl_command(const command& what,
                                                  std::span<const std::string_view> request);

/// Returns the text with its ASCII letters in lower case.
[[nodiscard]] std::string lower_case(std::string_view text);

} // namespace resp
