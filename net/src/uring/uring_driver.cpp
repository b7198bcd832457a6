#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include "file_op.hpp"
#include "kernel/file_calls.hpp"
#include "kernel/kernel_driver.hpp"
#include "kernel/poll_set.hpp"
#include "kernel/socket.hpp"
#include "uring/ring.hpp"

#include <liburing.h>

#include <cerrno>
#include <ctime>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <unistd.h>

namespace phoenix::net {

namespace {

using detail::ring;

// Values of `user_data` that are not the address of an `op`.
constexpr std::uint64_t ignored_tag = 0;
constexpr std::uint64_t wake_tag = 1;
constexpr std::uint64_t polls_tag = 2;

class uring_handle final : public handle, public detail::pooled {
public:
    explicit uring_handle(int descriptor) noexcept : descriptor(descriptor) {}

    /// -1 after unbind().
    int descriptor;
    /// Only for listeners and UDP: an epoll instance that contains the socket. The ring polls it instead of the socket. An
    /// operation keeps its file open, and the kernel cancels the operations of a dead process only some 10 ms later. A
    /// restarted program would find its address in use. An epoll instance does not keep its members open.
    owned_fd watcher;
    /// An epoll instance that is readable while a stream has room for output. Only for a stream whose peer has ended its
    /// side and does not read. The ring cannot wait for such a socket, since its polls always include POLLRDHUP.
    owned_fd room_watcher;
};

int descriptor_of(const op& operation) noexcept {
    return static_cast<const uring_handle&>(*operation.target).descriptor;
}

/// True if the driver submits operations of this kind to io_uring.
[[nodiscard]] bool ring_takes(op_kind kind) noexcept {
    switch (kind) {
    case op_kind::open_file:
    case op_kind::read_at:
    case op_kind::write_at:
    case op_kind::sync_data:
    case op_kind::preallocate:
    case op_kind::rename:
    case op_kind::remove_file:
    case op_kind::create_directory:
        return true;
    default:
        // io_uring can resize files only since Linux 6.9, and cannot list directories. `sync_directory` needs two
        // system calls, but a submission queue entry performs only one.
        return false;
    }
}

/// Fills the entry, except its user data. Precondition: ring_takes(operation.kind).
void prepare_file_entry(io_uring_sqe& entry, const file_op& operation) noexcept {
    const int descriptor = operation.descriptor;
    switch (operation.kind) {
    case op_kind::open_file: {
        const auto& opening = static_cast<const open_file_op&>(operation);
        ::io_uring_prep_openat(&entry, AT_FDCWD, opening.path, detail::native_flags(opening.options),
                               opening.options.permissions);
        break;
    }
    case op_kind::read_at: {
        const auto& reading = static_cast<const read_at_op&>(operation);
        ::io_uring_prep_read(&entry, descriptor, reading.buffer.data(),
                             static_cast<unsigned>(reading.buffer.size()), reading.offset);
        break;
    }
    case op_kind::write_at: {
        const auto& writing = static_cast<const write_at_op&>(operation);
        ::io_uring_prep_write(&entry, descriptor, writing.data.data(),
                              static_cast<unsigned>(writing.data.size()), writing.offset);
        entry.rw_flags = writing.is_durable ? RWF_DSYNC : 0;
        break;
    }
    case op_kind::sync_data:
        ::io_uring_prep_fsync(&entry, descriptor, IORING_FSYNC_DATASYNC);
        break;
    case op_kind::preallocate: {
        const auto& taking = static_cast<const preallocate_op&>(operation);
        ::io_uring_prep_fallocate(&entry, descriptor, 0, static_cast<off_t>(taking.offset),
                                  static_cast<off_t>(taking.bytes));
        break;
    }
    case op_kind::rename: {
        const auto& renaming = static_cast<const rename_op&>(operation);
        ::io_uring_prep_renameat(&entry, AT_FDCWD, renaming.from, AT_FDCWD, renaming.to, 0);
        break;
    }
    case op_kind::remove_file:
        ::io_uring_prep_unlinkat(&entry, AT_FDCWD, static_cast<const path_op&>(operation).path, 0);
        break;
    case op_kind::create_directory:
        ::io_uring_prep_mkdirat(&entry, AT_FDCWD, static_cast<const path_op&>(operation).path,
                                detail::directory_permissions);
        break;
    default:
        PHOENIX_ASSERT(false, "the ring has no such operation", operation.kind);
    }
}

class uring_driver final : public detail::kernel_driver {
public:
    explicit uring_driver(const loop_options& options)
        : ring_(options.ring_entries), buffers_(ring_, options.receive_buffers, options.receive_buffer_bytes),
          wake_(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)), buffer_bytes_(options.receive_buffer_bytes),
          lent_(options.receive_buffers) {
        if (!wake_) {
            throw_error(make_error(errno), "eventfd");
        }
        for (std::uint32_t id = 0; id < options.receive_buffers; ++id) {
            lent_[id].id = id;
            lent_[id].data = buffers_.data(id);
        }
        eager_.reserve(options.ring_entries);
    }

