// The common base of listener_core and udp_core: a socket that has an address, and whose arrivals come from one kind of
// operation. The driver may still use it after the public object was destroyed.
#pragma once

#include <phoenix/net/detail/arrival_source.hpp>
#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/loop.hpp>

namespace phoenix::net::detail {

class bound_source : public arrival_source, public pooled {
public:
    [[nodiscard]] handle& socket() noexcept { return socket_; }

    /// Called when the public object is closed or destroyed. Frees the address at once, and deletes this object once
    /// the driver has finished with it.
    void abandon() noexcept;

protected:
    bound_source(loop& owner, handle& socket) noexcept;
    virtual ~bound_source();

    /// Called once, by abandon().
    virtual void closing() noexcept = 0;

    /// The error for the next coroutine that waits, as a negated errno; 0 if there is none.
    int failure_ = 0;

private:
    void wait_was_cancelled() noexcept final;
    void finish_if_done() noexcept final;

    handle& socket_;
};

} // namespace phoenix::net::detail
