// Gives an ordinary node the bugs of frame_bugs.hpp: all of its connections pass through a proxy in its process.
//
//   children.spawn(run_buggy_proxy({7000, node_address, false, secret, blame}, &bugs));
//
// The proxy knows the secret, so it can alter a `hello`, too. The links must use neither TLS nor authenticated frames.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/task.hpp>

#include "frame_bugs.hpp"

#include <cstdint>
#include <functional>
#include <string>

namespace phoenix::simulation {

struct proxy_route {
    std::uint16_t port = 0;
    net::endpoint target;
    /// True if the buggy node dials `port`; false if it listens at `target`.
    bool is_outgoing = false;
    std::string secret;
    /// Gets the proxy's own errors. Each ends only a connection, so a run would otherwise pass without its bugs.
    std::function<void(const std::string&)> blame;
};

/// Forwards connections until the task is cancelled.
[[nodiscard]] net::task<> run_buggy_proxy(proxy_route route, frame_bugs* bugs);

} // namespace phoenix::simulation
