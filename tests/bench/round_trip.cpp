#include "round_trip.hpp"

#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/endpoint.hpp>

#include "far_process.hpp"
#include "program_options.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <stdexcept>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

namespace phoenix::bench {

namespace {

using message = std::array<char, 64>;

int checked(long result, const char* call) {
    if (result < 0) {
        throw std::system_error(errno, std::generic_category(), call);
    }
    return static_cast<int>(result);
}

using phoenix::net::owned_fd;

void set_no_delay(const owned_fd& socket) {
    const int on = 1;
    checked(::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
}

void echo(const std::atomic<std::uint16_t>& port) {
    const net::endpoint near = net::endpoint::loopback_v4(wait_for_port(port));
    const owned_fd socket(checked(::socket(AF_INET, SOCK_STREAM, 0), "socket"));
    checked(::connect(socket.get(), near.data(), near.size()), "connect");
    set_no_delay(socket);
    message bytes{};
    while (checked(::recv(socket.get(), bytes.data(), bytes.size(), MSG_WAITALL), "recv") > 0) {
        checked(::send(socket.get(), bytes.data(), bytes.size(), 0), "send");
    }
}

} // namespace

std::optional<latency_options> read_latency_options(std::span<char*> words) {
    latency_options made;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--cpu") {
            made.cpu = static_cast<unsigned>(std::stoul(value));
        } else if (name == "--far-cpu") {
            made.far_cpu = static_cast<unsigned>(std::stoul(value));
        } else if (name == "--seconds") {
            made.seconds = std::stod(value);
        } else if (name == "--only") {
            made.only = value;
        } else {
            return false;
        }
        return true;
    };
    return for_each_option(words, take) ? std::optional(made) : std::nullopt;
}

percentiles::percentiles(std::vector<double> times_us) {
    std::ranges::sort(times_us);
    p50_us = times_us[times_us.size() / 2];
    p99_us = times_us[times_us.size() * 99 / 100];
}

std::uint16_t wait_for_port(const std::atomic<std::uint16_t>& port) {
    while (port == 0) {
        std::this_thread::sleep_for(std::chrono::microseconds(100));
    }
    return port;
}

percentiles raw_round_trip(const latency_options& options, net::nanoseconds interval, std::size_t count) {
    far_process<std::atomic<std::uint16_t>> far([&](const std::atomic<std::uint16_t>& port) {
        const net::cpu_pin pinned(options.far_cpu);
        echo(port);
    });
    const net::cpu_pin pinned(options.cpu);
    const owned_fd door(checked(::socket(AF_INET, SOCK_STREAM, 0), "socket"));
    const net::endpoint any_port = net::endpoint::loopback_v4(0);
    checked(::bind(door.get(), any_port.data(), any_port.size()), "bind");
    checked(::listen(door.get(), 1), "listen");
    sockaddr_in bound{};
    socklen_t size = sizeof bound;
    checked(::getsockname(door.get(), reinterpret_cast<sockaddr*>(&bound), &size), "getsockname");
    far.board() = ntohs(bound.sin_port);
    const owned_fd socket(checked(::accept(door.get(), nullptr, nullptr), "accept"));
    set_no_delay(socket);
    message bytes{};
    std::vector<double> times_us;
    while (times_us.size() < count) {
        std::this_thread::sleep_for(interval);
        const steady::time_point begun = steady::now();
        checked(::send(socket.get(), bytes.data(), bytes.size(), 0), "send");
        if (checked(::recv(socket.get(), bytes.data(), bytes.size(), MSG_WAITALL), "recv") == 0) {
            throw std::runtime_error("the far side closed the raw socket");
        }
        times_us.push_back(microseconds_since(begun));
    }
    return percentiles(std::move(times_us));
}

} // namespace phoenix::bench
