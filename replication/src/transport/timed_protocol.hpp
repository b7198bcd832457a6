// A wrapper that measures how long another protocol spends in tick().
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/builtin_protocol.hpp>
#include <phoenix/replication/protocol.hpp>

#include <span>

namespace phoenix::replication::detail {

/// The wrapped protocol must do its work in tick(), and only when next_tick() is due. The wrapper skips all other
/// ticks, since timing them would cost more than the ticks themselves.
class timed_protocol final : public builtin_protocol {
public:
    /// Both arguments must outlive this object.
    timed_protocol(net::loop& owner, builtin_protocol& inner) : loop_(owner), inner_(inner) {
        inner_.set_host([this] { request_tick(); });
    }

    [[nodiscard]] std::string_view name() const noexcept override { return inner_.name(); }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override {
        return inner_.kinds();
    }

    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override {
        inner_.link_up(now, link, peer);
    }

    void link_down(net::monotonic_time now, link_id link) noexcept override { inner_.link_down(now, link); }

    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override {
        inner_.receive(now, link, frame);
    }

    void tick(net::monotonic_time now, protocol_output& out) override {
        if (inner_.next_tick() <= now) {
            // loop::now() does not advance during a turn of the loop, so the time is read from the backend.
            const net::monotonic_time began = loop_.backend().now();
            inner_.tick(now, out);
            busy_ += loop_.backend().now() - began;
        }
    }

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return inner_.next_tick(); }

    [[nodiscard]] bool serves_admin_clients() const noexcept override {
        return inner_.serves_admin_clients();
    }

    [[nodiscard]] bool delays_stop() const noexcept override { return inner_.delays_stop(); }

    [[nodiscard]] net::nanoseconds busy() const noexcept { return busy_; }

private:
    net::loop& loop_;
    builtin_protocol& inner_;
    net::nanoseconds busy_{0};
};

} // namespace phoenix::replication::detail
