#include <phoenix/net/error.hpp>

#include <algorithm>
#include <cerrno>

namespace phoenix::net {

namespace {

struct row {
    int number;
    retry advice;
    const char* message;
};

constexpr int number(errc e) noexcept {
    return static_cast<int>(e);
}

constexpr row table[] = {
    {number(errc::canceled), retry::never, "operation cancelled"},
    {number(errc::timed_out), retry::later, "the peer is slow or gone, or the deadline is too short"},
    {number(errc::closed), retry::never, "used after close: open a new one"},
    {number(errc::end_of_stream), retry::later,
     "the peer closed the connection before all expected bytes had arrived"},
    {number(errc::host_not_found), retry::never,
     "host name not found: check its spelling and the name server's zone"},
    {number(errc::resolve_try_again), retry::later,
     "the name cannot be looked up now: check the network, /etc/resolv.conf and the limit of threads "
     "(ulimit -u)"},
    {number(errc::resolve_failed), retry::never,
     "name resolution failed permanently: check /etc/resolv.conf and the name server"},
    {number(errc::invalid_endpoint), retry::never, "not an endpoint"},
    {number(errc::invalid_options), retry::never, "invalid options"},
    {number(errc::queue_full), retry::later, "queue full: the consumer is slower than the producer"},
    {number(errc::loop_after_fork), retry::never,
     "loop used in a forked child: create a new loop after fork"},
    {number(errc::wrong_thread), retry::never,
     "io_uring loop used by a thread other than the one that ran it first: create a loop for each thread"},
    {number(errc::not_supported), retry::never, "not supported by this driver, kernel or build"},
    {number(errc::no_thread), retry::later,
     "no thread can be started: raise the limit of threads (ulimit -u, pids.max, TasksMax=)"},
    {EINTR, retry::now, "interrupted by a signal: repeat the call"},
    {EAGAIN, retry::later,
     "try again later: the backlog of a Unix listener is full, or local ports ran out; retry with growing "
     "pauses"},
    {ECONNABORTED, retry::now, "the connection was aborted before it was accepted: accept the next one"},
    {ECONNREFUSED, retry::later,
     "connection refused: nothing listens there; start the server or correct the address"},
    {ECONNRESET, retry::later,
     "connection reset: the peer died, or closed the connection before it had read all data; connect anew"},
    {EPIPE, retry::later, "broken pipe: the connection was closed for sending; connect anew"},
    {ETIMEDOUT, retry::later,
     "timed out: the peer does not answer; check that it runs and no firewall drops packets"},
    {ENETUNREACH, retry::later, "network unreachable: no route to that address; check interfaces and routes"},
    {EHOSTUNREACH, retry::later,
     "host unreachable: check that it is running and that no firewall rejects packets"},
    {ENETDOWN, retry::later, "network down: bring the interface up"},
    {EHOSTDOWN, retry::later, "host down: the address does not answer on the local network"},
    {ENONET, retry::later, "this machine is not on the network"},
    {ENETRESET, retry::later, "connection dropped by the network; connect anew"},
    {EMFILE, retry::later,
     "out of file descriptors in this process: raise RLIMIT_NOFILE (ulimit -n) or close some"},
    {ENFILE, retry::later, "out of file descriptors on this machine: raise the sysctl fs.file-max"},
    {ENOBUFS, retry::later,
     "no buffer space: the kernel is short of socket memory; send less, or raise net.core limits or "
     "fs.epoll.max_user_watches (sysctl)"},
    {ENOMEM, retry::later,
     "out of memory: free some, or raise RLIMIT_MEMLOCK (ulimit -l) if an io_uring was being created"},
    {EADDRNOTAVAIL, retry::later,
     "address not available: no interface of this machine has it, or every ephemeral port is in use "
     "(sysctl net.ipv4.ip_local_port_range)"},
    {EADDRINUSE, retry::never, "address in use: free it, or choose another"},
    {EACCES, retry::never,
     "permission denied: check the path's permissions and the firewall; ports below 1024 need a privilege"},
    {EPERM, retry::never, "not permitted: a firewall, seccomp or a missing capability forbids it"},
    {EAFNOSUPPORT, retry::never,
     "address family not supported: the kernel has no such protocol (is IPv6 disabled?)"},
    {EPROTONOSUPPORT, retry::never, "protocol not supported by this kernel"},
    {EPROTOTYPE, retry::never, "wrong protocol: the socket is not a stream socket"},
    {ENOPROTOOPT, retry::never, "socket option not known to this kernel"},
    {EOPNOTSUPP, retry::never, "operation not supported by this kind of socket or file system"},
    {EDESTADDRREQ, retry::never, "destination address required: the socket is not connected"},
    {EISCONN, retry::never, "already connected: open a new socket"},
    {ENOTCONN, retry::never, "not connected: connect first, or the connection was already closed"},
    {EINPROGRESS, retry::never, "connect is already in progress: wait for it"},
    {EALREADY, retry::never, "an earlier call on this socket is still in progress: wait for it"},
    {EMSGSIZE, retry::never, "message too long: send smaller ones"},
    {ENOTSOCK, retry::never, "not a socket"},
    {EBADF, retry::never, "bad file descriptor: it was closed, or was never open"},
    {EINVAL, retry::never, "invalid argument"},
    {ENOENT, retry::never, "no such file or directory: check the path"},
    {ENOTDIR, retry::never, "a component of the path is not a directory"},
    {ENAMETOOLONG, retry::never, "path too long"},
    {ESPIPE, retry::never, "expected a regular file, found a pipe or a terminal: save the data first"},
    {EROFS, retry::never, "read-only file system: choose another path"},
    {ENOSPC, retry::never, "no space left on the disk"},
    {EDQUOT, retry::never, "disk quota exceeded"},
    {EIO, retry::never, "input/output error: the device failed"},
    {ENOSYS, retry::never, "system call not known to this kernel, or forbidden by seccomp"},
};

const row* find(int value) noexcept {
    const row* const found = std::ranges::find(table, value, &row::number);
    return found != std::end(table) ? found : nullptr;
}

class net_category final : public std::error_category {
public:
    constexpr net_category() noexcept = default;

