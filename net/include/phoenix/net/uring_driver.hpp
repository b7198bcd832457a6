// The io_uring driver, for loop_options::driver.
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/loop_options.hpp>

#include <memory>
#include <string>

namespace phoenix::net {

/// Throws std::system_error if io_uring is missing (ENOSYS) or forbidden (EPERM), if the kernel is older than Linux 6.1
/// (EINVAL), or if the limit on memory (ENOMEM) or on descriptors (EMFILE) is too low. The message suggests a fix.
[[nodiscard]] std::unique_ptr<driver> make_uring_driver(const loop_options& options = loop_options());

namespace detail {

/// Explains why setting up a ring failed with the given `errno`, and how to fix the problem.
[[nodiscard]] std::string explain_ring_refusal(int error);

} // namespace detail
} // namespace phoenix::net
