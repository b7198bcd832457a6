// Compares tls_stream with a plain OpenSSL loop over blocking sockets. Prints a line of JSON for each result.
//
//   phoenix_bench_tls [--cpu N] [--seconds S] [--only WORDS] [--idle yes|no]
//
// Each variant has a client and a server, which are pinned threads with a TCP connection over loopback. All use TLS 1.3
// with the same cipher, and the handshake is not measured. The plain loop keeps its buffers, reads ahead, and gathers the
// small messages of a one-way stream into full records.
//
// The variants take turns in slices of 20 ms, so that changes of the machine's speed affect all alike. A slice of a
// one-way stream ends with a mark, which the server answers, so no data is in flight while another variant runs.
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
#include <deque>
#include <map>
#include <semaphore>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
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

/// Ends a slice of a one-way stream. The messages have only zeros.
constexpr std::string_view mark = "!";

[[nodiscard]] bool ends_with_mark(std::span<const std::byte> data) noexcept {
    return data.back() != std::byte{0};
}

/// One variant's part in a ring of variants that take turns. Only the variant's client uses it.
///
///   while (own.begin_slice()) {
///       while (own.begin_burst()) { send(own.burst_messages()); }
///       own.end_slice();
///   }
class time_slices {
public:
    time_slices(const scene& what, std::chrono::duration<double> total)
        : burst_messages_(what.is_echoed || what.message_bytes > 1024 ? 16 : 1024),
          slices_(std::max(1, static_cast<int>(total / slice_time))) {}

    void precede(time_slices& next) noexcept { next_ = &next; }

    void give_turn() { turn_.release(); }

    /// Blocks the thread until it is this variant's turn. Returns false once all variants have had all their slices.
    [[nodiscard]] bool begin_slice() {
        turn_.acquire();
        if (++slice_ > slices_) {
            next_->give_turn();
            return false;
        }
        bursts_ = 0;
        began_ = steady::now();
        return true;
    }

    /// Returns false if the slice's time is over.
    [[nodiscard]] bool begin_burst() {
        const bool has_time = bursts_ == 0 || steady::now() - began_ < slice_time;
        bursts_ += has_time ? 1 : 0;
        return has_time;
    }

    [[nodiscard]] int burst_messages() const noexcept { return burst_messages_; }

    void end_slice() {
        // Slice 0 is a warm-up.
        if (slice_ > 0) {
            measured_ += steady::now() - began_;
            messages_ += bursts_ * burst_messages_;
        }
        next_->give_turn();
    }

    [[nodiscard]] double messages_per_second() const noexcept { return messages_ / measured_.count(); }

private:
    static constexpr auto slice_time = 20ms;

    const int burst_messages_;
    const int slices_;
    std::binary_semaphore turn_{0};
    time_slices* next_ = nullptr;
    int slice_ = -1;
    int bursts_ = 0;
    steady::time_point began_;
    std::chrono::duration<double> measured_{0};
    double messages_ = 0;
};

/// One end of a variant's connection.
struct side {
    const scene& what;
    const net::tls_credentials& credentials;
    int socket;
    /// Null for the server.
    time_slices* client;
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

// --- The variants.

net::task<> serve_with_phoenix(const side* own, net::stream socket) {
    const net::tls_context context(own->credentials);
    net::tls_stream peer = co_await net::tls_stream::accept(std::move(socket), context);
    for (;;) {
        const std::span<const std::byte> data = co_await peer.read_some();
        if (data.empty()) {
            co_return;
        }
        if (own->what.is_echoed) {
            co_await peer.write(data);
        } else if (ends_with_mark(data)) {
            co_await peer.write(mark);
        }
    }
}

net::task<> send_with_phoenix(const side* own, net::stream socket) {
    const net::tls_context context(own->credentials);
    net::tls_stream peer = co_await net::tls_stream::connect(std::move(socket), context, server_name);
    const std::vector<std::byte> message(own->what.message_bytes);
    const bool is_echoed = own->what.is_echoed;
    // Sends the end of the handshake before the thread blocks.
    co_await peer.flush();
    time_slices& time = *own->client;
    while (time.begin_slice()) {
        while (time.begin_burst()) {
            for (int left = time.burst_messages(); left > 0; --left) {
                co_await peer.write(message);
                if (is_echoed) {
                    co_await peer.read_some();
                }
            }
        }
        if (!is_echoed) {
            co_await peer.write(mark);
            co_await peer.read_some();
        }
        time.end_slice();
    }
    co_await peer.close();
}

void require(bool holds) {
    if (!holds) {
        throw std::runtime_error("OpenSSL has failed: " + net::detail::take_openssl_error());
    }
}

[[nodiscard]] net::detail::owned<SSL> make_ssl(const side& own) {
    using net::detail::allocated;
    const net::tls_identity& identity = own.credentials.identities.front();
    const std::string texts = identity.certificates + identity.key;
    const auto in = allocated(BIO_new_mem_buf(texts.data(), static_cast<int>(texts.size())));
    auto made = allocated(SSL_new(allocated(SSL_CTX_new(TLS_method())).get()));
    SSL_use_certificate(made.get(), allocated(PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)).get());
    SSL_use_PrivateKey(made.get(),
                       allocated(PEM_read_bio_PrivateKey(in.get(), nullptr, nullptr, nullptr)).get());
    // A larger buffer would be slower: see findings/openssl-read-ahead-moves-its-buffer.sh.
    SSL_set_read_ahead(made.get(), 1);
    if (own.client != nullptr) {
        SSL_set_connect_state(made.get());
    } else {
        SSL_set_accept_state(made.get());
    }
    return made;
}

