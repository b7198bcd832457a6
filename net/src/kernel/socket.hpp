// Socket calls that never wait for a peer: open, bind, listen, options and names.
//
//   owned_fd fd = detail::open_listener(where, options);
//   const endpoint bound = detail::local_endpoint(fd.get());
//   driver.attach(std::move(fd));
//
// Sockets are nonblocking and close-on-exec. Functions that are not noexcept throw std::system_error, which
// names the failed action. Thread-safe.
#pragma once

#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/socket_options.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <system_error>

namespace phoenix::net::detail {

/// Precondition: `family` is not `none`.
[[nodiscard]] int native_family(address_family family) noexcept;

/// `type` is SOCK_STREAM or SOCK_DGRAM.
[[nodiscard]] owned_fd open_socket(address_family family, int type = SOCK_STREAM);

/// Opens a socket that is ready to connect to `peer`: it has the options, and is bound to their source address.
[[nodiscard]] owned_fd open_stream(const endpoint& peer, const stream_options& options);

/// Checks that a socket from outside is a stream socket of the expected kind. Makes it nonblocking and close-on-exec.
void prepare_adopted(int fd, bool listens);

[[nodiscard]] owned_fd duplicate(int fd);

void bind_to(int fd, const endpoint& local);

/// A size of 0 leaves the buffer as it is.
void set_buffer_sizes(int fd, std::size_t receive_bytes, std::size_t send_bytes);

/// `name` is the name of the option, for the error.
void set_option(int fd, int level, int option, int value, const char* name);

/// Applies `options`, which must be valid. Buffer sizes take full effect only if they are set before connect or listen.
void apply(int fd, const stream_options& options, address_family family);

/// True if an accepted socket lacks options, and needs apply(). open_listener() applies listener_options::accepted to
/// the listener. TCP sockets inherit all these options. Unix sockets do not inherit buffer sizes.
[[nodiscard]] bool accepted_needs_apply(const stream_options& options, address_family family) noexcept;

/// Makes close() drop unsent data and reset the connection, or undoes that.
void reset_on_close(int fd, bool resets = true) noexcept;

/// See driver::unacknowledged_bytes().
[[nodiscard]] std::size_t unacknowledged_bytes(int fd) noexcept;

[[nodiscard]] owned_fd open_epoll();

/// Opens an epoll instance that is readable while `fd` has one of the `events` (POLLIN, POLLOUT). It does not keep
/// `fd` open. On failure, returns an empty object and sets errno.
[[nodiscard]] owned_fd open_watcher(int fd, short events) noexcept;

/// Makes a watcher unreadable until something new happens to its socket, and returns the events that the socket has.
/// A socket has POLLERR as long as its error queue has an entry, such as a transmit timestamp. Only the program reads
/// that queue, so each wait would end at once.
std::uint32_t clear_watcher(int watcher) noexcept;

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

} // namespace phoenix::net::detail
