// A fixed amount of work on loopback, for net_instructions.py: net_instructions uring|asio WORK COUNT
//
// It uses only old parts of the API, so that it compiles against earlier installations too.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_any.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <iostream>
#include <string>

namespace {

using namespace phoenix::net;
using namespace std::chrono_literals;

constexpr std::int64_t block_bytes = 65'536;
constexpr std::int64_t endless = std::int64_t{1} << 40;

task<> echo(stream& peer) {
    for (;;) {
        const auto data = co_await peer.read_some();
        co_await peer.write(data);
    }
}

task<> echo_under_when_any(stream& peer) {
    for (;;) {
        const auto first = co_await when_any(peer.read_some(), sleep_for(60s));
        co_await peer.write(std::get<0>(first));
    }
}

task<> ping(stream& peer, std::int64_t count) {
    const std::string message(64, 'x');
    for (; count > 0; --count) {
        co_await peer.write(message);
        [[maybe_unused]] const auto answer = co_await peer.read_some();
    }
}

task<> send_blocks(stream& peer) {
    const std::string block(block_bytes, 'x');
    for (;;) {
        co_await peer.write(block);
    }
}

task<> receive_blocks(stream& peer, std::int64_t count) {
    for (std::int64_t left = count * block_bytes; left > 0;) {
        const auto data = co_await peer.read_some();
        left -= std::ssize(data);
    }
}

task<> echo_datagrams(udp_socket& socket) {
    for (;;) {
        const auto batch = co_await socket.receive_many();
        co_await socket.send(batch);
    }
}

task<> ping_datagrams(udp_socket& socket, endpoint peer, std::int64_t count) {
    for (; count > 0; --count) {
        co_await socket.send("request", peer);
        [[maybe_unused]] const datagram answer = co_await socket.receive();
    }
}

/// Keeps 100 datagrams going from the socket to itself.
task<> saturate(udp_socket& socket) {
    const endpoint own = socket.local_endpoint();
    for (int sent = 0; sent < 100; ++sent) {
        co_await socket.send("request", own);
    }
    co_await echo_datagrams(socket);
}

[[nodiscard]] double cpu_milliseconds() {
    timespec used{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return static_cast<double>(used.tv_sec) * 1e3 + static_cast<double>(used.tv_nsec) / 1e6;
}

task<> print_lateness(std::int64_t count) {
    double worst = 0;
    for (; count > 0; --count) {
        const double before = cpu_milliseconds();
        co_await sleep_for(1ms);
        worst = std::max(worst, cpu_milliseconds() - before - 1);
    }
    std::cout << worst << '\n';
}

task<> run(std::string work, std::int64_t count) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint address = door.local_endpoint();
    stream client = co_await connect(address);
    stream server = co_await door.accept();
    udp_socket udp_client(here, endpoint::loopback_v4(0));
    udp_socket udp_server(here, endpoint::loopback_v4(0));
    const endpoint udp_address = udp_server.local_endpoint();
    if (work == "ping-pong") {
        co_await when_any(echo(server), ping(client, count));
    } else if (work == "when_any") {
        co_await when_any(echo_under_when_any(server), ping(client, count));
    } else if (work == "stream") {
        co_await when_any(send_blocks(client), receive_blocks(server, count));
    } else if (work == "udp") {
        co_await when_any(echo_datagrams(udp_server), ping_datagrams(udp_client, udp_address, count));
    } else {
        co_await when_any(saturate(udp_server), send_blocks(client), receive_blocks(server, endless),
                          print_lateness(count));
    }
    client.reset();
    server.reset();
}

} // namespace

int main(int argc, char** argv) {
    if (argc != 4) {
        std::cerr << "usage: net_instructions uring|asio ping-pong|when_any|stream|udp|lateness COUNT\n";
        return 2;
    }
    loop here(
        loop_options{.driver = std::string(argv[1]) == "uring" ? driver_kind::uring : driver_kind::asio});
    here.run(run(argv[2], std::stoll(argv[3])));
}
