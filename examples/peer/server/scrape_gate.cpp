#include <peer/server/scrape_gate.hpp>

#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>

#include <fmt/format.h>

#include <exception>
#include <functional>
#include <span>
#include <system_error>
#include <utility>

#include <pthread.h>

namespace resp {

namespace {

namespace net = phoenix::net;

/// Appends the next bytes to `text`. Returns false at the end of the stream. Throws if `text` exceeds `bytes_max`.
[[nodiscard]] net::task<bool> read_more(net::stream& from, std::string& text, std::size_t bytes_max) {
    const std::span<const std::byte> data = co_await from.read_some();
    if (text.size() + data.size() > bytes_max) {
        net::throw_error(std::make_error_code(std::errc::message_size),
                         fmt::format("expected at most {} bytes of HTTP", bytes_max));
    }
    text.append(reinterpret_cast<const char*>(data.data()), data.size());
    co_return !data.empty();
}

[[nodiscard]] bool has_whole_header(const std::string& request) noexcept {
    return request.find("\n\r\n") != std::string::npos || request.find("\n\n") != std::string::npos;
}

[[nodiscard]] net::loop_options gate_loop_options() {
    net::loop_options made;
    made.driver = net::driver_kind::asio; // it is always available, and reserves no buffers
    made.log.level = net::log_level::off; // strangers cause nearly all errors here
    return made;
}

} // namespace

scrape_gate::scrape_gate(const net::endpoint& address, const net::endpoint& server, std::size_t requests_max)
    : loop_(gate_loop_options()), listener_(loop_, address), address_(listener_.local_endpoint()),
      server_(server), requests_(requests_max), thread_([this] { loop_.run(run()); }) {}

scrape_gate::~scrape_gate() {
    loop_.stop();
    thread_.join();
}

net::task<> scrape_gate::run() {
    ::pthread_setname_np(::pthread_self(), "scrape-gate");
    net::serve_options limits;
    // Evicted connections need a moment to end.
    limits.max_connections = connections_max + 8;
    const auto handler = std::bind_front(&scrape_gate::serve, this);
    try {
        co_await net::serve(listener_, handler, limits);
    } catch (const std::exception&) {
        // After a failure, scrapes are refused, but the peer goes on.
        listener_.close();
    }
}

net::task<> scrape_gate::serve(net::stream client) {
    const client_source source(client.peer_endpoint());
    if (clients_.size() >= connections_max && !clients_.evict_for(source, loop_.now())) {
        co_return;
    }
    net::event evicted;
    const waiting_room::seat taken(clients_, source, loop_.now(), [&evicted] { evicted.set(); });
    const auto first =
        co_await net::when_any(relay(client), evicted.wait(), net::sleep_for(connection_lifetime));
    if (first.index() != 0) {
        client.reset();
    }
}

net::task<> scrape_gate::relay(net::stream& client) {
    std::string request;
    while (!has_whole_header(request)) {
        const bool is_open = co_await read_more(client, request, request_bytes_max);
        if (!is_open) {
            co_return;
        }
    }
    const std::string reply = co_await ask_server(std::move(request));
    co_await client.write(reply);
    co_await client.flush();
}

net::task<std::string> scrape_gate::ask_server(std::string request) {
    const net::semaphore::permit turn = co_await requests_.acquire();
    net::stream server = co_await net::connect(server_);
    co_await server.write(request);
    // Otherwise, the server would wait for any body that the header announces.
    co_await server.shutdown_send();
    std::string reply;
    for (bool is_open = true; is_open;) {
        is_open = co_await read_more(server, reply, reply_bytes_max);
    }
    co_return reply;
}

} // namespace resp
