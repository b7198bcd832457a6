// Opens listeners whose addresses may still be in use.
//
//   std::optional<listener> door;
//   const auto open = [&] { door.emplace(here, endpoint::any_v4(7000)); };
//   co_await until_free(open);
//
// When a process that uses io_uring is killed, the kernel needs about 10 ms to close its sockets. A program that is
// restarted immediately therefore finds its own address in use.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include <chrono>
#include <system_error>

namespace phoenix::net {

/// Calls `open` every 20 ms until it succeeds. Retries only on `address_in_use`, and for at most `patience`.
template <class Open>
task<> until_free(Open open, nanoseconds patience = std::chrono::seconds(2)) {
    loop& here = co_await this_loop();
    const monotonic_time until = later(here.now(), patience);
    for (;;) {
        try {
            open();
            co_return;
        } catch (const std::system_error& e) {
            if (e.code() != std::errc::address_in_use || here.now() >= until) {
                throw;
            }
        }
        co_await sleep_for(std::chrono::milliseconds(20));
    }
}

} // namespace phoenix::net
