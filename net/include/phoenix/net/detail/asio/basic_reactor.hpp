// The reactor for an io_context of standalone Asio or Boost.Asio. Programs include asio_driver.hpp or boost.hpp.
#pragma once

#include <phoenix/net/detail/asio/frame_allocator.hpp>
#include <phoenix/net/detail/asio/reactor.hpp>
#include <phoenix/net/detail/machine_time.hpp>
#include <phoenix/net/error.hpp>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <system_error>
#include <utility>

namespace phoenix::net::detail {

/// The types and constants of the Asio that `Context` belongs to. Asio's functions are found by their arguments.
template <class Context>
struct asio_traits;

template <class Context>
class basic_reactor_socket final : public reactor_socket {
    using traits = asio_traits<Context>;
    using socket_type = typename traits::protocol::socket;
    using error_code = typename traits::error_code;

public:
    basic_reactor_socket(Context& context, reactor_events& events, int descriptor)
        : events_(events), socket_(context) {
        error_code error;
        // Asio needs the family only for calls that this class does not make.
        socket_.assign(typename traits::protocol(AF_UNSPEC, 0), descriptor, error);
        if (error) {
            // epoll reports ENOSPC at `fs.epoll.max_user_watches`. Users would suspect a full disk, so report ENOBUFS.
            throw std::system_error(error.value() == ENOSPC ? ENOBUFS : error.value(),
                                    std::system_category());
        }
    }

    ~basic_reactor_socket() override { close(); }

    [[nodiscard]] int descriptor() noexcept override { return socket_.native_handle(); }

    void receive(op& operation, std::span<std::byte> buffer) override {
        socket_.async_receive(typename traits::mutable_buffer(buffer.data(), buffer.size()),
                              handler_for(operation, direction::in));
    }

    void peek(op& operation, std::span<std::byte> buffer) override {
        socket_.async_receive(typename traits::mutable_buffer(buffer.data(), buffer.size()),
                              socket_type::message_peek, handler_for(operation, direction::in));
    }

    void send(op& operation, std::span<const std::byte> data) override {
        socket_.async_send(typename traits::const_buffer(data.data(), data.size()),
                           handler_for(operation, direction::out));
    }

    void wait_until_ready(op& operation, direction which) override {
        socket_.async_wait(which == direction::in ? socket_type::wait_read : socket_type::wait_write,
                           handler_for(operation, which));
    }

    void cancel(direction which) noexcept override {
        signal(which).emit(traits::cancellation_type::terminal);
    }

    void close() noexcept override {
        error_code ignored;
        socket_.close(ignored);
    }

private:
    struct handler {
        using allocator_type = frame_allocator<void>;
        using cancellation_slot_type = typename traits::cancellation_slot;

        [[nodiscard]] allocator_type get_allocator() const noexcept { return {}; }

        [[nodiscard]] cancellation_slot_type get_cancellation_slot() const noexcept { return slot; }

        void operator()(const error_code& error, std::size_t bytes = 0) const noexcept {
            events->on_result(*operation,
                              error && error != traits::eof ? -error.value() : static_cast<int>(bytes));
        }

        reactor_events* events;
        op* operation;
        cancellation_slot_type slot;
    };

    [[nodiscard]] auto& signal(direction which) noexcept { return which == direction::in ? in_ : out_; }

    [[nodiscard]] handler handler_for(op& operation, direction which) noexcept {
        return {&events_, &operation, signal(which).slot()};
    }

    reactor_events& events_;
    socket_type socket_;
    typename traits::cancellation_signal in_;
    typename traits::cancellation_signal out_;
};

/// The state that a reactor shares with the handlers of its timer and of wake(), which may outlive it. At most one
/// wake() handler is pending, and it lives in `wake_memory`, so wake() allocates nothing.
struct reactor_state {
    /// Null after the reactor was destroyed.
    reactor_events* events = nullptr;
    monotonic_time armed = no_deadline;
    std::atomic<bool> wake_is_pending{false};
    alignas(std::max_align_t) std::byte wake_memory[192];
};

template <class T>
struct wake_allocator {
    using value_type = T;

    explicit wake_allocator(reactor_state& owner) noexcept : state(&owner) {}

    template <class U>
    explicit wake_allocator(const wake_allocator<U>& other) noexcept : state(other.state) {}

    [[nodiscard]] T* allocate(std::size_t count) noexcept {
        PHOENIX_ASSERT(count * sizeof(T) <= sizeof state->wake_memory,
                       "this version of Asio needs more memory for a handler: enlarge wake_memory",
                       count * sizeof(T), sizeof state->wake_memory);
        return reinterpret_cast<T*>(state->wake_memory);
    }

    void deallocate(T*, std::size_t) noexcept {}

    friend bool operator==(const wake_allocator& left, const wake_allocator& right) noexcept = default;

    reactor_state* state;
};

struct wake_handler {
    using allocator_type = wake_allocator<void>;

    [[nodiscard]] allocator_type get_allocator() const noexcept { return allocator_type(*state); }

