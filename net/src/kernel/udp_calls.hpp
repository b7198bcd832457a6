// System calls on UDP sockets. None of them waits. Functions that are not noexcept throw std::system_error.
#pragma once

#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/detail/udp_op.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/socket_options.hpp>

#include <string>

namespace phoenix::net::detail {

/// Preconditions: `local` is an IP address, and the options are valid.
[[nodiscard]] owned_fd open_udp(const endpoint& local, const udp_options& options);

void connect_udp(int fd, const endpoint& peer);

void set_membership(int fd, const endpoint& group, const std::string& interface, bool joins);

/// Makes `watcher` an epoll instance that is readable once the socket has room for a datagram, or a new error. Opens
/// it if it is empty. Unlike writable(), a wait for it does not end because of old entries in the error queue.
void watch_for_room(owned_fd& watcher, int fd);

/// Each returns the result of the operation.
[[nodiscard]] int receive_datagrams(int fd, recv_from_op& operation) noexcept;
[[nodiscard]] int send_datagrams(int fd, const send_to_op& operation) noexcept;

} // namespace phoenix::net::detail