    ~uring_driver() override {
        // Closes the descriptors that were released since the last turn.
        if (!ring_.is_lost() && ring_.is_enabled()) {
            do {
                submit_closes();
                submit_rest();
            } while (!to_close_.empty());
        }
        close_without_ring();
        stop_threads();
    }

    [[nodiscard]] bool is_usable() const noexcept override { return !ring_.was_forked(); }

    [[nodiscard]] bool runs_here() const noexcept override { return ring_.runs_here(); }

    void give_up() noexcept override;

    [[nodiscard]] const driver_capabilities& capabilities() const noexcept override {
        static constexpr driver_capabilities all{.name = "uring", .recv_stream = true};
        return all;
    }

    handle& attach(owned_fd socket) override {
        handle& attached = *new uring_handle(socket.get());
        static_cast<void>(socket.release());
        return attached;
    }

    void release(handle& target, bool reset) noexcept override {
        if (!is_usable()) [[unlikely]] {
            // A forked child never deletes the handle.
            static_cast<uring_handle&>(target).watcher.reset();
            static_cast<uring_handle&>(target).room_watcher.reset();
        }
        kernel_driver::release(target, reset);
    }

    void unbind(handle& target) noexcept override {
        ::close(std::exchange(static_cast<uring_handle&>(target).descriptor, -1));
    }

    [[nodiscard]] int native_descriptor(handle& target) const noexcept override {
        return static_cast<uring_handle&>(target).descriptor;
    }

    [[nodiscard]] bool submit(op& operation) noexcept override;
    void cancel(op& operation) noexcept override;

    void give_back(lent_buffer& buffer) noexcept override { buffers_.add(buffer.id); }

    [[nodiscard]] bool can_lend() const noexcept override { return buffers_.has_free(); }

    void release_memory() noexcept override { buffers_.shrink(); }

    void turn(monotonic_time deadline) override;
    [[nodiscard]] bool collect_input() noexcept override;

    void arm(monotonic_time) override {}

    void hold(bool) override {}

    void wake() noexcept override {
        if (ring_.was_forked()) [[unlikely]] {
            return;
        }
        const std::uint64_t one = 1;
        // If the counter is full, a wake-up is already pending.
        static_cast<void>(!::write(wake_.get(), &one, sizeof one));
    }

private:
    handle& attach_file(int descriptor) override { return *new uring_handle(descriptor); }

    void close(handle& target) noexcept override;

    [[nodiscard]] bool submit_to_stream(op& operation) noexcept;
    [[nodiscard]] bool submit_when_readable(op& operation) noexcept;
    [[nodiscard]] int attempt_after_poll(op& operation) noexcept;
    [[nodiscard]] bool send_or_watch(send_op& operation) noexcept;
    [[nodiscard]] bool submit_when_ready(poll_op& operation) noexcept;
    /// Completes the operation once the descriptor is readable.
    [[nodiscard]] bool submit_poll(op& operation, int descriptor) noexcept;
    [[nodiscard]] bool submit_file(file_op& operation) noexcept;
    void start(op& operation, io_uring_sqe& entry) noexcept;
    [[nodiscard]] io_uring_sqe& next_entry() noexcept;
    void submit_closes() noexcept;
    void close_without_ring() noexcept;
    void submit_cancel(op& operation) noexcept;
    void submit_late_cancels() noexcept;
    void wait_without_ring(monotonic_time deadline) noexcept;
    void arm_wake() noexcept;
    void arm_polls() noexcept;
    static void check_entered(int result) noexcept;

