// Resolves names with getaddrinfo, and SRV records with res_nsearch, on threads that are started on demand.
//
// getaddrinfo cannot be interrupted, and may wait many seconds for a server that does not answer. So each lookup gets a
// thread of its own, up to a limit, and operations for the same name share a lookup: retries take no further threads. A
// cancelled operation completes immediately, but its lookup continues. The destructor waits at most 100 ms for the
// threads; a busy thread ends after its lookup. Only the loop's thread may use this class.
#pragma once

#include <phoenix/net/driver.hpp>

#include "kernel/worker_pool.hpp"

#include <map>
#include <string>

#include <sys/types.h>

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
    struct question {
        /// A forked child must not wait for a lookup of its parent, whose thread it does not have.
        pid_t process;
        bool wants_services;
        std::string host;

        friend auto operator<=>(const question&, const question&) = default;
    };

    struct lookup;

    /// Adds the operation to a lookup and sets its `request`, or else returns its result.
    [[nodiscard]] int start(resolve_op& operation);

    loop& loop_;
    /// The lookups that `threads_` has. It owns them.
    std::map<question, lookup*> pending_;
    worker_pool threads_;
};

} // namespace phoenix::net::detail
