#include <phoenix/net/event.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/detail/waiting_room.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/supervision.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <pthread.h>
#include <zlib.h>

namespace phoenix::replication {

namespace {

/// Ignores a query after the path.
[[nodiscard]] bool is_http_get(std::string_view request, std::string_view path) {
    return request.starts_with(fmt::format("GET {} ", path)) ||
           request.starts_with(fmt::format("GET {}?", path));
}

[[nodiscard]] bool accepts_gzip(std::string request) {
    std::ranges::transform(request, request.begin(), [](char each) {
        return each >= 'A' && each <= 'Z' ? static_cast<char>(each - 'A' + 'a') : each;
    });
    const std::size_t header = request.find("\naccept-encoding:");
    return header != std::string::npos && request.find("gzip", header) < request.find('\n', header + 1);
}

[[nodiscard]] std::string gzipped(std::string text) {
    constexpr int window_with_gzip_header = MAX_WBITS + 16;
    z_stream stream{};
    deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, window_with_gzip_header, MAX_MEM_LEVEL,
                 Z_DEFAULT_STRATEGY);
    const scope_exit release([&stream] { ::deflateEnd(&stream); });
    std::string compressed(::deflateBound(&stream, text.size()), '\0');
    stream.next_in = reinterpret_cast<Bytef*>(text.data());
    stream.avail_in = static_cast<uInt>(text.size());
    stream.next_out = reinterpret_cast<Bytef*>(compressed.data());
    stream.avail_out = static_cast<uInt>(compressed.size());
    if (::deflate(&stream, Z_FINISH) != Z_STREAM_END) { // also if the initialization has failed
        throw std::runtime_error("zlib cannot compress the metrics");
    }
    compressed.resize(stream.total_out);
    return compressed;
}

/// Each line of `headers` must end in CR LF.
[[nodiscard]] std::string http_reply(std::string_view status, std::string_view headers, std::string_view body,
                                     std::string_view type = "text/plain; version=0.0.4; charset=utf-8") {
    return fmt::format("HTTP/1.1 {}\r\n{}Content-Type: {}\r\n"
                       "Content-Length: {}\r\nConnection: close\r\n\r\n{}",
                       status, headers, type, body.size(), body);
}

[[nodiscard]] net::loop_options http_loop_options() {
    net::loop_options made;
    made.driver = net::driver_kind::asio; // it is always available, and reserves no buffers
    made.log.level = net::log_level::off; // unauthenticated clients cause nearly all errors here
    return made;
}

} // namespace

/// The constructor, the destructor, complete() and deliver() run on the program's thread. Everything else runs on `thread_`.
class metrics_server::running {
public:
    /// Listens at `address`, and updates it with the port that the kernel chose.
    running(node_monitor& monitor, net::endpoint& address)
        : program_(monitor.loop_), monitor_(monitor),
          metrics_{[&monitor] { return monitor.node_.admin().metrics().collect(); }},
          readiness_{std::bind_front(&node_monitor::obstacle, &monitor)}, loop_(http_loop_options()),
          listener_(loop_, address) {
        address = listener_.local_endpoint();
        thread_ = std::thread([this] { loop_.run(run()); });
    }

    ~running() {
        *is_alive_ = false;
        loop_.stop();
        thread_.join();
    }

private:
    /// A further connection evicts one of these: see waiting_room.
    static constexpr std::size_t connections_max = 64;
    static constexpr std::size_t request_bytes_max = 16UL * 1024;
    static constexpr std::chrono::seconds connection_lifetime{30};
    static constexpr std::chrono::seconds answer_timeout{2};
    /// A check of the health waits 2 s for silent members.
    static constexpr std::chrono::seconds health_timeout{5};

    template <class Answer>
    struct posted_call {
        net::monotonic_time deadline;
        net::event done;
        std::optional<Answer> answer;
    };

    /// Concurrent requests for a page share one call, so the queue of a stuck loop does not fill up.
    template <class Answer>
    struct question {
        std::function<Answer()> compute;
        std::shared_ptr<posted_call<Answer>> pending = nullptr;
    };

