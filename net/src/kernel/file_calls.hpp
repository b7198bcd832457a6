// Blocking system calls for operations on files.
#pragma once

#include "file_op.hpp"

namespace phoenix::net::detail {

/// Permissions of a new directory, reduced by the process's umask.
inline constexpr unsigned directory_permissions = 0777;

[[nodiscard]] int native_flags(const file_options& options) noexcept;

/// Runs the operation and returns its result. The result of an open_file_op is the descriptor. Thread-safe.
[[nodiscard]] int run_blocking(file_op& operation) noexcept;

} // namespace phoenix::net::detail
