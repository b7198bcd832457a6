// The common part of the drivers for real machines: sockets, clocks, random numbers, and threads for name lookups,
// files and offload().
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include "file_op.hpp"
#include "kernel/machine.hpp"
#include "kernel/resolver.hpp"
#include "kernel/socket.hpp"
#include "kernel/worker_pool.hpp"
#include "offload_op.hpp"

#include <cerrno>
#include <optional>

namespace phoenix::net::detail {

class kernel_driver : public driver {
public:
    void bind(loop& owner) override;

    handle& open_stream(const endpoint& peer, const stream_options& options) override;
    handle& open_listener(const endpoint& local, const listener_options& options) override;
    handle& open_udp(const endpoint& local, const udp_options& options) override;
    void connect_udp(handle& socket, const endpoint& peer) override;
    void set_membership(handle& socket, const endpoint& group, const std::string& interface,
                        bool joins) override;
    void configure(handle& connection, const stream_options& options) override;
    void release(handle& target, bool reset) noexcept override;
    [[nodiscard]] int shutdown_send(handle& connection) noexcept override;
    [[nodiscard]] std::size_t unacknowledged_bytes(handle& connection) noexcept override;
    [[nodiscard]] std::size_t descriptor_limit() const noexcept override;
    endpoint local_endpoint(handle& target) override;
    endpoint peer_endpoint(handle& target) override;

    [[nodiscard]] monotonic_time now() noexcept override { return machine::now(); }

    [[nodiscard]] wall_time wall_now() noexcept override { return machine::wall_now(); }

    [[nodiscard]] nanoseconds thread_time() noexcept override { return machine::thread_time(); }

    [[nodiscard]] std::uint64_t random() noexcept override { return machine_.random(); }

    void random_bytes(std::span<std::byte> out) override { machine::random_bytes(out); }

protected:
    /// Takes over the descriptor of a file that a thread has opened.
    virtual handle& attach_file(int descriptor) = 0;

    /// Closes and deletes a released handle on which no operation is in progress.
    virtual void close(handle& target) noexcept = 0;

    [[nodiscard]] static bool done_inline(op& operation, int result) noexcept {
        operation.result = as_failure(result);
        operation.state = op_state::done;
        return true;
    }

    /// Performs an accept_op, send_op, recv_from_op or send_to_op without waiting. Returns its result, which may be -EAGAIN.
    [[nodiscard]] int attempt(op& operation) noexcept;

    [[nodiscard]] bool submit_to_resolver(resolve_op& operation) noexcept {
        return resolver_->submit(operation);
    }

    /// Runs a file operation: immediately if it cannot block, otherwise on a thread. Returns true if it has completed.
    [[nodiscard]] bool submit_to_threads(file_op& operation) noexcept;
    [[nodiscard]] bool submit_to_threads(offload_op& operation) noexcept;

    /// Cancels an operation that was submitted to the resolver or to the threads. Returns false for other operations.
    [[nodiscard]] bool cancel_on_threads(op& operation) noexcept;

    void complete_finished() noexcept;

    void complete(op& operation, int result) noexcept {
        // Without runs_here(), the loop is being destroyed, and the kernel has cancelled what an ended thread began.
        const bool is_aborted =
            result == -ECANCELED && operation.state != op_state::cancelling && runs_here();
        operation.result = is_aborted ? as_failure(result) : result;
        handle* const target = operation.target;
        loop_->complete(operation);
        operation_ended(target);
    }

    /// `target` is null for operations on paths.
    static void operation_begins(handle* target) noexcept {
        if (target != nullptr) {
            ++target->in_flight;
        }
    }

    void operation_ended(handle* target) noexcept {
        if (target == nullptr) {
            return;
        }
        PHOENIX_ASSERT(target->in_flight > 0, "each operation on a handle ends once", target->in_flight);
        if (--target->in_flight == 0 && target->released) {
            close(*target);
        }
    }

    /// The derived class must call this in its destructor, since the threads call that class's override of wake().
    void stop_threads() noexcept;

    loop* loop_ = nullptr;

private:
    /// Converts the result of an operation that was not cancelled. io_uring reports -ECANCELED if it cannot start a
    /// worker thread. Callers would take that for a stop, or submit the operation again forever.
    [[nodiscard]] static int as_failure(int result) noexcept {
        return result == -ECANCELED ? -static_cast<int>(errc::no_thread) : result;
    }

    [[nodiscard]] bool submit_to(worker_pool& threads, op& operation, worker_job& job) noexcept;

    machine machine_;
    // Each kind of work has its own threads, so that slow work of one kind cannot starve the others.
    std::optional<resolver> resolver_;
    std::optional<worker_pool> file_threads_;
    std::optional<worker_pool> offload_threads_;
};

} // namespace phoenix::net::detail