    /// Like a question, but the monitor answers it later.
    struct health_question {
        std::shared_ptr<posted_call<std::string>> pending;
    };

    using families = std::vector<telemetry::metric_family>;

    [[nodiscard]] net::task<> run() {
        ::pthread_setname_np(::pthread_self(), "metrics");
        net::serve_options limits;
        // Evicted connections need a moment to end.
        limits.max_connections = connections_max + 8;
        const auto handler = std::bind_front(&running::serve, this);
        try {
            co_await net::serve(listener_, handler, limits);
        } catch (const std::exception&) {
            // After a failure, scrapes are refused, but the peer goes on.
            listener_.close();
        }
    }

    [[nodiscard]] net::task<> serve(net::stream client) {
        const detail::client_source source(client.peer_endpoint());
        if (clients_.size() >= connections_max && !clients_.evict_for(source, loop_.now())) {
            co_return;
        }
        net::event evicted;
        const detail::waiting_room::seat taken(clients_, source, loop_.now(), [&evicted] { evicted.set(); });
        const auto first =
            co_await net::when_any(answer(client), evicted.wait(), net::sleep_for(connection_lifetime));
        if (first.index() != 0) {
            client.reset();
        }
    }

    [[nodiscard]] net::task<> answer(net::stream& client) {
        std::string request;
        while (!request.contains("\n\r\n") && !request.contains("\n\n")) {
            const std::span<const std::byte> data = co_await client.read_some();
            if (data.empty() || request.size() + data.size() > request_bytes_max) {
                co_return;
            }
            request.append(reinterpret_cast<const char*>(data.data()), data.size());
        }
        // Load balancers probe with HEAD, which gets the reply to GET without its body.
        const bool is_head = request.starts_with("HEAD ");
        if (is_head) {
            request.replace(0, 4, "GET");
        }
        std::string reply;
        if (is_http_get(request, "/metrics")) {
            const std::string text = co_await scrape();
            reply = accepts_gzip(request) ? http_reply("200 OK", "Content-Encoding: gzip\r\n", gzipped(text))
                                          : http_reply("200 OK", "", text);
            ++scrapes_;
            sent_bytes_ += reply.size();
        } else if (is_http_get(request, "/")) {
            const web_page page = status_page();
            const std::string headers = fmt::format("Content-Security-Policy: {}\r\nX-Content-Type-Options: "
                                                    "nosniff\r\nCache-Control: no-cache\r\n",
                                                    page.content_security_policy);
            reply = http_reply("200 OK", headers, page.html, "text/html; charset=utf-8");
        } else if (is_http_get(request, "/health")) {
            reply = co_await judge();
        } else if (is_http_get(request, "/livez")) {
            reply = co_await probe(&liveness_, "alive");
        } else if (is_http_get(request, "/readyz")) {
            reply = co_await probe(&readiness_, "ready");
        } else {
            reply = http_reply(request.starts_with("GET ") ? "404 Not Found" : "405 Method Not Allowed",
                               "Allow: GET, HEAD\r\n", "");
        }
        if (is_head) {
            reply.resize(reply.find("\r\n\r\n") + 4);
        }
        co_await client.write(reply);
        co_await client.flush();
    }

    [[nodiscard]] net::task<std::string> scrape() {
        const net::monotonic_time began = loop_.now();
        const std::shared_ptr<posted_call<families>> shared = post(metrics_);
        co_await net::when_any(shared->done.wait(), net::sleep_until(shared->deadline));
        telemetry::metric_writer own;
        if (!shared->answer) {
            node_monitor::write_responsive(own, false);
        }
        own.gauge("phoenix_loop_response_seconds", "Time for which this scrape waited for the event loop.")
            .add(loop_.now() - began);
        own.counter("exposer_scrapes_total", "Scrapes that were answered.").add(scrapes_);
        own.counter("exposer_transferred_bytes_total", "Size of the replies to scrapes.").add(sent_bytes_);
        std::string text = telemetry::to_string(own.finish());
        if (shared->answer) {
            text += telemetry::to_string(*shared->answer);
        }
        co_return text;
    }

