// Opens listeners whose addresses may still be in use.
//
//   std::optional<listener> door;
//   const auto open = [&] { door.emplace(here, endpoint::any_v4(7000)); };
//   co_await until_free(open);
//
// `kill` returns before the process has ended, and a process with much memory takes a while to end. A program that is
// started without waiting for that end finds its address in use.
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
