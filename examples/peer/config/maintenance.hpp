// Backups of a phoenix-peer's directory: phoenix-peer --data DIR --backup FILE, and --restore FILE.
#pragma once

#include <optional>

namespace resp {

/// Writes or restores a backup if the command line asks for it. Returns the exit code, or nothing if the command line
/// asks for neither.
[[nodiscard]] std::optional<int> run_maintenance(int argc, char** argv);

} // namespace resp
