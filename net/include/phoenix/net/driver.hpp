// The boundary between coroutines and the machine: io_uring, Asio or a simulator behind one abstract class.
//
// Every driver must keep this contract, which tests/net/conformance checks:
//   - submit() either completes the operation and returns true, or completes it later, exactly once, through
//     loop::complete() or complete_cancelled(). It never resumes a coroutine.
//   - cancel() requests the end of an operation. The operation still completes exactly once, with its own result or
//     -ECANCELED. Until then its buffers belong to the driver.
//   - Only a cancelled operation ends with -ECANCELED, unless the driver can no longer run (see runs_here()).
//   - A released handle is closed after its last operation has completed.
// Threads other than the loop's may call only wake(), is_usable(), runs_here(), may_run_elsewhere() and
// is_host_thread().
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/detail/run_queue.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <sys/socket.h>
#include <sys/uio.h>

namespace phoenix::net {

// --- Operations.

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

/// An operation, which a coroutine submits to a driver.
///
/// An operation never moves. It lives in the frame of the awaiting coroutine or, if it must outlive that coroutine, in
/// the object that owns the socket. The driver completes each submitted operation exactly once, with a `result`.
///
/// States: idle -> in_flight -> completed (in the loop's ready queue) -> done. An operation is `queued` while it
/// waits for a simulated disk, and while a worker thread is responsible for it. A cancelled operation may be
/// `cancelling` before it completes. If submit() returns true, the operation has gone directly from idle to done.
/// Buffers belong to the driver until the operation has completed.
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

/// Waits until a descriptor has one of the `events` of poll(2), an error or a hang-up. It has no `target`.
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

// --- Drivers.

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

namespace detail {
struct signal_source;
}

class loop;
struct stream_options;
struct listener_options;
struct udp_options;

struct driver_capabilities {
    std::string_view name;
    /// True if the driver supports recv_stream_op.
    bool recv_stream = false;
    /// True if the driver runs inside another event loop (the host, such as Asio's), and calls loop::poll() there.
    bool hosted = false;
};

class driver {
public:
    driver() = default;
    driver(const driver&) = delete;
    driver& operator=(const driver&) = delete;
    virtual ~driver() = default;

    /// Returns false if this process is a forked child, and the driver's resources belong to the parent.
    [[nodiscard]] virtual bool is_usable() const noexcept { return true; }

    /// Returns false if the calling thread must not run the driver: some drivers are bound to the first thread that ran
    /// them. Also returns false if the driver's simulated process was killed.
    [[nodiscard]] virtual bool runs_here() const noexcept { return true; }

    /// Abandons the operations in flight. Called when the loop is destroyed while runs_here() is false.
    /// From then on, new operations end immediately, and the abandoned ones end when they are cancelled. turn() then
    /// waits only for its deadline or a call of wake().
    virtual void give_up() noexcept {}

    /// Returns true if another thread may be inside the host's event loop.
    [[nodiscard]] virtual bool may_run_elsewhere() const noexcept { return false; }

    /// Returns true if the calling thread is inside the host's event loop.
    [[nodiscard]] virtual bool is_host_thread() const noexcept { return false; }

    /// The loop that owns the driver calls this once, before any other function.
    virtual void bind(loop& owner) = 0;

    [[nodiscard]] virtual const driver_capabilities& capabilities() const noexcept = 0;

    /// Takes over a non-blocking socket. Throws std::system_error.
    virtual handle& attach(owned_fd socket) = 0;

    /// Opens a socket for a connect_op, with the address family of `peer`. Throws std::system_error.
    virtual handle& open_stream(const endpoint& peer, const stream_options& options) = 0;

    /// Opens a socket that listens at `local`. Throws std::system_error.
    virtual handle& open_listener(const endpoint& local, const listener_options& options) = 0;

    /// Opens a UDP socket at `local`. Throws std::system_error.
    virtual handle& open_udp(const endpoint& local, const udp_options& options) = 0;

    /// Connects a UDP socket, which takes no time. Throws std::system_error.
    virtual void connect_udp(handle& socket, const endpoint& peer) = 0;

