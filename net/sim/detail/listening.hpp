// A listening port of a simulated machine.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/op.hpp>
#include <phoenix/net/socket_options.hpp>

#include <cstddef>
#include <deque>
#include <memory>

namespace phoenix::net::sim {

class connection_end;

class listening {
public:
    listening(const endpoint& local, const listener_options& options) noexcept
        : local(local), options(options) {}

    [[nodiscard]] bool is_full() const noexcept {
        return arrived.size() >= static_cast<std::size_t>(options.backlog);
    }

    /// The port is 0 until one is assigned.
    endpoint local;
    const listener_options options;
    /// Connections that were not accepted yet.
    std::deque<std::shared_ptr<connection_end>> arrived;
    accept_op* accepting = nullptr;
};

} // namespace phoenix::net::sim
