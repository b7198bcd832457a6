// The Asio driver: a loop inside an asio::io_context, on Asio's sockets.
//
//   asio::io_context context;                     // may have other users
//   loop l(make_asio_driver(context));
//   l.spawn(serve());
//   context.run();                                // runs its other handlers, and the loop's tasks
//
// context.run() does not return while the loop has spawned tasks. Only one thread at a time may run the context. The
// context must outlive the loop. The loop's destructor cancels any running tasks and runs the context until they have
// ended. To await Asio operations in tasks, or to await tasks in Asio code, see bridge.hpp.
//
// After a fork, each process must call asio::io_context::notify_fork before it uses or destroys the loop. Only one of
// the processes may run the loop. loop::stop() must not be called from a signal handler; use asio::signal_set.
#pragma once

#include <phoenix/net/driver.hpp>

#include <memory>

namespace asio {
class io_context;
}

namespace phoenix::net {

class loop;

class asio_host {
public:
    [[nodiscard]] virtual asio::io_context& context() noexcept = 0;

protected:
    ~asio_host() = default;
};

/// Returns the io_context of a loop. Throws errc::not_supported if the loop does not use the Asio driver.
[[nodiscard]] asio::io_context& asio_context(loop& guest);

/// Creates a driver with its own io_context. loop::run() then runs that context.
[[nodiscard]] std::unique_ptr<driver> make_asio_driver();

[[nodiscard]] std::unique_ptr<driver> make_asio_driver(asio::io_context& host);

} // namespace phoenix::net
