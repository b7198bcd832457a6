#include "kernel/kernel_driver.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/socket_options.hpp>

#include "kernel/file_calls.hpp"
#include "kernel/udp_calls.hpp"

#include <cerrno>
#include <cstddef>
#include <utility>

#include <sys/resource.h>
#include <unistd.h>

namespace phoenix::net::detail {

namespace {

constexpr std::size_t file_threads_max = 2;

void run_file_op(worker_job& job) noexcept {
    auto& operation = static_cast<file_op&>(job);
    operation.result = run_blocking(operation);
}

int send_pieces(int descriptor, send_op& operation) noexcept {
    constexpr int flags = MSG_NOSIGNAL | MSG_DONTWAIT;
    const iovec& first = operation.pieces.front();
    operation.header.msg_iov = operation.pieces.data();
    operation.header.msg_iovlen = operation.pieces.size();
    const ssize_t sent = operation.pieces.size() == 1
                             ? ::send(descriptor, first.iov_base, first.iov_len, flags)
                             : ::sendmsg(descriptor, &operation.header, flags);
    return sent >= 0 ? static_cast<int>(sent) : -errno;
}

void run_offload_op(worker_job& job) noexcept {
    static_cast<offload_op&>(job).call();
}

} // namespace

void kernel_driver::bind(loop& owner) {
    loop_ = &owner;
    resolver_.emplace(owner);
    file_threads_.emplace(*this, file_threads_max, &run_file_op);
    offload_threads_.emplace(*this, owner.options().offload_threads, &run_offload_op);
    // A process that an offloaded function starts would inherit the blocked signals, and ignore SIGTERM.
    offload_threads_->inherit_signal_mask();
}

handle& kernel_driver::open_stream(const endpoint& peer, const stream_options& options) {
    return attach(detail::open_stream(peer, options));
}

handle& kernel_driver::open_listener(const endpoint& local, const listener_options& options) {
    return attach(detail::open_listener(local, options));
}

handle& kernel_driver::open_udp(const endpoint& local, const udp_options& options) {
    return attach(detail::open_udp(local, options));
}

void kernel_driver::connect_udp(handle& socket, const endpoint& peer) {
    detail::connect_udp(native_descriptor(socket), peer);
}

void kernel_driver::set_membership(handle& socket, const endpoint& group, const std::string& interface,
                                   bool joins) {
    detail::set_membership(native_descriptor(socket), group, interface, joins);
}

void kernel_driver::configure(handle& connection, const stream_options& options) {
    apply(native_descriptor(connection), options, local_endpoint(connection).family());
}

void kernel_driver::release(handle& target, bool reset) noexcept {
    if (!is_usable()) [[unlikely]] {
        // In a forked child, the connection and its operations belong to the parent. Close only the child's descriptor.
        ::close(native_descriptor(target));
        return;
    }
    target.released = true;
    if (reset) {
        reset_on_close(native_descriptor(target));
    }
    if (target.in_flight == 0) {
        close(target);
    }
}

int kernel_driver::shutdown_send(handle& connection) noexcept {
    if (!is_usable()) [[unlikely]] {
        return -static_cast<int>(errc::loop_after_fork);
    }
    return ::shutdown(native_descriptor(connection), SHUT_WR) == 0 ? 0 : -errno;
}

std::size_t kernel_driver::unacknowledged_bytes(handle& connection) noexcept {
    return detail::unacknowledged_bytes(native_descriptor(connection));
}

std::size_t kernel_driver::descriptor_limit() const noexcept {
    rlimit limit{};
    return ::getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : SIZE_MAX;
}

endpoint kernel_driver::local_endpoint(handle& target) {
    return detail::local_endpoint(native_descriptor(target));
}

endpoint kernel_driver::peer_endpoint(handle& target) {
    return detail::peer_endpoint(native_descriptor(target));
}

int kernel_driver::attempt(op& operation) noexcept {
    const int descriptor = native_descriptor(*operation.target);
    if (operation.kind == op_kind::send) {
        return send_pieces(descriptor, static_cast<send_op&>(operation));
    }
    if (operation.kind == op_kind::recv_from) {
        return receive_datagrams(descriptor, static_cast<recv_from_op&>(operation));
    }
    if (operation.kind == op_kind::send_to) {
        return send_datagrams(descriptor, static_cast<send_to_op&>(operation));
    }
    PHOENIX_ASSERT(operation.kind == op_kind::accept, "this operation cannot be attempted", operation.kind);
    owned_fd connection(::accept4(descriptor, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
    if (!connection) {
        return -errno;
    }
    try {
        static_cast<accept_op&>(operation).accepted = &attach(std::move(connection));
        return 0;
    } catch (const std::system_error& refused) {
        return -refused.code().value();
    }
}

bool kernel_driver::submit_to_threads(file_op& operation) noexcept {
    if (operation.target != nullptr) {
        operation.descriptor = native_descriptor(*operation.target);
    }
    if (operation.kind == op_kind::file_size) {
        // The size of an open file is in memory, so this does not block.
        return done_inline(operation, run_blocking(operation));
    }
    return submit_to(*file_threads_, operation, operation);
}

bool kernel_driver::submit_to_threads(offload_op& operation) noexcept {
    return submit_to(*offload_threads_, operation, operation);
}

bool kernel_driver::submit_to(worker_pool& threads, op& operation, worker_job& job) noexcept {
    if (const int refusal = threads.submit(job); refusal != 0) {
        return done_inline(operation, refusal);
    }
    operation.state = op_state::queued;
    operation_begins(operation.target);
    return false;
}

bool kernel_driver::cancel_on_threads(op& operation) noexcept {
    if (operation.kind == op_kind::resolve) {
        resolver_->cancel(static_cast<resolve_op&>(operation));
        return true;
    }
    if (operation.state != op_state::queued) {
        return false;
    }
    auto* const offloaded =
        operation.kind == op_kind::offload ? static_cast<offload_op*>(&operation) : nullptr;
    const bool is_taken_back = offloaded != nullptr
                                   ? offload_threads_->take_back(*offloaded)
                                   : file_threads_->take_back(static_cast<file_op&>(operation));
    if (!is_taken_back) {
        // A thread has begun the operation, which will end with its own result.
        operation.state = op_state::cancelling;
        if (offloaded != nullptr) {
            offloaded->stop_source.request_stop();
        }
        return true;
    }
    handle* const target = operation.target;
    loop_->complete_cancelled(operation);
    operation_ended(target);
    return true;
}

void kernel_driver::complete_finished() noexcept {
    resolver_->complete_finished();
    while (worker_job* const job = offload_threads_->take_finished()) {
        complete(static_cast<offload_op&>(*job), 0);
    }
    while (worker_job* const job = file_threads_->take_finished()) {
        auto& each = static_cast<file_op&>(*job);
        if (each.kind == op_kind::open_file && each.result >= 0) {
            static_cast<open_file_op&>(each).opened = &attach_file(each.result);
        }
        complete(each, each.result);
    }
}

void kernel_driver::stop_threads() noexcept {
    offload_threads_.reset();
    file_threads_.reset();
    resolver_.reset();
}

} // namespace phoenix::net::detail
