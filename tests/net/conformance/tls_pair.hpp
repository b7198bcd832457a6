// The two ends of a TLS connection on one loop, and small tasks that the tests of TLS share.
#pragma once

#include <phoenix/net/tls/stream.hpp>

#include "../test_authority.hpp"
#include "talk.hpp"

#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::net::conformance {

/// One end of a connection: a stream, or the error of its handshake.
class tls_end {
public:
    [[nodiscard]] tls_stream* operator->() { return &peer.value(); }

    [[nodiscard]] tls_stream& operator*() { return peer.value(); }

    std::optional<tls_stream> peer;
    std::error_code code;
    std::string message;
};

/// An authority, a listener, and contexts for both sides. The server's name is server.test.
class tls_lab {
public:
    explicit tls_lab(loop& owner, const tls_options& options = {}, const listener_options& sockets = {});

    /// Connects `client` and `server`, which replace earlier ends.
    [[nodiscard]] task<> connect(std::string server_name = "server.test");

    /// Like connect(), but then sends a greeting in each direction. So the client gets its ticket or its refusal.
    [[nodiscard]] task<> greet(std::string server_name = "server.test");

    testing::test_authority root;
    tls_credentials client_credentials;
    tls_credentials server_credentials;
    std::optional<tls_context> client_context;
    std::optional<tls_context> server_context;
    listener door;
    stream_options client_socket;
    tls_end client;
    tls_end server;
};

/// Sends a greeting in each direction, and stores any error in its end.
[[nodiscard]] task<> exchange_greetings(tls_end& one, tls_end& other);

/// Stores the outcome of a handshake.
[[nodiscard]] task<> settle(task<tls_stream> handshake, tls_end& into);

/// Appends all data to `into`, until the stream ends or fails.
[[nodiscard]] task<> read_to_end(tls_stream& from, std::string& into);

[[nodiscard]] task<std::string> read_text(tls_stream& from, std::size_t size);

} // namespace phoenix::net::conformance