/// Returns a connection over the blocking socket, after its handshake.
[[nodiscard]] net::detail::owned<SSL> connect_blocking(const side& own) {
    auto made = make_ssl(own);
    BIO* const channel = BIO_new_socket(own.socket, BIO_CLOSE);
    SSL_set_bio(made.get(), channel, channel);
    require(SSL_do_handshake(made.get()) == 1);
    return made;
}

template <class Bytes>
void write_all(SSL& to, const Bytes& data) {
    require(SSL_write(&to, data.data(), static_cast<int>(data.size())) > 0);
}

/// Returns the filled part of the buffer, which is empty if no data was read.
[[nodiscard]] std::span<const std::byte> read_some(SSL& from, std::span<std::byte> buffer) {
    return buffer.first(std::max(0, SSL_read(&from, buffer.data(), static_cast<int>(buffer.size()))));
}

void serve_blocking(const side& own) {
    const auto ssl = connect_blocking(own);
    std::vector<std::byte> buffer(65'536);
    for (auto data = read_some(*ssl, buffer); !data.empty(); data = read_some(*ssl, buffer)) {
        if (own.what.is_echoed) {
            write_all(*ssl, data);
        } else if (ends_with_mark(data)) {
            write_all(*ssl, mark);
        }
    }
    SSL_shutdown(ssl.get());
}

void send_blocking(const side& own) {
    const auto ssl = connect_blocking(own);
    const std::vector<std::byte> message(own.what.message_bytes);
    std::vector<std::byte> record(SSL3_RT_MAX_PLAIN_LENGTH);
    const bool is_echoed = own.what.is_echoed;
    const bool gathers = !is_echoed && message.size() < record.size();
    time_slices& time = *own.client;
    while (time.begin_slice()) {
        while (time.begin_burst()) {
            // A burst of gathered messages ends with a full record.
            std::size_t gathered = 0;
            for (int left = time.burst_messages(); left > 0; --left) {
                if (!gathers) {
                    write_all(*ssl, message);
                    require(!is_echoed || !read_some(*ssl, record).empty());
                    continue;
                }
                std::memcpy(record.data() + gathered, message.data(), message.size());
                gathered = (gathered + message.size()) % SSL3_RT_MAX_PLAIN_LENGTH;
                if (gathered == 0) {
                    write_all(*ssl, record);
                }
            }
        }
        if (!is_echoed) {
            write_all(*ssl, mark);
            require(!read_some(*ssl, record).empty());
        }
        time.end_slice();
    }
    SSL_shutdown(ssl.get());
    require(read_some(*ssl, record).empty());
}

/// OpenSSL with memory BIOs, whose bytes the caller carries over a net::stream.
class memory_ssl {
public:
    explicit memory_ssl(const side& own) : ssl_(make_ssl(own)) { SSL_set_bio(ssl_.get(), input_, output_); }

    [[nodiscard]] SSL& operator*() const noexcept { return *ssl_; }

    void give_input(std::span<const std::byte> bytes) {
        BIO_write(input_, bytes.data(), static_cast<int>(bytes.size()));
    }

    /// The result is valid until the next call.
    [[nodiscard]] std::span<const std::byte> take_output() {
        return std::span(taken_).first(std::max(0, BIO_read(output_, taken_.data(), sizeof taken_)));
    }

private:
    net::detail::owned<SSL> ssl_;
    // `ssl_` owns both.
    BIO* input_ = BIO_new(BIO_s_mem());
    BIO* output_ = BIO_new(BIO_s_mem());
    std::array<std::byte, 4096> taken_{};
};

net::task<> shake_hands(memory_ssl* ssl, net::stream* socket) {
    while (SSL_do_handshake(&**ssl) != 1) {
        co_await socket->write(ssl->take_output());
        const std::span<const std::byte> bytes = co_await socket->read_some();
        require(!bytes.empty());
        ssl->give_input(bytes);
    }
    co_await socket->write(ssl->take_output());
    co_await socket->flush();
}

net::task<> serve_over_stream(const side* own, net::stream socket) {
    memory_ssl ssl(*own);
    co_await shake_hands(&ssl, &socket);
    std::vector<std::byte> message(own->what.message_bytes);
    for (;;) {
        if (!read_some(*ssl, message).empty()) {
            write_all(*ssl, message);
            co_await socket.write(ssl.take_output());
        }
        const std::span<const std::byte> bytes = co_await socket.read_some();
        if (bytes.empty()) {
            co_return;
        }
        ssl.give_input(bytes);
    }
}

net::task<> send_over_stream(const side* own, net::stream socket) {
    memory_ssl ssl(*own);
    co_await shake_hands(&ssl, &socket);
    std::vector<std::byte> message(own->what.message_bytes);
    time_slices& time = *own->client;
    while (time.begin_slice()) {
        while (time.begin_burst()) {
            for (int left = time.burst_messages(); left > 0; --left) {
                write_all(*ssl, message);
                co_await socket.write(ssl.take_output());
                // The first bytes may hold only the server's tickets.
                do {
                    const std::span<const std::byte> bytes = co_await socket.read_some();
                    require(!bytes.empty());
                    ssl.give_input(bytes);
                } while (read_some(*ssl, message).empty());
            }
        }
        time.end_slice();
    }
}

template <net::task<> (*Run)(const side*, net::stream)>
void on_loop(const side& own) {
    net::loop loop;
    loop.run(Run(&own, net::stream::adopt(loop, {net::owned_fd(own.socket)})));
}

struct variant {
    const char* label;
    void (*send)(const side&);
    void (*serve)(const side&);
};

/// The last variant runs only the ping-pong scene.
constexpr std::array variants{
    variant{"phoenix", &on_loop<&send_with_phoenix>, &on_loop<&serve_with_phoenix>},
    variant{"openssl", &send_blocking, &serve_blocking},
    variant{"openssl over a stream", &on_loop<&send_over_stream>, &on_loop<&serve_over_stream>}};

void print_line(std::string_view name, const char* label, const char* unit, double value) {
    std::printf("{\"name\": \"%s: %s\", \"value\": %.5g, \"unit\": \"%s\"}\n", std::string(name).c_str(),
                label, value, unit);
}

struct trial {
    const scene& what;
    const net::tls_credentials& credentials;
    std::chrono::duration<double> time;
    int client_cpu;
    int server_cpu;
};

void measure(const std::string& name, const trial& options) {
    const auto measured = std::span(variants).first(variants.size() - (options.what.is_echoed ? 0 : 1));
    std::deque<time_slices> times;
    // An exception in a thread ends the program, since the other threads would wait for their turns forever.
    std::vector<std::jthread> threads;
    for (const variant& each : measured) {
        const std::array<int, 2> ends = connected_sockets();
        // A new thread inherits the CPU.
        pin_thread(options.server_cpu);
        threads.emplace_back(each.serve, side{options.what, options.credentials, ends[1], nullptr});
        pin_thread(options.client_cpu);
        threads.emplace_back(each.send, side{options.what, options.credentials, ends[0],
                                             &times.emplace_back(options.what, options.time)});
    }
    for (std::size_t at = 0; at < times.size(); ++at) {
        times[at].precede(times[(at + 1) % times.size()]);
    }
    times.front().give_turn();
    threads.clear();
    const double units = options.what.is_echoed ? 1 : static_cast<double>(options.what.message_bytes) / 1e6;
    for (std::size_t at = 0; at < times.size(); ++at) {
        print_line(name, measured[at].label, options.what.unit, times[at].messages_per_second() * units);
    }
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
        {"--cpu", "0"}, {"--seconds", "1"}, {"--only", ""}, {"--idle", "yes"}};
    for (int at = 1; at < count; at += 2) {
        if (at + 1 == count || !given.contains(words[at])) {
            std::fprintf(stderr,
                         "usage: phoenix_bench_tls [--cpu N] [--seconds S] [--only WORDS] [--idle yes|no]\n");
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
    for (const scene& each : scenes) {
        for (const int server_cpu : cpus) {
            const std::string name =
                std::string(each.name) + (server_cpu == cpus[0] ? ", one core" : ", two cores");
            if (is_selected(name)) {
                measure(name, {each, credentials, time, cpus[0], server_cpu});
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
