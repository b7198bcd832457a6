#include "transport/socket_transport.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/replication/detail/close_reason.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace phoenix::replication {

namespace {

/// The layout of the kernel's `struct tcp_info` as of Linux 4.10. It is declared here because the C library's version
/// lacks the last fields.
struct tcp_figures {
    std::array<std::byte, 68> first;
    std::uint32_t round_trip_us;
    std::array<std::byte, 48> others;
    std::uint64_t acknowledged_bytes;
    std::array<std::byte, 16> more;
    std::uint32_t unsent_bytes;
    std::array<std::byte, 12> round_trips;
    std::uint64_t delivery_rate;
    std::uint64_t busy_us;
    std::uint64_t window_limited_us;
    std::uint64_t buffer_limited_us;
};

static_assert(sizeof(tcp_figures) == 192 && offsetof(tcp_figures, delivery_rate) == 160);

class socket_transport final : public transport {
public:
    explicit socket_transport(net::stream connected) noexcept : stream_(std::move(connected)) {}

    [[nodiscard]] std::optional<std::span<const std::byte>> try_read() override {
        if (awaited_) {
            return counted(*std::exchange(awaited_, std::nullopt));
        }
        auto reading = stream_.read_some();
        if (!reading.await_ready()) {
            return std::nullopt;
        }
        return counted(reading.await_resume());
    }

    [[nodiscard]] net::task<> until_readable() override {
        const std::span<const std::byte> data = co_await stream_.read_some();
        awaited_ = data;
    }

    [[nodiscard]] bool try_write(std::span<const std::byte> data) override {
        if (!stream_.write(data).await_ready()) {
            return false;
        }
        sent_bytes_ += data.size();
        return true;
    }

    [[nodiscard]] net::task<> write(std::span<const std::byte> data) override {
        co_await stream_.write(data);
        sent_bytes_ += data.size();
    }

    [[nodiscard]] net::task<> finish() override { co_await stream_.flush(); }

    void reset() noexcept override {
        awaited_.reset();
        stream_.reset();
    }

    [[nodiscard]] bool is_open() const noexcept override { return stream_.is_open(); }

    [[nodiscard]] std::string peer_address() const override { return stream_.peer_address(); }

    [[nodiscard]] std::uint64_t received_bytes() const noexcept override { return received_bytes_; }

    [[nodiscard]] std::uint64_t sent_bytes() const noexcept override { return sent_bytes_; }

    [[nodiscard]] std::size_t queued_bytes() const noexcept override { return stream_.queued_bytes(); }

    [[nodiscard]] transport_progress progress() const noexcept override {
        std::optional<transport_progress> found = kernel_progress_of(stream_);
        if (!found) {
            return transport::progress();
        }
        found->written_bytes = sent_bytes_;
        return *found;
    }

    [[nodiscard]] net::stream* plain_socket() noexcept override { return &stream_; }

private:
    [[nodiscard]] std::span<const std::byte> counted(std::span<const std::byte> data) {
        const std::uint64_t before = std::exchange(received_bytes_, received_bytes_ + data.size());
        if (before < opening_.size()) [[unlikely]] {
            std::ranges::copy(data.first(std::min<std::size_t>(data.size(), opening_.size() - before)),
                              opening_.begin() + before);
            if (is_tls_opening(opening_)) {
                throw handshake_refused(close_reason::unprotected,
                                        "the peer uses TLS, but TLS is off at this node: allow it here");
            }
        }
        return data;
    }

    net::stream stream_;
    /// The data that has ended until_readable(), until try_read() takes it.
    std::optional<std::span<const std::byte>> awaited_;
    /// The first bytes from the peer; zero until they arrive.
    std::array<std::byte, opening_bytes> opening_{};
    std::uint64_t received_bytes_ = 0;
    std::uint64_t sent_bytes_ = 0;
};

[[nodiscard]] net::listener_options listener_options_of(const net::stream_options& accepted) {
    net::listener_options options;
    options.accepted = accepted;
    options.unlink_existing = true;
    return options;
}

} // namespace

net::task<std::string> peek_opening(net::stream* socket) {
    std::string first;
    while (first.size() < opening_bytes) {
        const std::span<const std::byte> data = co_await socket->read_some();
        if (data.empty()) {
            break;
        }
        first.append(reinterpret_cast<const char*>(data.data()), data.size());
    }
    if (!first.empty()) {
        socket->put_back(std::as_bytes(std::span(first)));
    }
    co_return first;
}

bool is_tls_opening(std::span<const std::byte> first) noexcept {
    // A record of the type `handshake`, version 3.x, with a ClientHello. In a `hello` frame, byte 5 is the lane: 0.
    return first.size() >= opening_bytes && first[0] == std::byte{22} && first[1] == std::byte{3} &&
           first[5] == std::byte{1};
}

std::optional<transport_progress> kernel_progress_of(const net::stream& socket) noexcept {
    tcp_figures found;
    socklen_t size = sizeof found;
    if (::getsockopt(socket.native_descriptor(), IPPROTO_TCP, TCP_INFO, &found, &size) != 0 ||
        size < sizeof found) {
        return std::nullopt;
    }
    return transport_progress{.delivered_bytes = found.acknowledged_bytes,
                              .waiting_bytes = found.unsent_bytes + socket.queued_bytes(),
                              .bytes_a_second = found.delivery_rate,
                              .held_up_by_peer = std::chrono::microseconds(found.window_limited_us),
                              .round_trip = std::chrono::microseconds(found.round_trip_us)};
}

std::unique_ptr<transport> make_transport(net::stream connected) {
    return std::make_unique<socket_transport>(std::move(connected));
}

net::task<std::unique_ptr<transport>> connect_socket(net::endpoint peer, net::stream_options options) {
    net::stream connected = co_await net::connect(peer, options);
    co_return make_transport(std::move(connected));
}

transport_listener::transport_listener(net::loop& owner, const net::endpoint& local,
                                       const net::stream_options& options)
    : listener_(owner, local, listener_options_of(options)) {}

net::task<> transport_listener::serve(handler accepted) {
    const auto wrapped = [&accepted](net::stream connected) {
        return accepted(make_transport(std::move(connected)));
    };
    co_await net::serve(listener_, wrapped);
}

} // namespace phoenix::replication
