#include "kernel/socket.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>

#include <fmt/format.h>

#include <cerrno>
#include <string>

#include <fcntl.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace phoenix::net::detail {

namespace {

/// Returns -1 if the descriptor has no such option.
int socket_option(int fd, int option) noexcept {
    int value = 0;
    socklen_t size = sizeof value;
    return ::getsockopt(fd, SOL_SOCKET, option, &value, &size) == 0 ? value : -1;
}

/// Returns the reason why a Unix socket cannot use `path`, or null if the path is free or has only a stale socket.
const char* why_occupied(const endpoint& where, const char* path) {
    struct stat status{};
    if (::lstat(path, &status) != 0) {
        return errno == ENOENT ? nullptr : "the path cannot be examined";
    }
    if (!S_ISSOCK(status.st_mode)) {
        return "the path exists and is not a socket: move it away or choose another";
    }
    const owned_fd probe = open_socket(address_family::local);
    if (::connect(probe.get(), where.data(), where.size()) == 0 || errno != ECONNREFUSED) {
        return "another listener uses the socket at the path, or this process may not connect to it";
    }
    return nullptr;
}

/// Removes a stale socket if the options allow it; otherwise throws.
void remove_stale(const endpoint& where, const listener_options& options) {
    const std::string path(where.unix_name());
    const std::string what = "bind " + where.to_string();
    if (const char* reason = why_occupied(where, path.c_str())) {
        throw_error(make_error(EADDRINUSE), what + ": " + reason);
    }
    if (!options.unlink_existing) {
        throw_error(make_error(EADDRINUSE),
                    what + ": a stale socket exists at the path: remove it, or set unlink_existing");
    }
    if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
        throw_error(make_error(errno), what + ": the stale socket cannot be removed");
    }
}

endpoint name_of(int fd, int (*call)(int, sockaddr*, socklen_t*), const char* what) {
    sockaddr_storage storage{};
    socklen_t size = sizeof storage;
    if (call(fd, reinterpret_cast<sockaddr*>(&storage), &size) != 0) {
        throw_error(make_error(errno), what);
    }
    return endpoint::from_native(reinterpret_cast<const sockaddr*>(&storage), size);
}

} // namespace

int native_family(address_family family) noexcept {
    PHOENIX_ASSERT(family != address_family::none, "the endpoint has no address: assign one first", family);
    switch (family) {
    case address_family::v4:
        return AF_INET;
    case address_family::v6:
        return AF_INET6;
    case address_family::local:
        return AF_UNIX;
    case address_family::none:
        break;
    }
    return AF_UNSPEC;
}

owned_fd open_socket(address_family family, int type) {
    owned_fd fd{::socket(native_family(family), type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
    if (!fd) {
        throw_error(make_error(errno), "open a socket");
    }
    return fd;
}

owned_fd open_stream(const endpoint& peer, const stream_options& options) {
    owned_fd fd = open_socket(peer.family());
    apply(fd.get(), options, peer.family());
    if (options.prepare) {
        options.prepare(fd.get());
    }
    if (!options.source) {
        return fd;
    }
    if (options.source->port() != 0) {
        // The port's previous connection may be in TIME_WAIT.
        set_option(fd.get(), SOL_SOCKET, SO_REUSEADDR, 1, "SO_REUSEADDR");
    } else if (options.source->is_ip()) {
        // Lets connect() choose the port. bind() would reserve one for this connection alone, whatever its peer, so
        // that ports would run out early. Some sandboxes lack the option.
        const int on = 1;
        static_cast<void>(::setsockopt(fd.get(), IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on));
    }
    bind_to(fd.get(), *options.source);
    return fd;
}

void prepare_adopted(int fd, bool listens) {
    const std::string what = fmt::format("adopt the descriptor {}", fd);
    const int type = socket_option(fd, SO_TYPE);
    if (type < 0) {
        const std::error_code error = make_error(errno);
        throw_error(error, error == std::errc::not_a_socket ? what + " (readable() takes any kind)" : what);
    }
    if (type != SOCK_STREAM) {
        throw_error(make_error(EPROTOTYPE), what);
    }
    if ((socket_option(fd, SO_ACCEPTCONN) == 1) != listens) {
        throw_error(make_error(EINVAL), what + (listens ? ": expected a socket that listens"
                                                        : ": expected a connection, found a listener"));
    }
    if (::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) | O_NONBLOCK) != 0 ||
        ::fcntl(fd, F_SETFD, FD_CLOEXEC) != 0) {
        throw_error(make_error(errno), what);
    }
}

