// The operation that offload.hpp submits to drivers.
#pragma once

#include <phoenix/net/driver.hpp>

#include "worker_job.hpp"

#include <functional>
#include <stop_token>

namespace phoenix::net {

/// Calls `work` on a worker thread. `result` is 0 if the call was made. A cancellation after the call has begun only
/// triggers `stop_source`.
class offload_op : public op, public detail::worker_job {
public:
    offload_op(function completed, const std::function<void(std::stop_token)>& work) noexcept
        : op(op_kind::offload, completed), work_(work) {}

    void call() const noexcept { work_(stop_source.get_token()); }

    std::stop_source stop_source{std::nostopstate};

private:
    const std::function<void(std::stop_token)>& work_;
};

} // namespace phoenix::net
