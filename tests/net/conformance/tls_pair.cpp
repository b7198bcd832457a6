#include "tls_pair.hpp"

namespace phoenix::net::conformance {

namespace {

task<> greet_peer(tls_end& own) {
    try {
        if (own.peer) {
            co_await own->write("hi");
            const std::string heard = co_await read_text(*own, 2);
            BOOST_TEST(heard == "hi");
        }
    } catch (const std::system_error& e) {
        own.code = e.code();
        own.message = e.what();
    }
}

} // namespace

tls_lab::tls_lab(loop& owner, const tls_options& options, const listener_options& sockets)
    : root("root", owner.wall_now()), client_credentials(root.credentials_for({"DNS:client.test"})),
      server_credentials(root.credentials_for({"DNS:server.test,IP:127.0.0.1"})),
      client_context(std::in_place, client_credentials, options),
      server_context(std::in_place, server_credentials, options),
      door(owner, endpoint::loopback_v4(0), sockets), client_socket(sockets.accepted) {}

task<> tls_lab::connect(std::string server_name) {
    connection ends = co_await connect_pair(door, client_socket);
    co_await when_all(
        settle(tls_stream::connect(std::move(ends.client), *client_context, server_name), client),
        settle(tls_stream::accept(std::move(ends.server), *server_context), server));
}

task<> tls_lab::greet(std::string server_name) {
    co_await connect(server_name);
    co_await exchange_greetings(client, server);
}

task<> exchange_greetings(tls_end& one, tls_end& other) {
    co_await when_all(greet_peer(one), greet_peer(other));
}

task<> settle(task<tls_stream> handshake, tls_end& into) {
    into = tls_end();
    try {
        into.peer = co_await std::move(handshake);
    } catch (const std::system_error& e) {
        into.code = e.code();
        into.message = e.what();
    }
}

task<> read_to_end(tls_stream& from, std::string& into) {
    for (;;) {
        const std::span<const std::byte> data = co_await from.read_some();
        if (data.empty()) {
            co_return;
        }
        into += text_of(data);
    }
}

task<std::string> read_text(tls_stream& from, std::size_t size) {
    std::string text(size, '\0');
    co_await from.read_exactly(std::as_writable_bytes(std::span(text)));
    co_return text;
}

} // namespace phoenix::net::conformance
