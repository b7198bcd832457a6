#include "resp_server.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/line_reader.hpp>

#include "resp_protocol.hpp"
#include "text.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <stdexcept>
#include <system_error>
#include <vector>

namespace bench {

namespace {

constexpr std::chrono::seconds reply_time_max(10);
constexpr std::size_t info_bytes_max = std::size_t{1} << 20;

/// Returns the value of a line such as "os:Linux 6.1.0 x86_64", or an empty text.
std::string_view field_of(std::string_view info, std::string_view name) {
    while (!info.empty()) {
        const std::string_view line = info.substr(0, info.find_first_of("\r\n"));
        if (line.starts_with(name) && line.substr(name.size()).starts_with(':')) {
            return line.substr(name.size() + 1);
        }
        info.remove_prefix(std::min(line.size() + 1, info.size()));
    }
    return {};
}

template <class Number>
std::optional<Number> number_in(std::string_view text) {
    Number value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    return error == std::errc() ? std::optional(value) : std::nullopt;
}

std::string login_of(const std::string& user) {
    const char* const password = std::getenv("REDISCLI_AUTH");
    if (password == nullptr) {
        if (!user.empty()) {
            throw std::runtime_error(
                "--user: expected the user's password in the environment variable REDISCLI_AUTH");
        }
        return {};
    }
    std::vector<std::string> words{"AUTH"};
    if (!user.empty()) {
        words.push_back(user);
    }
    words.emplace_back(password);
    return encode_request(words);
}

/// Sends a request. If the reply is a bulk string, returns its content; otherwise returns its first line, like "+OK".
net::task<std::string> ask(net::stream* peer, std::string request) {
    co_await peer->write(request);
    net::line_reader lines(*peer);
    std::string reply;
    std::size_t size = 0;
    do {
        const std::optional<std::string_view> line = co_await lines.next();
        if (!line) {
            throw std::runtime_error(
                "expected a Redis-compatible server, found one that closes the connection after a request");
        }
        if (size == 0) {
            const std::string_view first = line->substr(0, line->find('\r'));
            if (!first.starts_with('$')) {
                co_return std::string(first);
            }
            const auto [end, error] = std::from_chars(first.data() + 1, first.data() + first.size(), size);
            if (error != std::errc() || size > info_bytes_max) {
                throw std::runtime_error("expected a text of at most 1 MiB from the server, found '" +
                                         printable(first) + "'");
            }
            size += 2; // the line end after the string
        } else {
            reply.append(*line).append("\n");
        }
    } while (reply.size() < size);
    co_return reply;
}

/// Like ask(), but throws if the server does not reply within `reply_time_max`.
net::task<std::string> ask_in_time(net::stream* peer, std::string request) {
    try {
        co_return co_await net::with_deadline(ask(peer, std::move(request)), reply_time_max);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
        throw std::runtime_error(
            "the server does not reply: check that it is Redis-compatible, and that no other "
            "request occupies it");
    }
}

} // namespace

boost::json::object describe_redis(std::string_view info) {
    struct source {
        std::string_view field;
        std::string_view name;
        std::string_view prefix;
    };

    // The first match wins. Other servers report `redis_version` too, so their own version fields are listed first.
    constexpr std::array<source, 7> sources{{{"phoenix_version", "program", "phoenix-peer "},
                                             {"valkey_version", "program", "Valkey "},
                                             {"dragonfly_version", "program", "Dragonfly "},
                                             {"redis_version", "program", "Redis "},
                                             {"os", "kernel", ""},
                                             {"multiplexing_api", "driver", ""},
                                             {"phoenix_driver", "driver", ""}}};
    boost::json::object made;
    for (const source& each : sources) {
        const std::string_view value = field_of(info, each.field);
        if (!value.empty() && !made.contains(each.name)) {
            made[each.name] = std::string(each.prefix).append(value == "uring" ? "io_uring" : value);
        }
    }
    return made;
}

std::optional<double> redis_cpu_s(std::string_view info) {
    const std::optional<double> user = number_in<double>(field_of(info, "used_cpu_user"));
    const std::optional<double> system = number_in<double>(field_of(info, "used_cpu_sys"));
    return user && system ? std::optional(*user + *system) : std::nullopt;
}

net::task<std::unique_ptr<far_side>> redis_server::open(net::loop* here, std::string address,
                                                        std::string user) {
    std::string login = login_of(user);
    net::stream steering = co_await net::connect_to(std::move(address));
    auto made = std::make_unique<redis_server>(*here, std::move(steering), std::move(login));
    co_await made->log_in(&made->steering_);
    co_await made->ask_info();
    co_return std::unique_ptr<far_side>(std::move(made));
}

net::task<net::stream> redis_server::connect() {
    net::stream made = co_await net::connect(steering_.peer_endpoint());
    co_await log_in(&made);
    co_return made;
}

net::task<std::optional<sample>> redis_server::take_sample() {
    co_await ask_info();
    const std::optional<double> cpu_s = redis_cpu_s(info_);
    if (!cpu_s) {
        co_return std::nullopt;
    }
    sample taken;
    taken.cpu_s = *cpu_s;
    taken.sent_bytes = number_in<std::uint64_t>(field_of(info_, "total_net_output_bytes")).value_or(0);
    taken.received_bytes = number_in<std::uint64_t>(field_of(info_, "total_net_input_bytes")).value_or(0);
    co_return taken;
}

net::task<> redis_server::log_in(net::stream* peer) const {
    if (login_.empty()) {
        co_return;
    }
    const std::string reply = co_await ask_in_time(peer, login_);
    if (reply != "+OK") {
        throw refusal(reply);
    }
}

net::task<> redis_server::ask_info() {
    const std::string reply = co_await ask_in_time(&steering_, "INFO\r\n");
    if (reply.starts_with("-NOAUTH")) {
        throw std::runtime_error("the server expects a password in the environment variable REDISCLI_AUTH: " +
                                 printable(reply));
    }
    const bool is_unavailable = reply.starts_with("-NOPERM") || reply.starts_with("-ERR unknown command");
    if (reply.starts_with('-') && !is_unavailable) {
        throw refusal(reply);
    }
    info_ = is_unavailable ? std::string() : reply;
}

} // namespace bench
