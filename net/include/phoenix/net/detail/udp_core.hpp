// The state of a UDP socket.
#pragma once

#include <phoenix/net/datagram.hpp>
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/detail/bound_source.hpp>
#include <phoenix/net/detail/udp_op.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/socket_options.hpp>

#include <cstddef>
#include <memory>
#include <span>

namespace phoenix::net::detail {

class udp_core final : public bound_source {
public:
    udp_core(loop& owner, handle& socket, const udp_options& options);

    [[nodiscard]] const udp_options& options() const noexcept { return options_; }

    /// Joins or leaves a group. Throws std::system_error.
    void set_membership(const endpoint& group, bool joins);

    /// Waits until abandon() is called.
    [[nodiscard]] event::awaiter until_closed() noexcept { return closed_.wait(); }

    [[nodiscard]] bool is_ready() const noexcept override { return !unread_.empty() || failure_ != 0; }

    /// Returns 1 to `most` datagrams, or throws the error of the receive. Precondition: is_ready().
    [[nodiscard]] std::span<const datagram> take(std::size_t most);

    /// True if take() would throw. Precondition: is_ready().
    [[nodiscard]] bool has_failed() const noexcept { return unread_.empty(); }

    /// Like take(), but returns the error. Precondition: has_failed().
    [[nodiscard]] failure take_failure() noexcept;

    /// The peer of a connected socket; otherwise no address.
    endpoint peer;
    /// The watcher that senders wait for (see watch_for_room). Empty until the send buffer is full for the first time.
    owned_fd room_watcher;

private:
    ~udp_core() override = default;

    void request_more() noexcept override;
    void take_result(const op& ended) noexcept override;

    void closing() noexcept override { closed_.set(); }

    const udp_options options_;
    event closed_;
    std::unique_ptr<std::byte[]> memory_;
    /// The part of `receive_.received` that was not taken yet.
    std::span<const datagram> unread_;
    own<recv_from_op> receive_;
};

} // namespace phoenix::net::detail
