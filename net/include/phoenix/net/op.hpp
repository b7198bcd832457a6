// Operations, which coroutines submit to drivers.
//
// An operation never moves. It lives in the frame of the awaiting coroutine or, if it must outlive that coroutine, in
// the object that owns the socket. The driver completes each submitted operation exactly once, with a `result`.
//
// States: idle -> in_flight -> completed (in the loop's ready queue) -> done. An operation is `queued` while it
// waits for a simulated disk, and while a worker thread is responsible for it. A cancelled operation may be
// `cancelling` before it completes. If submit() returns true, the operation has gone directly from idle to done.
// Buffers belong to the driver until the operation has completed.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/net/detail/run_queue.hpp>
#include <phoenix/net/endpoint.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include <sys/socket.h>
#include <sys/uio.h>

namespace phoenix::net {

struct service_record;

/// Add new kinds at the end, since the numbers are part of a simulation's trace hash.
enum class op_kind : std::uint8_t {
    accept,
    connect,
    recv,
    send,
    recv_stream,
    poll,
    resolve,
    open_file,
    read_at,
    write_at,
    sync_data,
    file_size,
    resize_file,
    preallocate,
    rename,
    remove_file,
    create_directory,
    sync_directory,
    list_directory,
    offload,
    recv_from,
    send_to
};

[[nodiscard]] constexpr bool is_file_kind(op_kind kind) noexcept {
    return kind >= op_kind::open_file && kind <= op_kind::list_directory;
}

enum class op_state : std::uint8_t { idle, queued, in_flight, cancelling, completed, done };

class handle;

class op : public runnable {
public:
    op(op_kind kind, function completed) noexcept : runnable(&settle), kind(kind), completed_(completed) {}

    ~op() {
        PHOENIX_ASSERT(is_settled(), "an operation was destroyed while its driver still had it", kind, state);
    }

    /// True if neither a driver nor the ready queue refers to the operation, so that it can be submitted or destroyed.
    [[nodiscard]] bool is_settled() const noexcept {
        return state == op_state::idle || state == op_state::done;
    }

    /// True if the operation was submitted, and has neither completed nor been cancelled.
    [[nodiscard]] bool is_cancellable() const noexcept {
        return state == op_state::queued || state == op_state::in_flight;
    }

    const op_kind kind;
    op_state state = op_state::idle;
    /// Non-negative on success, such as a number of bytes; otherwise a negated errno or errc. See also resolve_op.
    int result = 0;
    handle* target = nullptr;

private:
    static void settle(runnable& self) noexcept {
        auto& here = static_cast<op&>(self);
        here.state = op_state::done;
        here.completed_(here);
    }

    const function completed_;
};

/// Receives once, into `buffer`. A `result` of 0 means the end of the stream.
class recv_op : public op {
public:
    explicit recv_op(function completed) noexcept : op(op_kind::recv, completed) {}

    std::span<std::byte> buffer;
};

/// A buffer of received data, lent by the driver. The buffer must be returned with driver::give_back.
struct lent_buffer {
    lent_buffer* next = nullptr;
    std::byte* data = nullptr;
    std::uint32_t size = 0;
    std::uint32_t id = 0;
};

/// Receives until the stream ends, an error occurs, no buffer is left (-ENOBUFS), or the operation is
/// cancelled. The driver calls `arrived` for each filled buffer; that function must not submit operations.
class recv_stream_op : public op {
public:
    using arrival = void (*)(recv_stream_op&, lent_buffer&) noexcept;

    recv_stream_op(function completed, arrival arrived) noexcept
        : op(op_kind::recv_stream, completed), arrived(arrived) {}

    const arrival arrived;
};

/// Sends the pieces. `result` is the number of sent bytes, which may be less than `total_bytes`.
class send_op : public op {
public:
    explicit send_op(function completed) noexcept : op(op_kind::send, completed) {}

    std::span<iovec> pieces;
    /// If the kernel's send buffer is full, an eager send ends with a short result or -EAGAIN instead of waiting. The
    /// driver may report this result as late as the end of its next turn, so use eager sends only if no coroutine waits
    /// for the result.
    bool eager = false;
    /// For sendmsg. Set by drivers.
    msghdr header{};
    /// True if the kernel has reported the result of an eager send. Set by drivers.
    bool reported = false;
    std::size_t total_bytes = 0;
};

/// Accepts one connection. May end with -EAGAIN if the connection was lost, or another process has accepted it.
class accept_op : public op {
public:
    explicit accept_op(function completed) noexcept : op(op_kind::accept, completed) {}

    /// The accepted connection if `result` is not negative. The submitter must release it.
    handle* accepted = nullptr;
};

class connect_op : public op {
public:
    connect_op(function completed, const endpoint& peer) noexcept
        : op(op_kind::connect, completed), peer(peer) {}

    const endpoint peer;
};

/// Waits until a descriptor has one of the `events` of poll(2), an error or a hang-up. The driver sets `target`.
class poll_op : public op {
public:
    poll_op(function completed, int descriptor, short events) noexcept
        : op(op_kind::poll, completed), descriptor(descriptor), events(events) {}

    const int descriptor;
    /// POLLIN or POLLOUT.
    const short events;
};

/// Resolves a host name. `result` is usually a return code of getaddrinfo(). It can also be -ECANCELED or, if no
/// descriptor was free, -EMFILE or -ENFILE. getaddrinfo() never returns these three values.
class resolve_op : public op {
public:
    resolve_op(function completed, std::string_view host, std::uint16_t port) noexcept
        : op(op_kind::resolve, completed), host(host), port(port) {}

    const std::string_view host;
    const std::uint16_t port;
    std::vector<endpoint> endpoints;
    /// If not null, the SRV records of `host` are looked up instead of its addresses, and stored here.
    std::vector<service_record>* services = nullptr;
    /// Set by the resolver.
    void* request = nullptr;
};

/// A driver's socket or file.
class handle {
public:
    handle(const handle&) = delete;
    handle& operator=(const handle&) = delete;

    /// Number of operations that the driver has not completed yet.
    std::uint32_t in_flight = 0;
    /// True if the owner has released the handle. The driver closes it after the last completion.
    bool released = false;

protected:
    handle() = default;
    ~handle() = default;
};

} // namespace phoenix::net
