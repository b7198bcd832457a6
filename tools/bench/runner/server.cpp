#include <bench/runner/server.hpp>

#include <phoenix/config.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include <bench/report/text.hpp>
#include <bench/runner/control.hpp>
#include <bench/workloads/workload.hpp>

#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string_view>
#include <system_error>
#include <utility>

namespace phoenix::bench {

namespace {

using namespace std::chrono_literals;
namespace json = boost::json;

constexpr auto first_line_max = 10s;

/// Returns nothing if the client has closed its control connection.
net::task<std::optional<json::object>> next_request(net::line_reader* requests) {
    const std::string if_silent =
        fmt::format("the client has been silent for {} s: it may be suspended", silence_max.count());
    const std::optional<std::string_view> line = co_await next_line(requests, if_silent);
    if (!line) {
        co_return std::nullopt;
    }
    co_return parse_line(*line);
}

/// Explains why a workload has failed.
std::string reason_of(const std::exception& error, const plan& wanted, const net::endpoint& listens) {
    const auto* const failed = dynamic_cast<const std::system_error*>(&error);
    if (failed != nullptr && failed->code() == std::errc::timed_out) {
        return timeout_text(wanted);
    }
    if (failed == nullptr || failed->code() != std::errc::address_in_use) {
        return error.what();
    }
    return fmt::format("this test also needs port {} of the server, but another program uses it: start the "
                       "server with another --port",
                       listens.port() + 1);
}

/// Reads one line, and drops any data after it. The client must therefore wait for a reply before sending more data.
net::task<std::string> read_line(net::stream* from) {
    net::line_reader lines(*from);
    const std::optional<std::string_view> line = co_await net::with_deadline(lines.next(), first_line_max);
    co_return std::string(line.value_or(""));
}

json::object error_reply(std::string_view text) {
    return {{"error", text}};
}

/// Returns 128 random bits in hexadecimal.
std::string random_token(net::loop& here) {
    std::array<std::byte, 16> bits{};
    here.random_bytes(bits);
    return phoenix::crdt::hex_text(bits).substr(2);
}

/// Returns "10.0.0.1:50000" for an IPv4 client of an IPv6 listener, instead of "[::ffff:10.0.0.1]:50000".
std::string readable(const net::endpoint& client) {
    std::string text = client.to_string();
    constexpr std::string_view mapped = "[::ffff:";
    if (text.starts_with(mapped) && text.contains('.')) {
        text.erase(text.find(']'), 1).erase(0, mapped.size());
    }
    return text;
}

} // namespace

struct test_server::session {
    session(const plan& asked, std::string address, std::string secret)
        : wanted(asked), client(std::move(address)), token(std::move(secret)), connections(asked.parallel) {}

    const plan wanted;
    const std::string client;
    const std::string token;
    recorder seen;
    /// Connections that the workload has not taken yet. There is room for plan::parallel of them.
    net::channel<net::stream> connections;
    /// Number of connections that were accepted; at most plan::parallel.
    std::uint64_t accepted = 0;
    /// The error that ended the test, if any.
    std::string failure;
    /// True if the client has announced the end. Closed connections are then expected, and are not failures.
    bool is_ending = false;

    /// Records only the first error, since later ones may be its consequences.
    void fail(std::string reason) {
        if (!is_ending && failure.empty()) {
            failure = std::move(reason);
        }
    }

