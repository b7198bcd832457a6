#include <phoenix/net/offload.hpp>

#include <phoenix/net/error.hpp>

#include "kernel/op_awaiter.hpp"
#include "offload_op.hpp"

namespace phoenix::net::detail {

task<std::error_code> call_on_worker(std::function<void(std::stop_token)> work, bool needs_token) {
    op_awaiter<offload_op> call(work);
    if (needs_token) {
        call.stop_source = std::stop_source();
    }
    const int result = co_await call;
    co_return result < 0 ? result_error(result) : std::error_code();
}

} // namespace phoenix::net::detail
