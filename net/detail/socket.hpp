// Socket calls that never wait for a peer: open, bind, listen, options and names.
//
//   detail::owned_fd fd = detail::open_listener(where, options);
//   const endpoint bound = detail::local_endpoint(fd.get());
//   driver.attach(fd.release());
//
// Sockets are nonblocking and close-on-exec. Functions that are not noexcept throw std::system_error, which
// names the failed action. Thread-safe.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/socket_options.hpp>

#include <string>
#include <system_error>
#include <utility>

namespace phoenix::net::detail {

class owned_fd {
public:
    owned_fd() noexcept = default;

    explicit owned_fd(int fd) noexcept : fd_(fd) {}

    owned_fd(owned_fd&& other) noexcept : fd_(other.release()) {}

    owned_fd& operator=(owned_fd&& other) noexcept {
        if (this != &other) {
            reset();
            fd_ = other.release();
        }
        return *this;
    }

    ~owned_fd() { reset(); }

    /// -1 if empty.
    [[nodiscard]] int get() const noexcept { return fd_; }

    explicit operator bool() const noexcept { return fd_ >= 0; }

    [[nodiscard]] int release() noexcept { return std::exchange(fd_, -1); }

    void reset() noexcept;

private:
    int fd_ = -1;
};

/// Precondition: `family` is not `none`.
[[nodiscard]] int native_family(address_family family) noexcept;

[[nodiscard]] owned_fd open_stream_socket(address_family family);

/// Applies `options`, which must be valid. Buffer sizes take full effect only if they are set before connect or listen.
void apply(int fd, const stream_options& options, address_family family);

/// True if an accepted socket lacks options, and needs apply(). open_listener() applies listener_options::accepted to
/// the listener. TCP sockets inherit all these options. Unix sockets do not inherit buffer sizes.
[[nodiscard]] bool accepted_needs_apply(const stream_options& options, address_family family) noexcept;

/// Sets the options that an accepted socket has not inherited.
void configure_accepted(int fd, const stream_options& options);

/// Makes close() drop unsent data and reset the connection.
void reset_on_close(int fd) noexcept;

/// Makes a listener refuse connections, even if operations keep the socket open. Another listener can then use the same
/// TCP port, provided that both listeners have the option `reuse_address`.
void stop_listening(int fd) noexcept;

/// Opens a socket, applies the options (including `options.accepted`), binds it and listens. If the path of a Unix
/// socket exists, this function connects to the path to find out if the socket is stale. If a server is listening
/// there, it sees a connection that closes immediately. Two processes must not open the same path at the same time: one
/// could remove the other's new socket.
[[nodiscard]] owned_fd open_listener(const endpoint& where, const listener_options& options);

/// Returns a hint if `error` may mean that an IPv6 address lacks its interface, and otherwise "". The kernel
/// reports a missing interface only as an invalid argument.
[[nodiscard]] const char* hint_at_interface(const endpoint& where, std::error_code error) noexcept;

[[nodiscard]] std::string describe_bind_failure(const endpoint& where, const listener_options& options,
                                                std::error_code error);

[[nodiscard]] endpoint local_endpoint(int fd);
/// Throws ENOTCONN if the socket is not connected.
[[nodiscard]] endpoint peer_endpoint(int fd);

/// Returns and clears the socket's pending error, such as the result of a nonblocking connect.
[[nodiscard]] std::error_code socket_error(int fd) noexcept;

enum class shutdown_side { receive, send, both };
/// Returns ENOTCONN if the peer has reset the connection. Most callers can ignore this error.
[[nodiscard]] std::error_code shutdown(int fd, shutdown_side side) noexcept;

} // namespace phoenix::net::detail