    const char* name() const noexcept override { return "phoenix.net"; }

    std::string message(int value) const override {
        if (const row* r = find(value)) {
            return r->message;
        }
        return std::generic_category().message(value);
    }

    std::error_condition default_error_condition(int value) const noexcept override {
        switch (static_cast<errc>(value)) {
        case errc::canceled:
            return std::errc::operation_canceled;
        case errc::timed_out:
            return std::errc::timed_out;
        case errc::closed:
            return std::errc::bad_file_descriptor;
        case errc::invalid_endpoint:
        case errc::invalid_options:
            return std::errc::invalid_argument;
        case errc::queue_full:
            return std::errc::no_buffer_space;
        case errc::not_supported:
            return std::errc::not_supported;
        case errc::no_thread:
            return std::errc::resource_unavailable_try_again;
        case errc::end_of_stream:
        case errc::host_not_found:
        case errc::resolve_try_again:
        case errc::resolve_failed:
        case errc::loop_after_fork:
        case errc::wrong_thread:
            return {value, *this};
        }
        return {value, std::generic_category()};
    }
};

constinit const net_category the_category;

} // namespace

const std::error_category& category() noexcept {
    return the_category;
}

retry retry_advice(std::error_code code) noexcept {
    const row* found = nullptr;
    if (code.category() == category()) {
        found = find(code.value());
    } else {
        const std::error_condition condition = code.default_error_condition();
        if (condition.category() == std::generic_category()) {
            found = find(condition.value());
        }
    }
    return found ? found->advice : retry::never;
}

bool is_canceled(std::error_code code) noexcept {
    return code == std::errc::operation_canceled;
}

void throw_error(std::error_code code, const char* what) {
    throw std::system_error(code, what);
}

void throw_error(std::error_code code, const std::string& what) {
    throw std::system_error(code, what);
}

} // namespace phoenix::net
