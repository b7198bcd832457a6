#include <phoenix/net/asio/reactor.hpp>

#include <phoenix/net/core/fork_mark.hpp>
#include <phoenix/net/detail/kernel_driver.hpp>
#include <phoenix/net/detail/socket.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include <fmt/format.h>

#include <cerrno>
#include <exception>
#include <optional>
#include <system_error>
#include <utility>

#include <sys/socket.h>

namespace phoenix::net::detail {

namespace {

/// Operations on files do not use the reactor.
class reactor_file final : public reactor_handle {
public:
    explicit reactor_file(int descriptor) noexcept : descriptor_(descriptor) {}

    [[nodiscard]] int descriptor() noexcept override { return descriptor_.get(); }

private:
    const owned_fd descriptor_;
};

class asio_driver final : public kernel_driver, private reactor_events {
public:
    explicit asio_driver(std::unique_ptr<reactor> backend) : reactor_(std::move(backend)) {
        reactor_->bind(*this);
        if (reactor_->owns_context()) {
            mark_.emplace();
        }
    }

    ~asio_driver() override { stop_threads(); }

    [[nodiscard]] reactor& backend() noexcept { return *reactor_; }

    // False in a forked child if the reactor owns its io_context. With a borrowed one, the host must call notify_fork().
    [[nodiscard]] bool is_usable() const noexcept override { return !mark_ || mark_->is_set(); }

    [[nodiscard]] bool is_host_thread() const noexcept override { return reactor_->runs_in_this_thread(); }

    [[nodiscard]] bool may_run_elsewhere() const noexcept override {
        return !reactor_->owns_context() && !is_host_thread() && !reactor_->is_stopped();
    }

    [[nodiscard]] const driver_capabilities& capabilities() const noexcept override {
        static constexpr driver_capabilities owner{.name = "asio"};
        static constexpr driver_capabilities guest{.name = "asio", .hosted = true};
        return reactor_->owns_context() ? owner : guest;
    }

    handle& attach(int descriptor) override {
        const address_family family = detail::local_endpoint(descriptor).family();
        return adopt(owned_fd(descriptor), family);
    }

    void stop_listening(handle& target) noexcept override {
        // Closes the socket, because shutdown() would also stop the listener in a forked process that shares it.
        static_cast<reactor_socket&>(target).close();
    }

    [[nodiscard]] int native_descriptor(handle& target) const noexcept override {
        return static_cast<reactor_handle&>(target).descriptor();
    }

    [[nodiscard]] bool submit(op& operation) noexcept override;
    void cancel(op& operation) noexcept override;

    void give_back(lent_buffer&) noexcept override {}

    [[nodiscard]] bool can_lend() const noexcept override { return false; }

    void turn(monotonic_time deadline) override;

    void arm(monotonic_time deadline) override { reactor_->arm(deadline); }

    void hold(bool busy) override { reactor_->hold(busy); }

    void wake() noexcept override {
        if (is_usable()) [[likely]] {
            reactor_->wake();
        }
    }

private:
    using direction = reactor_socket::direction;

    void on_result(op& operation, int result) noexcept override;

    void on_timer() noexcept override { loop_->poll(); }

    void on_wake() noexcept override {
        complete_finished();
        loop_->poll();
    }

    static reactor_socket& socket_of(op& operation) noexcept {
        return static_cast<reactor_socket&>(*operation.target);
    }

    handle& adopt(owned_fd descriptor, address_family family) override {
        std::unique_ptr<reactor_socket> socket = reactor_->adopt(descriptor.get(), native_family(family));
        static_cast<void>(descriptor.release());
        socket->family = family;
        return *socket.release();
    }

    handle& attach_file(int descriptor) override { return *new reactor_file(descriptor); }

    void close(handle& target) noexcept override { delete &static_cast<reactor_handle&>(target); }

    [[nodiscard]] bool send(send_op& operation);
    [[nodiscard]] bool connect(connect_op& operation);
    [[nodiscard]] bool accept(accept_op& operation);
    [[nodiscard]] bool try_accept(accept_op& operation) noexcept;

    static void start(op& operation) noexcept {
        operation.state = op_state::in_flight;
        operation_begins(operation.target);
    }

