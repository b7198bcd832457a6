// The rival of `scripts/bench compile`: an echo server that uses only Asio.
#include <asio.hpp>

using asio::ip::tcp;

asio::awaitable<void> echo(tcp::socket client) {
    for (char bytes[1024];;) {
        const auto size = co_await client.async_read_some(asio::buffer(bytes), asio::use_awaitable);
        co_await asio::async_write(client, asio::buffer(bytes, size), asio::use_awaitable);
    }
}

asio::awaitable<void> serve(tcp::acceptor& door) {
    for (;;) {
        auto client = co_await door.async_accept(asio::use_awaitable);
        asio::co_spawn(door.get_executor(), echo(std::move(client)), asio::detached);
    }
}

int main() {
    asio::io_context context;
    tcp::acceptor door(context, {asio::ip::address_v4::loopback(), 0});
    asio::co_spawn(context, serve(door), asio::detached);
    context.run();
}