    [[nodiscard]] nanoseconds time_left(monotonic_time deadline) noexcept {
        if (deadline == monotonic_time::min()) {
            return nanoseconds(0);
        }
        const monotonic_time current = now();
        return deadline <= current ? nanoseconds(0) : deadline - current;
    }

    void enter(monotonic_time deadline) noexcept;
    void submit_rest() noexcept;
    void reap() noexcept;
    /// Completes the operations that have no completion in the ring: eager sends, and the jobs of threads.
    void complete_deferred() noexcept;
    void received(recv_stream_op& operation, int result, std::uint32_t flags) noexcept;
    void sent(send_op& operation, int result) noexcept;
    void handle_completion(const io_uring_cqe& entry) noexcept;

    ring ring_;
    detail::buffer_ring buffers_;
    owned_fd wake_;
    bool wake_is_armed_ = false;
    // True if wake() was called since the last turn, as a worker thread does after each job.
    bool was_woken_ = false;
    // The waits for room in a descriptor. The ring's own poll would also end because the peer has ended its side,
    // although nothing can be written yet (tests/findings/io-uring-poll-for-output-ends-at-half-close.sh).
    const owned_fd epoll_ = detail::open_epoll();
    detail::poll_set polls_{epoll_.get()};
    bool polls_are_armed_ = false;
    const std::uint32_t buffer_bytes_;
    std::vector<lent_buffer> lent_;
    // This turn's eager sends (send_op::eager), which never wait for buffer space. The kernel performs them during
    // submission and reports only failures. So a send that has no completion by the end of the turn has succeeded.
    std::vector<send_op*> eager_;
    // Descriptors whose handles were deleted. The next turn closes these descriptors.
    std::vector<int> to_close_;
    // Operations that were cancelled while the loop was not running, perhaps by a thread that may not use the ring. The
    // next turn submits the cancellations.
    std::vector<op*> late_cancels_;
    bool reaping_ = false;
    // True if completions were reaped since the last turn, to make room for submissions. The next turn must then not
    // wait: these completions woke coroutines that have not run yet.
    bool has_reaped_ = false;
    // True if the last wait with a timeout ended without a completion.
    bool has_timed_out_ = false;
    std::size_t files_in_kernel_ = 0;
};

io_uring_sqe& uring_driver::next_entry() noexcept {
    PHOENIX_ASSERT(!reaping_, "nothing is submitted while completions are taken");
    io_uring_sqe* entry = ::io_uring_get_sqe(&ring_.native());
    while (entry == nullptr) [[unlikely]] {
        if (!ring_.is_enabled()) {
            ring_.enable();
        }
        submit_rest();
        entry = ::io_uring_get_sqe(&ring_.native());
    }
    return *entry;
}

bool uring_driver::submit(op& operation) noexcept {
    if (ring_.is_lost()) [[unlikely]] {
        return done_inline(
            operation, -static_cast<int>(ring_.was_forked() ? errc::loop_after_fork : errc::wrong_thread));
    }
    switch (operation.kind) {
    case op_kind::send:
        if (static_cast<uring_handle&>(*operation.target).room_watcher) [[unlikely]] {
            return send_or_watch(static_cast<send_op&>(operation));
        }
        [[fallthrough]];
    case op_kind::recv:
    case op_kind::recv_stream:
    case op_kind::connect:
        return submit_to_stream(operation);
    // An accept in the ring would keep its port in use after the process has died
    // (tests/findings/io-uring-listener-outlives-its-process.sh).
    case op_kind::accept:
    case op_kind::recv_from:
        return submit_when_readable(operation);
    case op_kind::send_to:
        return done_inline(operation, attempt(operation));
    case op_kind::poll:
        return submit_when_ready(static_cast<poll_op&>(operation));
    case op_kind::resolve:
        return submit_to_resolver(static_cast<resolve_op&>(operation));
    case op_kind::offload:
        return submit_to_threads(static_cast<offload_op&>(operation));
    default:
        PHOENIX_ASSERT(is_file_kind(operation.kind), "the driver knows each kind of operation",
                       operation.kind);
        return submit_file(static_cast<file_op&>(operation));
    }
}

bool uring_driver::submit_to_stream(op& operation) noexcept {
    const int descriptor = descriptor_of(operation);
    io_uring_sqe& entry = next_entry();
    switch (operation.kind) {
    case op_kind::recv: {
        // A stream uses a buffer of its own if none could be lent, or if it receives in bulk.
        buffers_.note_demand(operation.target);
        auto& receiving = static_cast<recv_op&>(operation);
        ::io_uring_prep_recv(&entry, descriptor, receiving.buffer.data(), receiving.buffer.size(), 0);
        break;
    }
    case op_kind::recv_stream:
        ::io_uring_prep_recv_multishot(&entry, descriptor, nullptr, 0, 0);
        entry.flags |= IOSQE_BUFFER_SELECT;
        entry.buf_group = detail::buffer_ring::group;
        break;
    case op_kind::send: {
        auto& sending = static_cast<send_op&>(operation);
        // MSG_WAITALL turns a short eager send into a failure, so that the kernel reports it. Other sends
        // must not have this flag: after a partial send, the kernel would try to send the rest, and if that
        // failed, it would report only the number of bytes sent, not the error.
        const int flags = MSG_NOSIGNAL | (sending.eager ? MSG_WAITALL | MSG_DONTWAIT : 0);
        // If the ring cannot wait for the socket, a sendmsg fails with EAGAIN, whereas a send would block a thread.
        if (sending.pieces.size() == 1 && sending.eager) {
            const iovec& piece = sending.pieces.front();
            ::io_uring_prep_send(&entry, descriptor, piece.iov_base, piece.iov_len, flags);
        } else {
            sending.header.msg_iov = sending.pieces.data();
            sending.header.msg_iovlen = sending.pieces.size();
            ::io_uring_prep_sendmsg(&entry, descriptor, &sending.header, static_cast<unsigned>(flags));
        }
        sending.reported = false;
        if (sending.eager) {
            entry.flags |= IOSQE_CQE_SKIP_SUCCESS;
            eager_.push_back(&sending);
        }
        break;
    }
    case op_kind::connect: {
        const endpoint& peer = static_cast<connect_op&>(operation).peer;
        ::io_uring_prep_connect(&entry, descriptor, peer.data(), peer.size());
        break;
    }
    default:
        break;
    }
    start(operation, entry);
    return false;
}

void uring_driver::start(op& operation, io_uring_sqe& entry) noexcept {
    ::io_uring_sqe_set_data(&entry, &operation);
    operation.state = op_state::in_flight;
    operation_begins(operation.target);
}

bool uring_driver::submit_when_readable(op& operation) noexcept {
    if (const int result = attempt(operation); result != -EAGAIN) {
        return done_inline(operation, result);
    }
    auto& socket = static_cast<uring_handle&>(*operation.target);
    if (!socket.watcher) {
        socket.watcher = detail::open_watcher(socket.descriptor, POLLIN);
    }
    return socket.watcher ? submit_poll(operation, socket.watcher.get()) : done_inline(operation, -errno);
}

int uring_driver::attempt_after_poll(op& operation) noexcept {
    const int result = attempt(operation);
    if (result == -EAGAIN) [[unlikely]] {
        // This cannot hide an arrival, since each wait is preceded by another attempt.
        detail::clear_watcher(static_cast<uring_handle&>(*operation.target).watcher.get());
    }
    return result;
}

bool uring_driver::send_or_watch(send_op& operation) noexcept {
    if (const int result = attempt(operation); result != -EAGAIN || operation.eager) {
        return done_inline(operation, result);
    }
    return submit_poll(operation, static_cast<uring_handle&>(*operation.target).room_watcher.get());
}

bool uring_driver::submit_when_ready(poll_op& operation) noexcept {
    if (operation.events == POLLIN) {
        return submit_poll(operation, operation.descriptor);
    }
    const int result = polls_.add(operation);
    return result != -EAGAIN && done_inline(operation, result);
}

bool uring_driver::submit_poll(op& operation, int descriptor) noexcept {
    io_uring_sqe& entry = next_entry();
    ::io_uring_prep_poll_add(&entry, descriptor, POLLIN);
    start(operation, entry);
    return false;
}

bool uring_driver::submit_file(file_op& operation) noexcept {
    if (!ring_takes(operation.kind)) {
        return submit_to_threads(operation);
    }
    if (operation.target != nullptr) {
        operation.descriptor = descriptor_of(operation);
    }
    if (operation.kind == op_kind::open_file) {
        // Submits the pending closes first, so that their descriptors are free for the new file.
        submit_closes();
    }
    io_uring_sqe& entry = next_entry();
    prepare_file_entry(entry, operation);
    start(operation, entry);
    ++files_in_kernel_;
    return false;
}

void uring_driver::cancel(op& operation) noexcept {
    if (!operation.is_cancellable() || cancel_on_threads(operation)) {
        return;
    }
    if (operation.kind == op_kind::poll && static_cast<poll_op&>(operation).events != POLLIN) {
        polls_.remove(static_cast<poll_op&>(operation));
        loop_->complete_cancelled(operation);
        return;
    }
    operation.state = op_state::cancelling;
    if (ring_.is_lost()) [[unlikely]] {
        // The ring cannot complete the operation any more. After a fork, the operation continues in the parent process.
        complete(operation, -ECANCELED);
        return;
    }
    if (!loop_->on_own_thread()) [[unlikely]] {
        late_cancels_.push_back(&operation);
        return;
    }
    submit_cancel(operation);
}

void uring_driver::submit_cancel(op& operation) noexcept {
    // The result of the cancellation does not matter: the cancelled operation has a completion of its own.
    io_uring_sqe& entry = next_entry();
    ::io_uring_prep_cancel(&entry, &operation, 0);
    ::io_uring_sqe_set_data64(&entry, ignored_tag);
    entry.flags |= IOSQE_CQE_SKIP_SUCCESS;
}

void uring_driver::submit_late_cancels() noexcept {
    for (op* const each : std::exchange(late_cancels_, {})) {
        // The operation may have ended in the meantime.
        if (each->state == op_state::cancelling) {
            submit_cancel(*each);
        }
    }
}

void uring_driver::close(handle& target) noexcept {
    owned_fd closed(native_descriptor(target));
    if (closed && !ring_.is_lost() && loop_->on_own_thread()) {
        to_close_.push_back(closed.release());
    }
    delete &static_cast<uring_handle&>(target);
}

void uring_driver::close_without_ring() noexcept {
    for (const int each : std::exchange(to_close_, {})) {
        ::close(each);
    }
}

void uring_driver::submit_closes() noexcept {
    while (!to_close_.empty()) {
        const int descriptor = to_close_.back();
        to_close_.pop_back();
        io_uring_sqe& entry = next_entry();
        ::io_uring_prep_close(&entry, descriptor);
        ::io_uring_sqe_set_data64(&entry, ignored_tag);
        entry.flags |= IOSQE_CQE_SKIP_SUCCESS;
    }
}

void uring_driver::arm_wake() noexcept {
    io_uring_sqe& entry = next_entry();
    ::io_uring_prep_poll_multishot(&entry, wake_.get(), POLLIN);
    ::io_uring_sqe_set_data64(&entry, wake_tag);
    wake_is_armed_ = true;
}

void uring_driver::arm_polls() noexcept {
    io_uring_sqe& entry = next_entry();
    ::io_uring_prep_poll_add(&entry, epoll_.get(), POLLIN);
    ::io_uring_sqe_set_data64(&entry, polls_tag);
    polls_are_armed_ = true;
}

void uring_driver::turn(monotonic_time deadline) {
    if (ring_.is_lost()) [[unlikely]] {
        wait_without_ring(deadline);
        return;
    }
    if (!ring_.is_enabled()) {
        ring_.enable();
    }
    if (!wake_is_armed_) {
        arm_wake();
    }
    if (!polls_.empty() && !polls_are_armed_) [[unlikely]] {
        arm_polls();
    }
    if (!late_cancels_.empty()) [[unlikely]] {
        submit_late_cancels();
    }
    submit_closes();
    buffers_.publish();
    enter(has_reaped_ ? monotonic_time::min() : deadline);
    reap();
    submit_closes();
    submit_rest();
    has_reaped_ = false;
    complete_deferred();
}

bool uring_driver::collect_input() noexcept {
    if (ring_.is_lost() || !ring_.is_enabled()) [[unlikely]] {
        return true;
    }
    if (!polls_.empty() && !polls_are_armed_) [[unlikely]] {
        arm_polls();
    }
    // Since Linux 6.13, one call performs at most 20 deferred completions. The loop ends, since it neither submits an
    // operation again nor publishes more buffers.
    buffers_.publish();
    do {
        has_reaped_ = false;
        check_entered(::io_uring_submit_and_get_events(&ring_.native()));
        reap();
    } while (has_reaped_ || ::io_uring_sq_ready(&ring_.native()) > 0);
    complete_deferred();
    return true;
}

void uring_driver::give_up() noexcept {
    // Reap first: pending completions may hold the descriptors of opened files, and these must not leak.
    reap();
    // The kernel may continue an operation on a file after the ring is closed. It would then use memory that the loop
    // has freed.
    PHOENIX_ASSERT(
        files_in_kernel_ == 0,
        "a loop on io_uring is destroyed on another thread, while an operation on a file is in progress: let "
        "these operations end first",
        files_in_kernel_);
    ring_.give_up();
    for (op* const each : std::exchange(late_cancels_, {})) {
        if (each->state == op_state::cancelling) {
            complete(*each, -ECANCELED);
        }
    }
    close_without_ring();
}

void uring_driver::wait_without_ring(monotonic_time deadline) noexcept {
    // Without a ring, tasks can still wait for timers and for other threads.
    const nanoseconds left = time_left(deadline);
    const auto seconds = std::chrono::floor<std::chrono::seconds>(left);
    const timespec timeout{.tv_sec = seconds.count(), .tv_nsec = (left - seconds).count()};
    pollfd woken{.fd = wake_.get(), .events = POLLIN, .revents = 0};
    static_cast<void>(::ppoll(&woken, 1, deadline == no_deadline ? nullptr : &timeout, nullptr));
    std::uint64_t count = 0;
    static_cast<void>(!::read(wake_.get(), &count, sizeof count));
    complete_finished();
}

/// Asserts that io_uring_enter succeeded, or failed with an error after which the caller can try again.
void uring_driver::check_entered(int result) noexcept {
    PHOENIX_ASSERT(result != -EEXIST, "a loop on io_uring is run by one thread", result);
    PHOENIX_ASSERT(result >= 0 || result == -EINTR || result == -ETIME || result == -EAGAIN ||
                       result == -EBUSY || result == -ENOMEM,
                   "io_uring_enter failed: the ring was closed, or the kernel has lost a completion", result);
}

void uring_driver::enter(monotonic_time deadline) noexcept {
    io_uring& native = ring_.native();
    if (deadline == no_deadline) {
        check_entered(ring_.submit_and_wait(nullptr));
        return;
    }
    nanoseconds left = time_left(deadline);
    // The kernel starts a timeout only after it has performed the submissions, and each send takes microseconds. So a
    // loop that is driven by its timers submits first, and computes the timeout afterwards. A loop that is driven by
    // completions seldom reaches its timeout, and saves the second system call
    // (tests/findings/io-uring-timeout-starts-after-submission.sh).
    if (left == nanoseconds(0) || (has_timed_out_ && ::io_uring_sq_ready(&native) > 0)) {
        check_entered(::io_uring_submit_and_get_events(&native));
        if (left == nanoseconds(0)) {
            return;
        }
        left = time_left(deadline);
    }
    const auto seconds = std::chrono::floor<std::chrono::seconds>(left);
    const __kernel_timespec timeout{.tv_sec = seconds.count(), .tv_nsec = (left - seconds).count()};
    check_entered(ring_.submit_and_wait(&timeout));
    has_timed_out_ = ::io_uring_cq_ready(&native) == 0;
}

void uring_driver::submit_rest() noexcept {
    // The kernel accepts no submissions while the completion queue overflows, so reap between attempts.
    while (::io_uring_sq_ready(&ring_.native()) > 0) {
        check_entered(::io_uring_submit_and_get_events(&ring_.native()));
        reap();
    }
}

void uring_driver::reap() noexcept {
    io_uring& native = ring_.native();
    reaping_ = true;
    for (;;) {
        unsigned head = 0;
        unsigned count = 0;
        io_uring_cqe* entry = nullptr;
        io_uring_for_each_cqe(&native, head, entry) {
            handle_completion(*entry);
            ++count;
        }
        ::io_uring_cq_advance(&native, count);
        has_reaped_ |= count > 0;
        if (!::io_uring_cq_has_overflow(&native) || !ring_.runs_here()) [[likely]] {
            reaping_ = false;
            return;
        }
        check_entered(::io_uring_get_events(&native));
    }
}

void uring_driver::handle_completion(const io_uring_cqe& entry) noexcept {
    if (entry.user_data == ignored_tag) {
        return;
    }
    if (entry.user_data == wake_tag) {
        was_woken_ = true;
        wake_is_armed_ = (entry.flags & IORING_CQE_F_MORE) != 0;
        return;
    }
    if (entry.user_data == polls_tag) [[unlikely]] {
        polls_are_armed_ = false;
        polls_.complete_ready(*loop_);
        return;
    }
    auto& operation = *reinterpret_cast<op*>(entry.user_data);
    switch (operation.kind) {
    case op_kind::recv_stream:
        received(static_cast<recv_stream_op&>(operation), entry.res, entry.flags);
        break;
    case op_kind::send:
        sent(static_cast<send_op&>(operation), entry.res);
        break;
    case op_kind::accept:
    case op_kind::recv_from:
        complete(operation, entry.res < 0 ? entry.res : attempt_after_poll(operation));
        break;
    case op_kind::open_file:
        if (entry.res >= 0) {
            static_cast<open_file_op&>(operation).opened = &attach_file(entry.res);
        }
        [[fallthrough]];
    default:
        if (is_file_kind(operation.kind)) {
            PHOENIX_ASSERT(files_in_kernel_ > 0, "each operation on a file ends once", files_in_kernel_);
            --files_in_kernel_;
        }
        complete(operation, entry.res);
        break;
    }
}

void uring_driver::received(recv_stream_op& operation, int result, std::uint32_t flags) noexcept {
    if ((flags & IORING_CQE_F_BUFFER) != 0) {
        lent_buffer& buffer = lent_[flags >> IORING_CQE_BUFFER_SHIFT];
        buffers_.take(operation.target);
        if (result > 0) {
            PHOENIX_ASSERT(std::cmp_less_equal(result, buffer_bytes_), "received data fits its buffer",
                           result, buffer_bytes_);
            buffer.size = static_cast<std::uint32_t>(result);
            operation.arrived(operation, buffer);
        } else {
            give_back(buffer);
        }
    } else if (result == -ENOBUFS) {
        buffers_.note_demand(operation.target);
    }
    if ((flags & IORING_CQE_F_MORE) == 0) {
        complete(operation, result);
    }
}

void uring_driver::sent(send_op& operation, int result) noexcept {
    if (operation.eager) {
        // complete_deferred() completes the operation at the end of the turn.
        operation.result = result;
        operation.reported = true;
        return;
    }
    auto& socket = static_cast<uring_handle&>(*operation.target);
    if (socket.room_watcher && result >= 0) [[unlikely]] {
        result = attempt(operation);
    } else if (result == -EAGAIN) [[unlikely]] {
        socket.room_watcher = detail::open_watcher(socket.descriptor, POLLOUT);
        result = socket.room_watcher ? -EAGAIN : -errno;
    }
    complete(operation, result);
}

void uring_driver::complete_deferred() noexcept {
    for (send_op* const each : eager_) {
        complete(*each, each->reported ? each->result : static_cast<int>(each->total_bytes));
    }
    eager_.clear();
    if (std::exchange(was_woken_, false)) {
        complete_finished();
    }
}

} // namespace

std::unique_ptr<driver> make_uring_driver(const loop_options& options) {
    return std::make_unique<uring_driver>(options);
}

} // namespace phoenix::net
