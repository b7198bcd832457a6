// A stream with or without TLS, for programs that choose at run time.
//
//   task<> talk(any_stream peer);                     // compiled once
//
//   co_await when_all(serve(plain_door, talk), serve(secure_door, context, talk));
//
// The functions are those of the stream inside (net/stream.hpp, net/tls/stream.hpp). They add a branch, but no
// coroutine frame. A template over `byte_stream` needs no OpenSSL for its plain version; this type always does.
#pragma once

#include <phoenix/net/detail/either_awaiter.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/stream.hpp>

#include <cstddef>
#include <span>
#include <string_view>
#include <utility>
#include <variant>

namespace phoenix::net {

class any_stream {
public:
    // NOLINTBEGIN(google-explicit-constructor): one handler takes both kinds of stream
    any_stream(stream plain) noexcept : stream_(std::move(plain)) {}

    any_stream(tls_stream secure) noexcept : stream_(std::move(secure)) {}

    // NOLINTEND(google-explicit-constructor)

    /// Returns null if the connection has no TLS.
    [[nodiscard]] tls_stream* tls() noexcept { return std::get_if<tls_stream>(&stream_); }

    /// The socket, for its endpoints and its descriptor. With TLS, throws errc::closed if the stream is not open.
    [[nodiscard]] const stream& socket() const {
        const auto* const plain = std::get_if<stream>(&stream_);
        return plain != nullptr ? *plain : std::get<tls_stream>(stream_).socket();
    }

    [[nodiscard]] bool is_open() const noexcept {
        return std::visit([](const auto& peer) { return peer.is_open(); }, stream_);
    }

    [[nodiscard]] auto read_some() {
        return detail::either_awaiter(stream_, [](auto& peer) { return peer.read_some(); });
    }

    [[nodiscard]] auto read(std::span<std::byte> out) {
        return detail::either_awaiter(stream_, [out](auto& peer) { return peer.read(out); });
    }

    [[nodiscard]] task<> read_exactly(std::span<std::byte> out) {
        return std::visit([out](auto& peer) { return peer.read_exactly(out); }, stream_);
    }

    void put_back(std::span<const std::byte> data) noexcept {
        std::visit([data](auto& peer) { peer.put_back(data); }, stream_);
    }

    [[nodiscard]] auto write(std::span<const std::byte> data) {
        return detail::either_awaiter(stream_, [data](auto& peer) { return peer.write(data); });
    }

    [[nodiscard]] auto write(std::string_view text) { return write(std::as_bytes(std::span(text))); }

    [[nodiscard]] auto flush() {
        return detail::either_awaiter(stream_, [](auto& peer) { return peer.flush(); });
    }

    [[nodiscard]] task<> shutdown_send() {
        return std::visit([](auto& peer) { return peer.shutdown_send(); }, stream_);
    }

    [[nodiscard]] task<> close() {
        return std::visit([](auto& peer) { return peer.close(); }, stream_);
    }

    void reset() noexcept {
        std::visit([](auto& peer) { peer.reset(); }, stream_);
    }

    [[nodiscard]] std::size_t queued_bytes() const noexcept {
        return std::visit([](const auto& peer) { return peer.queued_bytes(); }, stream_);
    }

private:
    std::variant<stream, tls_stream> stream_;
};

} // namespace phoenix::net
