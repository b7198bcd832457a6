// Repeats a file operation that was interrupted before it had any effect.
#pragma once

#include <phoenix/net/task.hpp>

#include "kernel/op_awaiter.hpp"

#include <cerrno>

namespace phoenix::net::detail {

/// Awaits the operation, and repeats it while its result is -EINTR. EINTR comes from a signal, or from a cancellation
/// while an io_uring worker thread runs the operation. If the task was cancelled, the next attempt gives -ECANCELED.
template <class Op>
task<int> uninterrupted(op_awaiter<Op>& operation) {
    int result = -EINTR;
    while (result == -EINTR) {
        operation.state = op_state::idle;
        result = co_await operation;
    }
    co_return result;
}

} // namespace phoenix::net::detail
