// Resolves names with getaddrinfo, and SRV records with res_nsearch, on threads that are started on demand.
//
// Up to eight lookups run at a time, since each may wait many seconds for a server that does not answer. getaddrinfo
// cannot be interrupted: a cancelled operation completes immediately, but its lookup continues. The destructor waits at
// most 100 ms for the threads; a busy thread ends after its lookup. Only the loop's thread may use this class.
#pragma once

#include <phoenix/net/driver.hpp>

#include "kernel/worker_pool.hpp"

namespace phoenix::net {
class loop;
}

namespace phoenix::net::detail {

class resolver {
public:
    explicit resolver(loop& owner) noexcept;

    /// Returns true if the operation is already done, as for a numeric address.
    [[nodiscard]] bool submit(resolve_op& operation) noexcept;

    void cancel(resolve_op& operation) noexcept;

    /// Completes the operations whose lookups have ended.
    void complete_finished() noexcept;

private:
    loop& loop_;
    worker_pool threads_;
};

} // namespace phoenix::net::detail
