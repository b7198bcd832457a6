// The choice of a loop's driver.
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/log.hpp>
#include <phoenix/net/loop_options.hpp>

#include <memory>

namespace phoenix::net {

/// Creates the driver for `options.driver`. Throws std::system_error if it is not available.
/// driver_kind::automatic tries io_uring first. If the kernel refuses, a warning is logged and Asio is used.
[[nodiscard]] std::unique_ptr<driver> make_default_driver(const loop_options& options, logger& log);

} // namespace phoenix::net
