#include <phoenix/net/descriptor.hpp>

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/error.hpp>

#include "kernel/op_awaiter.hpp"

#include <fmt/format.h>

#include <cerrno>

#include <poll.h>

namespace phoenix::net {

namespace {

task<> until_ready(int descriptor, short events) {
    detail::op_awaiter<poll_op> polling(descriptor, events);
    // poll(2) would ignore a negative descriptor, and so wait for ever.
    int result = -EBADF;
    if (descriptor >= 0) {
        result = co_await polling;
    }
    if (result < 0) {
        const std::string what = fmt::format("wait for the descriptor {}", descriptor);
        co_return co_await detail::fail_with(detail::result_error(result), what);
    }
}

} // namespace

task<> readable(int descriptor) {
    return until_ready(descriptor, POLLIN);
}

task<> writable(int descriptor) {
    return until_ready(descriptor, POLLOUT);
}

} // namespace phoenix::net
