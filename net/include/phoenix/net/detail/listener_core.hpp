// The state of a listener.
#pragma once

#include <phoenix/net/detail/bound_source.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/socket_options.hpp>

namespace phoenix::net::detail {

class listener_core final : public bound_source {
public:
    /// `configures` is true if accepted connections do not inherit `accepted_options` from the socket.
    listener_core(loop& owner, handle& socket, const stream_options& accepted_options, bool configures);

    [[nodiscard]] const stream_options& accepted_options() const noexcept { return accepted_options_; }

    [[nodiscard]] bool configures() const noexcept { return configures_; }

    /// Returns the connection that the driver has accepted, but no coroutine has taken; null if there is none.
    [[nodiscard]] handle* pending() const noexcept {
        return accept_.state == op_state::completed && accept_.result >= 0 ? accept_.accepted : accepted_;
    }

    /// Makes `connection` the next one to be taken. Precondition: nothing was accepted yet.
    void put_back(handle& connection) noexcept { accepted_ = &connection; }

    [[nodiscard]] bool is_ready() const noexcept override { return accepted_ != nullptr || failure_ != 0; }

    /// Returns the next connection, or throws the error of accept. Precondition: is_ready().
    [[nodiscard]] handle& take();

    /// True if take() would throw. Precondition: is_ready().
    [[nodiscard]] bool has_failed() const noexcept { return accepted_ == nullptr; }

    /// Like take(), but returns the error. Precondition: has_failed().
    [[nodiscard]] failure take_failure() noexcept;

private:
    ~listener_core() override = default;

    void request_more() noexcept override;
    void take_result(const op& ended) noexcept override;
    void closing() noexcept override;

    const stream_options accepted_options_;
    const bool configures_;
    /// The connection that no coroutine has taken yet. Further ones wait in the kernel's backlog.
    handle* accepted_ = nullptr;
    own<accept_op> accept_;
};

} // namespace phoenix::net::detail