    /// Makes a UDP socket join or leave a multicast group. Throws std::system_error.
    virtual void set_membership(handle& socket, const endpoint& group, const std::string& interface,
                                bool joins) = 0;

    /// Applies the options to a connection that lacks them. Throws std::system_error.
    virtual void configure(handle& connection, const stream_options& options) = 0;

    /// Releases a handle, which the caller must not use any more. With `reset`, output that the kernel has not sent is
    /// dropped, and the peer sees a reset.
    virtual void release(handle& target, bool reset) noexcept = 0;

    /// Closes a listener or UDP socket without waiting for its operations to complete, so that its address is free.
    virtual void unbind(handle& target) noexcept = 0;

    /// Ends the sending side of a connection. Returns 0, or a negated errno.
    [[nodiscard]] virtual int shutdown_send(handle& connection) noexcept = 0;

    /// Returns the number of sent bytes that the peer's machine has not acknowledged yet. As in TCP, the end of the
    /// stream counts as one byte.
    [[nodiscard]] virtual std::size_t unacknowledged_bytes(handle& connection) noexcept = 0;

    virtual endpoint local_endpoint(handle& target) = 0;
    virtual endpoint peer_endpoint(handle& target) = 0;

    /// Returns the kernel's descriptor, or -1 if there is none.
    [[nodiscard]] virtual int native_descriptor(handle& target) const noexcept = 0;

    /// Returns the number of descriptors that the process may have open.
    [[nodiscard]] virtual std::size_t descriptor_limit() const noexcept { return SIZE_MAX; }

    [[nodiscard]] virtual bool submit(op& operation) noexcept = 0;
    virtual void cancel(op& operation) noexcept = 0;

    /// Takes back a buffer that recv_stream_op has lent out. The kernel can refill it from the next turn() on.
    virtual void give_back(lent_buffer& buffer) noexcept = 0;
    [[nodiscard]] virtual bool can_lend() const noexcept = 0;

    /// Starts freeing the memory of those receive buffers that are needed only under heavy load.
    virtual void release_memory() noexcept {}

    /// Passes the submitted operations to the kernel. Waits until an operation has completed, wake() is called or
    /// `deadline` has passed. Then completes operations through the loop. Does not wait if the deadline is in the past.
    virtual void turn(monotonic_time deadline) = 0;

    /// Completes all operations whose input has arrived, however many there are; turn() may complete only some. Does
    /// not wait, and ends even if input keeps arriving. Returns true if it is done. Otherwise, the driver calls
    /// loop::input_collected() later, from turn() or from its host.
    [[nodiscard]] virtual bool collect_input() noexcept = 0;

    /// Makes a hosted driver call loop::poll() at `deadline`; `no_deadline` means never. Other drivers do nothing.
    virtual void arm(monotonic_time deadline) = 0;

    /// As long as `busy` is true, a hosted driver keeps the host's event loop from returning for lack of work.
    virtual void hold(bool busy) = 0;

    /// Interrupts the wait in turn(), or makes the host call loop::poll(). Thread-safe.
    virtual void wake() noexcept = 0;

    [[nodiscard]] virtual monotonic_time now() noexcept = 0;
    [[nodiscard]] virtual wall_time wall_now() noexcept = 0;

    /// The CPU time of the calling thread, which takes a system call. In a simulation, all time counts.
    [[nodiscard]] virtual nanoseconds thread_time() noexcept { return now().time_since_epoch(); }

    /// See loop::random() and loop::random_bytes().
    [[nodiscard]] virtual std::uint64_t random() noexcept = 0;
    virtual void random_bytes(std::span<std::byte> out) = 0;

    /// Returns the signals of a simulated process, or null if the signals of the real process are used.
    [[nodiscard]] virtual detail::signal_source* own_signals() noexcept { return nullptr; }

    /// See loop::buggify.
    [[nodiscard]] virtual bool buggify(std::string_view /*site*/) { return false; }
};

} // namespace phoenix::net
