// The io_uring driver, for loop_options::driver.
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/loop_options.hpp>

#include <memory>
#include <string>

namespace phoenix::net {

/// Throws std::system_error, whose message suggests a fix, if the kernel has no io_uring (ENOSYS), forbids it (EPERM)
/// or is older than Linux 6.1 (EINVAL), or if the limit for memory (ENOMEM) or descriptors (EMFILE) is too low.
[[nodiscard]] std::unique_ptr<driver> make_uring_driver(const loop_options& options = loop_options());

namespace detail {

/// Returns the cause and the remedy for a setup that failed with the given errno.
[[nodiscard]] std::string explain_ring_refusal(int error);

} // namespace detail
} // namespace phoenix::net