    [[nodiscard]] std::string outcome() const {
        if (!failure.empty()) {
            return failure;
        }
        return is_ending ? "done" : "interrupted by the client";
    }
};

net::task<> test_server::talk(net::stream peer) {
    const std::string line = co_await read_line(&peer);
    std::unique_ptr<session> begun;
    json::object reply;
    std::string token;
    try {
        const json::object request = parse_line(line);
        if (const json::value* const given = request.if_contains("connection")) {
            token = accept(*given).token;
        } else {
            co_await until_cleaned_up();
            begun = begin(request, peer.peer_endpoint());
        }
    } catch (const std::exception& e) {
        if (net::loop::is_cancellation(std::current_exception())) {
            throw;
        }
        reply = error_reply(e.what());
    }
    if (begun != nullptr) {
        co_await run(&peer, begun.get());
        co_return;
    }
    const bool is_refused = !reply.empty();
    co_await send_line(&peer, std::move(reply));
    // In the meantime, the test may have ended, and another one may have begun.
    if (!is_refused && current_ != nullptr && current_->token == token) {
        (void)current_->connections.try_send(peer);
    }
}

test_server::session& test_server::accept(const json::value& token) {
    if (current_ == nullptr || token != json::value(current_->token)) {
        throw std::runtime_error("this test has ended");
    }
    if (current_->accepted == current_->wanted.parallel) {
        throw std::runtime_error("expected " + plural(current_->wanted.parallel, "connection") +
                                 " for this test, found another one");
    }
    ++current_->accepted;
    return *current_;
}

net::task<> test_server::until_cleaned_up() {
    while (current_ != nullptr && current_->is_ending) {
        co_await idle_.wait();
    }
}

std::unique_ptr<test_server::session> test_server::begin(const json::object& request,
                                                         const net::endpoint& client) {
    const json::value* const asked = request.if_contains("plan");
    plan wanted =
        plan::from_json(asked != nullptr && asked->is_object() ? asked->get_object() : json::object());
    wanted.type = &program_.type;
    if (wanted.has_objects()) {
        const std::string own = type_signature(program_.type);
        const json::value* const theirs = request.if_contains("type");
        const std::string found =
            theirs != nullptr && theirs->is_string() ? json::value_to<std::string>(*theirs) : "none";
        if (found != own) {
            throw std::runtime_error(fmt::format(
                "expected a client with the type {}, found {}: run the same program on both machines", own,
                printable(found)));
        }
    }
    if (program_.find(wanted.workload).answer == nullptr) {
        throw std::runtime_error(wanted.workload + " does not need a phoenix-bench server");
    }
    if (wanted.links.uses_tls && credentials_.identities.empty()) {
        throw std::runtime_error(
            "TLS: expected a certificate at the server, found none: start it with --node-certificate");
    }
    if (const std::uint64_t room = connections_max(); wanted.parallel > room) {
        throw std::runtime_error(fmt::format("--parallel: expected at most {}, since the server may not open "
                                             "more files (see ulimit -n), found {}",
                                             count(room), count(wanted.parallel)));
    }
    if (current_ != nullptr) {
        throw std::runtime_error("the server is busy with a test of " + current_->client +
                                 ": try again when it has ended");
    }
    return std::make_unique<session>(wanted, readable(client), random_token(loop_));
}

net::task<> test_server::run(net::stream* steering, session* now) {
    current_ = now;
    idle_.reset();
    const replication::scope_exit release([this] {
        current_ = nullptr;
        idle_.set();
    });
    log_ << now->client << ": " << now->wanted.workload << std::endl;
    try {
        co_await net::with_scope(&steer, this, steering, now);
    } catch (const std::exception& e) {
        if (net::loop::is_cancellation(std::current_exception())) {
            throw;
        }
        now->fail(e.what());
    }
    log_ << now->client << ": " << now->outcome() << std::endl;
}

net::task<> test_server::steer(net::scope& children, test_server* self, net::stream* steering, session* now) {
    json::object hello{{"program", "phoenix-bench " PHOENIX_VERSION_STRING},
                       {"connection", now->token},
                       {"machine", describe_machine(self->loop_)}};
    co_await send_line(steering, std::move(hello));
    children.spawn(self->answer(now));
    net::line_reader requests(*steering);
    for (;;) {
        const std::optional<json::object> request = co_await next_request(&requests);
        if (!request) {
            co_return;
        }
        json::object reply = self->reply_to(*request, *now);
        co_await send_line(steering, std::move(reply));
    }
}

net::task<> test_server::answer(session* now) {
    server_run run{loop_, now->wanted, now->seen, now->connections, listens_, now->token, credentials_};
    try {
        const workload& work = program_.find(now->wanted.workload);
        co_await work.answer(&run);
    } catch (const std::exception& e) {
        if (!net::loop::is_cancellation(std::current_exception())) {
            now->fail(reason_of(e, now->wanted, listens_));
        }
    }
}

json::object test_server::reply_to(const json::object& request, session& now) const {
    if (!now.failure.empty()) {
        return error_reply(now.failure);
    }
    if (request.contains("end")) {
        now.is_ending = true;
        return {};
    }
    const net::monotonic_time time = loop_.backend().now();
    if (request.contains("clock")) {
        return {{"ns", time.time_since_epoch().count()}};
    }
    if (const json::value* const is_first = request.if_contains("first"); is_first && *is_first == true) {
        now.seen.reset_lateness();
    }
    return now.seen.take_sample(time).to_json();
}

} // namespace phoenix::bench