owned_fd duplicate(int fd) {
    owned_fd copy(::fcntl(fd, F_DUPFD_CLOEXEC, 0));
    if (!copy) {
        throw_error(make_error(errno), "duplicate a socket");
    }
    return copy;
}

void set_option(int fd, int level, int option, int value, const char* name) {
    if (::setsockopt(fd, level, option, &value, sizeof value) != 0) {
        throw_error(make_error(errno), fmt::format("setsockopt {} to {}", name, value));
    }
}

void bind_to(int fd, const endpoint& local) {
    if (::bind(fd, local.data(), local.size()) != 0) {
        const std::error_code error = make_error(errno);
        throw_error(error, "bind " + local.to_string() + hint_at_interface(local, error));
    }
}

void set_buffer_sizes(int fd, std::size_t receive_bytes, std::size_t send_bytes) {
    if (receive_bytes != 0) {
        set_option(fd, SOL_SOCKET, SO_RCVBUF, static_cast<int>(receive_bytes), "SO_RCVBUF");
    }
    if (send_bytes != 0) {
        set_option(fd, SOL_SOCKET, SO_SNDBUF, static_cast<int>(send_bytes), "SO_SNDBUF");
    }
}

void apply(int fd, const stream_options& options, address_family family) {
    set_buffer_sizes(fd, options.receive_buffer_bytes, options.send_buffer_bytes);
    if (family != address_family::v4 && family != address_family::v6) {
        return;
    }
    if (options.nodelay) {
        set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1, "TCP_NODELAY");
    }
    if (options.keepalive) {
        set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, static_cast<int>(options.keepalive->idle.count()),
                   "TCP_KEEPIDLE");
        set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, static_cast<int>(options.keepalive->interval.count()),
                   "TCP_KEEPINTVL");
        set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, options.keepalive->count, "TCP_KEEPCNT");
        set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1, "SO_KEEPALIVE");
    }
    if (options.user_timeout.count() != 0) {
        set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, static_cast<int>(options.user_timeout.count()),
                   "TCP_USER_TIMEOUT");
    }
}

bool accepted_needs_apply(const stream_options& options, address_family family) noexcept {
    return family == address_family::local &&
           (options.receive_buffer_bytes != 0 || options.send_buffer_bytes != 0);
}

void reset_on_close(int fd, bool resets) noexcept {
    const linger at_once{.l_onoff = resets ? 1 : 0, .l_linger = 0};
    static_cast<void>(::setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once));
}

std::size_t unacknowledged_bytes(int fd) noexcept {
    int bytes = 0;
    if (::ioctl(fd, SIOCOUTQ, &bytes) != 0 || bytes <= 0) {
        return 0;
    }
    // After a reset, Linux still counts the output that it has dropped.
    sockaddr_storage peer{};
    if (socklen_t size = sizeof peer; ::getpeername(fd, reinterpret_cast<sockaddr*>(&peer), &size) != 0) {
        return 0;
    }
    // A Unix socket counts what its peer has not read. But that data is in the peer's queue already.
    return socket_option(fd, SO_DOMAIN) == AF_UNIX ? 0 : static_cast<std::size_t>(bytes);
}

owned_fd open_epoll() {
    owned_fd epoll(::epoll_create1(EPOLL_CLOEXEC));
    if (!epoll) {
        throw_error(make_error(errno), "open an epoll instance");
    }
    return epoll;
}

