// Runs a task for each TLS connection of a listener.
//
//   task<> greet(tls_stream peer) {
//       co_await peer.write("hello\n");
//       co_await peer.close();                 // without this, the client finds the stream truncated
//   }
//
//   co_await serve(door, context, greet);
//
// This is serve() of net/serve.hpp, with a handshake before each handler. A connection counts towards
// serve_options::max_connections during its handshake, too. A failed handshake is logged like a failed handler.
#pragma once

#include <phoenix/net/result.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/net/tls/stream.hpp>

#include <concepts>
#include <functional>
#include <type_traits>
#include <utility>

namespace phoenix::net {

namespace detail {

template <class Handler>
task<> serve_tls(stream socket, const tls_context& context, Handler& handler) {
    auto peer = co_await as_result(tls_stream::accept(std::move(socket), context));
    if (!peer) {
        co_return co_await fail_with(failure_of(peer));
    }
    task<> talk = std::invoke(handler, std::move(*peer));
    co_return co_await pass_on(std::move(talk));
}

} // namespace detail

template <class Handler>
concept tls_connection_handler = std::same_as<std::invoke_result_t<Handler&, tls_stream>, task<>>;

/// Runs `handler(peer)` for each connection whose handshake succeeds. `context` must outlive the await.
template <tls_connection_handler Handler>
task<> serve(listener& door, const tls_context& context, Handler handler, serve_options options) {
    auto secured = [&context, handler = std::move(handler)](stream socket) mutable {
        return detail::serve_tls(std::move(socket), context, handler);
    };
    return serve(door, std::move(secured), options);
}

template <tls_connection_handler Handler>
task<> serve(listener& door, const tls_context& context, Handler handler) {
    return serve(door, context, std::move(handler), serve_options());
}

} // namespace phoenix::net