    void operator()() const noexcept {
        state->wake_is_pending.exchange(false);
        if (state->events != nullptr) {
            state->events->on_wake();
        }
    }

    std::shared_ptr<reactor_state> state;
};

template <class Context>
class basic_reactor final : public reactor {
    using traits = asio_traits<Context>;
    using work_guard = typename traits::template work_guard<typename Context::executor_type>;

public:
    /// Creates an io_context with this concurrency hint if `host` is null.
    explicit basic_reactor(Context* host, int hint = 1) try
        : own_context_(host == nullptr ? std::make_unique<Context>(hint) : nullptr),
          context_(host == nullptr ? *own_context_ : *host), timer_(context_) {
        hold(false);
    } catch (const typename traits::system_error& refused) {

        throw_error(make_error(refused.code().value()), "open Asio's event loop (epoll, eventfd, timerfd)");
    }

    ~basic_reactor() override { state_->events = nullptr; }

    /// Returns the io_context that hosts a loop. Throws errc::not_supported if there is none of this type.
    [[nodiscard]] static Context& context_of(loop& guest) {
        return *static_cast<Context*>(hosting_context(guest, traits::context_name));
    }

    [[nodiscard]] void* context_if(std::string_view name) const noexcept override {
        return name == traits::context_name ? &context_ : nullptr;
    }

    void bind(reactor_events& events) noexcept override { state_->events = &events; }

    [[nodiscard]] bool owns_context() const noexcept override { return own_context_ != nullptr; }

    [[nodiscard]] bool runs_in_this_thread() const noexcept override {
        return context_.get_executor().running_in_this_thread();
    }

    [[nodiscard]] bool is_stopped() const noexcept override { return context_.stopped(); }

    [[nodiscard]] std::unique_ptr<reactor_socket> adopt(int descriptor) override {
        return std::make_unique<basic_reactor_socket<Context>>(context_, *state_->events, descriptor);
    }

    void run_one(bool waits) override {
        std::optional<borrowed_run> borrowed;
        if (!owns_context()) {
            borrowed.emplace(context_);
        }
        if (waits) {
            context_.run_one();
        } else {
            context_.poll_one();
        }
    }

    void arm(monotonic_time deadline) override {
        if (deadline == no_deadline) {
            // An armed timer would keep the host's run() from returning.
            if (std::exchange(state_->armed, no_deadline) != no_deadline) {
                timer_.cancel();
            }
            return;
        }
        // Asio's clock stands still during a suspension. A timer that was armed before one is late by its length, so
        // an earlier deadline does not suffice to keep the timer.
        constexpr nanoseconds wait_max = std::chrono::hours(24);
        constexpr nanoseconds lateness_max = std::chrono::milliseconds(1);
        const monotonic_time now = machine_time();
        const auto due = std::chrono::steady_clock::now() + (std::clamp(deadline, now, now + wait_max) - now);
        if (deadline >= state_->armed && timer_.expiry() <= due + lateness_max) {
            return;
        }
        state_->armed = deadline;
        timer_.expires_at(due);
        timer_.async_wait(timer_handler{state_, deadline});
    }

    void hold(bool busy) override {
        if (!busy && !owns_context()) {
            work_.reset();
        } else if (!work_) {
            work_.emplace(context_.get_executor());
        }
    }

    [[nodiscard]] bool is_waking() const noexcept override { return state_->wake_is_pending.load(); }

    void wake() noexcept override {
        // If the flag was already set, a handler is pending. It will clear the flag, and then see this thread's writes.
        if (!state_->wake_is_pending.exchange(true)) {
            post(context_, wake_handler{state_});
        }
    }

private:
    struct timer_handler {
        using allocator_type = frame_allocator<void>;

        [[nodiscard]] allocator_type get_allocator() const noexcept { return {}; }

        void operator()(const typename traits::error_code& canceled) const noexcept {
            if (state->events != nullptr && !canceled) {
                // The timer may have been armed again after this handler was queued.
                if (state->armed == deadline) {
                    state->armed = no_deadline;
                }
                state->events->on_timer();
            }
        }

        std::shared_ptr<reactor_state> state;
        monotonic_time deadline;
    };

    /// Makes the program's io_context wait for events, even if it was stopped or has no work.
    class borrowed_run {
    public:
        explicit borrowed_run(Context& context) : context_(context), guard_(context.get_executor()) {
            restart();
        }

        ~borrowed_run() {
            if (!context_.stopped()) {
                // Releasing the guard stops an idle context, whose next run() would then return at once.
                guard_.reset();
                restart();
            }
        }

    private:
        void restart() {
            if (context_.stopped()) {
                context_.restart();
            }
        }

        Context& context_;
        work_guard guard_;
    };

    const std::unique_ptr<Context> own_context_;
    Context& context_;
    std::optional<work_guard> work_;
    typename traits::steady_timer timer_;
    const std::shared_ptr<reactor_state> state_ = std::make_shared<reactor_state>();
};

} // namespace phoenix::net::detail
