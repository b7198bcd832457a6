// The boundary between the Asio driver and an io_context. Programs include asio_driver.hpp or boost.hpp instead.
//
// No type of Asio crosses this boundary. The driver is compiled into the library, and each reactor is compiled with the
// Asio of its io_context (basic_reactor.hpp). So a program may use another version of Asio than the library, other
// macros, or Boost.Asio.
#pragma once

#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/net/driver.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <string_view>

namespace phoenix::net::detail {

/// A socket or a file of the Asio driver. The destructor closes it.
class reactor_handle : public handle, public pooled {
public:
    virtual ~reactor_handle() = default;

    /// Returns -1 if the handle is closed.
    [[nodiscard]] virtual int descriptor() noexcept = 0;
};

/// A socket that a reactor watches. Each direction has at most one operation in progress, which ends with a call of
/// reactor_events::on_result().
class reactor_socket : public reactor_handle {
public:
    enum class direction { in, out };

    virtual void receive(op& operation, std::span<std::byte> buffer) = 0;
    /// Like receive(), but leaves the data in the socket.
    virtual void peek(op& operation, std::span<std::byte> buffer) = 0;
    virtual void send(op& operation, std::span<const std::byte> data) = 0;
    virtual void wait_until_ready(op& operation, direction which) = 0;
    virtual void cancel(direction which) noexcept = 0;
    virtual void close() noexcept = 0;

    /// True if the last wait for input ended although there was none. Set by the driver.
    bool was_woken_in_vain = false;
};

/// The calls that a reactor makes, on the thread that runs its io_context.
class reactor_events {
public:
    /// `result` is a number of bytes, or a negated errno.
    virtual void on_result(op& operation, int result) noexcept = 0;
    virtual void on_timer() noexcept = 0;
    virtual void on_wake() noexcept = 0;

protected:
    ~reactor_events() = default;
};

class reactor {
public:
    reactor() = default;
    reactor(const reactor&) = delete;
    reactor& operator=(const reactor&) = delete;
    virtual ~reactor() = default;

    /// Called once, before any other function. `events` must outlive the reactor.
    virtual void bind(reactor_events& events) noexcept = 0;

    /// False if the io_context belongs to the program.
    [[nodiscard]] virtual bool owns_context() const noexcept = 0;

    /// Returns the io_context if its type has this name, or else null.
    [[nodiscard]] virtual void* context_if(std::string_view name) const noexcept = 0;

    /// Both are thread-safe.
    [[nodiscard]] virtual bool runs_in_this_thread() const noexcept = 0;
    [[nodiscard]] virtual bool is_stopped() const noexcept = 0;

    /// Takes over a socket or an epoll instance. On failure, throws std::system_error and leaves it open.
    [[nodiscard]] virtual std::unique_ptr<reactor_socket> adopt(int descriptor) = 0;

    /// Runs at most one handler, and passes on its exception. With `waits`, waits until there is one.
    virtual void run_one(bool waits) = 0;

    /// True from wake() until just before its call of reactor_events::on_wake().
    [[nodiscard]] virtual bool is_waking() const noexcept = 0;

    /// See the functions of `driver` with the same names.
    virtual void arm(monotonic_time deadline) = 0;
    virtual void hold(bool busy) = 0;
    virtual void wake() noexcept = 0;
};

[[nodiscard]] std::unique_ptr<driver> make_reactor_driver(std::unique_ptr<reactor> backend);

/// Creates a driver with its own io_context, from the library's private copy of Asio.
[[nodiscard]] std::unique_ptr<driver> make_private_asio_driver();

/// Returns the program's io_context that hosts a loop. Throws errc::not_supported if there is none of the type `name`.
[[nodiscard]] void* hosting_context(loop& guest, std::string_view name);

} // namespace phoenix::net::detail
