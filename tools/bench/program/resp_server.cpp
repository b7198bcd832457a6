#include <bench/program/resp_server.hpp>

#include <phoenix/net/error.hpp>

#include <resp/protocol/timeout.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <stdexcept>
#include <system_error>
#include <vector>

namespace phoenix::bench {

namespace {

constexpr std::chrono::seconds reply_time_max(10);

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

/// Throws if `work` does not end within `reply_time_max`.
template <class Result>
net::task<Result> in_time(net::task<Result> work) {
    auto result = co_await resp::try_within(std::move(work), reply_time_max);
    if (!result) {
        throw std::runtime_error(
            "the server does not reply: check that it is Redis-compatible, and that no other "
            "request occupies it");
    }
    co_return std::move(*result);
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

std::runtime_error refusal_error(const resp_client::error_reply& reply) {
    return std::runtime_error(std::string("the server has refused a request: -") + reply.what());
}

std::optional<double> redis_cpu_s(std::string_view info) {
    const std::optional<double> user = number_in<double>(field_of(info, "used_cpu_user"));
    const std::optional<double> system = number_in<double>(field_of(info, "used_cpu_sys"));
    return user && system ? std::optional(*user + *system) : std::nullopt;
}

net::task<std::unique_ptr<far_side>> redis_server::open(std::string address,
                                                        resp_client::login_options login) {
    resp_client::connector clients = co_await resp_client::connector::make(std::move(login));
    net::stream socket = co_await net::connect_to(address);
    auto made =
        std::make_unique<redis_server>(std::move(clients), std::move(address), socket.peer_endpoint());
    made->steering_ = co_await made->log_in(std::move(socket));
    co_await made->ask_info();
    co_return std::unique_ptr<far_side>(std::move(made));
}

net::task<std::optional<sample>> redis_server::take_sample(bool /*is_first*/) {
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

net::task<resp_client::connection> redis_server::log_in(net::stream socket) const {
    net::task<resp_client::connection> login = clients_.log_in(std::move(socket), address_);
    try {
        co_return co_await in_time(std::move(login));
    } catch (const resp_client::error_reply& e) {
        throw refusal_error(e);
    }
}

net::task<> redis_server::ask_info() {
    const std::vector<std::string> request{"INFO"};
    info_.clear();
    try {
        resp_client::reply found = co_await in_time(steering_->ask(request));
        info_ = std::move(found.text);
    } catch (const resp_client::error_reply& e) {
        const std::string reply = "-" + std::string(e.what());
        if (reply.starts_with("-NOAUTH")) {
            throw std::runtime_error(
                "the server expects a password in --password-file or in the variable REDISCLI_AUTH: " +
                reply);
        }
        if (!reply.starts_with("-NOPERM") && !reply.starts_with("-ERR unknown command")) {
            throw refusal_error(e);
        }
    }
}

} // namespace phoenix::bench
