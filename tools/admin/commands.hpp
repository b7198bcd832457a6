// The subcommands of phoenix-admin. To add one, declare its function here and list it in main().
#pragma once

#include <functional>

#include <CLI/CLI.hpp>

namespace admin {

/// The last two are those of `health`, which follows the convention of monitoring plugins, and never returns `failed`.
enum exit_code : int { succeeded = 0, found_problem = 1, failed = 2, found_outage = 2, no_verdict = 3 };

/// Runs a subcommand after the command line has been parsed. An exception ends the program with `failed`.
using action = std::function<exit_code()>;

// Each of these adds its help and its options to `command`. The returned action owns the values of the options.
[[nodiscard]] action define_backup(CLI::App& command);
[[nodiscard]] action define_client_key(CLI::App& command);
[[nodiscard]] action define_conflicts(CLI::App& command);
[[nodiscard]] action define_diff(CLI::App& command);
[[nodiscard]] action define_finalize_upgrade(CLI::App& command);
[[nodiscard]] action define_correct_time(CLI::App& command);
[[nodiscard]] action define_frames(CLI::App& command);
[[nodiscard]] action define_get(CLI::App& command);
[[nodiscard]] action define_health(CLI::App& command);
[[nodiscard]] action define_journal(CLI::App& command);
[[nodiscard]] action define_accept_rollback(CLI::App& command);
[[nodiscard]] action define_leave(CLI::App& command);
[[nodiscard]] action define_list(CLI::App& command);
[[nodiscard]] action define_may_stop(CLI::App& command);
[[nodiscard]] action define_members(CLI::App& command);
[[nodiscard]] action define_raft(CLI::App& command);
[[nodiscard]] action define_repair(CLI::App& command);
[[nodiscard]] action define_verify(CLI::App& command);
[[nodiscard]] action define_watch(CLI::App& command);

} // namespace admin