owned_fd open_watcher(int fd, short events) noexcept {
    static_assert(POLLIN == int{EPOLLIN} && POLLOUT == int{EPOLLOUT});
    owned_fd watcher(::epoll_create1(EPOLL_CLOEXEC));
    // EPOLLET has an effect only after epoll_wait(), which clear_watcher() alone calls.
    epoll_event wanted{.events = static_cast<std::uint32_t>(events) | EPOLLET, .data = {}};
    if (watcher && ::epoll_ctl(watcher.get(), EPOLL_CTL_ADD, fd, &wanted) != 0) {
        watcher.reset(); // succeeds, and so leaves errno as it is
    }
    return watcher;
}

std::uint32_t clear_watcher(int watcher) noexcept {
    epoll_event found{};
    return ::epoll_wait(watcher, &found, 1, 0) == 1 ? found.events : 0;
}

owned_fd open_listener(const endpoint& where, const listener_options& options) {
    options.validate();
    owned_fd fd = open_socket(where.family());
    if (where.is_ip()) {
        if (options.reuse_address) {
            set_option(fd.get(), SOL_SOCKET, SO_REUSEADDR, 1, "SO_REUSEADDR");
        }
        if (options.reuse_port) {
            set_option(fd.get(), SOL_SOCKET, SO_REUSEPORT, 1, "SO_REUSEPORT");
        }
    }
    if (where.family() == address_family::v6) {
        set_option(fd.get(), IPPROTO_IPV6, IPV6_V6ONLY, options.v6_only ? 1 : 0, "IPV6_V6ONLY");
    }
    apply(fd.get(), options.accepted, where.family());
    if (options.prepare) {
        options.prepare(fd.get());
    }

    int bound = ::bind(fd.get(), where.data(), where.size());
    if (bound != 0 && errno == EADDRINUSE && where.is_unix() && !where.is_abstract()) {
        remove_stale(where, options);
        bound = ::bind(fd.get(), where.data(), where.size());
    }
    if (bound != 0) {
        const std::error_code error = make_error(errno);
        throw_error(error, describe_bind_failure(where, options, error));
    }
    // Connections are refused until listen(), so none can get in under the permissions of the umask.
    if (options.permissions && ::chmod(std::string(where.unix_name()).c_str(), *options.permissions) != 0) {
        throw_error(make_error(errno), "set the permissions of " + where.to_string());
    }
    if (::listen(fd.get(), options.backlog) != 0) {
        throw_error(make_error(errno), "listen on " + where.to_string());
    }
    return fd;
}

const char* hint_at_interface(const endpoint& where, std::error_code error) noexcept {
    const bool is_missing =
        error == std::errc::invalid_argument && where.family() == address_family::v6 && where.scope() == 0;
    return is_missing ? " (a link-local address needs its interface, as in [fe80::1%eth0]:7000)" : "";
}

std::string describe_bind_failure(const endpoint& where, const listener_options& options,
                                  std::error_code error) {
    std::string text = "bind " + where.to_string() + hint_at_interface(where, error);
    if (error == std::errc::address_in_use && where == endpoint::any_v6(where.port()) && !options.v6_only) {
        text +=
            " for IPv6 and IPv4 (with listener_options::v6_only, another listener can use the port for IPv4)";
    } else if (error == std::errc::address_in_use && where == endpoint::any_v4(where.port())) {
        text += " (a listener at [::] takes IPv4 connections too, unless it is v6_only)";
    }
    return text;
}

endpoint local_endpoint(int fd) {
    return name_of(fd, ::getsockname, "local endpoint of a socket");
}

endpoint peer_endpoint(int fd) {
    return name_of(fd, ::getpeername, "peer endpoint of a socket");
}

std::error_code socket_error(int fd) noexcept {
    int value = 0;
    socklen_t size = sizeof value;
    if (::getsockopt(fd, SOL_SOCKET, SO_ERROR, &value, &size) != 0) {
        return make_error(errno);
    }
    return make_error(value);
}

} // namespace phoenix::net::detail
