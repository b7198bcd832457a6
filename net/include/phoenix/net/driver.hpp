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

#include <phoenix/net/op.hpp>
#include <phoenix/net/owned_fd.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace phoenix::net {

namespace detail {
struct signal_source;
}

class loop;
struct stream_options;
struct listener_options;
struct udp_options;

struct driver_capabilities {
    std::string_view name;
    /// True if the driver supports recv_stream_op (op.hpp).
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
