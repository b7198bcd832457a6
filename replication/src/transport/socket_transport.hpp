// Transports over sockets. No other part of the session layer uses sockets directly, except tls_transport.hpp.
//
//   std::unique_ptr<transport> peer = co_await connect_socket(address, options);
//
//   transport_listener listener(loop, address, options);
//   co_await listener.serve(talk);                     // task<> talk(std::unique_ptr<transport>), for each connection
//
// Use only on the loop's thread.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/task.hpp>

#include "transport/transport.hpp"

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

namespace phoenix::replication {

/// The number of bytes that tell whether a dialer uses TLS, or wants a relay.
inline constexpr std::size_t opening_bytes = 6;

/// Waits for the first `opening_bytes` from a dialer, or for the end of the stream. The bytes stay in the socket.
[[nodiscard]] net::task<std::string> peek_opening(net::stream* socket);

/// True if the first bytes of a connection are those of a TLS client. False if there are too few of them.
[[nodiscard]] bool is_tls_opening(std::span<const std::byte> first) noexcept;

/// Returns all figures but `written_bytes` and `write_time`; nothing for simulated streams and Unix sockets.
[[nodiscard]] std::optional<transport_progress> kernel_progress_of(const net::stream& socket) noexcept;

[[nodiscard]] std::unique_ptr<transport> make_transport(net::stream connected);

/// Connects to one address. Throws std::system_error as net::connect does.
[[nodiscard]] net::task<std::unique_ptr<transport>> connect_socket(net::endpoint peer,
                                                                   net::stream_options options);

class transport_listener {
public:
    using handler = std::function<net::task<>(std::unique_ptr<transport>)>;

    /// Binds and listens. `options` apply to accepted connections. Throws std::system_error.
    transport_listener(net::loop& owner, const net::endpoint& local, const net::stream_options& options);

    [[nodiscard]] net::endpoint local_endpoint() const { return listener_.local_endpoint(); }

    /// Accepts connections until stopped, and runs `accepted` for each. Keeps running if file descriptors run out.
    [[nodiscard]] net::task<> serve(handler accepted);

private:
    net::listener listener_;
};

} // namespace phoenix::replication