    const std::unique_ptr<reactor> reactor_;
    // Set only if the reactor owns its io_context.
    std::optional<fork_mark> mark_;
};

bool asio_driver::submit(op& operation) noexcept {
    if (!is_usable()) [[unlikely]] {
        return done_inline(operation, -static_cast<int>(errc::loop_after_fork));
    }
    if (is_file_kind(operation.kind)) {
        return submit_to_threads(static_cast<file_op&>(operation));
    }
    try {
        switch (operation.kind) {
        case op_kind::recv:
            start(operation);
            socket_of(operation).receive(operation, static_cast<recv_op&>(operation).buffer);
            return false;
        case op_kind::send:
            return send(static_cast<send_op&>(operation));
        case op_kind::connect:
            return connect(static_cast<connect_op&>(operation));
        case op_kind::accept:
            return accept(static_cast<accept_op&>(operation));
        case op_kind::shutdown:
            return done_inline(operation,
                               ::shutdown(native_descriptor(*operation.target), SHUT_WR) == 0 ? 0 : -errno);
        case op_kind::resolve:
            return submit_to_resolver(static_cast<resolve_op&>(operation));
        case op_kind::offload:
            return submit_to_threads(static_cast<offload_op&>(operation));
        default:
            return done_inline(operation, -EOPNOTSUPP);
        }
    } catch (...) {
        // Asio could not allocate memory for a handler.
        if (operation.state == op_state::in_flight) {
            --operation.target->in_flight;
        }
        return done_inline(operation, -ENOMEM);
    }
}

bool asio_driver::send(send_op& operation) {
    // Most sends find room in the socket's buffer, and need no handler.
    const int descriptor = native_descriptor(*operation.target);
    const iovec& first = operation.pieces.front();
    ssize_t sent = 0;
    if (operation.pieces.size() == 1) {
        sent = ::send(descriptor, first.iov_base, first.iov_len, MSG_NOSIGNAL | MSG_DONTWAIT);
    } else {
        operation.header.msg_iov = operation.pieces.data();
        operation.header.msg_iovlen = operation.pieces.size();
        sent = ::sendmsg(descriptor, &operation.header, MSG_NOSIGNAL | MSG_DONTWAIT);
    }
    if (sent >= 0 || operation.eager || (errno != EAGAIN && errno != EWOULDBLOCK)) {
        return done_inline(operation, sent >= 0 ? static_cast<int>(sent) : -errno);
    }
    start(operation);
    socket_of(operation).send(operation, {static_cast<const std::byte*>(first.iov_base), first.iov_len});
    return false;
}

bool asio_driver::connect(connect_op& operation) {
    if (::connect(native_descriptor(*operation.target), operation.peer.data(), operation.peer.size()) == 0) {
        return done_inline(operation, 0);
    }
    if (errno != EINPROGRESS && errno != EINTR) {
        return done_inline(operation, -errno);
    }
    start(operation);
    socket_of(operation).wait_until_ready(operation, direction::out);
    return false;
}

bool asio_driver::accept(accept_op& operation) {
    if (try_accept(operation)) {
        return done_inline(operation, operation.result);
    }
    start(operation);
    socket_of(operation).wait_until_ready(operation, direction::in);
    return false;
}

bool asio_driver::try_accept(accept_op& operation) noexcept {
    owned_fd accepted(
        ::accept4(native_descriptor(*operation.target), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
    if (!accepted) {
        operation.result = -errno;
        return errno != EAGAIN && errno != EWOULDBLOCK;
    }
    try {
        operation.accepted = &adopt(std::move(accepted), socket_of(operation).family);
        operation.result = 0;
    } catch (const std::system_error& refused) {
        // epoll refused the descriptor.
        operation.result = -refused.code().value();
    }
    return true;
}

void asio_driver::cancel(op& operation) noexcept {
    if (!operation.is_cancellable() || cancel_on_threads(operation)) {
        return;
    }
    operation.state = op_state::cancelling;
    if (!is_usable()) [[unlikely]] {
        // In a forked child, Asio would never complete the operation, since only the parent runs it.
        complete(operation, -ECANCELED);
        return;
    }
    const bool sends = operation.kind == op_kind::send || operation.kind == op_kind::connect;
    socket_of(operation).cancel(sends ? direction::out : direction::in);
}

void asio_driver::on_result(op& operation, int result) noexcept {
    if (result == 0 && operation.kind == op_kind::connect) {
        result = -socket_error(native_descriptor(*operation.target)).value();
    } else if (result == 0 && operation.kind == op_kind::accept) {
        auto& accepting = static_cast<accept_op&>(operation);
        if (!try_accept(accepting)) {
            // The connection was lost, or another process accepted it.
            if (operation.state != op_state::cancelling) {
                socket_of(operation).wait_until_ready(operation, direction::in);
                return;
            }
            accepting.result = -ECANCELED;
        }
        result = accepting.result;
    }
    complete(operation, result);
    loop_->poll();
}

void asio_driver::turn(monotonic_time deadline) {
    nanoseconds timeout(0);
    if (deadline == no_deadline) {
        timeout = nanoseconds::max();
    } else if (deadline > monotonic_time()) {
        timeout = deadline - now();
    }
    try {
        reactor_->run_one(timeout);
    } catch (...) {
        // An exception from one of the host's handlers must not end the loop's tasks.
        loop_->log(log_level::error, "net.asio", "handler_threw",
                   "a handler in the io_context threw an exception: " + message_of(std::current_exception()));
    }
}

} // namespace

std::unique_ptr<driver> make_reactor_driver(std::unique_ptr<reactor> backend) {
    return std::make_unique<asio_driver>(std::move(backend));
}

void* hosting_context(loop& guest, std::string_view name) {
    auto* const found = dynamic_cast<asio_driver*>(&guest.backend());
    void* const context =
        found != nullptr && found->capabilities().hosted ? found->backend().context_if(name) : nullptr;
    if (context == nullptr) {
        throw_error(
            errc::not_supported,
            fmt::format(
                "expected a loop inside the program's {}: create the loop from make_asio_driver(context)",
                name));
    }
    return context;
}

} // namespace phoenix::net::detail
