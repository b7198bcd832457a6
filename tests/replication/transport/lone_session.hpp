// A session that runs over an in-memory transport. The test plays the peer.
//
//   lone_session one(here);
//   one->send(bulk("hello"));
//   const codec::frame sent = co_await one.next_sent();
//   co_await one.stop();
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>

#include "memory_transport.hpp"
#include "transport/session.hpp"

#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

[[nodiscard]] inline codec::frame frame_of(codec::frame_kind kind, std::string_view text) {
    return codec::frame::of(kind, codec::lane_of(kind), std::as_bytes(std::span(text.data(), text.size())));
}

[[nodiscard]] inline codec::frame bulk(std::string_view text) {
    return frame_of(codec::frame_kind::batch, text);
}

[[nodiscard]] inline codec::frame control(std::string_view text) {
    return frame_of(codec::frame_kind::ack, text);
}

[[nodiscard]] inline std::string text_of(const codec::frame& frame) {
    const auto payload = frame.payload();
    return {reinterpret_cast<const char*>(payload.data()), payload.size()};
}

class lone_session final : public session_receiver {
public:
    /// `capacity` is the size of the transport's buffers. `compressions` are the methods that the peer announced.
    explicit lone_session(net::loop& owner, const session_options& options = {},
                          std::size_t capacity = 1 << 20, std::uint32_t compressions = 0,
                          handshake::side side = handshake::side::dialer)
        : options_(options), running_(owner) {
        auto [near, far] = memory_transport::connect(capacity);
        peer_.emplace(std::move(far), codec::limits());
        session_peer who;
        who.replica = {2, 7};
        who.compressions = compressions;
        who.compression_window_bytes = options.compression_window_bytes;
        talk_ =
            std::make_unique<session>(owner, session_id{1}, frame_stream(std::move(near), codec::limits()),
                                      who, link_route{side, "memory"}, options_);
        running_.spawn(run());
    }

    [[nodiscard]] session* operator->() const noexcept { return talk_.get(); }

    [[nodiscard]] frame_stream& peer() noexcept { return *peer_; }

    /// Awaits the next frame that the session sends, skipping pings. Returns an empty frame at the end of the stream.
    [[nodiscard]] net::task<codec::frame> next_sent() {
        for (;;) {
            const std::optional<codec::received_frame> received = co_await peer_->read();
            if (!received) {
                co_return codec::frame();
            }
            if (received->kind() != codec::frame_kind::ping) {
                co_return received->share();
            }
        }
    }

    bool is_one_of_many = false;

    [[nodiscard]] bool has_many_links() const noexcept override { return is_one_of_many; }

    void hang_up() { peer_.reset(); }

    /// Awaits the end of the session, and returns its exception.
    [[nodiscard]] net::task<std::exception_ptr> ended() {
        co_await is_over_.wait();
        co_return end_;
    }

    [[nodiscard]] net::task<> stop() {
        running_.cancel();
        co_await running_.drain();
    }

    std::vector<std::string> received_texts;
    /// If not empty, received() throws an exception with this text.
    std::string complaint;
    std::function<void()> on_frame = [] {
    };

private:
    void received(session& /*from*/, const codec::received_frame& frame) override {
        if (!complaint.empty()) {
            throw std::runtime_error(complaint);
        }
        on_frame();
        received_texts.push_back(text_of(frame.share()));
    }

    [[nodiscard]] net::task<> run() {
        try {
            co_await talk_->run(*this);
        } catch (...) {
            end_ = std::current_exception();
        }
        talk_.reset();
        is_over_.set();
    }

    session_options options_;
    std::optional<frame_stream> peer_;
    std::unique_ptr<session> talk_;
    std::exception_ptr end_;
    net::event is_over_;
    net::scope running_;
};

} // namespace phoenix::replication::testing
