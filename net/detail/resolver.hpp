// Resolves names with getaddrinfo, and SRV records with res_nsearch, on threads that are started on demand.
//
// Up to eight lookups run at a time, since each may wait many seconds for a server that does not answer. getaddrinfo
// cannot be interrupted: a cancelled operation completes immediately, but its lookup continues. The destructor waits at
// most 100 ms for the threads; a busy thread ends after its lookup. Only the loop's thread may use this class.
#pragma once

#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/op.hpp>

#include <memory>

namespace phoenix::net {
class loop;
}

namespace phoenix::net::detail {

class resolver {
public:
    explicit resolver(loop& owner);
    ~resolver();

    resolver(const resolver&) = delete;
    resolver& operator=(const resolver&) = delete;

    /// Returns true if the operation is already done, as for a numeric address.
    [[nodiscard]] bool submit(resolve_op& operation) noexcept;

    void cancel(resolve_op& operation) noexcept;

private:
    class crew;

    /// In a forked child, abandons the threads of the parent.
    void leave_inherited();

    loop& loop_;
    /// The CPUs for the threads, which must not compete with a pinned loop (loop_options::cpu).
    const cpu_set cpus_ = cpu_set::of_this_thread();
    std::shared_ptr<crew> crew_;
};

} // namespace phoenix::net::detail
