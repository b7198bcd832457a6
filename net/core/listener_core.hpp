// The state of a listener. The driver may still use it after the listener object was destroyed.
#pragma once

#include <phoenix/net/core/arrival_source.hpp>
#include <phoenix/net/core/frame_pool.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/op.hpp>
#include <phoenix/net/socket_options.hpp>

namespace phoenix::net::detail {

class listener_core final : public arrival_source, public pooled {
public:
    listener_core(loop& owner, handle& source, const stream_options& accepted_options);

    [[nodiscard]] handle& source() noexcept { return source_; }

    [[nodiscard]] const stream_options& accepted_options() const noexcept { return accepted_options_; }

    [[nodiscard]] bool is_ready() const noexcept override { return accepted_ != nullptr || failure_ != 0; }

    /// Returns the next connection, or throws the error of accept. Precondition: is_ready().
    [[nodiscard]] handle& take();

    /// Called when the listener is closed or destroyed. Deletes this object once the driver has finished with it.
    void abandon() noexcept;

private:
    ~listener_core() = default;

    void request_more() noexcept override;
    void take_result(const op& ended) noexcept override;
    void wait_was_cancelled() noexcept override;
    void finish_if_done() noexcept override;

    void drop_accepted() noexcept;

    handle& source_;
    const stream_options accepted_options_;
    int failure_ = 0;
    /// The connection that no coroutine has taken yet. Further ones wait in the kernel's backlog.
    handle* accepted_ = nullptr;
    own<accept_op> accept_;
};

} // namespace phoenix::net::detail