    /// Returns the reply for /livez or /readyz.
    [[nodiscard]] net::task<std::string> probe(question<std::string>* asked, const char* success) {
        const std::shared_ptr<posted_call<std::string>> shared = post(*asked);
        co_await net::when_any(shared->done.wait(), net::sleep_until(shared->deadline));
        const std::string obstacle = shared->answer.value_or("the event loop does not answer");
        const bool has_passed = obstacle.empty();
        co_return http_reply(has_passed ? "200 OK" : "503 Service Unavailable", "",
                             (has_passed ? std::string(success) : obstacle) + '\n');
    }

    /// Returns the reply for /health. Its status says whether there is a verdict, not what the verdict is.
    [[nodiscard]] net::task<std::string> judge() {
        const std::shared_ptr<posted_call<std::string>> shared = post(health_, health_timeout);
        co_await net::when_any(shared->done.wait(), net::sleep_until(shared->deadline));
        if (!shared->answer) {
            co_return http_reply("503 Service Unavailable", "", "the peer is stuck or stopping\n");
        }
        co_return http_reply("200 OK", "Cache-Control: no-store\r\n", *shared->answer, "application/json");
    }

    /// Returns the pending call of `asked`, or posts a new one.
    template <class Question>
    [[nodiscard]] decltype(Question::pending) post(Question& asked,
                                                   net::nanoseconds timeout = answer_timeout) {
        if (asked.pending) {
            return asked.pending;
        }
        auto made = std::make_shared<typename decltype(Question::pending)::element_type>();
        made->deadline = loop_.now() + timeout;
        const bool is_posted = program_.try_post([this, &asked, is_alive = is_alive_] {
            if (*is_alive) {
                complete(asked);
            }
        });
        asked.pending = is_posted ? made : nullptr;
        return made;
    }

    /// Completes the pending call, even if computing the answer throws.
    template <class Answer>
    void complete(question<Answer>& asked) {
        std::optional<Answer> computed;
        const scope_exit at_end([&] { deliver(asked, std::move(computed)); });
        computed = asked.compute();
    }

    void complete(health_question& asked) {
        monitor_.ask_health([this, &asked, is_alive = is_alive_](const std::string& json) {
            if (*is_alive) {
                deliver(asked, std::optional(json));
            }
        });
    }

    /// Passes an answer from the program's thread to the requests that wait for it.
    template <class Question, class Answer>
    void deliver(Question& asked, std::optional<Answer> computed) {
        loop_.post([&asked, delivered = std::move(computed)]() mutable {
            asked.pending->answer = std::move(delivered);
            std::exchange(asked.pending, nullptr)->done.set();
        });
    }

    net::loop& program_;
    node_monitor& monitor_;
    health_question health_;
    question<families> metrics_;
    /// The answers to these two are obstacles, and are empty if there is none.
    question<std::string> readiness_;
    question<std::string> liveness_{[] { return std::string(); }};
    /// Shared with the call that is posted to `program_`, which may run after the server is gone.
    const std::shared_ptr<bool> is_alive_ = std::make_shared<bool>(true);
    net::loop loop_;
    net::listener listener_;
    detail::waiting_room clients_{std::chrono::seconds(0)};
    std::uint64_t scrapes_ = 0;
    std::uint64_t sent_bytes_ = 0;
    std::thread thread_;
};

metrics_server::metrics_server(node_monitor& monitor, const net::endpoint& address, const net::cpu_set& cpus)
    : address_(address) {
    if (!address.is_ip()) {
        throw_error(errc::invalid_options,
                    "serving metrics: expected an IP address and a port, found " + address.to_string());
    }
    // The new thread inherits the signal mask and the CPUs of this thread.
    const net::without_signals masked;
    const scope_exit repin([own = net::cpu_set::of_this_thread()] { own.apply(); });
    cpus.apply();
    running_ = std::make_unique<running>(monitor, address_);
}

metrics_server::~metrics_server() = default;

} // namespace phoenix::replication
