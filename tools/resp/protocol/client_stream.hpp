// A connection between a Redis client and a server, with or without TLS.
//
//   client_stream peer(std::move(socket));            // a net::stream or a net::tls_stream
//   co_await peer.write("PING\r\n");
//   const auto data = co_await peer.read_some();
//
// The functions are those of net::stream. Each call of a task needs a coroutine frame; plain() avoids that cost.
#pragma once

#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/stream.hpp>

#include <cstddef>
#include <span>
#include <string_view>
#include <system_error>
#include <utility>
#include <variant>

namespace resp {

namespace net = phoenix::net;

class client_stream {
public:
    explicit client_stream(net::stream plain) noexcept : stream_(std::move(plain)) {}

    explicit client_stream(net::tls_stream secure) noexcept : stream_(std::move(secure)) {}

    /// Returns null if the connection uses TLS.
    [[nodiscard]] net::stream* plain() noexcept { return std::get_if<net::stream>(&stream_); }

    /// Precondition: the connection uses TLS.
    [[nodiscard]] net::tls_stream& secure() noexcept { return *std::get_if<net::tls_stream>(&stream_); }

    /// For the endpoints and the descriptor.
    [[nodiscard]] const net::stream& socket() { return plain() != nullptr ? *plain() : secure().socket(); }

    /// Most Redis clients close without TLS's close_notify. That counts as a normal end if it falls between two
    /// records, since RESP itself shows whether a message is complete.
    [[nodiscard]] net::task<std::span<const std::byte>> read_some() {
        if (plain() != nullptr) {
            co_return co_await plain()->read_some();
        }
        try {
            co_return co_await secure().read_some();
        } catch (const std::system_error& e) {
            if (e.code() != net::tls_errc::truncated) {
                throw;
            }
            if (secure().has_partial_record()) {
                throw std::system_error(e.code(), "a TLS record is only half written");
            }
        }
        co_return std::span<const std::byte>();
    }

    [[nodiscard]] net::task<> write(std::span<const std::byte> data) {
        if (plain() != nullptr) {
            co_await plain()->write(data);
        } else {
            co_await secure().write(data);
        }
    }

    [[nodiscard]] net::task<> write(std::string_view text) { return write(std::as_bytes(std::span(text))); }

    [[nodiscard]] net::task<> flush() {
        if (plain() != nullptr) {
            co_await plain()->flush();
        } else {
            co_await secure().flush();
        }
    }

    [[nodiscard]] net::task<> shutdown_send() {
        return plain() != nullptr ? plain()->shutdown_send() : secure().shutdown_send();
    }

    [[nodiscard]] std::size_t queued_bytes() noexcept {
        return plain() != nullptr ? plain()->queued_bytes() : secure().queued_bytes();
    }

    void reset() noexcept { plain() != nullptr ? plain()->reset() : secure().reset(); }

private:
    std::variant<net::stream, net::tls_stream> stream_;
};

} // namespace resp
