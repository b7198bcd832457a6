// The operations that all streams share, so that a protocol is written once for TCP, Unix sockets and TLS.
//
//   template <byte_stream Stream>
//   task<> echo(Stream peer) {
//       co_await copy(peer, peer);
//       co_await peer.close();
//   }
//
// `stream`, `tls_stream` and `any_stream` are byte streams. net/stream.hpp documents the operations.
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/task.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace phoenix::net {

namespace detail {

template <class Work, class Value>
concept awaitable_of = fresh_work<Work> && std::same_as<awaited_t<Work>, Value>;

} // namespace detail

/// A writer that has sent everything calls shutdown_send() or close(). With TLS, any other end is an error for the peer.
template <class Stream>
concept byte_stream =
    requires(Stream& peer, std::span<std::byte> out, std::span<const std::byte> data, std::string_view text) {
        { peer.read_some() } -> detail::awaitable_of<std::span<const std::byte>>;
        { peer.read(out) } -> detail::awaitable_of<std::size_t>;
        { peer.read_exactly(out) } -> detail::awaitable_of<void>;
        { peer.write(data) } -> detail::awaitable_of<void>;
        { peer.write(text) } -> detail::awaitable_of<void>;
        { peer.flush() } -> detail::awaitable_of<void>;
        { peer.shutdown_send() } -> detail::awaitable_of<void>;
        { peer.close() } -> detail::awaitable_of<void>;
        peer.put_back(data);
        peer.reset();
    };

/// Writes all data of `from` to `to`, until `from` ends. Returns the number of bytes. Leaves `to` open, so pass the end
/// on with shutdown_send(). Throws the errors of both streams. After a cancellation, a further call goes on without a
/// gap, or fails because a write was cut short.
///
/// Both streams must live until the await returns. `from` must also stay open, since its buffers are written directly.
template <byte_stream From, byte_stream To>
task<std::uint64_t> copy(From& from, To& to) {
    for (std::uint64_t total = 0;;) {
        const auto data = co_await as_result(from.read_some());
        if (!data) {
            co_return detail::failure_of(data);
        }
        const std::span<const std::byte> bytes = *data;
        if (bytes.empty()) {
            co_return total;
        }
        const auto written = co_await as_result(to.write(bytes));
        if (!written) {
            from.put_back(bytes);
            co_return detail::failure_of(written);
        }
        total += bytes.size();
    }
}

} // namespace phoenix::net
