// A UDP socket, for IPv4 and IPv6, unicast and multicast.
//
//   udp_socket socket(co_await this_loop(), endpoint::any_v6(7000));
//   for (;;) {
//       const auto batch = co_await socket.receive_many();
//       co_await socket.send(batch);                   // an echo: each datagram goes back to its peer
//   }
//
//   udp_socket client(co_await this_loop(), endpoint::any_v6(0));
//   client.connect(server);
//   co_await client.send("question");
//   const datagram answer = co_await client.receive(); // throws ECONNREFUSED if the server's port is closed
//
// Datagrams may be lost, repeated and reordered, and anybody can forge their sender. One coroutine at a time may
// receive; any number may send. A cancelled receive loses no datagram. A socket must not outlive its loop, and is used
// only on the loop's thread.
#pragma once

#include <phoenix/net/datagram.hpp>
#include <phoenix/net/detail/udp_core.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <span>
#include <string_view>
#include <utility>

namespace phoenix::net {

class udp_socket {
public:
    class receive_awaiter;
    class receive_many_awaiter;

    /// Binds the socket. With port 0, the kernel chooses a port: see local_endpoint(). A socket at [::] serves IPv4
    /// too. Throws std::system_error if the address is in use or not available, or if an option is invalid.
    udp_socket(loop& owner, const endpoint& local, const udp_options& options = {});

    udp_socket(udp_socket&& other) noexcept : core_(std::exchange(other.core_, nullptr)) {}

    udp_socket& operator=(udp_socket&& other) noexcept {
        if (this != &other) {
            close();
            core_ = std::exchange(other.core_, nullptr);
        }
        return *this;
    }

    ~udp_socket() { close(); }

    /// Makes the socket receive only from `peer`, apart from datagrams that have arrived already. Sends nothing. A
    /// socket at a wildcard address gets the address that leads to `peer`, and so no longer receives multicasts.
    ///
    /// If the peer's machine reports that the port is closed, the next receive or send fails with ECONNREFUSED, once.
    /// Such a send has not sent its datagram. The socket stays usable. Reports can be lost, so a client still needs a
    /// timeout.
    ///
    /// Throws errc::invalid_endpoint if `peer` has no port or is of a family that the socket cannot reach, EISCONN if
    /// the socket is connected already, and errors of the route, such as ENETUNREACH.
    void connect(const endpoint& peer);

    /// Waits for a datagram. Its data is valid until the next receive begins, or until the socket is closed. One system
    /// call fetches up to 32 datagrams, also for this function. Throws errc::canceled or errc::closed. On io_uring, the
    /// first wait needs a further descriptor, and can throw EMFILE.
    [[nodiscard]] receive_awaiter receive() noexcept;

    /// Like receive(), but returns a std::span<const datagram> of 1 to 32 datagrams, which is valid as long as their
    /// data.
    [[nodiscard]] receive_many_awaiter receive_many() noexcept;

    /// Sends the datagrams in order, 32 in each system call, and waits only while the kernel's send buffer is full.
    /// They and the socket must live until the await returns. Success does not mean that a datagram arrives. Datagrams
    /// for a neighbour that is down stay in the send buffer for about 3 s, so many of them delay those for other peers.
    ///
    /// If the kernel refuses a datagram, the others are still sent, and the first error is thrown afterwards: EMSGSIZE,
    /// ENETUNREACH, or EINVAL for port 0, for example. The socket stays usable, so a server should catch these errors.
    /// After errc::canceled or errc::closed, only the first few datagrams may have been sent.
    ///
    /// Only a connected socket may leave out the peer; others get EDESTADDRREQ.
    [[nodiscard]] task<> send(std::span<const datagram> batch);
    [[nodiscard]] task<> send(datagram one);
    [[nodiscard]] task<> send(std::span<const std::byte> data, const endpoint& peer = {});
    [[nodiscard]] task<> send(std::string_view text, const endpoint& peer = {});

    /// Makes the socket receive what is sent to a multicast group, also from this machine. `group` must have the
    /// socket's port, and the socket must be bound to a wildcard address or to `group`. Sending to a group needs no
    /// join. A repeated join or leave has no effect. Throws std::system_error.
    ///
    /// The socket gets the group only from the interface on which it has joined: that of "[ff02::1234%eth0]:7000", or
    /// else udp_options::multicast_interface. leave() may drop the group's datagrams that were not received yet.
    void join(const endpoint& group);
    void leave(const endpoint& group);

    /// Frees the address at once. Waiting coroutines get errc::closed.
    void close() noexcept {
        if (core_ != nullptr) {
            std::exchange(core_, nullptr)->abandon();
        }
    }

    [[nodiscard]] bool is_open() const noexcept { return core_ != nullptr; }

    /// Throws errc::closed if the socket is not open.
    [[nodiscard]] endpoint local_endpoint() const;

    /// Throws errc::closed if the socket is not open, and ENOTCONN if it is not connected.
    [[nodiscard]] endpoint peer_endpoint() const;

    /// The kernel's descriptor, or -1 if there is none. Set options with udp_options::prepare instead.
    [[nodiscard]] int native_descriptor() const noexcept;

private:
    detail::udp_core* core_;
};

class udp_socket::receive_awaiter : public detail::arrival_awaiter<detail::udp_core> {
public:
    explicit receive_awaiter(detail::udp_core* core) noexcept : arrival_awaiter(core) {}

    [[nodiscard]] datagram await_resume() { return finish("receive a datagram").take(1).front(); }

    [[nodiscard]] detail::failure await_failure() const noexcept {
        return take_failure("receive a datagram");
    }
};

class udp_socket::receive_many_awaiter : public detail::arrival_awaiter<detail::udp_core> {
public:
    explicit receive_many_awaiter(detail::udp_core* core) noexcept : arrival_awaiter(core) {}

    [[nodiscard]] std::span<const datagram> await_resume() {
        return finish("receive datagrams").take(datagram_batch);
    }

    [[nodiscard]] detail::failure await_failure() const noexcept { return take_failure("receive datagrams"); }
};

inline udp_socket::receive_awaiter udp_socket::receive() noexcept {
    return receive_awaiter(core_);
}

inline udp_socket::receive_many_awaiter udp_socket::receive_many() noexcept {
    return receive_many_awaiter(core_);
}

} // namespace phoenix::net
