#include <phoenix/net/offload.hpp>

#include <phoenix/net/error.hpp>

#include "kernel/op_awaiter.hpp"
#include "offload_op.hpp"

namespace phoenix::net::detail {

task<> call_on_worker(std::function<void(std::stop_token)> work, bool needs_token) {
    op_awaiter<offload_op> call(work);
    if (needs_token) {
        call.stop_source = std::stop_source();
    }
    const int result = co_await call;
    if (result < 0) {
        throw_error(result_error(result), "offload");
    }
}

} // namespace phoenix::net::detail
