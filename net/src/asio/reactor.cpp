#include <phoenix/net/detail/asio/reactor.hpp>

#include <phoenix/net/detail/fork_mark.hpp>
#include <phoenix/net/detail/udp_op.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include "kernel/kernel_driver.hpp"
#include "kernel/poll_set.hpp"
#include "kernel/socket.hpp"

#include <fmt/format.h>

#include <cerrno>
#include <exception>
#include <optional>
#include <system_error>
#include <utility>

#include <sys/eventfd.h>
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
        owned_fd writable(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC));
        if (!writable) {
            throw_error(make_error(errno), "open Asio's event loop (eventfd)");
        }
        polls_wait_.target = &attach(open_epoll());
        polls_.emplace(native_descriptor(*polls_wait_.target));
        try {
            barrier_.target = &attach(std::move(writable));
        } catch (...) {
            release(*polls_wait_.target, false);
            throw;
        }
    }

    ~asio_driver() override {
        release(*polls_wait_.target, false);
        stop_threads();
        release(*barrier_.target, false);
    }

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

    handle& attach(owned_fd socket) override {
        std::unique_ptr<reactor_socket> attached = reactor_->adopt(socket.get());
        static_cast<void>(socket.release());
        return *attached.release();
    }

    void unbind(handle& target) noexcept override { static_cast<reactor_socket&>(target).close(); }

    [[nodiscard]] int native_descriptor(handle& target) const noexcept override {
        return static_cast<reactor_handle&>(target).descriptor();
    }

    [[nodiscard]] bool submit(op& operation) noexcept override;
    void cancel(op& operation) noexcept override;

    void give_back(lent_buffer&) noexcept override {}

    [[nodiscard]] bool can_lend() const noexcept override { return false; }

    void turn(monotonic_time deadline) override;
    [[nodiscard]] bool collect_input() noexcept override;

    void arm(monotonic_time deadline) override { reactor_->arm(deadline); }

    void hold(bool busy) override { reactor_->hold(busy); }

    void wake() noexcept override {
        if (is_usable()) [[likely]] {
            reactor_->wake();
        }
    }

private:
    using direction = reactor_socket::direction;

    enum class collection : std::uint8_t { none, awaits_barrier, awaits_wake };

    void on_result(op& operation, int result) noexcept override;

    void on_timer() noexcept override { poll_loop(); }

    void on_wake() noexcept override {
        complete_finished();
        if (collection_ == collection::awaits_wake) {
            collection_ = collection::none;
            loop_->input_collected();
        }
        poll_loop();
    }

    /// Runs a turn, unless one is about to follow. A busy loop would otherwise spend a whole budget after each handler,
    /// while the other sockets wait.
    void poll_loop() noexcept {
        if (!is_in_turn_ && collection_ == collection::none && !reactor_->is_waking()) {
            loop_->poll();
        }
    }

    static reactor_socket& socket_of(op& operation) noexcept {
        return static_cast<reactor_socket&>(*operation.target);
    }

    handle& attach_file(int descriptor) override { return *new reactor_file(descriptor); }

    void close(handle& target) noexcept override { delete &static_cast<reactor_handle&>(target); }

    [[nodiscard]] bool send(send_op& operation);
    [[nodiscard]] bool connect(connect_op& operation);
    [[nodiscard]] bool poll(poll_op& operation);
    [[nodiscard]] bool when_readable(op& operation);
    void wait_for_polls() noexcept;
    void cancel_poll(poll_op& operation) noexcept;
    void complete_polls() noexcept;

    static void start(op& operation) noexcept {
        operation.state = op_state::in_flight;
        operation_begins(operation.target);
    }

    const std::unique_ptr<reactor> reactor_;
    // Set only if the reactor owns its io_context.
    std::optional<fork_mark> mark_;
    // Asio must not see the descriptors of poll_ops. It would make them nonblocking, also for other processes that
    // share a terminal or pipe. And epoll would refuse a descriptor that the program's Asio uses.
    std::optional<poll_set> polls_;
    // The reactor's wait for the epoll instance of `polls_`. It is pending if `polls_` has an operation or `last_poll_`
    // is set, and only then: it keeps the host's run() from returning.
    op polls_wait_{op_kind::poll, nullptr};
    // A cancelled operation that completes when `polls_wait_` ends, so that the driver outlives Asio's handler.
    op* last_poll_ = nullptr;
    // A wait for an eventfd that is always writable. epoll reports descriptors in the order in which they became ready,
    // so this wait ends after all input that preceded it, even if that takes many calls of epoll_wait.
    op barrier_{op_kind::poll, nullptr};
    collection collection_ = collection::none;
    // True if the latest handler has completed an operation.
    bool has_completed_ = false;
    // True while the loop itself runs the handlers, so that it needs no poll().
    bool is_in_turn_ = false;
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
        case op_kind::recv_from:
            return when_readable(operation);
        case op_kind::send_to:
            return done_inline(operation, attempt(operation));
        case op_kind::poll:
            return poll(static_cast<poll_op&>(operation));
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
            operation_ended(operation.target);
        }
        return done_inline(operation, -ENOMEM);
    }
}

