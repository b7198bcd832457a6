// Checks paths before they are passed to system calls.
#pragma once

#include <phoenix/net/error.hpp>

#include <cerrno>
#include <string>

namespace phoenix::net::detail {

/// Returns a pointer into `path`. Throws EINVAL if `path` is empty or contains a zero byte.
[[nodiscard]] inline const char* path_argument(const char* what, const std::string& path) {
    if (path.empty() || path.contains('\0')) {
        throw_error(make_error(EINVAL),
                    std::string(what) + ": expected a path that is not empty and contains no zero byte");
    }
    return path.c_str();
}

} // namespace phoenix::net::detail
