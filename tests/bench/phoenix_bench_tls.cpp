// Compares tls_stream with a plain OpenSSL loop over blocking sockets. Prints a line of JSON for each result.
//
//   phoenix_bench_tls [--cpu N] [--seconds S] [--only WORDS] [--first phoenix|openssl] [--idle yes|no]
//
// The client and the server are pinned threads, with a TCP connection over loopback. Both variants use TLS 1.3 with the
// same cipher, and the handshake is not measured. The plain loop keeps its buffers, reads ahead, and gathers the small
// messages of a one-way stream into full records.
//
// A round trip mostly measures the system calls, which differ between a blocking socket and the loop's driver. So for
// ping-pong, the plain loop also runs over a net::stream, the socket that tls_stream uses.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/tls/stream.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>

#include "../net/heap_in_use.hpp"
#include "../net/test_authority.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <future>
#include <map>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/pem.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

constexpr const char* server_name = "bench.test";

struct scene {
    std::string_view name;
    std::size_t message_bytes;
    bool is_echoed;
    const char* unit;
};

constexpr std::array scenes{scene{"one way, 64 KiB", 65'536, false, "MB/s"},
                            scene{"one way, 64 bytes", 64, false, "MB/s"},
                            scene{"ping-pong, 64 bytes", 64, true, "round trips/s"}};

struct trial {
    const scene& what;
    const net::tls_credentials& credentials;
    std::chrono::duration<double> time;
    int client_cpu;
    int server_cpu;

    /// The client looks at the clock once for this many messages.
    [[nodiscard]] int burst() const noexcept {
        return what.is_echoed || what.message_bytes > 1024 ? 16 : 1024;
    }
};

int checked(int result, const char* call) {
    if (result < 0) {
        throw std::system_error(errno, std::generic_category(), call);
    }
    return result;
}

void pin_thread(int cpu) {
    cpu_set_t only;
    CPU_ZERO(&only);
    CPU_SET(cpu, &only);
    checked(::sched_setaffinity(0, sizeof only, &only), "sched_setaffinity");
}

/// Returns `first`, and another CPU if this process may use one.
[[nodiscard]] std::vector<int> cpus_from(int first) {
    cpu_set_t allowed;
    checked(::sched_getaffinity(0, sizeof allowed, &allowed), "sched_getaffinity");
    for (int other = 0; other < CPU_SETSIZE; ++other) {
        if (other != first && CPU_ISSET(other, &allowed)) {
            return {first, other};
        }
    }
    return {first};
}

/// Returns the descriptors of a client and its server.
[[nodiscard]] std::array<int, 2> connected_sockets() {
    const int door = checked(::socket(AF_INET, SOCK_STREAM, 0), "socket");
    const net::endpoint any_port = net::endpoint::loopback_v4(0);
    checked(::bind(door, any_port.data(), any_port.size()), "bind");
    checked(::listen(door, 1), "listen");
    sockaddr address{};
    socklen_t size = sizeof address;
    checked(::getsockname(door, &address, &size), "getsockname");
    const int client = checked(::socket(AF_INET, SOCK_STREAM, 0), "socket");
    checked(::connect(client, &address, size), "connect");
    const std::array ends{client, checked(::accept(door, nullptr, nullptr), "accept")};
    ::close(door);
    for (const int each : ends) {
        const int on = 1;
        checked(::setsockopt(each, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
    }
    return ends;
}

// --- Both variants. A client returns its messages per second, once the server has read them all.

[[nodiscard]] double per_second(std::size_t messages, steady::time_point began) {
    return static_cast<double>(messages) / std::chrono::duration<double>(steady::now() - began).count();
}

net::task<double> run_side(const trial* how, net::stream socket, bool is_client) {
    const net::tls_context context(how->credentials);
    if (!is_client) {
        net::tls_stream peer = co_await net::tls_stream::accept(std::move(socket), context);
        for (;;) {
            const std::span<const std::byte> data = co_await peer.read_some();
            if (data.empty()) {
                co_return 0;
            }
            if (how->what.is_echoed) {
                co_await peer.write(data);
            }
        }
    }
    net::tls_stream peer = co_await net::tls_stream::connect(std::move(socket), context, server_name);
    const std::vector<std::byte> message(how->what.message_bytes);
    const steady::time_point began = steady::now();
    std::size_t sent = 0;
    while (steady::now() - began < how->time) {
        for (int left = how->burst(); left > 0; --left, ++sent) {
            co_await peer.write(message);
            if (how->what.is_echoed) {
                co_await peer.read_some();
            }
        }
    }
    co_await peer.close();
    co_return per_second(sent, began);
}

void require(bool holds) {
    if (!holds) {
        throw std::runtime_error("OpenSSL has failed: " + net::detail::take_openssl_error());
    }
}

[[nodiscard]] net::detail::owned<SSL> make_ssl(const trial& how) {
    using net::detail::allocated;
    const net::tls_identity& own = how.credentials.identities.front();
    const std::string texts = own.certificates + own.key;
    const auto in = allocated(BIO_new_mem_buf(texts.data(), static_cast<int>(texts.size())));
    auto made = allocated(SSL_new(allocated(SSL_CTX_new(TLS_method())).get()));
    SSL_use_certificate(made.get(), allocated(PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)).get());
    SSL_use_PrivateKey(made.get(),
                       allocated(PEM_read_bio_PrivateKey(in.get(), nullptr, nullptr, nullptr)).get());
    // A larger buffer would be slower: see findings/openssl-read-ahead-moves-its-buffer.sh.
    SSL_set_read_ahead(made.get(), 1);
    return made;
}

[[nodiscard]] double with_openssl(const trial& how, int socket, bool is_client) {
    const auto owner = make_ssl(how);
    SSL* const ssl = owner.get();
    BIO* const channel = BIO_new_socket(socket, BIO_CLOSE);
    SSL_set_bio(ssl, channel, channel);
    require((is_client ? SSL_connect(ssl) : SSL_accept(ssl)) == 1);
    std::vector<char> buffer(65'536);
    const auto read = [&] {
        return SSL_read(ssl, buffer.data(), static_cast<int>(buffer.size()));
    };
    const std::vector<char> message(how.what.message_bytes);
    const bool gathers = !how.what.is_echoed && message.size() < SSL3_RT_MAX_PLAIN_LENGTH;
    const steady::time_point began = steady::now();
    std::size_t sent = 0;
    std::size_t gathered = 0;
    while (is_client && steady::now() - began < how.time) {
        // A burst of gathered messages ends with a full record.
        for (int left = how.burst(); left > 0; --left, ++sent) {
            if (gathers) {
                std::memcpy(buffer.data() + gathered, message.data(), message.size());
                gathered = (gathered + message.size()) % SSL3_RT_MAX_PLAIN_LENGTH;
                require(gathered > 0 || SSL_write(ssl, buffer.data(), SSL3_RT_MAX_PLAIN_LENGTH) > 0);
                continue;
            }
            require(SSL_write(ssl, message.data(), static_cast<int>(message.size())) > 0);
            require(!how.what.is_echoed || read() > 0);
        }
    }
    if (is_client) {
        SSL_shutdown(ssl);
    }
    for (int count = read(); count > 0; count = read()) {
        require(!how.what.is_echoed || SSL_write(ssl, buffer.data(), count) > 0);
    }
    SSL_shutdown(ssl);
    return per_second(sent, began);
}

/// Plays ping-pong with OpenSSL's memory BIOs. The client ends the game by closing its socket.
net::task<double> echo_over_stream(const trial* how, net::stream socket, bool is_client) {
    const auto owner = make_ssl(*how);
    SSL* const ssl = owner.get();
    BIO* const input = BIO_new(BIO_s_mem());
    BIO* const output = BIO_new(BIO_s_mem());
    SSL_set_bio(ssl, input, output);
    is_client ? SSL_set_connect_state(ssl) : SSL_set_accept_state(ssl);
    std::vector<char> message(how->what.message_bytes);
    const int size = static_cast<int>(message.size());
    std::array<char, 4096> record{};
    steady::time_point began;
    for (std::size_t sent = 0;;) {
        const bool has_message = SSL_read(ssl, message.data(), size) > 0;
        if (is_client && sent == 0) {
            began = steady::now();
        } else if (is_client && sent % how->burst() == 0 && has_message &&
                   steady::now() - began >= how->time) {
            co_return per_second(sent, began);
        }
        if (has_message || (is_client && sent == 0 && SSL_is_init_finished(ssl) == 1)) {
            require(SSL_write(ssl, message.data(), size) > 0);
            ++sent;
        }
        if (const int count = BIO_read(output, record.data(), record.size()); count > 0) {
            co_await socket.write(std::string_view(record.data(), count));
        }
        const std::span<const std::byte> bytes = co_await socket.read_some();
        if (bytes.empty()) {
            co_return 0;
        }
        BIO_write(input, bytes.data(), static_cast<int>(bytes.size()));
    }
}

using side_function = double (*)(const trial& how, int socket, bool is_client);

template <net::task<double> (*Side)(const trial*, net::stream, bool)>
[[nodiscard]] double on_loop(const trial& how, int socket, bool is_client) {
    checked(::fcntl(socket, F_SETFL, O_NONBLOCK), "fcntl");
    net::loop loop;
    return loop.run(Side(&how, net::stream(loop, loop.backend().attach(socket), {}), is_client));
}

struct variant {
    const char* label;
    side_function side;
    bool needs_echo = false;
};

constexpr std::array variants{variant{"phoenix", &on_loop<&run_side>},
                              variant{"openssl over a stream", &on_loop<&echo_over_stream>, true},
                              variant{"openssl", &with_openssl}};

void print_line(std::string_view name, const char* label, const char* unit, double value) {
    std::printf("{\"name\": \"%s: %s\", \"value\": %.5g, \"unit\": \"%s\"}\n", std::string(name).c_str(),
                label, value, unit);
}

void measure(const std::string& name, const trial& how, const variant& with) {
    if (with.needs_echo && !how.what.is_echoed) {
        return;
    }
    const std::array<int, 2> ends = connected_sockets();
    // A new thread inherits the CPU.
    pin_thread(how.server_cpu);
    std::future<double> server = std::async(std::launch::async, with.side, how, ends[1], false);
    pin_thread(how.client_cpu);
    const double rate = with.side(how, ends[0], true);
    server.get();
    print_line(name, with.label, how.what.unit,
               how.what.is_echoed ? rate : rate * static_cast<double>(how.what.message_bytes) / 1e6);
}

// --- Idle connections.

net::task<> wait_for_more(net::tls_stream peer) {
    co_await peer.write("hello");
    for (;;) {
        co_await peer.read_some();
    }
}

/// Prints the heap for each end of a connection that has exchanged a message, and whose reader waits for the next one.
net::task<> hold_connections(net::scope& children, const net::tls_credentials* credentials,
                             std::size_t count) {
    net::loop& loop = co_await net::this_loop();
    net::listener door(loop, net::endpoint::loopback_v4(0));
    // A resumed session would share its certificates with other connections.
    const net::tls_context context(*credentials, {.resumes_sessions = false});
    const std::size_t before = net::testing::heap_in_use_bytes();
    for (std::size_t made = 0; made < count; ++made) {
        net::stream near = co_await net::connect(door.local_endpoint());
        net::stream far = co_await door.accept();
        auto results = co_await net::when_all(net::tls_stream::connect(std::move(near), context, server_name),
                                              net::tls_stream::accept(std::move(far), context));
        auto& [client, server] = results;
        children.spawn(wait_for_more(std::move(client)));
        children.spawn(wait_for_more(std::move(server)));
    }
    co_await net::sleep_for(100ms);
    const auto bytes = static_cast<double>(net::testing::heap_in_use_bytes() - before);
    print_line("5,000 idle connections", "heap for each end", "KiB",
               bytes / 1024 / static_cast<double>(2 * count));
}

void measure_idle(const net::tls_credentials& credentials) {
    rlimit files{};
    checked(::getrlimit(RLIMIT_NOFILE, &files), "getrlimit");
    files.rlim_cur = files.rlim_max;
    checked(::setrlimit(RLIMIT_NOFILE, &files), "setrlimit");
    net::loop loop;
    loop.run(net::with_scope(&hold_connections, &credentials, std::size_t{5'000}));
}

} // namespace

int main(int count, char** words) try {
    std::map<std::string, std::string> given{
        {"--cpu", "0"}, {"--seconds", "1"}, {"--only", ""}, {"--first", "phoenix"}, {"--idle", "yes"}};
    for (int at = 1; at < count; at += 2) {
        if (at + 1 == count || !given.contains(words[at])) {
            std::fprintf(stderr, "usage: phoenix_bench_tls [--cpu N] [--seconds S] [--only WORDS] "
                                 "[--first phoenix|openssl] [--idle yes|no]\n");
            return 2;
        }
        given[words[at]] = words[at + 1];
    }
    const auto is_selected = [&](std::string_view name) {
        return name.find(given["--only"]) != std::string_view::npos;
    };
    const std::chrono::duration<double> time(std::stod(given["--seconds"]));
    const std::vector<int> cpus = cpus_from(std::stoi(given["--cpu"]));
    const net::testing::test_authority root("root", std::chrono::system_clock::now());
    const net::tls_credentials credentials = root.credentials_for({std::string("DNS:") + server_name});
    auto in_order = variants;
    if (given["--first"] != "phoenix") {
        std::ranges::reverse(in_order);
    }
    for (const scene& each : scenes) {
        for (const int server_cpu : cpus) {
            const std::string name =
                std::string(each.name) + (server_cpu == cpus[0] ? ", one core" : ", two cores");
            if (is_selected(name)) {
                const trial how{each, credentials, time, cpus[0], server_cpu};
                for (const variant& with : in_order) {
                    measure(name, how, with);
                }
            }
        }
    }
    if (given["--idle"] == "yes" && is_selected("idle connections")) {
        measure_idle(credentials);
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_tls: %s\n", error.what());
    return 1;
}
