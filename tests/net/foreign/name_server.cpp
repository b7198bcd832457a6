// A name server that gives every name the address 192.0.2.7: name_server PORT uring|asio. It echoes datagrams that are
// no queries, and ends with its standard input.
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_any.hpp>

#include <iostream>
#include <string>
#include <string_view>

#include <unistd.h>

namespace net = phoenix::net;
using namespace std::string_view_literals;

/// RFC 1035, section 4.1.
std::string answer_to(std::string_view query) {
    constexpr std::size_t header_bytes = 12;
    const std::size_t name_end = query.find('\0', header_bytes);
    if (name_end == std::string_view::npos || query.substr(4, 2) != "\0\1"sv) {
        return std::string(query);
    }
    std::string answer(query.substr(0, 2));
    answer += "\x84\0\0\1\0\1\0\0\0\0"sv;
    answer += query.substr(header_bytes, name_end + 5 - header_bytes);
    answer += "\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4\xc0\0\2\7"sv;
    return answer;
}

net::task<> serve(net::udp_socket& socket) {
    for (;;) {
        net::datagram message = co_await socket.receive();
        const std::string answer =
            answer_to({reinterpret_cast<const char*>(message.data.data()), message.data.size()});
        message.data = std::as_bytes(std::span(answer));
        co_await socket.send(message);
    }
}

net::task<> until_end_of_input() {
    char part[256];
    do {
        co_await net::readable(STDIN_FILENO);
    } while (::read(STDIN_FILENO, part, sizeof part) > 0);
}

int main(int, char** argv) {
    net::loop loop({.driver = argv[2] == "asio"sv ? net::driver_kind::asio : net::driver_kind::uring});
    net::udp_socket socket(loop, net::endpoint::any_v6(static_cast<std::uint16_t>(std::stoi(argv[1]))));
    std::cout << "ready" << std::endl;
    loop.run(net::when_any(until_end_of_input(), serve(socket)));
}