bool asio_driver::send(send_op& operation) {
    // Most sends find room in the socket's buffer, and need no handler.
    if (const int result = attempt(operation); result != -EAGAIN || operation.eager) {
        return done_inline(operation, result);
    }
    const iovec& first = operation.pieces.front();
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

bool asio_driver::poll(poll_op& operation) {
    const bool is_waiting = !polls_->empty() || last_poll_ != nullptr;
    if (const int result = polls_->add(operation); result != -EAGAIN) {
        return done_inline(operation, result);
    }
    if (!is_waiting) {
        wait_for_polls();
    }
    return false;
}

void asio_driver::wait_for_polls() noexcept {
    try {
        socket_of(polls_wait_).wait_until_ready(polls_wait_, direction::in);
    } catch (...) {
        // Asio could not allocate memory for a handler.
        polls_->fail_all(*loop_, -ENOMEM);
    }
}

void asio_driver::cancel_poll(poll_op& operation) noexcept {
    polls_->remove(operation);
    if (polls_->empty() && last_poll_ == nullptr && is_usable()) {
        last_poll_ = &operation;
        socket_of(polls_wait_).cancel(direction::in);
    } else {
        loop_->complete_cancelled(operation);
    }
}

void asio_driver::complete_polls() noexcept {
    if (last_poll_ != nullptr) {
        complete(*std::exchange(last_poll_, nullptr), -ECANCELED);
    }
    polls_->complete_ready(*loop_);
    if (!polls_->empty()) {
        wait_for_polls();
    }
}

bool asio_driver::when_readable(op& operation) {
    if (const int result = attempt(operation); result != -EAGAIN) {
        return done_inline(operation, result);
    }
    start(operation);
    reactor_socket& socket = socket_of(operation);
    if (operation.kind == op_kind::recv_from && socket.was_woken_in_vain) [[unlikely]] {
        // Asio's wait ends at once while the error queue has an entry, such as a transmit timestamp. Its receive waits
        // for a new event, but costs a further system call.
        socket.peek(operation, static_cast<recv_from_op&>(operation).buffers.front().first(1));
    } else {
        socket.wait_until_ready(operation, direction::in);
    }
    return false;
}

void asio_driver::cancel(op& operation) noexcept {
    if (!operation.is_cancellable() || cancel_on_threads(operation)) {
        return;
    }
    operation.state = op_state::cancelling;
    if (operation.kind == op_kind::poll) {
        cancel_poll(static_cast<poll_op&>(operation));
        return;
    }
    if (!is_usable()) [[unlikely]] {
        // In a forked child, Asio would never complete the operation, since only the parent runs it.
        complete(operation, -ECANCELED);
        return;
    }
    const bool sends = operation.kind == op_kind::send || operation.kind == op_kind::connect;
    socket_of(operation).cancel(sends ? direction::out : direction::in);
}

void asio_driver::on_result(op& operation, int result) noexcept {
    if (&operation == &polls_wait_) {
        complete_polls();
        has_completed_ = true;
        poll_loop();
        return;
    }
    if (&operation == &barrier_) [[unlikely]] {
        // If a socket was ready in both directions, Asio has queued its second handler behind this one.
        collection_ = collection::awaits_wake;
        reactor_->wake();
        return;
    }
    if (result == 0 && operation.kind == op_kind::connect) {
        result = -socket_error(native_descriptor(*operation.target)).value();
    } else if (result >= 0 && (operation.kind == op_kind::accept || operation.kind == op_kind::recv_from)) {
        result = attempt(operation);
        socket_of(operation).was_woken_in_vain = result == -EAGAIN;
    }
    complete(operation, result);
    has_completed_ = true;
    poll_loop();
}

bool asio_driver::collect_input() noexcept {
    if (!is_usable()) [[unlikely]] {
        return true;
    }
    try {
        socket_of(barrier_).wait_until_ready(barrier_, direction::out);
    } catch (...) {
        // Asio could not allocate memory for a handler. The timers must fire all the same.
        return true;
    }
    collection_ = collection::awaits_barrier;
    return false;
}

void asio_driver::turn(monotonic_time deadline) {
    is_in_turn_ = true;
    try {
        const bool waits = deadline > monotonic_time() && (deadline == no_deadline || deadline > now());
        if (waits && deadline != no_deadline) {
            // Asio's timers are precise. The timeout of its waits is rounded up to milliseconds.
            reactor_->arm(deadline);
        }
        // A busy loop takes all results, or each socket would wait for a budget for every socket before it.
        do {
            has_completed_ = false;
            reactor_->run_one(waits);
        } while (has_completed_ && !waits);
    } catch (...) {
        // An exception from one of the host's handlers must not end the loop's tasks.
        loop_->log(log_level::error, "net.asio", "handler_threw",
                   "a handler in the io_context threw an exception: " + message_of(std::current_exception()));
    }
    is_in_turn_ = false;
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
