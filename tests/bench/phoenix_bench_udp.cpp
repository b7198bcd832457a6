// The CPU time that a UDP echo server takes for each datagram of 64 bytes, while a client keeps 32 of them in flight.
// Each server runs once with the client on its core, and once with the client on another. Prints lines of JSON.
//
//   --cpu N        the core of the servers (default: 0)
//   --seconds S    the duration of each run (default: 1)
//   --rotate N     the server that runs first (default: 0)
#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/udp_socket.hpp>

#include <asio/co_spawn.hpp>
#include <asio/detached.hpp>
#include <asio/ip/udp.hpp>
#include <asio/use_awaitable.hpp>

#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <functional>
#include <future>
#include <map>
#include <string>
#include <thread>

#include <pthread.h>

namespace {

using namespace phoenix::net;

constexpr unsigned in_flight = 32;
constexpr std::size_t message_bytes = 64;

/// A server reports its address, and echoes until it gets an empty datagram.
using report = std::function<void(const endpoint&)>;

void require(bool holds, const char* what) {
    if (!holds) {
        std::perror(what);
        std::_Exit(1);
    }
}

/// A blocking socket with recvmmsg and sendmmsg, as a C program would use it.
class plain_socket {
public:
    plain_socket() : socket_(::socket(AF_INET, SOCK_DGRAM, 0)) {
        const endpoint any_port = endpoint::loopback_v4(0);
        const timeval patience{.tv_sec = 10, .tv_usec = 0};
        require(::bind(socket_.get(), any_port.data(), any_port.size()) == 0, "bind");
        ::setsockopt(socket_.get(), SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
        for (unsigned i = 0; i < in_flight; ++i) {
            messages_[i].msg_hdr.msg_name = &peers_[i];
            messages_[i].msg_hdr.msg_namelen = sizeof peers_[i];
            messages_[i].msg_hdr.msg_iov = &payloads_[i];
            messages_[i].msg_hdr.msg_iovlen = 1;
            payloads_[i] = {buffers_[i].data(), buffers_[i].size()};
        }
    }

    [[nodiscard]] endpoint address() const {
        sockaddr_in own{};
        socklen_t size = sizeof own;
        ::getsockname(socket_.get(), reinterpret_cast<sockaddr*>(&own), &size);
        return endpoint::from_native(reinterpret_cast<sockaddr*>(&own), size);
    }

    void send(const endpoint& to, std::size_t bytes) {
        require(::sendto(socket_.get(), buffers_[0].data(), bytes, 0, to.data(), to.size()) >= 0, "sendto");
    }

    /// Waits for datagrams, and returns them to their senders. Returns their number, or 0 after an empty one.
    unsigned echo() {
        const int count = ::recvmmsg(socket_.get(), messages_.data(), in_flight, MSG_WAITFORONE, nullptr);
        require(count > 0, "recvmmsg");
        for (int i = 0; i < count; ++i) {
            if (messages_[i].msg_len == 0) {
                return 0;
            }
            require(messages_[i].msg_len == message_bytes, "the size of a datagram");
            payloads_[i].iov_len = message_bytes;
        }
        require(::sendmmsg(socket_.get(), messages_.data(), count, 0) == count, "sendmmsg");
        for (int i = 0; i < count; ++i) {
            payloads_[i].iov_len = buffers_[i].size();
        }
        return count;
    }

private:
    owned_fd socket_;
    std::array<mmsghdr, in_flight> messages_{};
    std::array<iovec, in_flight> payloads_{};
    std::array<sockaddr_in, in_flight> peers_{};
    std::array<std::array<char, 1500>, in_flight> buffers_{};
};

void c_loop(const report& ready) {
    plain_socket socket;
    ready(socket.address());
    while (socket.echo() > 0) {
    }
}

asio::awaitable<void> asio_echo(asio::ip::udp::socket& socket) {
    std::array<char, 1500> buffer;
    asio::ip::udp::endpoint peer;
    for (;;) {
        const auto room = asio::buffer(buffer);
        const std::size_t size = co_await socket.async_receive_from(room, peer, asio::use_awaitable);
        if (size == 0) {
            co_return;
        }
        const auto data = asio::buffer(buffer, size);
        co_await socket.async_send_to(data, peer, asio::use_awaitable);
    }
}

void bare_asio(const report& ready) {
    asio::io_context context(1);
    asio::ip::udp::socket socket(context, {asio::ip::address_v4::loopback(), 0});
    ready(endpoint::loopback_v4(socket.local_endpoint().port()));
    asio::co_spawn(context, asio_echo(socket), asio::detached);
    context.run();
}

task<> echo_batches(udp_socket& socket) {
    for (;;) {
        const auto batch = co_await socket.receive_many();
        if (batch.back().data.empty()) {
            co_return;
        }
        co_await socket.send(batch);
    }
}

task<> echo_one_by_one(udp_socket& socket) {
    for (;;) {
        const datagram one = co_await socket.receive();
        if (one.data.empty()) {
            co_return;
        }
        co_await socket.send(one);
    }
}

template <driver_kind Driver, task<> (*Echo)(udp_socket&)>
void ours(const report& ready) {
    loop here(loop_options{.driver = Driver});
    udp_socket socket(here, endpoint::loopback_v4(0));
    ready(socket.local_endpoint());
    here.run(Echo(socket));
}

struct server {
    const char* name;
    void (*run)(const report&);
};

constexpr server servers[] = {
    {"C loop", &c_loop},
    {"bare Asio", &bare_asio},
#if PHOENIX_HAS_URING
    {"uring driver, batches", &ours<driver_kind::uring, echo_batches>},
    {"uring driver, one by one", &ours<driver_kind::uring, echo_one_by_one>},
#endif
    {"Asio driver, batches", &ours<driver_kind::asio, echo_batches>},
    {"Asio driver, one by one", &ours<driver_kind::asio, echo_one_by_one>},
};

double cpu_ns(std::thread& of) {
    clockid_t clock{};
    timespec time{};
    require(::pthread_getcpuclockid(of.native_handle(), &clock) == 0 && ::clock_gettime(clock, &time) == 0,
            "clock");
    return 1e9 * static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec);
}

/// Returns the number of echoes.
double load(plain_socket& client, double seconds) {
    double echoes = 0;
    const auto end = std::chrono::steady_clock::now() + std::chrono::duration<double>(seconds);
    while (std::chrono::steady_clock::now() < end) {
        echoes += client.echo();
    }
    return echoes;
}

double cpu_ns_per_datagram(const server& measured, unsigned cpu, double seconds) {
    std::promise<endpoint> address;
    std::thread thread([&] {
        cpu_set::of(cpu).apply();
        measured.run([&](const endpoint& own) { address.set_value(own); });
    });
    const endpoint to = address.get_future().get();
    plain_socket client;
    for (unsigned i = 0; i < in_flight; ++i) {
        client.send(to, message_bytes);
    }
    load(client, seconds / 10);
    const double before = cpu_ns(thread);
    const double echoes = load(client, seconds);
    const double spent = cpu_ns(thread) - before;
    client.send(to, 0);
    thread.join();
    return spent / echoes;
}

} // namespace

int main(int argc, char** argv) {
    std::map<std::string, double> given{{"--cpu", 0}, {"--seconds", 1}, {"--rotate", 0}};
    for (int i = 1; i < argc; i += 2) {
        if (i + 1 == argc || !given.contains(argv[i])) {
            std::fputs("usage: phoenix_bench_udp [--cpu N] [--seconds S] [--rotate N]\n", stderr);
            return 2;
        }
        given[argv[i]] = std::atof(argv[i + 1]);
    }
    const auto cpu = static_cast<unsigned>(given["--cpu"]);
    for (const unsigned client_cpu : {cpu, cpu + 1}) {
        if (!cpu_set::of(client_cpu).apply()) {
            continue;
        }
        for (std::size_t i = 0; i < std::size(servers); ++i) {
            const server& each =
                servers[(i + static_cast<std::size_t>(given["--rotate"])) % std::size(servers)];
            std::printf("{\"name\": \"%s: %s\", \"unit\": \"ns/datagram\", \"value\": %.1f}\n",
                        client_cpu == cpu ? "one core" : "two cores", each.name,
                        cpu_ns_per_datagram(each, cpu, given["--seconds"]));
        }
    }
}
